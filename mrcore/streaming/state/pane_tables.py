"""Aggregates rows by pane: the fast path for rows that are on time.

Here a pane is a slice of event time, and each window consists of whole panes (:mod:`mrcore.windowing.lattice`). Each
pane has its own tables. Keys therefore omit the window and stay short, and closing a pane does not scan other panes'
groups. If the key is an integer in a narrow range, the table is dense: most batches are then added in one step
(:class:`mrcore.kernels.streaming.dense.RecentPanes`), and result rows are read directly from the table. Otherwise a
window's panes are sorted and merged when it closes, and each key is prefixed with the window's bounds. The records then
have the same format as those of rows grouped by window.

Checkpoints and spills move groups out of these tables: see :mod:`mrcore.streaming.state.pane_parts`.
"""

from __future__ import annotations

from mrcore.kernels.groupby.grouping import GroupTable
from mrcore.kernels.shuffle.merge import Merge, prefix_keys
from mrcore.kernels.shuffle.sort_buffer import SortBuffer, bytes_min
from mrcore.kernels.streaming.dense import DenseTable, RecentPanes, dense_bytes
from mrcore.kernels.values.columns import encode_key
from mrcore.storage.intermediate.runfile import BLOCK_SIZE
from mrcore.streaming.state.key_ranges import KeyRange, KeyRanges
from mrcore.streaming.state.pane_parts import PanePart, PaneRun, PaneWriting, choose_parts, run_all_slices, sort_table
from mrcore.windowing.times import EVENT_MAX, EVENT_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.kernels.groupby.grouping import States
    from mrcore.kernels.streaming.windows import Clock
    from mrcore.kernels.values.columns import Columns
    from mrcore.storage.epochs.epoch_records import StateRun
    from mrcore.windowing.lattice import Lattice

TABLES = 8
"""The number of maximum-size tables that fit in the budget. If another is needed, the oldest pane is sorted early."""
DENSE_MAX = 16
"""The maximum number of a pane's dense tables that stay in memory once written, because they emit rows faster."""
OUT_OF_LINE_TYPES = ("float", "string", "json", "binary")
"""Value types whose aggregate states may refer to data outside a dense table's rows, possibly in another table."""


def window_bounds(start: int, end: int) -> tuple[int, int]:
    """Returns a window's bounds as shown in its rows: clamped to the range of event times."""
    return max(start, EVENT_MIN), min(end, EVENT_MAX)


def window_key(start: int, end: int) -> bytes:
    """Returns the normalized key prefix of a window's groups."""
    return b"".join([encode_key([bound]) for bound in window_bounds(start, end)])


class _Pane:
    """The groups of a pane, spread over a dense table, a hash table, sorted runs and frozen parts."""

    def __init__(self) -> None:
        self.dense: DenseTable | None = None
        self.table: GroupTable | None = None
        self.runs: list[list[bytes]] = []  # sorted runs flushed from the tables
        self.parts: list[PanePart] = []  # written or being written, the oldest first

    @property
    def has_tables(self) -> bool:
        return self.dense is not None or self.table is not None

    @property
    def is_simple(self) -> bool:
        """Whether all groups are in one table."""
        return (self.dense is None) != (self.table is None) and not self.runs and not self.parts

    @property
    def dense_tables(self) -> list[DenseTable]:
        """The pane's dense tables if they hold all of its groups, and otherwise an empty list."""
        if self.table is not None or self.runs or not all(part.has_only_dense for part in self.parts):
            return []
        return [*[table for part in self.parts for table in part.dense], *([] if self.dense is None else [self.dense])]

    def freeze(self, *, tables: bool) -> None:
        """Moves the sorted runs, and with ``tables`` also the tables, into a new frozen part."""
        if self.runs or (tables and self.has_tables):
            part = PanePart([], None, self.runs)
            self.runs = []
            if tables:
                part.dense = [] if self.dense is None else [self.dense]
                part.table = self.table
                self.dense = None
                self.table = None
            self.parts.append(part)


