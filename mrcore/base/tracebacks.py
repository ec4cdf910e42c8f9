"""Reduces tracebacks to the user's own frames: those of failed imports, and those that IPython and Jupyter show."""

from __future__ import annotations

import linecache
import os
import re
import sys
import traceback

FRAMES_MAX = 3  # frames shown for the failed function, and again for the calls that started its job
_IMPORT_SYSTEM = ("<frozen importlib.", os.path.join(os.path.dirname(os.__file__), "importlib", "__init__.py"))
_HEADING = "Traceback (most recent call last):"
_FRAME = re.compile(r'^  File "(.+)", line (\d+), in (.+)\n(?:    (.*)$)?', re.MULTILINE)

Frame = tuple[str, int, str, str]  # file, line number, function, and the line if it is known


def render(error: Exception) -> list[str]:
    """Returns the traceback lines for a notebook: the failed user function, the job's call site and the message."""
    if os.environ.get("MRCORE_TRACEBACK") == "full":
        return "".join(traceback.format_exception(error)).splitlines()
    call_frames = [
        (frame.f_code.co_filename, number, frame.f_code.co_name, "")
        for frame, number in traceback.walk_tb(error.__traceback__)
        if not _is_installed(frame.f_code.co_filename)
    ]
    user_traceback: str = getattr(error, "user_traceback", "")
    function_frames = [
        (match[1], int(match[2]), match[3], match[4] or "")
        for match in _FRAME.finditer(user_traceback.rpartition(_HEADING)[2])
    ]
    user_frames = [frame for frame in function_frames if not _is_installed(frame[0])] or function_frames
    lines = [
        *_lines(user_frames),
        *(["in the job that was started by"] if user_frames and call_frames else []),
        *_lines(call_frames),
    ]
    notes = [note.removeprefix(": ") for note in getattr(error, "__notes__", ()) if note != user_traceback]
    message = str(error)
    if user_frames:
        shows_all_frames = (
            len(function_frames) == len(user_frames) <= FRAMES_MAX and user_traceback.count(_HEADING) == 1
        )
        message = message.replace(
            ": see its traceback", "" if shows_all_frames else ": the error's user_traceback has all frames"
        )
    return [*lines, f"{type(error).__name__}: {message}", *notes]


def is_of_import(report: traceback.TracebackException) -> bool:
    """Whether an exception, which mrcore caught, was raised during an import."""
    return any(frame.name == "<module>" or frame.filename.startswith(_IMPORT_SYSTEM) for frame in report.stack)


def remove_import_frames(report: traceback.TracebackException) -> None:
    """Removes the frames of mrcore and of the import system from the failed imports in a chain of exceptions.

    Python hides its own frames only if they are consecutive, but mrcore's loaders run between them.
    """
    hidden = (*_IMPORT_SYSTEM, os.path.dirname(os.path.dirname(os.path.abspath(__file__))) + os.sep)
    pending = [report]
    while pending:
        current = pending.pop()
        pending += [*filter(None, (current.__cause__, current.__context__)), *(current.exceptions or ())]
        if is_of_import(current):
            current.stack[:] = [frame for frame in current.stack if not frame.filename.startswith(hidden)]


def _lines(frames: list[Frame]) -> list[str]:
    """Formats the innermost frames with their source lines.

    Missing lines are looked up in this process, because workers do not have the source of notebook cells.
    """
    lines = []
    for file, number, function, source in frames[-FRAMES_MAX:]:
        lines.append(f"{_place_of(file)}, line {number}" + (f", in {function}" if function != "<module>" else ""))
        if source := source or linecache.getline(file, number).strip():
            lines.append(f"    {source}")
    return lines


def _place_of(file: str) -> str:
    """Returns IPython's label for a code file, such as ``Cell In[3]``, or else ``File PATH``."""
    shell = sys.modules["IPython"].get_ipython() if "IPython" in sys.modules else None
    name_of = getattr(getattr(shell, "compile", None), "format_code_name", None)
    return " ".join((name_of and name_of(file)) or ("File", file))


def _is_installed(file: str) -> bool:
    """Whether a file belongs to Python, to mrcore or to another installed package."""
    package = os.path.dirname(os.path.dirname(__file__))
    prefixes = (os.path.dirname(os.__file__) + os.sep, package + os.sep, "<frozen ")
    return file.startswith(prefixes) or "-packages/" in file or file.endswith((".pyx", ".pxi"))
