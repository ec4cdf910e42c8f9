"""Adds a suggested fix to the error of a failed program. Only the driver can, since it sees the user's files."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator, Mapping

from mrcore.base.shell import quote_path
from mrcore.errors import UserCodeError, shown
from mrcore.stages.hadoop.job import StreamingJob, Words

_SHELL_SIGNS = (b"|", b"||", b"&&", b";", b"<", b">", b">>")
_MISSING_MODULE = re.compile(r"No module named '(\w+)")
_MISSING_FILE = re.compile(r"(?im)^.*(?:no such file|not found|can(?:no|')t open).*$")
_PATH = re.compile(r"[\w./+-]+")


@contextlib.contextmanager
def with_remedies(job: StreamingJob, sources: Mapping[str, str]) -> Iterator[None]:
    """Appends a suggested fix to any program failure that is raised inside the ``with`` block.

    Args:
        sources: maps the name of each data file to its local path.
    """
    try:
        yield
    except UserCodeError as error:
        problem = error._problem()
        shipped = {path: sources[name] for path, name in job.files}
        for role, words in ("mapper", job.mapper), ("combiner", job.combiner), ("reducer", job.reducer):
            # Only a failure by exit status that comes with a log lacks a remedy. All other failures already have one.
            needs_remedy = error.user_traceback and re.fullmatch(rf"the {role} failed: .*: exit status \d+", problem)
            if needs_remedy and (remedy := _remedy_of(words, error.user_traceback, shipped)):
                error.args = (f"{problem}: {remedy}",)
        raise


def _remedy_of(words: Words, log: str, shipped: Mapping[bytes, str]) -> str:
    """Guesses from its log why the command ``words`` failed, and returns a suggested fix, or ""."""
    if _has_crlf_line_ends(shipped.get(os.path.normpath(words[0]), words[0])):
        return "its lines end in CR LF: convert the script with dos2unix"
    for word in words:
        if word in _SHELL_SIGNS and os.fsdecode(word) in log:
            return f"no shell runs it, so {shown(word)} is an argument: write \"sh -c 'COMMAND'\""
    shipped_names = {path.partition(b"/")[0] for path in shipped}
    for path in map(os.path.normpath, _missing_paths(log)):
        # -files keeps only the last component of a path, so suggest the top directory.
        top_name = path.partition("/")[0]
        if top_name not in ("", ".", "..") and os.fsencode(top_name) not in shipped_names and os.path.exists(path):
            return f"ship {shown(top_name)} with -files {quote_path(top_name)}"
    return ""


def _missing_paths(log: str) -> Iterator[str]:
    """Yields every word of the log that may be the path of a file or module that a program has not found."""
    for module in _MISSING_MODULE.findall(log):
        yield f"{module}.py"
        yield module
    for line in _MISSING_FILE.findall(log):
        # Remove the error phrase first, because the user may have files named "file" or "directory".
        yield from _PATH.findall(re.sub(r"(?i)no such file or directory|not found|can(?:no|')t open( file)?", "", line))


def _has_crlf_line_ends(path: bytes | str) -> bool:
    """Returns whether ``path`` is a script whose ``#!`` line ends in CR LF."""
    with contextlib.suppress(OSError), open(path, "rb") as file:
        first_line = file.readline(200)
        return first_line.startswith(b"#!") and first_line.endswith(b"\r\n")
    return False
