"""The groups of rows in open windows: what a worker of a stream keeps of them, and the rows that come out.

The states of groups are those of batch jobs, and are folded when windows close, as a reduce task folds them. So both
give the same rows. Rows that are on time are grouped by pane (:mod:`mrcore.streaming.state.pane_tables`), and all
others by window, as a map task does it. In between are sorted runs: what had no room, or was written down.
"""

from __future__ import annotations

from mrcore.engine.least_memory import grouper_least
from mrcore.engine.operators.time_zones import days_of
from mrcore.engine.rows.group_layout import layout_of
from mrcore.engine.rows.grouper import Grouper, GroupScheme
from mrcore.kernels.groupby.gather import GroupReader
from mrcore.kernels.groupby.grouping import States
from mrcore.kernels.shuffle.merge import Merge
from mrcore.storage.intermediate.runfile import BLOCK_SIZE
from mrcore.streaming.state.pane_parts import PaneRun
from mrcore.streaming.state.pane_tables import PaneTables, window_bounds, window_key
from mrcore.streaming.state.sorted_runs import (
    RunFile,
    RunsInMemory,
    SortedRun,
    SpillPaths,
    run_in_memory,
    run_of,
    runs_in,
    write_run,
)
from mrcore.windowing.lattice import Lattice
from mrcore.windowing.times import TIME_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    from mrcore.engine.operators.row_spec import Grouping, Windows
    from mrcore.kernels.values.columns import Columns
    from mrcore.storage.epochs.epoch_records import StateRun
    from mrcore.windowing.lattice import Layout

UNCOUNTED = ("float", "string", "json", "binary")
"""Types of values that are no whole numbers."""
RUNS_MAX = 16
"""Most runs that wait for their windows to close. More are merged into one."""


class Closing:
    """Windows that close: the records of their groups in blocks, or their rows. Only one of both can be read.

    Attributes:
        rows: in batches, each valid until the next one.
    """

    def __init__(self, records: Iterator[Buffer], rows: Iterator[Columns]) -> None:
        self._records = records
        self.rows = rows

    def __iter__(self) -> Iterator[Buffer]:
        return self._records


