"""Adds a remedy to the failure of a program, from what only the driver knows: the files in the user's directory."""

from __future__ import annotations

import contextlib
import os
import re
import shlex
from collections.abc import Iterator, Mapping

from mrcore.errors import UserCodeError, shown
from mrcore.stages.hadoop.job import StreamingJob, Words

_SHELL_SIGNS = (b"|", b"||", b"&&", b";", b"<", b">", b">>")
_MISSING_MODULE = re.compile(r"No module named '(\w+)")
_MISSING_FILE = re.compile(r"(?im)^.*(?:no such file|not found|can(?:no|')t open).*$")
_PATH = re.compile(r"[\w./+-]+")


@contextlib.contextmanager
def with_remedies(job: StreamingJob, sources: Mapping[str, str]) -> Iterator[None]:
    """Adds a remedy to a program's failure inside the block. ``sources`` has the path of each data file, by name."""
    try:
        yield
    except UserCodeError as error:
        shipped = {path: sources[name] for path, name in job.files}
        for role, words in ("mapper", job.mapper), ("combiner", job.combiner), ("reducer", job.reducer):
            # A program without a log has a remedy already, and so have all failures but that by exit status.
            needs_remedy = error.user_traceback and re.fullmatch(rf"the {role} failed: .*: exit status \d+", str(error))
            if needs_remedy and (remedy := _remedy_of(words, error.user_traceback, shipped)):
                error.args = (f"{error}: {remedy}",)
        raise


def _remedy_of(words: Words, log: str, shipped: Mapping[bytes, str]) -> str:
    if _has_crlf_line_ends(shipped.get(os.path.normpath(words[0]), words[0])):
        return "its lines end in CR LF: convert the script with dos2unix"
    if (sign := next((word for word in words if word in _SHELL_SIGNS and os.fsdecode(word) in log), None)) is not None:
        return f"no shell runs it, so {shown(sign)} is an argument: write \"sh -c 'COMMAND'\""
    shipped_names = {path.partition(b"/")[0] for path in shipped}
    for path in map(os.path.normpath, _missing_paths(log)):
        top_name = path.partition("/")[0]  # -files keeps only the last name of a path
        if top_name not in ("", ".", "..") and os.fsencode(top_name) not in shipped_names and os.path.exists(path):
            return f"ship {shown(top_name)} with -files {shown(shlex.quote(top_name))}"
    return ""


def _missing_paths(log: str) -> Iterator[str]:
    """Yields every word of the log that may be the path of a file or module that a program has not found."""
    for module in _MISSING_MODULE.findall(log):
        yield f"{module}.py"
        yield module
    for line in _MISSING_FILE.findall(log):
        # The words of the message itself, such as "file" and "directory", may be the names of files, too.
        yield from _PATH.findall(re.sub(r"(?i)no such file or directory|not found|can(?:no|')t open( file)?", "", line))


def _has_crlf_line_ends(path: bytes | str) -> bool:
    with contextlib.suppress(OSError), open(path, "rb") as file:
        first_line = file.readline(200)
        return first_line.startswith(b"#!") and first_line.endswith(b"\r\n")
    return False
