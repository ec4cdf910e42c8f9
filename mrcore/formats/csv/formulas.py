"""Escapes the cells of CSV and TSV that a spreadsheet would run as formulas (CSV injection, CWE-1236).

Such a cell is prefixed with an apostrophe. ``csrc/formats/mr_formulas.h`` states the default rule and the strict rule.
Escaping is applied to the finished output lines, so it works alike for headers and rows, for all types, and for native
code and Python functions.
"""

from __future__ import annotations

import itertools
import os

from mrcore.kernels.formats.formulas import MARKS, find_formulas

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

_WINDOW_BYTES = 256 << 10  # small enough to stay in the processor's cache from the read to the write


class FormulaEscaper:
    """Escapes spreadsheet formulas in CSV or TSV that arrives in pieces, which may end in the middle of a cell.

    Args:
        form: ``csv`` or ``tabs`` for rows, ``tsv`` for pairs.
        is_strict: whether to apply the strict rule instead of the default rule.

    Attributes:
        count: the number of cells that were escaped so far.
    """

    def __init__(self, form: str, *, is_strict: bool) -> None:
        self.count = 0
        self._delimiter = ord("," if form == "csv" else "\t")
        self._has_quotes = form != "tsv"
        self._is_strict = is_strict
        self._pending = bytearray()  # begins with a cell that was incomplete at the last search
        self._searched_bytes = 0  # the size of that cell at the time

    def escape(self, pieces: Iterable[bytes]) -> Iterator[bytes]:
        """Yields the escaped text of pieces that together are whole rows."""
        yield from map(self.feed, pieces)
        yield self.flush()

    def feed(self, piece: bytes | memoryview) -> bytes:
        """Returns escaped cells, and buffers the rest of the text."""
        if not self._pending:
            return self._escape_complete_cells(bytes(piece))
        self._pending += piece
        if len(self._pending) < 2 * self._searched_bytes:  # or a very long cell would take quadratic time
            return b""
        return self.flush()

    def flush(self) -> bytes:
        """Returns the complete cells that are still buffered, escaped."""
        return self._escape_complete_cells(bytes(self._pending))

    def has_formula(self, fd: int) -> bool:
        """Whether a file of whole rows has a formula."""
        return (self._is_strict or _has_mark(fd)) and any(offsets for _, offsets in self._windows(fd))

    def escape_file(self, fd: int) -> Iterator[bytes | memoryview]:
        """Yields the escaped text of a file of whole rows. Each piece is valid until the next is taken."""
        for cells, offsets in self._windows(fd):
            yield self._with_apostrophes(cells, offsets) if offsets else cells

    def _windows(self, fd: int) -> Iterator[tuple[memoryview, list[int]]]:
        """Yields consecutive ranges of a file that hold whole cells, each with the offsets of its formulas."""
        window = memoryview(bytearray(_WINDOW_BYTES))
        start = 0
        while size := os.preadv(fd, [window], start):
            offsets, end = self._find(window[:size])
            if not end and size == len(window):  # a cell is longer than the window
                window = memoryview(bytearray(2 * size))
                continue
            yield window[: end or size], offsets
            start += end or size

    def _with_apostrophes(self, cells: memoryview, offsets: list[int]) -> bytes:
        self.count += len(offsets)
        return b"'".join([cells[start:stop] for start, stop in itertools.pairwise([0, *offsets, len(cells)])])

    def _find(self, text: bytes | memoryview) -> tuple[list[int], int]:
        return find_formulas(text, self._delimiter, self._has_quotes, self._is_strict)

    def _escape_complete_cells(self, text: bytes) -> bytes:
        offsets, end = self._find(text)
        self._pending = bytearray(text[end:])
        self._searched_bytes = len(self._pending)
        return self._with_apostrophes(memoryview(text)[:end], offsets)


def escape_name(name: str, *, is_strict: bool) -> str:
    """Returns a column name with a leading apostrophe if a spreadsheet would run it as a formula."""
    from mrcore.formats.csv.csv_header import encode_row

    escaper = FormulaEscaper("csv", is_strict=is_strict)
    escaper.feed(encode_row([name], b","))
    return f"'{name}" if escaper.count else name


def _has_mark(fd: int) -> bool:
    """Whether a file has a byte that formulas need. Most tables have none, and this is faster than finding cells."""
    window = bytearray(_WINDOW_BYTES)
    start = 0
    while size := os.preadv(fd, [window], start):
        if any(window.find(mark, 0, size) >= 0 for mark in MARKS):
            return True
        start += size
    return False
