"""Finds the code that a job's programs run from outside their working directory, so that a resumed job can compare it.

A script that is named by an absolute path, or found in ``PATH``, runs in place, and imports the modules next to it.
Any Python program can import modules from ``PYTHONPATH``. Scripts in other languages count only by their own files.
"""

from __future__ import annotations

import itertools
import json
import os
import re
import sys

from mrcore.engine.programs.program import find_program
from mrcore.engine.udf.imported_files import ImportedFiles
from mrcore.engine.udf.lookups import ANY_MODULE, Import
from mrcore.engine.udf.module_files import checksum_of
from mrcore.stages.hadoop.job import VARIABLES, StreamingJob

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

_SCRIPT_SUFFIXES = (".awk", ".jq", ".js", ".php", ".pl", ".py", ".R", ".rb", ".sed", ".sh")
_INSTALLED_PROGRAMS = ("/bin/", "/sbin/", "/usr/bin/", "/usr/sbin/", os.path.join(sys.prefix, "bin", ""))
_FIRST_LINE_BYTES_MAX = 256


def unshipped_checksums(job: StreamingJob, files: Mapping[str, str], variables: Mapping[str, str]) -> list[str]:
    """Returns the sorted checksums of the user's code files that are neither shipped nor a word of a command.

    Args:
        files: the local path of each shipped file, by its data file name.
        variables: the workers' environment variables.
    """
    shipped = {os.fsdecode(path): files[name] for path, name in job.files}
    python_path = _python_path(variables)
    paths: dict[str, None] = {}
    for command in filter(None, (job.mapper, job.combiner, job.reducer)):
        # A word may be a whole command line for a shell, as in: sh -c '/jobs/map.py | sort'.
        words = re.findall(r"""[^\s'";|&()<>]+""", os.fsdecode(b" ".join(command)))
        for word in dict.fromkeys([*map(os.fsdecode, command), *words]):
            script = shipped.get(os.path.normpath(word)) or os.fsdecode(find_program(os.fsencode(word)) or b"")
            if not os.path.isabs(script) or script.startswith(_INSTALLED_PROGRAMS) or not os.path.isfile(script):
                continue
            shebang = _shebang_of(script)
            if shebang or script.endswith(_SCRIPT_SUFFIXES):
                paths[script] = None
            if script.endswith(".py") or b"python" in shebang:
                own_folder = [] if script in shipped.values() else [os.path.dirname(os.path.realpath(script))]
                imported = ImportedFiles([*own_folder, *python_path])
                imported.add_file(script)
                if imported.code_of(script) is None:  # it may be written for another version of Python
                    imported.add_imports([ANY_MODULE], script)
                paths |= dict.fromkeys(itertools.chain(*imported.files()))
        if modules := [name for option, name in itertools.pairwise(words) if option == "-m"]:
            imported = ImportedFiles(python_path)
            imported.add_imports([Import(f"{name}.__main__") for name in modules], "")
            paths |= dict.fromkeys(itertools.chain(*imported.files()))
    compared = {*shipped.values(), *map(os.fsdecode, (*job.mapper, *job.combiner, *job.reducer))}
    return sorted([checksum_of(path) for path in paths if path not in compared])


def _python_path(variables: Mapping[str, str]) -> list[str]:
    """Returns the directories in the ``PYTHONPATH`` of any phase. A relative one can hold only shipped files."""
    _, by_phase = json.loads(variables.get(VARIABLES, "[{}, {}]"))
    values = [environment.get("PYTHONPATH", "") for environment in (*by_phase.values(), os.environ)]
    return [folder for folder in dict.fromkeys(os.pathsep.join(values).split(os.pathsep)) if os.path.isabs(folder)]


def _shebang_of(path: str) -> bytes:
    """Returns the ``#!`` line of a file; empty if it has none."""
    try:
        with open(path, "rb") as file:
            line = file.readline(_FIRST_LINE_BYTES_MAX)
    except OSError:  # a program may be executable without being readable
        return b""
    return line if line.startswith(b"#!") else b""
