"""Groups rows within a budget: a group table in front of a sort buffer, whose sorted runs hold states of aggregates.

It serves streams, sessions and overlapping windows; :mod:`mrcore.stages.aggregate.group_distributor` serves other batch
jobs.

When the table is full, its groups go to the sort buffer, and when that is full, it is written as a sorted run. The
merge folds the states of equal keys, so the budget decides only how a group's states are spread over runs.

Aggregates such as a median get a *series*: the values of each group, sorted (``csrc/aggregates/mr_series.h``). A second
table counts equal values before they go to the same buffer. If most values are different, they bypass it for a while.
"""

from __future__ import annotations

from typing import NamedTuple

from mrcore.engine.column_names import NUMBER, PIECE_KEY
from mrcore.engine.operators.row_spec import Grouping
from mrcore.engine.rows.group_layout import layout_of
from mrcore.errors import BudgetError
from mrcore.kernels.groupby.grouping import GroupTable, SeriesTable, States
from mrcore.kernels.shuffle.sort_buffer import SortBuffer, bytes_min
from mrcore.storage.intermediate.runfile import BLOCK_SIZE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.text.combiner import Runs
    from mrcore.kernels.values.columns import Columns

GROUP_BYTES = 24  # approximate size of a group in the buffer
SERIES_BYTES = 128 << 20  # most memory of the table for series; a larger one would only touch more fresh memory
VALUE_BYTES = 64  # approximate size of a value in it
TRIAL_ROWS = 1 << 16  # rows after which it is known whether the table pays off
DISTINCT_MAX = 0.5  # new values per row that make a full table not pay off
# rows that then bypass it; doubled if the next trial is no better
BYPASS_ROWS = 1 << 20
BYPASS_ROWS_MAX = 1 << 24


class GroupScheme(NamedTuple):
    """The parameters of a grouper, whose memory is reused from task to task while they stay the same."""

    grouping: Grouping
    partitions: int
    splitters: tuple[bytes, ...] | None
    memory: int
    windows: tuple[int, int] = (0, 0)  # as of mrcore.kernels.groupby.grouping.GroupTable


class SeriesTrial:
    """Finds out whether the table pays off for a series.

    Attributes:
        bypass: number of rows that are still to bypass the table.
    """

    def __init__(self, values_max: int) -> None:
        self._values_max = values_max
        self._rows = 0
        self._new = 0
        self.bypass = 0
        self._bypass_next = BYPASS_ROWS

    def note(self, rows: int, new: int, *, full: bool) -> bool:
        """Notes how many of some rows had a new value. Returns True if the next rows are to bypass the table.

        Args:
            full: the table was full, and is empty now.
        """
        self._rows += rows
        self._new += new
        fails = full and self._new > DISTINCT_MAX * self._rows
        if self._rows - rows < TRIAL_ROWS <= self._rows:
            # Of n values that are drawn from N, about n * n / 2N are there already.
            fails |= self._rows * self._rows > 2 * self._values_max * max(1, self._rows - self._new)
        if fails:
            self.bypass = self._bypass_next
            self._bypass_next = min(2 * self._bypass_next, BYPASS_ROWS_MAX)
        elif full:
            self._bypass_next = BYPASS_ROWS
        if fails or full:
            self._rows = 0
            self._new = 0
        return fails


