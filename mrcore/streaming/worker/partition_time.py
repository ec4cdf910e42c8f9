"""Tracks a partition's event time, including the two decisions that depend on the wall clock.

*Future-dated rows* lie beyond the horizon, which is the wall clock plus ``max_ahead``. They do not advance the
watermark. The horizon rises during an epoch, but never reaches a row that was already classed as future-dated. A replay
therefore needs only the earliest time among those rows.

*Rows that a filter drops* never reach the event-time clock, so a log with only such rows would keep all windows open.
If their times can be read, the log holds back only the windows after those times. Otherwise it becomes idle.
"""

from __future__ import annotations

import contextlib
from typing import Any, NamedTuple

from mrcore.base.findings import Findings
from mrcore.engine.rows.row_pipeline import RowPipeline
from mrcore.storage.epochs.epoch_records import FutureRows
from mrcore.windowing.times import TIME_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.partitions import PartitionReader
    from mrcore.engine.operators.row_spec import RowStep
    from mrcore.formats.row_form import Column
    from mrcore.storage.epochs.epoch_records import PartitionCut, Times
    from mrcore.streaming.operators.source_entry import SourceEntry

FILTERED_IDLE_S = 1.0
"""A partition becomes idle after receiving only rows without a usable event time for this long."""


class StreamClock(NamedTuple):
    """The ``with_time`` settings that workers need.

    Attributes:
        max_ahead_us: how far a row may be ahead of the wall clock and still advance event time; None for no limit.
        columns, steps: compute the event times of rows before any filter. Empty if there is no filter, or if the times
            depend on user functions.
    """

    max_ahead_us: int | None
    columns: tuple[Column, ...] = ()
    steps: tuple[RowStep, ...] = ()


class SharedTime:
    """The event-time settings and state shared by a worker's partitions of one source.

    Args:
        clock: None if the rows have no event time.
        columns: the columns of the input batches.
        idle_us: see :class:`mrcore.streaming.worker.worker.SourceSettings`.

    Attributes:
        closed: the watermark up to which windows have closed, a lower bound for every partition's watermark.
    """

    def __init__(self, clock: StreamClock | None, columns: tuple[Column, ...], idle_us: int | None) -> None:
        self.has_time = clock is not None
        self.idle_us = idle_us
        self.closed = TIME_MIN
        self.max_ahead_us = clock and clock.max_ahead_us
        self.unfiltered = None
        types = {column.name: column.type for column in columns}
        if clock is not None and clock.steps and all(types.get(column.name) == column.type for column in clock.columns):
            self.unfiltered = RowPipeline(columns, clock.steps)