class WindowState:
    """Groups of rows in windows of a fixed size.

    Args:
        grouping: its key begins with the bounds of the windows.
        step: the windows.
        overlap: size and distance of windows that overlap, if rows come once for all of theirs; else zeros.
        memory: bytes that it may hold.

    Attributes:
        closed: the watermark up to which windows have closed.
        states: of the groups.
        panes: takes rows by pane. None: all rows come with windows, because these are days of a zone, or because the
            aggregates need all values in an order.
    """

    def __init__(self, grouping: Grouping, step: Windows, overlap: tuple[int, int], memory: int) -> None:
        layout = layout_of(grouping)
        self._step = step
        lattice = Lattice(step.size, step.every, step.offset)
        self._layout: Layout = days_of(step) if step.zone else lattice
        self.states = States(layout.states)
        has_series = bool(layout.series)
        self.panes: PaneTables | None = None
        if not has_series and not step.zone:
            by = [grouping.index_of(name) for name in grouping.by[2:]]
            is_counted = len(by) == 1 and grouping.type_of(grouping.by[2]) not in UNCOUNTED
            self.panes = PaneTables(by, self.states, lattice, memory * 3 // 4, is_counted=is_counted)
        tables = memory * 5 // 8 if self.panes is None else memory // 4
        self._grouper = Grouper(GroupScheme(grouping, 1, None, max(tables, grouper_least(1)), overlap))
        keys = [grouping.type_of(name) for name in grouping.by]
        self._reader = GroupReader(keys, self.states, layout.results, apart=has_series)
        self._runs: list[SortedRun] = []
        self._runs_max = memory // 4  # bytes of them in memory
        self._table = RunsInMemory()
        self._is_clean = True  # whether the grouper is empty
        self._restored: RunFile | None = None  # the last one
        self.closed = TIME_MIN
        self._grouper.begin(self._table, 0)

    @property
    def is_empty(self) -> bool:
        """Whether there are no open windows."""
        return self._is_clean and not self._runs and (self.panes is None or self.panes.is_empty)

    @property
    def due(self) -> int:
        """The least watermark at which windows with rows may close."""
        return TIME_MAX if self.is_empty else self.next_due

    @property
    def next_due(self) -> int:
        """The least watermark at which a window closes that is open now."""
        return TIME_MIN + 1 if self.closed == TIME_MIN else self._layout.end_after(self.closed + 1) - 1

    def add(self, columns: Columns) -> None:
        """Adds rows, each in one of its windows, or in all of them if these overlap."""
        self._is_clean = False
        self._grouper.add(columns)

    @property
    def is_full(self) -> bool:
        """Whether sorted runs take more memory than they may, so that :meth:`spill` should be called."""
        panes = self.panes
        if panes is not None and panes.has_sorted:
            panes.has_sorted = False
            if panes.held > self._runs_max:
                return True
        return self._held > self._runs_max

    @property
    def _held(self) -> int:
        return sum(run.held for run in (*self._runs, *self._table.runs))

    def close(self, watermark: int) -> Closing:
        """Returns the windows that end up to a watermark, by bounds and keys. They are forgotten as they are read."""
        return Closing(self._records(watermark), self._rows(watermark))

    def rows(self, closed: Sequence[Iterable[Buffer]]) -> Iterator[Columns]:
        """Returns the rows of what :meth:`close` has returned, of one worker or of several."""
        if len(closed) == 1 and isinstance(closed[0], Closing):
            return closed[0].rows
        return self._rows_of(closed[0] if len(closed) == 1 else self._merge(closed))

    def _rows_of(self, blocks: Iterable[Buffer]) -> Iterator[Columns]:
        for block in blocks:
            yield from self._reader.read(block)
        yield from self._reader.finish()

    def _rows(self, watermark: int) -> Iterator[Columns]:
        """Yields the rows of windows that close. If their groups are in one table, these need not become records."""
        before, runs, panes = self._begin_closing(watermark)
        if panes is None or runs or self._reader.is_gathered:
            yield from self._rows_of(self._merged(before, runs))
            return
        for end in panes.ends(before, self.closed):
            table = panes.table(end)
            if table is None:
                yield from self._rows_of(panes.records(end))
            else:
                yield from self._reader.results(table, *window_bounds(end - self._step.size, end))
        panes.forget(self.closed)

    def _records(self, watermark: int) -> Iterator[Buffer]:
        before, runs, _ = self._begin_closing(watermark)
        yield from self._merged(before, runs)

    def _begin_closing(self, watermark: int) -> tuple[int, list[Iterable[bytes]], PaneTables | None]:
        """Moves the watermark on. Returns what it was, the runs with records that are due, and the panes."""
        before = self.closed
        self.closed = max(self.closed, watermark)
        self._empty_table()
        border = self.border(self.closed)
        return before, [run.take(border) for run in self._runs if run.begins_before(border)], self.panes

    def _merged(self, before: int, runs: list[Iterable[bytes]]) -> Iterator[Buffer]:
        """Yields the records of windows that close, which are in runs and panes."""
        if self.panes is not None:
            runs.append(self.panes.close(before, self.closed))
        yield from runs[0] if len(runs) == 1 else self._merge(runs)
        self._runs = [run for run in self._runs if not run.is_empty]
        if len(held := [run for run in self._runs if run.held]) > RUNS_MAX:
            merged = run_in_memory(self._merge([run.take(None) for run in held]))
            self._runs = [merged, *(run for run in self._runs if not run.is_empty)]

    def write(self, path: bytes) -> Iterator[StateRun | None]:
        """Writes the state of all open windows; see :meth:`mrcore.streaming.operators.base.StatefulOperator.write`.

        Rows that came by pane are written in slices, and all others at once.
        """
        yield from runs_in(path, self._write_runs(path, []))
        if self.panes is not None:
            yield from self.panes.write(path[:-4] + b"-panes.run")

    def spill(self, paths: SpillPaths) -> None:
        """Writes sorted runs into files that the next snapshot can name."""
        if self.panes is not None:
            self.panes.spill(paths.next())
        if self._held > self._runs_max:
            stored = [one for one in self._runs if not one.held]
            self._write_runs(paths.next(), stored if len(stored) <= RUNS_MAX else [])

    def _write_runs(self, path: bytes, kept: list[SortedRun]) -> int:
        """Makes a run in a new file of all runs but some. Returns how many are in the file: one, or none."""
        self._empty_table()
        if len(self._runs) == len(kept):
            return 0
        written = write_run(path, self._merge([run.take(None) for run in self._runs if run not in kept]), "states")
        self._runs = [*kept, *written]
        return len(written)

    def empty(self) -> Merge:
        """Returns the records of all open windows, sorted, and forgets them."""
        self._empty_table()
        runs: list[Iterable[bytes]] = [one.take(None) for one in self._runs]
        if self.panes is not None:
            runs.append(self.panes.close(self.closed, TIME_MAX))
        self._runs = []
        return self._merge(runs)

    def restore(self, runs: list[SortedRun], watermark: int) -> None:
        """Takes back what :meth:`write` wrote, when windows up to a watermark had closed."""
        self.closed = max(self.closed, watermark)
        border = self.border(self.closed)
        for run in runs:
            for _ in run.take(border):  # these windows have closed since the run was written
                pass
        self._runs += [run for run in runs if not run.is_empty]

    def restore_any(self, path: bytes, segment: int, watermark: int) -> None:
        """The same for a run that :meth:`write` has named. It may be that of a pane."""
        if self._restored is None or self._restored.path != path:
            self._restored = RunFile(path)
        if self._restored.reader.segment(segment).partition == 0:
            self.restore([run_of(path, segment)], watermark)
            return
        assert self.panes is not None
        self.restore([], watermark)
        self.panes.restore(PaneRun(self._restored, segment), self.closed)

    def border(self, watermark: int) -> bytes | None:
        """Returns the key before which windows end up to a watermark; None: all do."""
        if watermark == TIME_MAX:
            return None
        return window_key(*self._layout.window(self._layout.end_after(watermark + 1)))

    def _empty_table(self) -> None:
        if not self._is_clean:
            self._grouper.finish()
            self._runs += self._table.runs
            self._table.runs.clear()
            self._is_clean = True

    def _merge(self, runs: Iterable[Iterable[Buffer]]) -> Merge:
        return Merge(runs, "records", room=BLOCK_SIZE, kind="states", states=self.states)
