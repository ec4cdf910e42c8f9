"""Rows of a view in the order of their keys, as text: those of windows that have closed.

Most come in this order, behind all others, and stay as they came. So it takes little time until readers have them, and
windows that nobody wants any more go at once.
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

ROWS_LEAST = 256
"""A block with fewer rows also takes those of the next window. So small windows and sessions take little memory."""
ROWS_ENOUGH = 1024
"""A block with so many rows gets no more. So it takes a few milliseconds at most to make single rows of it."""


class Block:
    """Rows of a window, or of some small ones.

    Args:
        text: has their lines of CSV.
        rows: at least one.

    Attributes:
        first, last: no row has a key before the first one, or behind the last one.
        least_end, end: the first end of a window, and the last one.
        since: rows of windows that ended before this time are forgotten.
        held: bytes of memory.
        is_new: whether no snapshot has it.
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
        """Bytes of memory for the ends of windows."""
        return 0 if self.least_end == self.end else 8 * self._count

    @property
    def size(self) -> int:
        """About how many bytes the text has."""
        return len(self._text)

    @property
    def text(self) -> bytes:
        """The lines of the rows."""
        return self._text if self.since <= self.least_end else b"".join([row for _, row in self.rows()])

    def get(self, key: bytes) -> bytes | None:
        """Returns the row of a key."""
        at = self._rows.find(key)
        is_there = at < len(self._rows) and self._rows.key(at) == key and self._rows.end_of(at) >= self.since
        return self._row(at) if is_there else None

    def rows(self, start: bytes | None = None, stop: bytes | None = None) -> Iterator[tuple[bytes, bytes]]:
        """Yields keys and rows from one key on, up to another one without it."""
        first = 0 if start is None else self._rows.find(start)
        last = len(self._rows) if stop is None else self._rows.find(stop)
        for at in range(first, last):
            if self._rows.end_of(at) >= self.since:
                yield self._rows.key(at), self._row(at)

    def ends(self) -> list[int]:
        """Returns the end of each row's window."""
        return [end for at in range(len(self._rows)) if (end := self._rows.end_of(at)) >= self.since]

    def sorted_ends(self) -> array[int]:
        """Returns the ends of the windows of all rows that there ever were, in their order."""
        if self._ends is None:
            self._ends = array("q", sorted([self._rows.end_of(at) for at in range(len(self._rows))]))
        return self._ends

    def forget(self, before: int) -> None:
        """Forgets the rows of windows that ended before a time."""
        if before > self.since:
            ends = self.sorted_ends()
            self.since = before
            self._count = len(ends) - bisect_left(ends, before)

    def _row(self, at: int) -> bytes:
        start, stop = self._rows.span(at)
        return self._text[start - self._begin : stop - self._begin]


class BlockReader:
    """Finds blocks in text.

    Args:
        types: of all columns of the rows.
        key: indices of the columns of a key.
        end: index of the column with the ends of windows.
    """

    def __init__(self, types: Sequence[str], key: Sequence[int], end: int) -> None:
        wanted = [*key, end]
        self._columns = Columns([types[index] for index in wanted], msgspec.json.decode)
        self._reader = CsvReader(self._columns, len(types), wanted, [False] * len(wanted))

    def read(self, text: bytes, at: int = 0) -> list[Block] | None:
        """Returns the rows behind an offset of a text, in blocks whose keys ascend; None: they are in another order."""
        return self._read(text, at, ROWS_LEAST, ROWS_ENOUGH)

    def read_one(self, text: bytes) -> Block:
        """Returns a block again, given its text."""
        found = self._read(text, 0, len(text), len(text))
        assert found is not None and len(found) == 1, "its rows are in order"
        return found[0]

    def _read(self, text: bytes, at: int, least: int, enough: int) -> list[Block] | None:
        made = list[Block]()
        reader = self._reader
        rows = self._new(least)
        reader.begin(text, at)
        try:
            while count := reader.read(len(text), len(text), True):
                offsets = reader.offsets()
                taken = 0
                while (taken := rows.add(self._columns, offsets, taken)) < count:
                    if not _append(made, text, rows):
                        return None
                    rows = self._new(least)
                if len(rows) >= enough:
                    if not _append(made, text, rows):
                        return None
                    rows = self._new(1)  # the rest of a window stays alone, so that it goes with its window
            assert not reader.fault, reader.fault
        finally:
            reader.end()
        return made if not len(rows) or _append(made, text, rows) else None

    def _new(self, least: int) -> OrderedRows:
        return OrderedRows(range(self._columns.count - 1), self._columns.count - 1, least)


def _append(made: list[Block], text: bytes, rows: OrderedRows) -> bool:
    """Appends a block of rows. Returns whether there are some, and behind those of the last block."""
    if not len(rows) or (made and rows.key(0) <= made[-1].last):
        return False
    made.append(Block(text, rows))
    return True


class Blocks:
    """Blocks whose keys ascend.

    Attributes:
        held: bytes of memory.
    """

    def __init__(self, blocks: Iterable[Block] = ()) -> None:
        self._blocks = list[Block]()
        self._firsts = list[bytes]()
        self.held = 0
        self._size = 0
        self._shrunk = 0  # how many of the first ones shrink() has looked at
        for block in blocks:
            self.append(block)

    def __len__(self) -> int:
        return self._size

    def __iter__(self) -> Iterator[Block]:
        return iter(self._blocks)

    def follows(self, block: Block) -> bool:
        """Whether a block may be the next one."""
        return not self._blocks or block.first > self._blocks[-1].last

    def append(self, block: Block) -> None:
        """Adds a block that follows the others."""
        self._blocks.append(block)
        self._firsts.append(block.first)
        self.held = self.held + block.held
        self._size = self._size + len(block)

    def shrink(self, room: int, put: Callable[[Block], Block]) -> None:
        """Puts blocks that take less memory in the place of the first ones, until all take no more than ``room``."""
        while self.held > room and self._shrunk < len(self._blocks):
            before = self._blocks[self._shrunk]
            now = put(before)
            self._blocks[self._shrunk] = now
            self.held += now.held - before.held
            self._shrunk += 1

    def find(self, key: bytes) -> Block | None:
        """Returns the block in whose range a key is."""
        at = bisect_right(self._firsts, key) - 1
        return self._blocks[at] if at >= 0 and key <= self._blocks[at].last else None

    def remove(self, block: Block) -> None:
        """Forgets a block."""
        at = bisect_left(self._firsts, block.first)
        self.held = self.held - block.held
        self._size = self._size - len(block)
        del self._blocks[at], self._firsts[at]
        self._shrunk -= at < self._shrunk

    def forget(self, before: int) -> None:
        """Forgets the rows of windows that ended before a time."""
        began = bisect_left(self._firsts, encode_key([max(before, TIME_MIN), None])[:-1])  # keys begin with a start
        for block in [block for block in self._blocks[:began] if block.least_end < before]:
            if block.end < before:
                self.remove(block)
            else:
                self._size -= len(block)
                block.forget(before)
                self._size += len(block)

    def scan(self, start: bytes | None, stop: bytes | None, limit: int) -> list[tuple[bytes, bytes]]:
        """Returns the first keys and rows from one key on, up to another one without it."""
        found = list[tuple[bytes, bytes]]()
        first = 0 if start is None else max(0, bisect_right(self._firsts, start) - 1)
        for block in self._blocks[first:]:
            if len(found) >= limit or (stop is not None and block.first >= stop):
                break
            found += itertools.islice(block.rows(start, stop), limit - len(found))
        return found
