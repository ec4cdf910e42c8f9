"""Aggregates rows within a memory budget, with a hash table of groups in front of a sort buffer.

It is used for streams, sessions and overlapping windows. Other batch jobs use
:mod:`mrcore.stages.aggregate.group_distributor`.

When the table is full, its groups move to the sort buffer. When the buffer is full, it is spilled as a sorted run of
aggregate states. The merge combines the states of equal keys, so the budget only affects how a group's states are
spread over runs.

Aggregates such as the median need a *series*: the sorted values of each group (``csrc/aggregates/mr_series.h``). A
second hash table counts duplicate values before they move to the same sort buffer. If most values are distinct, they
bypass that table for a while.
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
SERIES_BYTES = 128 << 20  # the memory limit of the series table; a larger table would only touch more fresh memory
VALUE_BYTES = 64  # approximate size of a value in the series table
TRIAL_ROWS = 1 << 16  # the number of rows after which the number of distinct values is estimated
DISTINCT_MAX = 0.5  # the series table is bypassed if it fills up with more new values per row than this
# The number of rows that bypass the series table after a failed trial. It doubles with each consecutive failure.
BYPASS_ROWS = 1 << 20
BYPASS_ROWS_MAX = 1 << 24


class GroupScheme(NamedTuple):
    """The parameters of a grouper, whose memory is reused from task to task while they stay the same."""

    grouping: Grouping
    partitions: int
    splitters: tuple[bytes, ...] | None
    memory: int
    # The size and slide of overlapping windows; see mrcore.kernels.groupby.grouping.GroupTable.
    windows: tuple[int, int] = (0, 0)


class SeriesTrial:
    """Decides whether a series has enough duplicate values for counting them in a hash table to pay off.

    Attributes:
        bypass: the number of rows that must still bypass the table before the next trial.
    """

    def __init__(self, values_max: int) -> None:
        self._values_max = values_max
        self._rows = 0
        self._new = 0
        self.bypass = 0
        self._bypass_next = BYPASS_ROWS

    def note(self, rows: int, new: int, *, full: bool) -> bool:
        """Records that ``new`` of ``rows`` values were not in the table yet. Returns whether to start bypassing it.

        Args:
            full: whether the table filled up and was flushed.
        """
        self._rows += rows
        self._new += new
        fails = full and self._new > DISTINCT_MAX * self._rows
        if self._rows - rows < TRIAL_ROWS <= self._rows:
            # A sample of n out of N distinct values has about n * n / 2N duplicates. The trial fails if the N estimated
            # from this exceeds the table's capacity.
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
    """Aggregates the rows of a map task into sorted runs. It is reused for consecutive tasks.

    Args:
        scheme: the parameters; ``memory`` is at least :func:`mrcore.engine.minimum_memory.grouper_least`.
    """

    def __init__(self, scheme: GroupScheme) -> None:
        # Imported late, because most row jobs do not need the text modules.
        from mrcore.engine.text.combiner import BUFFER_BYTES

        self.scheme = scheme
        # The sort buffer gets at most 2/5 of the memory, and the series table at most 1/3 of the rest.
        hash_partitions = scheme.partitions if scheme.splitters is None else 1
        self._buffer_bytes = min(max(BUFFER_BYTES, bytes_min(hash_partitions)), scheme.memory * 2 // 5)
        grouping = scheme.grouping
        layout = layout_of(scheme.grouping)
        key_columns = [grouping.index_of(name) for name in grouping.by]
        memory = scheme.memory - self._buffer_bytes
        series_bytes = min(SERIES_BYTES, memory // 3) if layout.series else 0
        inner = len(PIECE_KEY) if grouping.is_of_pieces else 0
        self._groups = GroupTable(
            key_columns,
            States(layout.states),
            memory - series_bytes,
            apart=bool(layout.series),
            windows=scheme.windows,
            inner=inner,
            partials=True,
        )
        row_number_column = next((index for index, column in enumerate(grouping.columns) if column.name == NUMBER), -1)
        self._series = None
        if layout.series:
            self._series = SeriesTable(key_columns, layout.series, series_bytes, inner=inner, numbers=row_number_column)
        self._trials = [SeriesTrial(series_bytes // VALUE_BYTES) for _ in layout.series]
        splitters = None if scheme.splitters is None else list(scheme.splitters)
        self._buffer = SortBuffer(self._buffer_bytes, scheme.partitions, splitters, kind="values")
        self._run: Runs | None = None
        self._task = 0
        self._rows = 0
        self.spills = 0
        self.memory_peak = 0

    def begin(self, run: Runs, task: int) -> None:
        """Starts a task that writes its sorted runs to ``run``. Task numbers ascend in input order."""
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
        """Adds a batch to a table, flushing the table whenever it fills up. Returns whether it was flushed."""
        added = table.add(columns)
        full = added < columns.rows
        while added < columns.rows:
            self._flush_table(table)
            added = table.add(columns, added)
        return full

    def _add_to_series(self, index: int, trial: SeriesTrial, columns: Columns) -> None:
        """Adds a batch to series ``index``: the values that are kept per group for an aggregate such as the median.

        The values go through a hash table that counts duplicates, or directly to the sort buffer if most are distinct.
        """
        table = self._series
        assert table is not None
        table.choose(index, self._task, self._rows)
        if trial.bypass <= 0:
            distinct_before = table.distinct
            full = self._add(table, columns)
            if trial.note(columns.rows, columns.rows if full else table.distinct - distinct_before, full=full):
                self._flush_table(table)  # this also chooses the key ranges if the sort buffer is empty
            return
        trial.bypass -= columns.rows
        added = table.skip(columns, self._buffer)
        while added < columns.rows:
            self._spill()
            added = table.skip(columns, self._buffer, added)

    def finish(self) -> None:
        """Writes all remaining groups as sorted runs, and leaves the grouper empty."""
        if self._series is not None:
            self._flush_table(self._series, last=True)
        self._flush_table(self._groups, last=True)
        self._write_runs()

    def _flush_table(self, table: GroupTable, *, last: bool = False) -> None:
        """Moves all entries of a table to the sort buffer, spilling the buffer whenever it fills up.

        Args:
            last: whether the task has no more rows, so that the buffer's key ranges need only be sized for this table.
        """
        if self._buffer.empty and table.distinct:
            expected_groups = 0 if last else self._buffer_bytes // GROUP_BYTES
            table.choose_ranges(self._buffer, max(table.distinct, expected_groups))
        self._update_memory_peak()
        while not table.move(self._buffer):
            self._spill()

    def _spill(self) -> None:
        self.spills += 1
        self._buffer.choose_largest()
        self._write_runs()

    def _update_memory_peak(self) -> None:
        tables = self._groups.memory_bytes + (0 if self._series is None else self._series.memory_bytes)
        self.memory_peak = max(self.memory_peak, tables + self._buffer.memory_bytes)

    def _write_runs(self) -> None:
        run = self._run
        buffer = self._buffer
        assert run is not None
        self._update_memory_peak()
        while buffer.begin_run():
            for partition in range(buffer.partitions):
                run.segment(partition, buffer.blocks(partition, BLOCK_SIZE), lambda: buffer.records)
        buffer.clear()