class PartitionTime:
    """The event-time progress of one partition.

    Attributes:
        times, watermark, filtered: see :class:`mrcore.storage.epochs.epoch_records.PartitionCut`.
    """

    def __init__(self, shared_time: SharedTime, cut: PartitionCut, file: PartitionReader[Any]) -> None:
        self._shared_time = shared_time
        self._file = file
        self.times: Times = cut.times
        self.watermark = cut.watermark
        self.filtered = cut.filtered
        self._unfiltered: tuple[int, ...] = (TIME_MIN, TIME_MIN, TIME_MIN)  # like ``times``, for dropped rows
        self._horizon = TIME_MIN
        # This epoch's future-dated rows by file: their count and earliest time.
        self._future: dict[tuple[int, int], tuple[int, int]] = {}
        # The state of the current read
        self._rows = 0
        self._filtered_before = TIME_MIN
        self._dropping_s = 0.0  # since when the reader has been at the end without a row that advances time
        self._no_progress_s = 0.0  # since when the dropped rows have not had later times either

    # ---- a read -------------------------------------------------------------------------------------

    def begin_read(self, entry: SourceEntry, now_s: float | None) -> None:
        """Loads this partition's state into its source's event-time clock.

        Args:
            now_s: the wall clock, or None in a replay, which uses the horizon set by :meth:`replay`.
        """
        if now_s is not None:
            ahead_us = self._shared_time.max_ahead_us
            self._horizon = TIME_MAX if ahead_us is None else max(self._horizon, int(1e6 * now_s) + ahead_us)
            for _, earliest in self._future.values():
                self._horizon = min(self._horizon, earliest - 1)
        greatest, ahead, floor = self.times
        entry.times = greatest, ahead, max(floor, self._shared_time.closed), self._horizon, 0, 0, TIME_MAX
        self._rows = 0
        self._filtered_before = self.filtered

    def note_batch(self, entry: SourceEntry, batch: Any) -> None:
        """Advances ``filtered``, the watermark of rows that a filter dropped, if a batch had no usable event time.

        This matters only at the end of the file. Until then, this partition is read before those that are ahead anyway.
        """
        pipeline = self._shared_time.unfiltered
        if pipeline is None or not self._file.is_at_end:
            return
        rows, future_rows = entry.times[4:6]
        before = self._rows
        self._rows = rows - future_rows
        if self._rows == before:
            clock = pipeline.clock
            clock.state = (*self._unfiltered[:3], self._horizon, 0, 0, TIME_MAX)
            with Findings(), contextlib.suppress(OverflowError):  # do not warn about dropped rows
                for _ in pipeline.run(batch):
                    pass
            self._unfiltered = clock.state
            self.filtered = max(self.filtered, clock.watermark)

    def end_read(self, entry: SourceEntry, now_s: float, *, was_idle: bool) -> tuple[int, bool]:
        """Saves the source clock's state back into this partition, after a read that found rows.

        Args:
            now_s: the time on the partition reader's clock.

        Returns:
            The number of future-dated rows, and whether the partition is idle even though it grows.
        """
        greatest, ahead, floor, _, rows, future_rows, future_least = entry.times
        self.times = (greatest, ahead, floor)
        self.watermark = entry.watermark
        if future_rows:
            file = self._file.file_key
            count, earliest = self._future.get(file, (0, TIME_MAX))
            self._future[file] = count + future_rows, min(earliest, future_least)
        if not self._shared_time.has_time or not self._file.is_at_end or (rows > future_rows and not self._is_untimed):
            self._dropping_s = 0.0
            self._no_progress_s = 0.0
            return future_rows, False
        has_no_progress = self.filtered == self._filtered_before
        idle_us = self._shared_time.idle_us
        self._dropping_s = self._dropping_s or now_s
        self._no_progress_s = (self._no_progress_s or now_s) if has_no_progress else 0.0
        if idle_us is not None and (was_idle or self.dropping_us(now_s) >= idle_us):
            return future_rows, True
        return future_rows, has_no_progress and (was_idle or now_s - self._no_progress_s >= FILTERED_IDLE_S)

    @property
    def is_dropping(self) -> bool:
        """Whether the last rows were read to the end of the file, and none of them could move the watermark."""
        return self._dropping_s > 0

    def dropping_us(self, now_s: float) -> int:
        """Returns how long the partition has received only rows that cannot advance its watermark."""
        return int(1e6 * (now_s - self._dropping_s)) if self._dropping_s else 0

    def is_idle_at_rest(self, silence_us: int) -> bool:
        """Returns whether the partition counts as idle after ``silence_us`` without new input."""
        shared_time = self._shared_time
        if shared_time.idle_us is not None and silence_us >= shared_time.idle_us:
            return True
        has_only_untimed_rows = (
            shared_time.has_time and self._file.records > 0 and self._is_untimed and self.filtered == TIME_MIN
        )
        return has_only_untimed_rows and silence_us >= 1e6 * FILTERED_IDLE_S

    @property
    def _is_untimed(self) -> bool:
        """Whether no row of this partition has had an event time yet."""
        return self.times[0] == self.times[1] == TIME_MIN

    # ---- the journal --------------------------------------------------------------------------------

    def take_future(self) -> tuple[FutureRows, ...]:
        """Returns and resets the per-file summary of the epoch's future-dated rows."""
        if not self._future:
            self._horizon = TIME_MIN
            return ()
        horizon = min([self._horizon, *[earliest - 1 for _, earliest in self._future.values()]])
        future_rows = tuple(
            [FutureRows(file, rows, earliest, horizon) for file, (rows, earliest) in self._future.items()]
        )
        self._future = {}
        self._horizon = TIME_MIN
        return future_rows

    def replay(self, cut: PartitionCut) -> None:
        """Prepares an epoch's replay: restores its limit for future-dated rows, and the watermark of dropped rows."""
        self._horizon = min([future_rows.least - 1 for future_rows in cut.future], default=TIME_MAX)
        self.filtered = cut.filtered
