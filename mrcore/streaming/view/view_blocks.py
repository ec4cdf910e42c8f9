"""Stores the rows of closed windows in a view as blocks of text, sorted by key.

Most such rows arrive in key order after all existing rows, and never change. They are therefore quick to publish, and
expired windows are dropped a block at a time.
"""

from __future__ import annotations

import itertools
from array import array
from bisect import bisect_left, bisect_right

import msgspec

from mrcore.kernels.formats.csv import CsvReader
from mrcore.kernels.streaming.ordered_rows import OrderedRows
from mrcore.kernels.values.columns import Columns, encode_key
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

BLOCK_ROWS_MIN = 256
"""A block with fewer rows also takes the next window's rows, so small windows and sessions need little memory."""
BLOCK_ROWS_TARGET = 1024
"""A block is closed once it has this many rows, so that splitting it into single rows takes a few ms at most."""


class Block:
    """Consecutive rows of one window, or of several small windows, sorted by key.

    Args:
        text: CSV text that contains the rows.
        rows: the index of the rows in ``text``; not empty.

    Attributes:
        first, last: inclusive bounds on the keys.
        least_end, end: the earliest and the latest window end.
        since: rows of windows that ended before this time have expired.
        held: the memory used, in bytes.
        is_new: whether the block is not in any checkpoint yet.
    """

    __slots__ = (
        "_begin",
        "_count",
        "_ends",
        "_rows",
        "_text",
        "end",
        "first",
        "held",
        "is_new",
        "last",
        "least_end",
        "since",
    )

    def __init__(self, text: bytes, rows: OrderedRows) -> None:
        self._begin = rows.span(0)[0]
        self._text = text[self._begin : rows.stop]
        self._rows = rows
        self._count = len(rows)
        self.is_new = True
        self.least_end = rows.least_end
        self.end = rows.end
        self.since = TIME_MIN
        self.first = rows.key(0)
        self.last = rows.key(len(rows) - 1)
        self._ends: array[int] | None = None
        self.held = rows.held + len(self._text) + self.ends_held

    def __len__(self) -> int:
        return self._count

    @property
    def ends_held(self) -> int:
        """The bytes of memory needed for the sorted window ends."""
        return 0 if self.least_end == self.end else 8 * self._count

    @property
    def size(self) -> int:
        """The approximate size of the text in bytes."""
        return len(self._text)

    @property
    def text(self) -> bytes:
        """The CSV lines of the unexpired rows."""
        return self._text if self.since <= self.least_end else b"".join([row for _, row in self.rows()])

    def get(self, key: bytes) -> bytes | None:
        """Returns the row of a key, or None if it is absent or has expired."""
        index = self._rows.find(key)
        is_present = index < len(self._rows) and self._rows.key(index) == key and self._rows.end_of(index) >= self.since
        return self._row(index) if is_present else None

    def rows(self, start: bytes | None = None, stop: bytes | None = None) -> Iterator[tuple[bytes, bytes]]:
        """Yields (key, row) for the unexpired rows with keys in ``[start, stop)``."""
        first = 0 if start is None else self._rows.find(start)
        last = len(self._rows) if stop is None else self._rows.find(stop)
        for index in range(first, last):
            if self._rows.end_of(index) >= self.since:
                yield self._rows.key(index), self._row(index)

    def ends(self) -> list[int]:
        """Returns the window end of each unexpired row."""
        return [end for index in range(len(self._rows)) if (end := self._rows.end_of(index)) >= self.since]

    def sorted_ends(self) -> array[int]:
        """Returns the sorted window ends of all rows, including expired rows."""
        if self._ends is None:
            self._ends = array("q", sorted([self._rows.end_of(index) for index in range(len(self._rows))]))
        return self._ends

    def forget(self, before: int) -> None:
        """Expires the rows of windows that ended before the time ``before``."""
        if before > self.since:
            ends = self.sorted_ends()
            self.since = before
            self._count = len(ends) - bisect_left(ends, before)

    def _row(self, index: int) -> bytes:
        start, stop = self._rows.span(index)
        return self._text[start - self._begin : stop - self._begin]


