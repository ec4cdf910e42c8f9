"""The map side of an aggregation: an adaptive combiner that writes partial groups to shuffle buckets.

Rows are combined in a hash table of groups, which is flushed to the buckets when it is full. After each *trial*,
normally ``TRIAL_ROWS`` rows, the strategy is reconsidered:

- If nearly every row has a new key, rows bypass the table, and each row becomes one shuffle record. A distinct-count
  sketch of their keys shows when the table would be worthwhile again.
- While the keys ascend, the table is flushed after each trial: its keys will not recur, and it stays in the CPU cache.
- The table is also flushed early while the keys are clustered (:mod:`mrcore.stages.aggregate.clustered_keys`).

Some aggregates need a *series*: the individual values of one column in each group. These are held in one of three ways:

- Numbers that only exact quantiles need are appended to value logs, and shuffled in packs of one group's values.
- Distinct values are counted in a separate group table for each column, if there is enough memory.
- All other series share one series table.

All decisions depend only on the rows and the task spec, so a repeated attempt writes the same file.
"""

from __future__ import annotations

from mrcore.engine.column_names import NUMBER
from mrcore.engine.rows.group_layout import layout_of
from mrcore.engine.rows.grouper import SERIES_BYTES, TRIAL_ROWS, VALUE_BYTES, SeriesTrial
from mrcore.errors import BudgetError
from mrcore.kernels.groupby.group_shuffle import GroupWriter, ValueLogs
from mrcore.kernels.groupby.grouping import GroupTable, SeriesTable, States
from mrcore.kernels.shuffle.buckets import BucketWriter
from mrcore.stages.aggregate.clustered_keys import ClusterTrial

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.rows.grouper import GroupScheme
    from mrcore.formats.schemas.column_ranges import Range
    from mrcore.kernels.values.columns import Columns
    from mrcore.storage.intermediate.runfile import RunWriter

BUCKETS_BYTES = 512 << 20  # the bucket writer's memory limit; it touches that much only for a very large record
NEW_GROUPS_PER_ROW_MAX = 0.6  # with more new groups per row, combining in the table is not worthwhile
# Up to this estimated number of distinct keys, a task that has just begun is still expected to see keys repeat.
GROUPS_MAX = 2 << 20
# The approximate memory of a group, and of each of its key columns and states.
GROUP_BYTES = 32
KEY_BYTES = 16
STATE_BYTES = 24
# Minimum memory of a dedicated table for one sorted series. With less, all series share one table.
VALUE_TABLE_LEAST = 2 << 20
# Value logs are flushed at the larger of two sizes: the rows that fit in the CPU cache, and the rows needed for each
# group to have a long pack of values.
LOG_ROWS = 1 << 19
LOG_ROWS_PER_GROUP = 32


