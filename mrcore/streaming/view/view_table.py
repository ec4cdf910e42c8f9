"""The table of a view: the latest row of each key, in key order.

Rows of closed windows arrive as blocks, and most never change. If a row of a block changes, the block is split into
single rows. When memory is full, blocks are spilled to disk first, and then single window rows, repacked as blocks.
"""

from __future__ import annotations

from bisect import bisect_left

from mrcore.errors import BudgetError
from mrcore.streaming.view.view_blocks import Blocks
from mrcore.streaming.view.view_packing import pack
from mrcore.streaming.view.view_rows import Change
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.streaming.view.view_blocks import Block
    from mrcore.streaming.view.view_on_disk import BlockStore

ROW_BYTES = 300
"""The approximate memory overhead of a single row, in addition to its key and text."""


class ViewTable:
    """A sorted map from encoded keys to row text, held as single rows and as blocks.

    Args:
        memory: the memory budget in bytes.
        store: spills blocks to disk; with None, all rows must fit in memory.
    """

    def __init__(self, memory: int, store: BlockStore | None = None) -> None:
        self._memory = memory
        self._store = store
        self._row_bytes = 0
        self._rows: dict[bytes, bytes] = {}
        self._ends: dict[bytes, int] = {}  # the window end of each single row that has a window
        self._keys: dict[int, set[bytes]] = {}  # the keys of those rows, by window end
        self._changed: dict[bytes, None] = {}  # keys changed since the last take_changes()
        self._sorted: list[bytes] = []  # keys as of the last scan
        self._new: dict[bytes, None] = {}  # keys added since then
        self._has_removals = False  # whether keys were removed since then
        self._greatest = b""  # the greatest key that a single row has ever had
        self._blocks = Blocks()
        self._expired_before = TIME_MIN  # the last argument of forget()

    def __len__(self) -> int:
        return len(self._rows) + len(self._blocks)

    def get(self, key: bytes) -> bytes | None:
        """Returns the row of a key, or None."""
        row = self._rows.get(key)
        if row is None and (block := self._blocks.find(key)) is not None:
            return block.get(key)
        return row

    def scan(self, start: bytes | None, stop: bytes | None, limit: int) -> list[tuple[bytes, bytes]]:
        """Returns up to ``limit`` (key, row) pairs with keys in ``[start, stop)``."""
        self._sort()
        first = 0 if start is None else bisect_left(self._sorted, start)
        last = len(self._sorted) if stop is None else bisect_left(self._sorted, stop)
        rows = [(key, self._rows[key]) for key in self._sorted[first : min(last, first + limit)]]
        if len(self._blocks):
            rows = sorted([*rows, *self._blocks.scan(start, stop, limit)])[:limit]
        return rows

    def _sort(self) -> None:
        """Updates the sorted key list. This is quick, because most keys are already in order."""
        if self._has_removals:
            self._sorted = [key for key in self._sorted if key in self._rows and key not in self._new]
        if self._new:
            self._sorted += self._new
            self._sorted.sort()
        self._new = {}
        self._has_removals = False

    def apply(self, changes: Iterable[Change], *, keeps_later: bool = True) -> None:
        """Inserts, replaces or deletes single rows.

        Args:
            keeps_later: whether to keep an existing row that belongs to a later window than the new row.

        Raises:
            BudgetError: the rows exceed the memory budget.
        """
        for change in changes:
            self._split_block(change.key)
            if change.row is None:
                self._remove(change.key)
            elif not keeps_later or change.end >= self._ends.get(change.key, TIME_MIN):
                self._put(change.key, change.row, change.end)
            if self._is_full:
                self._spill()

    def add(self, blocks: Iterable[Block]) -> None:
        """Adds blocks of rows. A block that does not sort after all existing keys is applied as single rows."""
        for block in blocks:
            if not self._append(block):
                self.apply(_changes_of(block))

    def _append(self, block: Block) -> bool:
        """Appends a block if its keys sort after all existing keys, and returns whether it did."""
        if block.first <= self._greatest or not self._blocks.can_append(block):
            return False
        self._blocks.append(block)
        if self._is_full:
            self._spill()
        return True

    def _split_block(self, key: bytes) -> None:
        """Splits the block that contains ``key``, if any, into single rows, so that no key is stored twice."""
        block = self._blocks.find(key) if len(self._blocks) else None
        if block is not None and block.get(key) is not None:
            self._blocks.remove(block)
            for (row_key, row), end in zip(block.rows(), block.ends(), strict=True):
                self._put(row_key, row, end)

    def restore(self, changes: Iterable[Change], blocks: Iterable[Block] = (), forgotten: int = TIME_MIN) -> None:
        """Loads one checkpoint file: expires windows that ended before ``forgotten``, then adds blocks and changes."""
        if forgotten > self._expired_before:
            self.forget(forgotten)
        for block in blocks:
            if not self._append(block):
                self.apply(_changes_of(block), keeps_later=False)
        self.apply(changes, keeps_later=False)

    @property
    def _is_full(self) -> bool:
        return self._row_bytes + self._blocks.held > self._memory

    def _spill(self) -> None:
        """Spills rows until the rest fit in the memory budget, or raises BudgetError."""
        if self._store is not None:
            self._blocks.shrink(self._memory - self._row_bytes, self._store.put)
            if self._is_full:
                self._pack(self._store)
        if self._is_full:
            raise BudgetError(
                f"the view's rows do not fit in memory: it has {len(self):,} rows: raise the stream's memory with "
                "executor=mr.Local(memory='1GiB') (a view gets a quarter), limit how long window rows are retained "
                "with keep=, or store them on disk with at='views/'"
            )

    def _pack(self, store: BlockStore) -> None:
        """Packs all single rows into spilled blocks, if they are window rows."""
        self._sort()
        if blocks := pack(self._blocks, self._sorted, self._rows, store):
            self._blocks = Blocks(blocks)
            # Blocks track changes through is_new.
            self._changed = {key: None for key in self._changed if key not in self._rows}
            self._rows = {}
            self._ends = {}
            self._keys = {}
            self._sorted = []
            self._row_bytes = 0

    def forget(self, before: int) -> None:
        """Removes the rows of windows that ended before a time."""
        self._expired_before = before
        self._blocks.forget(before)
        for end in [end for end in self._keys if end < before]:
            for key in tuple(self._keys[end]):
                self._remove(key)

    def take_blocks(self, *, all_of_them: bool = False) -> tuple[list[Block], int]:
        """Returns the blocks added since the last call, or all blocks, for :meth:`restore`.

        Returns:
            The blocks, and the expiry time: windows that ended before it have been removed.
        """
        blocks = [block for block in self._blocks if block.is_new or all_of_them]
        for block in blocks:
            block.is_new = False
        return blocks, self._expired_before

    def take_changes(self) -> list[Change]:
        """Returns the changes to single rows since the last call, for :meth:`restore`."""
        changed = self._changed
        self._changed = {}
        return [Change(key, self._rows.get(key), self._ends.get(key, TIME_MIN)) for key in changed]

    def all_rows(self) -> list[Change]:
        """Returns all single rows as changes, for :meth:`restore`, and resets change tracking."""
        self._changed = {}
        return [Change(key, row, self._ends.get(key, TIME_MIN)) for key, row in self._rows.items()]

    def _put(self, key: bytes, row: bytes, end: int) -> None:
        """Inserts or replaces a single row whose window ends at ``end``, updating the indexes and the memory used."""
        self._greatest = max(self._greatest, key)
        before = self._rows.get(key)
        if before is None:
            self._new[key] = None
            self._row_bytes += len(key) + ROW_BYTES
        self._row_bytes += len(row) - len(before or b"")
        self._rows[key] = row
        self._changed[key] = None
        if end != TIME_MIN and end != (old := self._ends.get(key)):
            if old is not None:
                self._leave_window(key, old)
            self._ends[key] = end
            self._keys.setdefault(end, set()).add(key)

    def _remove(self, key: bytes) -> None:
        row = self._rows.pop(key, None)
        if row is None:
            return
        self._row_bytes -= len(key) + len(row) + ROW_BYTES
        self._changed[key] = None
        if key in self._new:
            del self._new[key]
        self._has_removals = True
        if (end := self._ends.pop(key, None)) is not None:
            self._leave_window(key, end)

    def _leave_window(self, key: bytes, end: int) -> None:
        """Removes a key from the index of keys by window end."""
        keys = self._keys[end]
        keys.remove(key)
        if not keys:
            del self._keys[end]


def _changes_of(block: Block) -> Iterator[Change]:
    """Yields each row of a block as a change."""
    for (key, row), end in zip(block.rows(), block.ends(), strict=True):
        yield Change(key, row, end)
