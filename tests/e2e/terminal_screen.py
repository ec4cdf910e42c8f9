"""A small terminal: a pseudo-terminal with a size, and what a person would see on it."""

from __future__ import annotations

import contextlib
import fcntl
import os
import signal
import struct
import sys
import termios
import threading
import unicodedata
from collections.abc import Iterator, Sequence


class Screen:
    """Rows of cells, as an xterm without scrolling: CR, LF, TAB, wide letters, marks, wrapping behind the last column.

    Attributes:
        wrapped: rows that went on in the next one, since they were too long.
    """

    def __init__(self, columns: int) -> None:
        self.columns = columns
        self._rows: list[list[str]] = [[]]
        self._row = 0
        self._column = 0
        self.wrapped: list[str] = []

    def write(self, text: str) -> None:
        """Shows it."""
        for letter in text:
            if letter == "\r":
                self._column = 0
            elif letter == "\n":
                self._down()
            elif letter == "\t":
                self._column = min(self._column // 8 * 8 + 8, self.columns - 1)
            elif unicodedata.combining(letter):
                self._cells()[self._column - 1] += letter
            elif letter.isprintable():
                self._put(letter)
            else:
                raise AssertionError(f"a control that this terminal does not know: {letter!r}")

    def _put(self, letter: str) -> None:
        width = 2 if unicodedata.east_asian_width(letter) in "WF" else 1
        if self._column + width > self.columns:
            self.wrapped.append("".join(self._cells()))
            self._column = 0
            self._down()
        cells = self._cells()
        cells[self._column : self._column + width] = [letter, *[""] * (width - 1)]
        self._column += width

    def _down(self) -> None:
        self._row += 1
        if self._row == len(self._rows):
            self._rows.append([])

    def _cells(self) -> list[str]:
        row = self._rows[self._row]
        row += [" "] * (self._column - len(row))
        return row

    @property
    def rows(self) -> list[str]:
        """What stands in the rows, without blanks at their ends and without empty rows at the end of all."""
        rows = ["".join(row).rstrip() for row in self._rows]
        while rows and not rows[-1]:
            rows.pop()
        return rows


@contextlib.contextmanager
def terminal(columns: int) -> Iterator[tuple[int, int]]:
    """A pseudo-terminal of so many columns: what a terminal program reads and writes, and what our program does."""
    ours, theirs = os.openpty()
    try:
        resize(theirs, columns)
        yield ours, theirs
    finally:
        os.close(ours)
        with contextlib.suppress(OSError):
            os.close(theirs)


def resize(fd: int, columns: int) -> None:
    """Makes it so wide."""
    fcntl.ioctl(fd, termios.TIOCSWINSZ, struct.pack("HHHH", 24, columns, 0, 0))


def typed(shell, columns: int, *args: str, keys: bytes = b"", stdin: int | None = None) -> tuple[int, str]:
    """Runs the command on a terminal: its status and all that it wrote there. ``keys`` are typed into it."""
    with terminal(columns) as (ours, theirs):
        process = shell.start(*args, stdin=theirs if stdin is None else stdin, stdout=theirs, stderr=theirs)
        os.close(theirs)
        if keys:
            os.write(ours, keys)
        text = read_all(ours)
        return process.wait(), text


def typed_here(columns: int, *args: str) -> tuple[int, str]:
    """The same in the test's own process, which costs milliseconds: for what needs no process of its own."""
    from mrcore.cli.main import main

    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    before = [signal.getsignal(number) for number in numbers], sys.stdout, sys.stderr, sys.argv, sys.path[:]
    modules = set(sys.modules)
    kept = [os.dup(fd) for fd in (0, 1, 2)]
    found: list[str] = []
    with terminal(columns) as (ours, theirs):
        reader = threading.Thread(target=lambda: found.append(read_all(ours)))
        reader.start()
        try:
            for fd in (0, 1, 2):
                os.dup2(theirs, fd)
            os.close(theirs)
            sys.stdout, sys.stderr = (
                open(fd, "w", encoding="utf-8", errors="backslashreplace", closefd=False)  # noqa: SIM115
                for fd in (1, 2)
            )
            status = main(list(args))
        finally:
            for fd, old in enumerate(kept):
                os.dup2(old, fd)
                os.close(old)
            handlers, sys.stdout, sys.stderr, sys.argv, sys.path[:] = before
            for name in set(sys.modules) - modules:
                if not name.startswith(("mrcore", "_", "encodings")) and "job" in name:
                    del sys.modules[name]
            for number, handler in zip(numbers, handlers, strict=True):
                signal.signal(number, handler)
            reader.join()
    return status, found[0]


def read_until(fd: int, wanted: str) -> str:
    """What is written to the other side until this is in it; all of it if that never comes."""
    text = b""
    with contextlib.suppress(OSError):  # EIO: closed
        while wanted.encode() not in text and (piece := os.read(fd, 65536)):
            text += piece
    return text.decode(errors="replace")


def read_all(fd: int) -> str:
    """All that is written to the other side until it is closed."""
    pieces = []
    with contextlib.suppress(OSError):  # EIO: closed
        while piece := os.read(fd, 65536):
            pieces.append(piece)
    return b"".join(pieces).decode(errors="replace")


def seen(text: str, columns: int) -> Screen:
    """The screen after a text."""
    screen = Screen(columns)
    screen.write(text)
    return screen


def moments(text: str, columns: int) -> Sequence[Screen]:
    """The screen each time that the cursor goes back to the beginning of a row, and at the end."""
    pieces = text.split("\r")
    return [seen("\r".join(pieces[: count + 1]), columns) for count in range(len(pieces))]
