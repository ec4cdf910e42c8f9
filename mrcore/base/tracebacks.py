"""Writes the traceback of an error of mrcore for IPython and Jupyter: the user's own lines, and then the message."""

from __future__ import annotations

import linecache
import os
import re
import sys
import traceback

FRAMES_MAX = 3  # of a failed function, and of the calls that started its job
_HEADING = "Traceback (most recent call last):"
_FRAME = re.compile(r'^  File "(.+)", line (\d+), in (.+)\n(?:    (.*)$)?', re.MULTILINE)

Frame = tuple[str, int, str, str]  # file, line number, function, and the line if it is known


def render(error: Exception) -> list[str]:
    """Returns the lines that a notebook shows. Of a failed function, its own line comes first."""
    if os.environ.get("MRCORE_TRACEBACK") == "full":
        return "".join(traceback.format_exception(error)).splitlines()
    calls = [
        (frame.f_code.co_filename, number, frame.f_code.co_name, "")
        for frame, number in traceback.walk_tb(error.__traceback__)
        if not _is_installed(frame.f_code.co_filename)
    ]
    failed: str = getattr(error, "user_traceback", "")
    inside = [(one[1], int(one[2]), one[3], one[4] or "") for one in _FRAME.finditer(failed.rpartition(_HEADING)[2])]
    own = [frame for frame in inside if not _is_installed(frame[0])] or inside
    lines = [*_lines(own), *(["in the job that was started by"] if own and calls else []), *_lines(calls)]
    notes = [note.removeprefix(": ") for note in getattr(error, "__notes__", ()) if note != failed]
    message = str(error)
    if own:
        is_whole = len(inside) == len(own) <= FRAMES_MAX and failed.count(_HEADING) == 1
        message = message.replace(": see its traceback", "" if is_whole else ": its user_traceback has all frames")
    return [*lines, f"{type(error).__name__}: {message}", *notes]


def _lines(frames: list[Frame]) -> list[str]:
    """Returns the innermost frames with their source. Workers lack the source of cells, but this process has it."""
    lines = []
    for file, number, function, source in frames[-FRAMES_MAX:]:
        lines.append(f"{_place_of(file)}, line {number}" + (f", in {function}" if function != "<module>" else ""))
        if source := source or linecache.getline(file, number).strip():
            lines.append(f"    {source}")
    return lines


def _place_of(file: str) -> str:
    shell = sys.modules["IPython"].get_ipython() if "IPython" in sys.modules else None
    name_of = getattr(getattr(shell, "compile", None), "format_code_name", None)
    return " ".join((name_of and name_of(file)) or ("File", file))


def _is_installed(file: str) -> bool:
    """Whether a file belongs to Python, to mrcore or to another installed package."""
    package = os.path.dirname(os.path.dirname(__file__))
    homes = (os.path.dirname(os.__file__) + os.sep, package + os.sep, "<frozen ")
    return file.startswith(homes) or "-packages/" in file or file.endswith((".pyx", ".pxi"))