class Grouper:
    """Groups the rows of map tasks, one task after the other.

    Args:
        scheme: the parameters; ``memory`` is at least :func:`mrcore.engine.least_memory.grouper_least`.
    """

    def __init__(self, scheme: GroupScheme) -> None:
        from mrcore.engine.text.combiner import BUFFER_BYTES  # most jobs on rows need nothing else of text

        self.scheme = scheme
        hashed = scheme.partitions if scheme.splitters is None else 1
        self._buffer_bytes = min(max(BUFFER_BYTES, bytes_min(hashed)), scheme.memory * 2 // 5)
        grouping = scheme.grouping
        layout = layout_of(scheme.grouping)
        by = [grouping.index_of(name) for name in grouping.by]
        memory = scheme.memory - self._buffer_bytes
        series_bytes = min(SERIES_BYTES, memory // 3) if layout.series else 0
        inner = len(PIECE_KEY) if grouping.is_of_pieces else 0
        self._groups = GroupTable(
            by,
            States(layout.states),
            memory - series_bytes,
            apart=bool(layout.series),
            windows=scheme.windows,
            inner=inner,
            partials=True,
        )
        numbers = next((at for at, column in enumerate(grouping.columns) if column.name == NUMBER), -1)
        self._series = None
        if layout.series:
            self._series = SeriesTable(by, layout.series, series_bytes, inner=inner, numbers=numbers)
        self._trials = [SeriesTrial(series_bytes // VALUE_BYTES) for _ in layout.series]
        splitters = None if scheme.splitters is None else list(scheme.splitters)
        self._buffer = SortBuffer(self._buffer_bytes, scheme.partitions, splitters, kind="values")
        self._run: Runs | None = None
        self._task = 0
        self._rows = 0
        self.spills = 0
        self.memory_peak = 0

    def begin(self, run: Runs, task: int) -> None:
        """Starts a task whose runs go to ``run``. Numbers of tasks ascend as their input does."""
        self._run = run
        self._task = task
        self._rows = 0
        self.spills = 0

    def add(self, columns: Columns) -> None:
        """Adds a batch of rows.

        Raises:
            BudgetError: a row is too large for the memory.
            DiskFullError: a run could not be written.
        """
        try:
            self._add(self._groups, columns)
            for index, trial in enumerate(self._trials):
                self._add_to_series(index, trial, columns)
        except MemoryError as error:
            raise BudgetError(f"{error}: raise --memory, or lower -j") from error
        self._rows += columns.rows

    def _add(self, table: GroupTable, columns: Columns) -> bool:
        """Adds a batch to a table. Returns whether the table was full."""
        added = table.add(columns)
        full = added < columns.rows
        while added < columns.rows:
            self._empty(table)
            added = table.add(columns, added)
        return full

    def _add_to_series(self, index: int, trial: SeriesTrial, columns: Columns) -> None:
        table = self._series
        assert table is not None
        table.choose(index, self._task, self._rows)
        if trial.bypass <= 0:
            before = table.distinct
            full = self._add(table, columns)
            if trial.note(columns.rows, columns.rows if full else table.distinct - before, full=full):
                self._empty(table)  # which also chooses the key ranges of an empty buffer
            return
        trial.bypass -= columns.rows
        added = table.skip(columns, self._buffer)
        while added < columns.rows:
            self._spill()
            added = table.skip(columns, self._buffer, added)

    def finish(self) -> None:
        """Writes what is left, after which the grouper is empty."""
        if self._series is not None:
            self._empty(self._series, last=True)
        self._empty(self._groups, last=True)
        self._write_runs()

    def _empty(self, table: GroupTable, *, last: bool = False) -> None:
        if self._buffer.empty and table.distinct:
            more = 0 if last else self._buffer_bytes // GROUP_BYTES
            table.choose_ranges(self._buffer, max(table.distinct, more))
        self._note_memory()
        while not table.move(self._buffer):
            self._spill()

    def _spill(self) -> None:
        self.spills += 1
        self._buffer.choose_largest()
        self._write_runs()

    def _note_memory(self) -> None:
        tables = self._groups.memory_bytes + (0 if self._series is None else self._series.memory_bytes)
        self.memory_peak = max(self.memory_peak, tables + self._buffer.memory_bytes)

    def _write_runs(self) -> None:
        run = self._run
        buffer = self._buffer
        assert run is not None
        self._note_memory()
        while buffer.begin_run():
            for partition in range(buffer.partitions):
                run.segment(partition, buffer.blocks(partition, BLOCK_SIZE), lambda: buffer.records)
        buffer.clear()
