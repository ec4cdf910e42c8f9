"""Parses CSV incrementally, from blocks that may end in the middle of a row."""

from __future__ import annotations

import itertools

import msgspec

from mrcore.errors import BadRecordError
from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.values.columns import Columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

SHOWN_BYTES = 200  # the maximum bytes of a row quoted in an error message


class CsvPieces:
    """An incremental parser for the CSV that :func:`mrcore.formats.csv.csv_header.encode_row` and the kernels write.

    Args:
        types: the column types.
    """

    def __init__(self, types: Sequence[str]) -> None:
        self._columns = Columns(types, msgspec.json.decode)
        count = len(types)
        self._reader = CsvReader(
            self._columns, count, range(count), [False] * count, delimiter=b",", quote=b'"', nulls=[]
        )
        # The text being parsed, and the incomplete last row, which is prepended to the next block.
        self._text = bytearray()
        self._incomplete_row = b""

    def read(self, data: bytes | memoryview) -> Iterator[Columns]:
        """Yields the rows that the next block completes. Each batch is valid until the next is yielded."""
        return self._read(bytearray(self._incomplete_row + bytes(data)), final=False)

    def finish(self) -> Iterator[Columns]:
        """Yields the last row, if it had no line ending."""
        if self._incomplete_row:
            yield from self._read(bytearray(self._incomplete_row), final=True)
            self._incomplete_row = b""

    def read_all(self, pieces: Iterable[bytes]) -> Iterator[Columns]:
        """Yields the batches of a complete CSV text that is given as consecutive blocks."""
        for data in pieces:
            yield from self.read(data)
        yield from self.finish()

    def lines(self) -> list[bytes]:
        """Returns the text of each row of the last batch."""
        starts = [*self._reader.starts(0), self._reader.next]
        return [bytes(self._text[start:end]) for start, end in itertools.pairwise(starts)]

    def _read(self, text: bytearray, *, final: bool) -> Iterator[Columns]:
        """Yields the complete rows in ``text`` and saves the remainder. ``final`` means that no more text follows."""
        self._text = text
        self._reader.begin(text)
        while self._reader.read(len(text), len(text), final):
            yield self._columns
        if self._reader.fault:
            row = bytes(text[self._reader.next : self._reader.next + SHOWN_BYTES]).partition(b"\n")[0]
            raise BadRecordError(
                f"a row does not fit the types of its columns ({', '.join(self._columns.types)}): {row!r}: convert its "
                "values, or state other types"
            )
        self._incomplete_row = bytes(memoryview(text)[self._reader.next :])
        self._reader.end()
