"""Reads the output of a program as whole lines, all of which end in LF."""

from __future__ import annotations

import os

BUFFER_BYTES = 256 << 10  # the initial size of the buffer for lines read from a pipe


class LineTooLong(Exception):
    """A line has more bytes than its reader may hold."""


class LineEnds:
    """Replaces CR LF and a lone CR by LF, as Hadoop does, in a text that arrives in pieces."""

    def __init__(self) -> None:
        self._is_after_cr = False

    def unify(self, buffer: bytearray, start: int, stop: int) -> int:
        """Normalizes the line ends of the next piece, ``buffer[start:stop]``, in place. Returns its new end offset."""
        completes_crlf = self._is_after_cr and buffer.startswith(b"\n", start, stop)
        if not completes_crlf and buffer.find(b"\r", start, stop) < 0:
            self._is_after_cr &= start == stop
            return stop
        self._is_after_cr = buffer.endswith(b"\r", start, stop)
        text = buffer[start + completes_crlf : stop].replace(b"\r\n", b"\n").replace(b"\r", b"\n")
        buffer[start : start + len(text)] = text
        return start + len(text)


class PipeLines:
    """Reads whole lines from a pipe.

    Args:
        line_bytes_max: the maximum line length to which the buffer grows.
        cuts_lines: whether a longer line is split into several instead of raising an error.
        cr_ends_line: see :class:`LineEnds`. Otherwise only LF ends a line.

    Attributes:
        is_at_end: whether all writers have closed the pipe.
        has_partial_line: whether the pipe closed in the middle of a line, to which an LF was appended.
    """

    def __init__(self, fd: int, line_bytes_max: int, *, cuts_lines: bool, cr_ends_line: bool) -> None:
        self.fd = fd
        self.is_at_end = False
        self.has_partial_line = False
        self._line_bytes_max = line_bytes_max
        self._cuts_lines = cuts_lines
        self._line_ends = LineEnds() if cr_ends_line else None
        self._buffer = bytearray(BUFFER_BYTES)
        self._start = 0  # offset of the incomplete line
        self._stop = 0

    @property
    def partial_line(self) -> bytes:
        """The bytes read after the last complete line."""
        return bytes(self._buffer[self._start : self._stop])

    def read(self) -> memoryview:
        """Reads once, and returns the lines that are complete now. The view is valid until the next call.

        Raises:
            LineTooLong: the incomplete line has reached the limit.
        """
        self._move_to_front()
        if self._stop == len(self._buffer) - 1:  # the last byte is reserved for a missing LF
            if self._stop < self._line_bytes_max:
                self._buffer = self._buffer + bytes(min(self._stop, self._line_bytes_max + 1 - self._stop))
            elif self._cuts_lines:
                return self._end_line()
            else:
                raise LineTooLong
        start = self._stop
        count = os.readv(self.fd, [memoryview(self._buffer)[start:-1]])
        if not count:
            self.is_at_end = True
            self.has_partial_line = start > 0
            return self._end_line() if start else memoryview(b"")
        self._stop += count
        if self._line_ends is not None:
            self._stop = self._line_ends.unify(self._buffer, start, self._stop)
        self._start = self._buffer.rfind(b"\n", start, self._stop) + 1
        return memoryview(self._buffer)[: self._start]

    def _move_to_front(self) -> None:
        """Moves the incomplete line to the start of the buffer."""
        if self._start:
            rest = self._buffer[self._start : self._stop]
            self._buffer[: len(rest)] = rest
            self._start = 0
            self._stop = len(rest)

    def _end_line(self) -> memoryview:
        """Terminates the incomplete line with an LF, and returns it."""
        self._buffer[self._stop] = ord("\n")
        self._stop += 1
        self._start = self._stop
        return memoryview(self._buffer)[: self._stop]