class BlockReader:
    """Parses CSV text into blocks.

    Args:
        types: the types of all columns.
        key: the indexes of the key columns.
        end: the index of the column with the window's end.
    """

    def __init__(self, types: Sequence[str], key: Sequence[int], end: int) -> None:
        parsed_columns = [*key, end]
        self._columns = Columns([types[index] for index in parsed_columns], msgspec.json.decode)
        self._reader = CsvReader(self._columns, len(types), parsed_columns, [False] * len(parsed_columns))

    def read(self, text: bytes, at: int = 0) -> list[Block] | None:
        """Returns the rows from offset ``at`` on as blocks, or None if their keys are not ascending."""
        return self._read(text, at, BLOCK_ROWS_MIN, BLOCK_ROWS_TARGET)

    def read_one(self, text: bytes) -> Block:
        """Rebuilds a single block from its text."""
        blocks = self._read(text, 0, len(text), len(text))
        assert blocks is not None and len(blocks) == 1, "expected the text of one block, with rows in key order"
        return blocks[0]

    def _read(self, text: bytes, offset: int, rows_min: int, rows_target: int) -> list[Block] | None:
        """Splits text into blocks: at a new window after ``rows_min`` rows, or after about ``rows_target`` rows.

        Returns None if the keys are not ascending.
        """
        blocks = list[Block]()
        reader = self._reader
        rows = self._new_row_index(rows_min)
        reader.begin(text, offset)
        try:
            while count := reader.read(len(text), len(text), True):
                offsets = reader.offsets()
                consumed = 0
                while (consumed := rows.add(self._columns, offsets, consumed)) < count:
                    if not _append(blocks, text, rows):
                        return None
                    rows = self._new_row_index(rows_min)
                if len(rows) >= rows_target:
                    if not _append(blocks, text, rows):
                        return None
                    # The rest of the window gets its own block, to expire with the window.
                    rows = self._new_row_index(1)
            assert not reader.fault, reader.fault
        finally:
            reader.end()
        return blocks if not len(rows) or _append(blocks, text, rows) else None

    def _new_row_index(self, rows_min: int) -> OrderedRows:
        return OrderedRows(range(self._columns.count - 1), self._columns.count - 1, rows_min)


def _append(blocks: list[Block], text: bytes, rows: OrderedRows) -> bool:
    """Appends rows as a block. Returns False instead if they are empty or do not sort after the last block."""
    if not len(rows) or (blocks and rows.key(0) <= blocks[-1].last):
        return False
    blocks.append(Block(text, rows))
    return True


class Blocks:
    """A list of blocks with ascending, disjoint key ranges.

    Attributes:
        held: the memory used, in bytes.
    """

    def __init__(self, blocks: Iterable[Block] = ()) -> None:
        self._blocks = list[Block]()
        self._firsts = list[bytes]()
        self.held = 0
        self._size = 0
        self._shrunk = 0  # how many leading blocks shrink() has processed
        for block in blocks:
            self.append(block)

    def __len__(self) -> int:
        return self._size

    def __iter__(self) -> Iterator[Block]:
        return iter(self._blocks)

    def can_append(self, block: Block) -> bool:
        """Returns whether all keys of ``block`` sort after the existing keys."""
        return not self._blocks or block.first > self._blocks[-1].last

    def append(self, block: Block) -> None:
        """Adds a block that follows the others."""
        self._blocks.append(block)
        self._firsts.append(block.first)
        self.held = self.held + block.held
        self._size = self._size + len(block)

    def shrink(self, budget: int, spill: Callable[[Block], Block]) -> None:
        """Replaces the leading blocks with ``spill(block)`` until all blocks fit in ``budget`` bytes."""
        while self.held > budget and self._shrunk < len(self._blocks):
            old_block = self._blocks[self._shrunk]
            new_block = spill(old_block)
            self._blocks[self._shrunk] = new_block
            self.held += new_block.held - old_block.held
            self._shrunk += 1

    def find(self, key: bytes) -> Block | None:
        """Returns the block whose key range contains ``key``, or None."""
        index = bisect_right(self._firsts, key) - 1
        return self._blocks[index] if index >= 0 and key <= self._blocks[index].last else None

    def remove(self, block: Block) -> None:
        """Removes a block."""
        index = bisect_left(self._firsts, block.first)
        self.held = self.held - block.held
        self._size = self._size - len(block)
        del self._blocks[index], self._firsts[index]
        self._shrunk -= index < self._shrunk

    def forget(self, before: int) -> None:
        """Expires the rows of windows that ended before the time ``before``."""
        # Keys begin with the window's start, so only the leading blocks can have expired rows.
        started_count = bisect_left(self._firsts, encode_key([max(before, TIME_MIN), None])[:-1])
        for block in [block for block in self._blocks[:started_count] if block.least_end < before]:
            if block.end < before:
                self.remove(block)
            else:
                self._size -= len(block)
                block.forget(before)
                self._size += len(block)

    def scan(self, start: bytes | None, stop: bytes | None, limit: int) -> list[tuple[bytes, bytes]]:
        """Returns up to ``limit`` (key, row) pairs with keys in ``[start, stop)``."""
        rows = list[tuple[bytes, bytes]]()
        first = 0 if start is None else max(0, bisect_right(self._firsts, start) - 1)
        for block in self._blocks[first:]:
            if len(rows) >= limit or (stop is not None and block.first >= stop):
                break
            rows += itertools.islice(block.rows(start, stop), limit - len(rows))
        return rows