class GroupDistributor:
    """Combines the rows of a map task into partial groups, and writes them to unsorted shuffle buckets.

    Like :class:`mrcore.engine.rows.grouper.Grouper`, it is reused for consecutive tasks. Each task calls :meth:`begin`,
    :meth:`add` for every batch, and :meth:`finish`.
    """

    def __init__(self, scheme: GroupScheme) -> None:
        self.scheme = scheme
        grouping = scheme.grouping
        layout = layout_of(scheme.grouping)
        key_columns = [grouping.index_of(name) for name in grouping.by]
        # Divide the memory among the shuffle buckets, the series (per-group values) and the group table.
        buckets_bytes = min(BUCKETS_BYTES, scheme.memory * 2 // 5)
        self._buckets = BucketWriter((scheme.partitions, buckets_bytes))
        self._writer = GroupWriter(self._buckets, scheme.splitters)
        series_bytes = min(SERIES_BYTES, (scheme.memory - buckets_bytes) // 3) if layout.series else 0
        table_bytes = scheme.memory - buckets_bytes - series_bytes
        self._states = States(layout.states)
        self._groups = GroupTable(key_columns, self._states, table_bytes, apart=bool(layout.series), partials=True)
        self._groups_max = table_bytes // (
            GROUP_BYTES + KEY_BYTES * len(key_columns) + STATE_BYTES * len(layout.states)
        )
        self._series_count = len(layout.series)
        # Series that only exact quantiles need go to value logs. The other series are counted in tables.
        self._counted = [number for number in range(len(layout.series)) if number not in layout.selected]
        self._logs = None
        self._series = None
        if layout.selected:
            if self._counted:
                series_bytes //= 2
            columns = {number: layout.series[number][1] for number in layout.selected}
            logged_series = [
                (number, position, grouping.columns[position].type) for number, position in columns.items()
            ]
            self._logs = ValueLogs(self._groups, logged_series, series_bytes)
        self._value_tables: dict[int, GroupTable] = {}  # keyed by series number
        # Give each sorted series a table of its own, keyed by (group key, value), if the memory suffices.
        values_bytes = series_bytes
        sorted_series = [number for number in self._counted if layout.series[number][0] == "sorted"]
        table_count = len(sorted_series)
        if len(sorted_series) < len(self._counted):  # the other series share one table
            table_count += 1
        if sorted_series and series_bytes >= (table_count + 1) * VALUE_TABLE_LEAST:
            values_bytes = (series_bytes - VALUE_TABLE_LEAST) // table_count
            series_bytes -= values_bytes * len(sorted_series)
            for number in sorted_series:
                key = [*key_columns, layout.series[number][1]]
                self._value_tables[number] = GroupTable(key, States([("rows", "int", 0)]), values_bytes, partials=True)
        if layout.series:
            names = [column.name for column in grouping.columns]
            number_column = names.index(NUMBER) if NUMBER in names else -1
            self._series = SeriesTable(key_columns, layout.series, series_bytes, numbers=number_column)
        self._values_max = values_bytes // VALUE_BYTES
        self._tables_peak = 0
        self._has_int_key = len(key_columns) == 1 and grouping.columns[key_columns[0]].type in (
            "int",
            "date",
            "timestamp",
        )

    @property
    def spills(self) -> int:
        """The number of times that the bucket buffer filled up and was spilled."""
        return self._buckets.spills

    @property
    def memory_peak(self) -> int:
        """The peak memory use in bytes."""
        return self._tables_peak + self._buckets.memory_peak

    def begin(self, run: RunWriter, task: int) -> None:
        """Starts a task that writes to ``run``. Task numbers must ascend in input order."""
        self._buckets.begin(run)
        self._task = task
        self._rows = 0
        self._trials = {number: SeriesTrial(self._values_max) for number in self._counted}
        self._clusters = {table: ClusterTrial() for table in (self._groups, *self._value_tables.values())}
        self._bypasses = False
        self._may_ascend = self._has_int_key
        self._greatest_key: int | None = None  # the table's greatest key at the end of the last trial
        self._begin_trial(TRIAL_ROWS)

    def add(self, columns: Columns) -> None:
        """Adds a batch of rows.

        Raises:
            BudgetError: a row is too large for the memory.
            DiskFullError: a run could not be written.
        """
        try:
            if self._bypasses:
                self._writer.add_rows(self._groups, columns)
                for number in range(self._series_count):
                    self._writer.add_rows(self._select_series(number), columns)
            # The common case is inlined, because each Python call costs as much as the kernel's work.
            elif not self._series_count:
                rows_added = self._groups.add(columns)
                while self._groups.full:
                    self._flush_full_groups()
                    rows_added = self._groups.add(columns, rows_added)
            else:
                self._add_to_groups(columns)
                for number, trial in self._trials.items():
                    self._add_to_series(number, trial, columns)
            self._rows += columns.rows
            if self._rows >= self._trial_end:
                if self._bypasses:
                    self._end_bypass_trial()
                else:
                    self._end_table_trial()
        except MemoryError as error:
            raise BudgetError(f"{error}: raise --memory, or lower -j") from error

    def add_count(self, rows: int) -> None:
        """Adds ``rows`` rows to an aggregate that has no key, and whose only state is a row count."""
        if rows:
            septets = [rows >> shift & 0x7F for shift in range(0, rows.bit_length(), 7)]  # LEB128, as in mr_state.h
            self._buckets.append(b"", bytes([*[septet | 0x80 for septet in septets[:-1]], septets[-1]]))

    def may_change_extremes(self, ranges: dict[str, Range]) -> bool:
        """Returns whether a row group with the column bounds ``ranges`` may change a global minimum or maximum."""
        from mrcore.stages.aggregate.extremes import may_change_extremes

        return may_change_extremes(self.scheme.grouping, self._groups, self._states, ranges)

    def finish(self) -> None:
        """Writes the remaining groups, which leaves the distributor empty."""
        try:
            if self._series is not None:
                self._flush(self._series)
            for number, table in self._value_tables.items():
                self._flush(table, number)
            self._flush(self._groups)
        except MemoryError as error:
            raise BudgetError(f"{error}: raise --memory, or lower -j") from error
        self._buckets.finish()

    def _add_to_groups(self, columns: Columns) -> None:
        """Adds a batch to the group table and to the logs of values for quantiles, flushing each when it is full."""
        table = self._groups
        logs = self._logs
        start = 0
        if logs is not None:
            if table.distinct + columns.rows > logs.room:
                self._flush_full_groups()
            elif logs.rows + columns.rows > min(logs.room, max(LOG_ROWS, LOG_ROWS_PER_GROUP * table.distinct)):
                self._writer.add_logs(table, logs)
        while True:
            stop = table.add(columns, start)
            if logs is not None:
                logs.add(columns, start, stop)
            if stop == columns.rows:
                return
            self._flush_full_groups()
            start = stop

    def _select_series(self, number: int) -> SeriesTable:
        """Returns the table that the series share, set up to receive the current batch for series ``number``.

        A series is the individual values of one column in each group, which an aggregate such as a median needs.
        """
        assert self._series is not None
        self._series.choose(number, self._task, self._rows)
        return self._series

    def _add_to_series(self, number: int, trial: SeriesTrial, columns: Columns) -> None:
        """Adds a batch's values to the table of series ``number``, or directly to the buckets while it is bypassed.

        A series is the individual values of one column in each group, which an aggregate such as a median needs.
        ``trial`` measures how often the values repeat, and decides when to bypass the table.
        """
        if trial.bypass > 0:
            trial.bypass -= columns.rows
            self._writer.add_rows(self._select_series(number), columns)
            return
        table = self._value_tables.get(number) or self._select_series(number)
        groups_before = table.distinct
        rows_added = 0
        was_full = False
        while rows_added < columns.rows:
            try:
                rows_added = table.add(columns, rows_added)
            except MemoryError:  # a row is too large for the empty table, but perhaps not for the buckets
                self._writer.add_rows(self._select_series(number), columns, rows_added)
                return
            if rows_added < columns.rows:
                was_full = True
                self._flush(table, number)
        new_values = columns.rows if was_full else table.distinct - groups_before
        bypasses = trial.note(columns.rows, new_values, full=was_full)
        if bypasses or (table in self._clusters and self._clusters[table].should_empty(columns.rows, table.distinct)):
            self._flush(table, number)

    def _flush_full_groups(self) -> None:
        """Flushes the full group table, and counts its groups in the current measurement of how well rows combine."""
        self._groups_flushed += self._groups.distinct
        self._flush(self._groups)

    def _flush(self, table: GroupTable, series: int = -1) -> None:
        """Moves a table's groups to the buckets, and clears the table.

        Args:
            series: the number of the series whose values the table holds, if any.
        """
        holders = (self._groups, self._series, self._logs, *self._value_tables.values())
        held_bytes = sum([holder.memory_bytes for holder in holders if holder is not None])
        self._tables_peak = max(self._tables_peak, held_bytes)
        if self._logs is not None and table is self._groups:
            self._writer.add_logs(table, self._logs)
        sketch = None
        if table in self._clusters:
            sketch = self._clusters[table].sketch
            self._clusters[table].note_emptied()
        if series in self._value_tables:
            self._writer.add_values(table, series, sketch)
        else:
            self._writer.add_table(table, sketch)
        table.clear()

    # ---- choosing between combining and bypassing the table ----

    def _begin_trial(self, rows: int) -> None:
        """Starts measuring how well the next ``rows`` rows combine."""
        self._trial_start = self._rows
        self._trial_end = self._rows + rows
        self._groups_before = self._groups.distinct
        self._groups_flushed = 0  # groups flushed during this trial because the table was full
        if self._bypasses:
            self._writer.reset_distinct()

    def _end_table_trial(self) -> None:
        """Ends a trial (a measured range of rows) that used the group table, and chooses the strategy for the next.

        Starts to bypass the table if few rows matched an existing group, and that is unlikely to improve. Otherwise
        flushes the table if the keys are ascending or clustered.
        """
        rows = self._rows - self._trial_start
        groups_after = self._groups.distinct
        new_groups = groups_after + self._groups_flushed - self._groups_before
        # Estimate the number of distinct keys from: hit rate = average groups in the table / distinct keys.
        expected_groups = (self._groups_before + groups_after) / 2 * rows / max(1, rows - new_groups)
        groups_max = min(self._groups_max, max(GROUPS_MAX, self._rows))
        if new_groups > NEW_GROUPS_PER_ROW_MAX * rows and (self._groups_flushed or expected_groups > groups_max):
            self._flush(self._groups)  # so that the states of a group stay in the order of its rows
            self._bypasses = True
        elif (self._may_ascend and self._ascends()) or self._is_clustered(rows):
            self._flush(self._groups)
        self._begin_trial(TRIAL_ROWS)

    def _is_clustered(self, rows: int) -> bool:
        """Returns whether to flush the group table because equal keys arrive close together.

        This is never done with value logs, which are efficient only with many values per group.
        """
        return self._logs is None and self._clusters[self._groups].should_empty(rows, self._groups.distinct)

    def _ascends(self) -> bool:
        """Returns whether the integer keys added since the previous call are greater than the earlier keys.

        Once the keys fail this test, it is not repeated for the rest of the task.
        """
        count, least_key, greatest_key = self._groups.bounds()
        previous_key = self._greatest_key
        self._greatest_key = greatest_key
        if previous_key is not None:  # the table keeps the groups of the first trial until the second ends
            if self._groups_before:
                # The table still has earlier keys, so only require that its key range grew by more than half.
                self._may_ascend = greatest_key - previous_key > (previous_key - least_key) // 2
            else:
                self._may_ascend = least_key >= previous_key
        return self._may_ascend and previous_key is not None and count > 0

    def _end_bypass_trial(self) -> None:
        """Ends or extends a trial (a measured range of rows) in which the rows bypassed the group table.

        If the key sketch shows that the table would have combined enough rows, switches back to the table for a trial
        of the same length.
        """
        rows = self._rows - self._trial_start
        distinct = self._writer.distinct
        if distinct <= NEW_GROUPS_PER_ROW_MAX * rows:
            self._bypasses = False
            self._begin_trial(rows)
        elif distinct > self._groups_max:  # the table would have filled up, so restart the measurement
            self._begin_trial(TRIAL_ROWS)
        else:
            self._trial_end += TRIAL_ROWS