class PaneTables:
    """The aggregate states of all open panes.

    Args:
        by: the indexes of the key columns.
        is_counted: whether the key is a single integer column, which allows dense tables.
        memory: the memory budget in bytes.

    Attributes:
        has_sorted: whether a table was flushed to sorted runs for lack of memory since the caller last reset this.
    """

    def __init__(self, by: list[int], states: States, lattice: Lattice, memory: int, *, is_counted: bool) -> None:
        self._by = by
        self._states = states
        self._lattice = lattice
        self._table_bytes = memory * 3 // 4 // TABLES
        # The bytes available for more tables. One table's worth is reserved for _join().
        self._free_bytes = self._table_bytes * (TABLES - 1)
        self._ranges = KeyRanges(states, self._table_bytes) if is_counted else None
        share = max(memory // 8, bytes_min(1))
        self._buffer = SortBuffer(share, kind="values")
        # A separate buffer for checkpoints, which sort across several time slices
        self._checkpoint_buffer = SortBuffer(share, kind="values")
        self._writing: PaneWriting | None = None
        has_out_of_line_data = any(
            value_type in OUT_OF_LINE_TYPES for kind, value_type, *_ in states.kinds if kind not in ("rows", "nulls")
        )
        self._keeps_dense = states.can_join and not has_out_of_line_data
        self._panes: dict[int, _Pane] = {}
        self.has_sorted = False
        self._free: list[GroupTable] = []
        self._free_dense: list[DenseTable] = []
        self._near: RecentPanes | None = None
        self._newest = 0  # the start of the pane that receives most rows
        self._joined: DenseTable | None = None

    @property
    def run_bytes(self) -> int:
        """The bytes of sorted runs in memory, not counting the tables."""
        return sum(len(block) for pane in self._panes.values() for run in pane.runs for block in run)

    @property
    def is_empty(self) -> bool:
        """Whether no pane has rows."""
        return not self._panes

    def near(self, clock: Clock) -> RecentPanes:
        """Returns the fast-path kernel, which splits most batches among panes or adds them in one step.

        It takes batches before the clock has assigned their event times.
        """
        self._near = RecentPanes(clock)
        self._update_fast_path()
        return self._near

    def add(self, start: int, columns: Columns) -> None:
        """Adds rows to the pane that begins at ``start``."""
        pane = self._panes.get(start)
        if pane is None or not (pane.has_tables or pane.runs):  # the pane is new, or was just frozen
            dense = self._take_dense(start)
            pane = self._panes.setdefault(start, _Pane())
            pane.dense = dense
            self._update_fast_path()
        if pane.dense is not None and pane.dense.add(columns):
            return
        if pane.table is None:
            pane.table = self._take_table()
        table = pane.table
        added = table.add(columns)
        while added < columns.rows:
            pane.runs += self._sorted(table)
            self.has_sorted = True
            added = table.add(columns, added)

    # ---- windows that close -------------------------------------------------------------------------

    def ends(self, before: int, watermark: int) -> list[int]:
        """Returns the sorted ends of the non-empty windows that close between ``before`` and ``watermark``."""
        ends = {end for start in self._panes for end in self._ends_of(start) if before < end - 1 <= watermark}
        return sorted(ends)

    def table(self, end: int) -> DenseTable | GroupTable | None:
        """Returns one table with all groups of the window ending at ``end``, or None if they need a merge.

        The table is valid until the next call.
        """
        panes = [pane for start, pane in self._panes.items() if end - self._lattice.size <= start < end]
        if len(panes) == 1 and panes[0].is_simple:
            return panes[0].dense or panes[0].table
        tables = [pane.dense_tables for pane in panes]
        return self._join([table for pane_tables in tables for table in pane_tables]) if all(tables) else None

    def records(self, end: int) -> Iterator[bytes]:
        """Yields the records of the window ending at ``end``, in blocks sorted by key."""
        start = end - self._lattice.size
        runs: list[Iterable[bytes]] = []
        for pane_start, pane in self._panes.items():
            if start <= pane_start < end:
                self._sort_table(pane)
                runs += pane.runs
                for part in pane.parts:
                    runs += run_all_slices(part.sources(self._buffer))
                if pane.dense is not None:  # keep it dense: later windows may be computed from dense tables alone
                    runs.append(pane.dense.records(BLOCK_SIZE))
        prefix = window_key(start, end)
        for block in runs[0] if len(runs) == 1 else Merge(runs, "records", kind="states", states=self._states):
            yield prefix_keys(block, prefix)

    def close(self, before: int, watermark: int) -> Iterator[bytes]:
        """Yields the sorted records of the windows that close at ``watermark``, and drops finished panes."""
        for end in self.ends(before, watermark):
            yield from self.records(end)
        self.forget(watermark)

    def forget(self, watermark: int) -> None:
        """Drops the panes whose windows have all closed at ``watermark``, and recycles their tables."""
        for start in [start for start in self._panes if self._lattice.last_end(start) - 1 <= watermark]:
            pane = self._panes.pop(start)
            self._release_tables(pane)
            self._release_parts(pane.parts)
        self._update_fast_path()

    def _ends_of(self, pane: int) -> range:
        """Returns the ends of all windows that contain a pane."""
        return range(self._lattice.first_end(pane), self._lattice.last_end(pane) + 1, self._lattice.every)

    def _join(self, tables: list[DenseTable]) -> DenseTable | None:
        """Merges dense tables into one, or returns None if the aggregates or the key range do not allow it."""
        if len(tables) == 1:
            return tables[0]
        if not self._states.can_join:
            return None
        first = min(table.keys[0] for table in tables)
        key_range = KeyRange(first, max(sum(table.keys) for table in tables) - first)
        if dense_bytes(self._states, key_range.size) > self._table_bytes:
            return None
        joined = self._joined
        if joined is None or joined.keys != key_range:
            joined = DenseTable(self._by[0], self._states, *key_range)
            self._joined = joined
        joined.clear()
        return joined if all(joined.join(table) for table in tables) else None

    # ---- checkpoints ----------------------------------------------------------------------------------

    def write(self, path: bytes) -> Iterator[StateRun | None]:
        """Checkpoints the groups added since the last call to a new run file.

        Yields None after each time slice, and finally all runs of the checkpoint.
        """
        self._finish_writing()
        for pane in self._panes.values():
            pane.freeze(tables=True)
        self._update_fast_path()
        writing = self._begin_writing(path)
        while writing is self._writing:
            yield None
            self._write_slice()
        yield from writing.runs

    def spill(self, path: bytes) -> None:
        """Writes all sorted blocks in memory into a file."""
        self._finish_writing()
        for pane in self._panes.values():
            pane.freeze(tables=False)
        self._begin_writing(path)
        self._finish_writing()

    def restore(self, run: PaneRun, watermark: int) -> None:
        """Restores a run from a checkpoint, unless all windows of its pane have closed at ``watermark``."""
        if self._lattice.last_end(run.start) - 1 > watermark:
            self._panes.setdefault(run.start, _Pane()).parts.append(PanePart(run=run))

    def _begin_writing(self, path: bytes) -> PaneWriting:
        """Begins to write the parts that have no run yet."""
        to_write = dict[int, tuple[list[PanePart], int]]()
        for start, pane in self._panes.items():
            if pane.parts and pane.parts[-1].run is None:
                count, level = choose_parts(pane.parts)
                to_write[start] = pane.parts[-count:], level
        all_parts = [part for _, pane in sorted(self._panes.items()) for part in pane.parts]
        self._writing = PaneWriting(path, to_write, all_parts, self._states, self._checkpoint_buffer)
        return self._writing

    def _write_slice(self) -> None:
        """Writes one time slice. After the last slice, replaces the written parts of each pane with its new run."""
        writing = self._writing
        if writing is None or writing.write_slice():
            return
        self._writing = None
        for start, (parts, _) in writing.parts.items():
            dense = [table for part in parts for table in part.dense]
            run = writing.written[start]
            pane = self._panes.get(start)
            keeps_dense = self._keeps_dense and len(dense) <= DENSE_MAX and all(part.has_only_dense for part in parts)
            if pane is None or parts[0] not in pane.parts:  # the pane has closed meanwhile
                keeps_dense = False
            else:
                index = pane.parts.index(parts[0])
                pane.parts[index : index + len(parts)] = [PanePart(dense if keeps_dense else (), run=run)]
            for part in parts:
                part.run = run
                part.is_busy = False
                if keeps_dense:
                    part.dense = []
            self._release_parts(parts)
        writing.name_runs()

    def _finish_writing(self) -> None:
        while self._writing is not None:
            self._write_slice()

    def _release_parts(self, parts: Iterable[PanePart]) -> None:
        """Returns the tables of parts to the free lists, skipping parts that are being written."""
        for part in parts:
            if not part.is_busy:
                for table in part.dense:
                    table.clear()
                    self._free_dense.append(table)
                if part.table is not None:
                    part.table.clear()
                    self._free.append(part.table)
                part.dense = []
                part.table = None
                part.blocks = []

    # ---- tables ---------------------------------------------------------------------------------------

    def _sort(self, pane: _Pane) -> None:
        """Flushes a pane's tables to sorted runs.

        It must be the oldest pane, because a dense table may refer to data in the next pane's table.
        """
        if pane.dense is not None and (run := [*pane.dense.records(BLOCK_SIZE)]):
            pane.runs.append(run)
        self._sort_table(pane)
        self._release_tables(pane)
        self._update_fast_path()

    def _sort_table(self, pane: _Pane) -> None:
        """Flushes a pane's hash table to sorted runs, and recycles the table."""
        if pane.table is not None:
            pane.runs += self._sorted(pane.table)
            self._free.append(pane.table)
            pane.table = None

    def _sorted(self, table: GroupTable) -> list[list[bytes]]:
        """Returns a table's groups as sorted runs, and clears the table."""
        runs = run_all_slices(sort_table(table, self._buffer))
        table.clear()
        return runs

    def _take_dense(self, start: int) -> DenseTable | None:
        """Returns a dense table for a new pane, if its keys are likely to fit one."""
        if self._ranges is None:
            return None
        previous_pane = self._panes.get(start - self._lattice.pane_size)
        keys = self._ranges.choose(
            *((None, None) if previous_pane is None else (previous_pane.dense, previous_pane.table))
        )
        while self._free_dense:
            table = self._free_dense.pop()
            if table.keys == keys:
                return table
            self._free_bytes += dense_bytes(self._states, table.keys[1])
        if keys is None:
            return None
        self._reserve_memory(dense_bytes(self._states, keys.size))
        return DenseTable(self._by[0], self._states, *keys)

    def _take_table(self) -> GroupTable:
        """Returns an empty hash table, recycled if possible."""
        if self._free:
            return self._free.pop()
        self._reserve_memory(self._table_bytes)
        return GroupTable(self._by, self._states, self._table_bytes)

    def _reserve_memory(self, size: int) -> None:
        """Reserves ``size`` bytes for a new table, freeing memory if necessary.

        Unused tables are freed first, then dense tables that are also on disk. As a last resort the oldest pane, which
        receives the fewest rows, is flushed to sorted runs.
        """
        while self._free_bytes < size:
            if self._free:
                self._free.pop()
                self._free_bytes += self._table_bytes
            elif self._free_dense:
                self._free_bytes += dense_bytes(self._states, self._free_dense.pop().keys[1])
            elif written := [part for pane in self._panes.values() for part in pane.parts if part.has_spare_tables]:
                self._release_parts(written[:1])
            elif self._writing is not None:
                self._finish_writing()
            else:
                self._sort(self._panes[min([start for start, pane in self._panes.items() if pane.has_tables])])
                self.has_sorted = True
        self._free_bytes -= size

    def _release_tables(self, pane: _Pane) -> None:
        """Clears a pane's tables, and returns them to the free lists."""
        if pane.dense is not None:
            pane.dense.clear()
            self._free_dense.append(pane.dense)
        if pane.table is not None:
            pane.table.clear()
            self._free.append(pane.table)
        pane.dense = None
        pane.table = None

    def _update_fast_path(self) -> None:
        """Points the fast-path kernel at the two newest adjacent panes, which receive most rows.

        A pane without a neighbour is avoided, because it may stem from a wrong timestamp.
        """
        if self._near is None:
            return
        lattice = self._lattice
        panes = self._panes
        pairs = [start for start in panes if start - lattice.pane_size in panes]
        if pairs or self._newest not in panes:
            self._newest = max(pairs or panes, default=0)
        if not panes:
            self._near.choose(None, None, 0, 0, 0, (0, 0))
            return
        border = self._newest
        begin = self._newest - lattice.pane_size
        older = panes.get(begin)
        self._near.choose(
            panes[border].dense,
            None if older is None else older.dense,
            begin,
            border,
            border + lattice.pane_size,
            (lattice.first_end(begin) - 1, lattice.first_end(border) - 1),
        )
