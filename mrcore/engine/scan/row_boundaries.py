"""Finds the offsets at which rows begin, without reading their values.

A line end of CSV may be inside quotes, and only the bytes before it can say that. From a known row, the later ones are
found exactly, in every dialect and also behind faulty rows. Without one, the search starts at a line shortly before the
wanted offset. If that line is inside quotes, the closing quote is a fault there, and the search continues at the next
line, which begins a true row. So such a guess is wrong only inside very long values, or in text that is valid both
ways. The driver verifies every guess (:mod:`mrcore.runtime.stages.csv_splits`).
"""

from __future__ import annotations

from mrcore.engine.scan.csv_rows import WINDOW
from mrcore.storage.inputs.mapped import changed
from mrcore.storage.inputs.remote_files import read_at, read_into

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import Span
    from mrcore.kernels.formats.csv import CsvReader

LOOK_BEHIND = 64 << 10  # bytes before a span from which its first row is guessed
LOOK_AHEAD = 16 << 10  # bytes behind a span that are read at first, to complete its last row


class RowTooLong(Exception):
    """A row exceeds the limit of a search. The arguments are its offset and the bytes that it has at least."""


def is_cut(span: Span) -> bool:
    """Whether a span is only a part of its file, cut at arbitrary bytes. Pieces of compressed text hold whole rows."""
    return not span.packing and (span.start > 0 or span.stop < span.size)


def next_line(fd: int, at: int, stop: int) -> int:
    """Returns where the first line at or behind a positive offset begins; ``stop`` if none begins before that."""
    size = LOOK_AHEAD
    while at < stop and (piece := read_at(fd, min(size, stop - at), at - 1)):
        if (end := piece.find(b"\n")) >= 0:
            return at + end
        at = at + len(piece)
        size = WINDOW
    return stop


class RowFinder:
    """Finds rows in the file of a span of CSV.

    Args:
        reader: a kernel for the dialect and the header of the file.
        begin: the offset of the file's first row.
    """

    def __init__(self, fd: int, span: Span, reader: CsvReader, quote: str, begin: int) -> None:
        self._fd = fd
        self._span = span
        self._reader = reader
        self._quote = quote.encode()
        self._begin = begin

    def guess_first(self) -> int:
        """Returns where the first row at or behind the start of the span probably begins."""
        span = self._span
        behind = self._span.start - LOOK_BEHIND
        at = self._begin if behind <= self._begin else next_line(self._fd, behind, span.stop)
        try:
            return self.find(at, span.start, 0)
        except RowTooLong:
            return next_line(self._fd, span.start, span.stop)

    def find(self, at: int, stop: int, row_bytes_max: int) -> int:
        """Returns the offset of the first row that begins at ``stop`` or behind it, or the size of the file.

        Args:
            at: the offset of a row from which to search.
            row_bytes_max: the buffer does not grow once it exceeds this size; it may always reach one window.

        Raises:
            RowTooLong: a row does not fit the buffer.
            InputError: the file is shorter than planned.
        """
        span = self._span
        held = 0
        buffer = bytearray(min(WINDOW, max(0, stop - at) + LOOK_AHEAD))
        while at < min(stop, span.size):
            with memoryview(buffer) as view:
                count = read_into(self._fd, view[held : span.size - at], at + held)
            if not count:
                raise changed(span.path, span.state)
            held += count
            done = self._skip(buffer, held, stop - at, final=at + held == span.size)
            if not done and held == len(buffer):
                if held >= WINDOW and held > row_bytes_max:
                    raise RowTooLong(at, held)
                buffer += bytes(held if held >= WINDOW else WINDOW - held)
            held -= done
            buffer[:held] = buffer[done : done + held]
            at += done
        return min(at, span.size)

    def _skip(self, buffer: bytearray, held: int, stop: int, *, final: bool) -> int:
        """Returns the offset behind the complete rows of a buffer that begin before ``stop``."""
        limit = min(held, stop)
        quote = buffer.find(self._quote, 0, limit)  # every line before the first quote is a row
        self._reader.begin(buffer, buffer.rfind(b"\n", 0, limit if quote < 0 else quote) + 1)
        try:
            return self._reader.skip(held, stop, final)
        finally:
            self._reader.end()
