"""Groups of rows by pane: the quick way for rows that are on time.

Each pane has tables whose keys do not name a window, so they are short, and a table that closes need not be searched
for what belongs to others. If the key is a whole number of a narrow range, the table is dense: then most batches are
added in one step (:class:`mrcore.kernels.streaming.dense.NearPanes`), and rows are made of the table as it is.
Otherwise the panes of a window are sorted and merged when it closes, and its bounds are put before each key. Then the
records are as those of all other rows.

Snapshots and a full memory take groups out of these tables: see :mod:`mrcore.streaming.state.pane_parts`.
"""

from __future__ import annotations

from mrcore.kernels.groupby.grouping import GroupTable
from mrcore.kernels.shuffle.merge import Merge, put_before
from mrcore.kernels.shuffle.sort_buffer import SortBuffer, bytes_min
from mrcore.kernels.streaming.dense import DenseTable, NearPanes, dense_bytes
from mrcore.kernels.values.columns import encode_key
from mrcore.storage.intermediate.runfile import BLOCK_SIZE
from mrcore.streaming.state.key_ranges import KeyRange, KeyRanges
from mrcore.streaming.state.pane_parts import PanePart, PaneRun, PaneWriting, at_once, choose_parts, sort_table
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
"""How many of the largest tables the memory has room for. If there is no room for another one, the oldest pane is
sorted early."""
DENSE_MAX = 16
"""How many tables of a pane stay in memory though they are in a run file, too: rows are made of them sooner."""
SCATTERED = ("float", "string", "json", "binary")
"""Types of values for which a dense table may need more than its rows of states. That may lie in another table."""


def window_bounds(start: int, end: int) -> tuple[int, int]:
    """Returns the bounds of a window as its rows show them."""
    return max(start, EVENT_MIN), min(end, EVENT_MAX)


def window_key(start: int, end: int) -> bytes:
    """Returns what the keys of rows in a window begin with."""
    return b"".join([encode_key([bound]) for bound in window_bounds(start, end)])


