"""One line of a terminal that is rewritten in place and never mixes with other output there.

The line is cut to the terminal's width, which :class:`StatusLine` asks for at each write, so that a resize needs no
signal. Within :meth:`StatusLine.watched`, ``sys.stderr`` is a stream that wipes the line before it writes other text.
Before a program writes to the terminal in another way, such as results on standard output, it must call
:meth:`StatusLine.close`.

The line uses only carriage returns and spaces, because escape sequences show up in logs and on dumb terminals. A
handler of SIGWINCH would have to be shared with the program. Piping standard error through a thread would take the
terminal from subprocesses, and could lose the output of a crash. ``rich`` would be a dependency for one line.
"""

from __future__ import annotations

import contextlib
import os
import sys
import threading
from typing import TextIO, cast

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

COLUMNS = 80
"""Assumed width of a terminal that does not report one, unless ``$COLUMNS`` does."""
ROOM_FOR_ECHO = 3  # cells: a terminal echoes Ctrl-C as ^C behind the line, which must not wrap
NARROW = 20  # columns: up to this width the line leaves only one cell free


class StatusLine:
    """A line on ``out``, which is cut only if that is a terminal. Threads may share it."""

    def __init__(self, out: TextIO) -> None:
        self._out = out
        self._lock = threading.RLock()
        self._cells = 0  # of the text that is shown
        self._is_seen = True  # until a write fails
        self._is_closed = False
        self._is_at_start = True  # of a row: no unfinished line of other output is there

    def show(self, text: str) -> None:
        """Shows ``text``, which is printable and has no newline, in place of the earlier text."""
        with self._lock:
            if self._is_closed or not self._is_at_start:
                return
            columns = self._columns()
            text = self._as_displayed(text)
            if columns is not None:
                text = fitting(text, columns - (ROOM_FOR_ECHO if columns > NARROW else 1))
            cells = cells_of(text)
            covered = self._cells if columns is None else min(self._cells, columns)  # the whole row, if it has shrunk
            if text or self._cells:
                self._cells = max(cells, self._cells)  # in case the write is interrupted
                self._write("\r" + text + " " * (covered - cells))
                self._cells = cells

    def wipe(self) -> None:
        """Clears the row and moves the cursor to its start; does nothing if no text is shown."""
        with self._lock:
            if self._cells:
                columns = self._columns()
                covered = self._cells if columns is None else columns - (self._cells < columns)
                self._write("\r" + " " * covered + "\r")
                self._cells = 0

    def close(self) -> None:
        """Wipes the line, ends an unfinished line of other output, and shows nothing from then on."""
        with self._lock:
            self.wipe()
            if not self._is_at_start:
                self._write("\n")
                self._is_at_start = True
            self._is_closed = True

    @contextlib.contextmanager
    def watched(self) -> Iterator[None]:
        """While the body runs, each write to ``sys.stderr``, or to an equal ``sys.stdout``, wipes the line first."""
        err = sys.stderr
        out = sys.stdout
        sys.stderr = cast(TextIO, _Watched(self, err))
        if out is err:
            sys.stdout = sys.stderr
        try:
            yield
        finally:
            self.close()
            sys.stderr = err
            sys.stdout = out

    def pass_on(self, out: TextIO, text: str) -> int:
        """Writes other text to ``out``, after wiping the line; returns what ``out.write`` returns."""
        with self._lock:
            self.wipe()
            if text:
                self._is_at_start = text[-1] in "\n\r"
            return out.write(text)

    def _columns(self) -> int | None:
        """Returns the width of the terminal; None if ``out`` is none."""
        try:
            columns = os.get_terminal_size(self._out.fileno()).columns
        except (OSError, ValueError, AttributeError):
            return None
        if columns > 0:
            return columns
        told = os.environ.get("COLUMNS", "")
        return int(told) if told.isascii() and told.isdigit() and 0 < len(told) < 5 and int(told) else COLUMNS

    def _as_displayed(self, text: str) -> str:
        """Returns the text as the stream writes it: with escapes for characters that its encoding lacks."""
        if text.isascii():
            return text
        encoding = getattr(self._out, "encoding", None) or "utf-8"
        return text.encode(encoding, "backslashreplace").decode(encoding)

    def _write(self, text: str) -> None:
        if not self._is_seen:
            return
        try:
            self._out.write(text)
            self._out.flush()
        except (OSError, ValueError):  # nobody reads the line any more; the job continues
            self._is_seen = False


class _Watched:
    """Wipes the line before it writes to the stream below, which does all else. It may outlive the line."""

    def __init__(self, line: StatusLine, below: TextIO) -> None:
        self._line = line
        self._below = below

    def write(self, text: str) -> int:
        return self._line.pass_on(self._below, text)

    def writelines(self, lines: Iterable[str]) -> None:
        for line in lines:
            self.write(line)

    @property
    def buffer(self) -> object:
        self._line.wipe()
        return self._below.buffer

    def __getattr__(self, name: str) -> object:
        return getattr(self._below, name)


def fitting(text: str, room: int) -> str:
    """Returns the longest beginning of ``text`` that takes at most ``room`` cells."""
    if text.isascii():
        return text[: max(0, room)]
    used = 0
    for index, letter in enumerate(text):
        used += cells_of(letter)
        if used > room:
            return text[:index]
    return text


def cells_of(text: str) -> int:
    """Returns how many cells a terminal needs at most: 2 for a wide letter (UAX 11), none for a combining mark."""
    if text.isascii():
        return len(text)
    from unicodedata import category, east_asian_width

    cells = 0
    for letter in text:
        if letter == "\ufe0f" or "\U0001f1e6" <= letter <= "\U0001f1ff":  # emoji selector; half of a flag
            cells += 2 if letter != "\ufe0f" else 1
        elif category(letter) not in ("Mn", "Me") and not "\u1160" <= letter <= "\u11ff":
            cells += 2 if east_asian_width(letter) in "WF" else 1
    return cells
