"""Finds the offsets at which rows begin, without parsing their values.

A line break in CSV may be inside quotes, which only the preceding bytes can reveal. From a known row start, all later
rows are found exactly, in every dialect and even after malformed rows.

Without a known start, the search begins at a line shortly before the requested offset. If that line is inside a quoted
value, the closing quote causes a parse error, and the search resynchronizes at the next line, which begins a real row.
Such a guess is therefore wrong only inside very long values, or in text that is valid under both readings. The driver
verifies every guess (:mod:`mrcore.runtime.stages.csv_splits`).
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
LOOK_AHEAD = 16 << 10  # bytes initially read past the end of a span, to complete its last row


class RowTooLong(Exception):
    """A row exceeds the search buffer. The arguments are its offset and a lower bound on its size in bytes."""


def is_cut(span: Span) -> bool:
    """Returns whether a span covers only part of its file, and so may begin or end inside a row.

    Always False for compressed input, which is split only at row boundaries.
    """
    return not span.packing and (span.start > 0 or span.stop < span.size)


def next_line(fd: int, offset: int, stop: int) -> int:
    """Returns the first line start at or after ``offset`` (which must be positive), or ``stop`` if that comes first."""
    size = LOOK_AHEAD
    while offset < stop and (block := read_at(fd, min(size, stop - offset), offset - 1)):
        if (newline := block.find(b"\n")) >= 0:
            return offset + newline
        offset = offset + len(block)
        size = WINDOW
    return stop


class RowFinder:
    """Finds row boundaries in the CSV file of a span.

    Args:
        reader: a parser for the file's dialect and header.
        begin: the offset of the file's first row.
    """

    def __init__(self, fd: int, span: Span, reader: CsvReader, quote: str, begin: int) -> None:
        self._fd = fd
        self._span = span
        self._reader = reader
        self._quote = quote.encode()
        self._begin = begin

    def guess_first(self) -> int:
        """Returns the probable offset of the first row that starts at or after the start of the span."""
        span = self._span
        lookbehind_start = self._span.start - LOOK_BEHIND
        search_start = (
            self._begin if lookbehind_start <= self._begin else next_line(self._fd, lookbehind_start, span.stop)
        )
        try:
            return self.find(search_start, span.start, 0)
        except RowTooLong:
            return next_line(self._fd, span.start, span.stop)

    def find(self, at: int, stop: int, row_bytes_max: int) -> int:
        """Returns the offset of the first row that starts at or after ``stop``, or the file size if there is none.

        Args:
            at: the offset of a row from which to search.
            row_bytes_max: the buffer stops growing once it exceeds this size, but may always reach ``WINDOW`` bytes.

        Raises:
            RowTooLong: a row does not fit the buffer.
            InputError: the file is shorter than planned.
        """
        span = self._span
        buffered_bytes = 0
        buffer = bytearray(min(WINDOW, max(0, stop - at) + LOOK_AHEAD))
        while at < min(stop, span.size):
            with memoryview(buffer) as view:
                bytes_read = read_into(self._fd, view[buffered_bytes : span.size - at], at + buffered_bytes)
            if not bytes_read:
                raise changed(span.path, span.state)
            buffered_bytes += bytes_read
            skipped_bytes = self._skip(buffer, buffered_bytes, stop - at, final=at + buffered_bytes == span.size)
            if not skipped_bytes and buffered_bytes == len(buffer):
                if buffered_bytes >= WINDOW and buffered_bytes > row_bytes_max:
                    raise RowTooLong(at, buffered_bytes)
                buffer += bytes(buffered_bytes if buffered_bytes >= WINDOW else WINDOW - buffered_bytes)
            # Move the incomplete last row to the front of the buffer.
            buffered_bytes -= skipped_bytes
            buffer[:buffered_bytes] = buffer[skipped_bytes : skipped_bytes + buffered_bytes]
            at += skipped_bytes
        return min(at, span.size)

    def _skip(self, buffer: bytearray, buffered_bytes: int, stop: int, *, final: bool) -> int:
        """Returns the buffer offset after the last complete row that starts before ``stop``."""
        limit = min(buffered_bytes, stop)
        first_quote = buffer.find(self._quote, 0, limit)  # every line before the first quote is a row
        self._reader.begin(buffer, buffer.rfind(b"\n", 0, limit if first_quote < 0 else first_quote) + 1)
        try:
            return self._reader.skip(buffered_bytes, stop, final)
        finally:
            self._reader.end()