class _Pane:
    """The groups of a pane: any of these may have some of them."""

    def __init__(self) -> None:
        self.dense: DenseTable | None = None
        self.table: GroupTable | None = None
        self.runs: list[list[bytes]] = []  # sorted blocks of what tables held before
        self.parts: list[PanePart] = []  # what was written down, or is being written, the oldest first

    @property
    def has_tables(self) -> bool:
        return self.dense is not None or self.table is not None

    @property
    def is_simple(self) -> bool:
        """Whether all groups are in one table."""
        return (self.dense is None) != (self.table is None) and not self.runs and not self.parts

    @property
    def dense_tables(self) -> list[DenseTable]:
        """The dense tables that have all groups; none if others have some of them."""
        if self.table is not None or self.runs or not all(one.has_only_dense for one in self.parts):
            return []
        return [*[table for one in self.parts for table in one.dense], *([] if self.dense is None else [self.dense])]

    def set_aside(self, *, tables: bool) -> None:
        """Makes a part of sorted blocks, and of tables if that is wanted."""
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
    """The groups of open panes.

    Args:
        by: indices of the columns of a key.
        is_counted: whether the key is one column, of whole numbers.
        memory: bytes that it may hold.

    Attributes:
        has_sorted: whether a table was emptied for want of room since its owner last set this to False.
    """

    def __init__(self, by: list[int], states: States, lattice: Lattice, memory: int, *, is_counted: bool) -> None:
        self._by = by
        self._states = states
        self._lattice = lattice
        self._table_bytes = memory * 3 // 4 // TABLES
        self._left = self._table_bytes * (TABLES - 1)  # bytes that more tables may take; the last one is for _join()
        self._ranges = KeyRanges(states, self._table_bytes) if is_counted else None
        share = max(memory // 8, bytes_min(1))
        # for snapshots
        self._buffer = SortBuffer(share, kind="values")
        self._slow = SortBuffer(share, kind="values")
        self._writing: PaneWriting | None = None
        is_scattered = any(of in SCATTERED for kind, of, *_ in states.kinds if kind not in ("rows", "nulls"))
        self._keeps_dense = states.can_join and not is_scattered
        self._panes: dict[int, _Pane] = {}
        self.has_sorted = False
        self._free: list[GroupTable] = []
        self._free_dense: list[DenseTable] = []
        self._near: NearPanes | None = None
        self._newest = 0  # the pane to which most rows come
        self._joined: DenseTable | None = None

    @property
    def held(self) -> int:
        """Bytes of sorted runs in memory, beside the tables."""
        return sum(len(block) for pane in self._panes.values() for run in pane.runs for block in run)

    @property
    def is_empty(self) -> bool:
        """Whether no pane has rows."""
        return not self._panes

    def near(self, clock: Clock) -> NearPanes:
        """Returns what divides most batches among panes, or adds them in one step, before they have met the clock."""
        self._near = NearPanes(clock)
        self._point()
        return self._near

    def add(self, start: int, columns: Columns) -> None:
        """Adds rows to the pane that begins at a time."""
        pane = self._panes.get(start)
        if pane is None or not (pane.has_tables or pane.runs):  # it is new, or was set aside
            dense = self._take_dense(start)
            pane = self._panes.setdefault(start, _Pane())
            pane.dense = dense
            self._point()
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
        """Returns the ends of the windows with rows that end up to a watermark, and behind an earlier one."""
        ends = {end for start in self._panes for end in self._ends_of(start) if before < end - 1 <= watermark}
        return sorted(ends)

    def table(self, end: int) -> DenseTable | GroupTable | None:
        """Returns a table with all groups of a window, valid until the next call; None: they are in several places."""
        panes = [pane for start, pane in self._panes.items() if end - self._lattice.size <= start < end]
        if len(panes) == 1 and panes[0].is_simple:
            return panes[0].dense or panes[0].table
        tables = [pane.dense_tables for pane in panes]
        return self._join([one for some in tables for one in some]) if all(tables) else None

    def records(self, end: int) -> Iterator[bytes]:
        """Yields the records of a window, sorted by key, in blocks."""
        start = end - self._lattice.size
        runs: list[Iterable[bytes]] = []
        for place, pane in self._panes.items():
            if start <= place < end:
                self._sort_table(pane)
                runs += pane.runs
                for part in pane.parts:
                    runs += at_once(part.sources(self._buffer))
                if pane.dense is not None:  # it stays, because the next windows may need nothing but dense tables
                    runs.append(pane.dense.records(BLOCK_SIZE))
        prefix = window_key(start, end)
        for block in runs[0] if len(runs) == 1 else Merge(runs, "records", kind="states", states=self._states):
            yield put_before(block, prefix)

    def close(self, before: int, watermark: int) -> Iterator[bytes]:
        """Yields the records of the windows that end up to a watermark, sorted by window and key, and forgets them."""
        for end in self.ends(before, watermark):
            yield from self.records(end)
        self.forget(watermark)

    def forget(self, watermark: int) -> None:
        """Forgets the panes whose windows have all ended up to a watermark."""
        for start in [start for start in self._panes if self._lattice.last_end(start) - 1 <= watermark]:
            pane = self._panes.pop(start)
            self._give_tables(pane)
            self._give_parts(pane.parts)
        self._point()

    def _ends_of(self, pane: int) -> range:
        return range(self._lattice.first_end(pane), self._lattice.last_end(pane) + 1, self._lattice.every)

    def _join(self, tables: list[DenseTable]) -> DenseTable | None:
        if len(tables) == 1:
            return tables[0]
        if not self._states.can_join:
            return None
        first = min(table.keys[0] for table in tables)
        wanted = KeyRange(first, max(sum(table.keys) for table in tables) - first)
        if dense_bytes(self._states, wanted.size) > self._table_bytes:
            return None
        joined = self._joined
        if joined is None or joined.keys != wanted:
            joined = DenseTable(self._by[0], self._states, *wanted)
            self._joined = joined
        joined.clear()
        return joined if all(joined.join(table) for table in tables) else None

    # ---- snapshots ------------------------------------------------------------------------------------

    def write(self, path: bytes) -> Iterator[StateRun | None]:
        """Writes what has come since the last call; see :meth:`StatefulOperator.write`."""
        self._finish_writing()
        for pane in self._panes.values():
            pane.set_aside(tables=True)
        self._point()
        writing = self._begin_writing(path)
        while writing is self._writing:
            yield None
            self._write_on()
        yield from writing.runs

    def spill(self, path: bytes) -> None:
        """Writes all sorted blocks in memory into a file."""
        self._finish_writing()
        for pane in self._panes.values():
            pane.set_aside(tables=False)
        self._begin_writing(path)
        self._finish_writing()

    def restore(self, run: PaneRun, watermark: int) -> None:
        """Takes back a run of a snapshot, unless the windows of its pane end up to a watermark."""
        if self._lattice.last_end(run.start) - 1 > watermark:
            self._panes.setdefault(run.start, _Pane()).parts.append(PanePart(run=run))

    def _begin_writing(self, path: bytes) -> PaneWriting:
        """Begins to write the parts that have no run yet."""
        chosen = dict[int, tuple[list[PanePart], int]]()
        for start, pane in self._panes.items():
            if pane.parts and pane.parts[-1].run is None:
                count, level = choose_parts(pane.parts)
                chosen[start] = pane.parts[-count:], level
        named = [part for _, pane in sorted(self._panes.items()) for part in pane.parts]
        self._writing = PaneWriting(path, chosen, named, self._states, self._slow)
        return self._writing

    def _write_on(self) -> None:
        """Writes a slice. Behind the last one, panes go on with the new runs."""
        writing = self._writing
        if writing is None or writing.go_on():
            return
        self._writing = None
        for start, (parts, _) in writing.parts.items():
            dense = [table for part in parts for table in part.dense]
            run = writing.written[start]
            pane = self._panes.get(start)
            is_kept = self._keeps_dense and len(dense) <= DENSE_MAX and all(part.has_only_dense for part in parts)
            if pane is None or parts[0] not in pane.parts:  # it has closed meanwhile
                is_kept = False
            else:
                at = pane.parts.index(parts[0])
                pane.parts[at : at + len(parts)] = [PanePart(dense if is_kept else (), run=run)]
            for part in parts:
                part.run = run
                part.is_busy = False
                if is_kept:
                    part.dense = []
            self._give_parts(parts)
        writing.name_runs()

    def _finish_writing(self) -> None:
        while self._writing is not None:
            self._write_on()

    def _give_parts(self, parts: Iterable[PanePart]) -> None:
        """Takes the tables of parts that are not needed any more."""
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
        """Makes sorted runs of the tables of a pane. It must be the oldest one: a dense table may need the next one."""
        if pane.dense is not None and (run := [*pane.dense.records(BLOCK_SIZE)]):
            pane.runs.append(run)
        self._sort_table(pane)
        self._give_tables(pane)
        self._point()

    def _sort_table(self, pane: _Pane) -> None:
        if pane.table is not None:
            pane.runs += self._sorted(pane.table)
            self._free.append(pane.table)
            pane.table = None

    def _sorted(self, table: GroupTable) -> list[list[bytes]]:
        """Empties a table into sorted runs."""
        found = at_once(sort_table(table, self._buffer))
        table.clear()
        return found

    def _take_dense(self, start: int) -> DenseTable | None:
        """Returns a dense table for a new pane, if its keys are likely to fit one."""
        if self._ranges is None:
            return None
        before = self._panes.get(start - self._lattice.pane_size)
        keys = self._ranges.choose(*((None, None) if before is None else (before.dense, before.table)))
        while self._free_dense:
            table = self._free_dense.pop()
            if table.keys == keys:
                return table
            self._left += dense_bytes(self._states, table.keys[1])
        if keys is None:
            return None
        self._make_room(dense_bytes(self._states, keys.size))
        return DenseTable(self._by[0], self._states, *keys)

    def _take_table(self) -> GroupTable:
        if not self._free:
            self._make_room(self._table_bytes)
        return self._free.pop() if self._free else GroupTable(self._by, self._states, self._table_bytes)

    def _make_room(self, size: int) -> None:
        """Takes memory for a table. If there is not enough, the oldest panes are sorted, which get the fewest rows."""
        while self._left < size:
            if self._free:
                self._free.pop()
                self._left += self._table_bytes
            elif self._free_dense:
                self._left += dense_bytes(self._states, self._free_dense.pop().keys[1])
            elif written := [one for pane in self._panes.values() for one in pane.parts if one.has_spare_tables]:
                self._give_parts(written[:1])
            elif self._writing is not None:
                self._finish_writing()
            else:
                self._sort(self._panes[min([start for start, pane in self._panes.items() if pane.has_tables])])
                self.has_sorted = True
        self._left -= size

    def _give_tables(self, pane: _Pane) -> None:
        if pane.dense is not None:
            pane.dense.clear()
            self._free_dense.append(pane.dense)
        if pane.table is not None:
            pane.table.clear()
            self._free.append(pane.table)
        pane.dense = None
        pane.table = None

    def _point(self) -> None:
        """Chooses the two panes to which most rows come. One that has no neighbour may be that of a wrong time."""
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
