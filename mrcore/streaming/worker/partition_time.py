"""Event time in a partition that a worker reads, with the two decisions about it that depend on the wall clock.

*Future-dated rows* lie beyond the horizon, which is the wall clock plus ``max_ahead``. They move no watermark. Within
an epoch the horizon rises, but never up to such a row. So the least of them is all that a replay needs to know.

*Rows that a filter drops* never meet the clock, so a log with no other rows would hold all windows. If their times can
be read, it holds windows only up to these. If not, it becomes idle.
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
"""A partition is idle if for so long it has only got rows that say nothing about its time."""


class StreamClock(NamedTuple):
    """What workers must know of the ``with_time`` of a stream.

    Attributes:
        max_ahead_us: how far a row may be ahead of the wall clock, and move time; None: any distance.
        columns, steps: give times to the rows as they are read, before any filter; empty: there is no filter, or the
            times need the functions of the user.
    """

    max_ahead_us: int | None
    columns: tuple[Column, ...] = ()
    steps: tuple[RowStep, ...] = ()


class SharedTime:
    """What the partitions of one source in a worker share.

    Args:
        clock: None: the rows of the stream have no times.
        columns: of the batches that are read.
        idle_us: as of :class:`mrcore.streaming.worker.worker.SourceSettings`.

    Attributes:
        closed: the watermark up to which windows have closed. That of no partition is less.
    """

    def __init__(self, clock: StreamClock | None, columns: tuple[Column, ...], idle_us: int | None) -> None:
        self.has_time = clock is not None
        self.idle_us = idle_us
        self.closed = TIME_MIN
        self.max_ahead_us = clock and clock.max_ahead_us
        self.unfiltered = None
        types = {column.name: column.type for column in columns}
        if clock is not None and clock.steps and all(types.get(one.name) == one.type for one in clock.columns):
            self.unfiltered = RowPipeline(columns, clock.steps)


class PartitionTime:
    """How far event time has come in one partition.

    Attributes:
        times, watermark, filtered: as of :class:`mrcore.storage.epochs.epoch_records.PartitionCut`.
    """

    def __init__(self, shared_time: SharedTime, cut: PartitionCut, file: PartitionReader[Any]) -> None:
        self._shared_time = shared_time
        self._file = file
        self.times: Times = cut.times
        self.watermark = cut.watermark
        self.filtered = cut.filtered
        self._unfiltered: tuple[int, ...] = (TIME_MIN, TIME_MIN, TIME_MIN)  # the same for the rows that were dropped
        self._horizon = TIME_MIN
        self._future: dict[tuple[int, int], tuple[int, int]] = {}  # of this epoch, by file: how many, and the least
        # of the read at work
        self._rows = 0
        self._filtered_before = TIME_MIN
        self._dropping_s = 0.0  # since when it has been read to its end, with no row that could move time
        self._blind_s = 0.0  # since when those rows have not had later times either

    # ---- a read -------------------------------------------------------------------------------------

    def begin_read(self, entry: SourceEntry, now_s: float | None) -> None:
        """Turns the clock of its source to this partition.

        Args:
            now_s: the wall clock; None: rows are read again, as :meth:`replay` has said.
        """
        if now_s is not None:
            ahead_us = self._shared_time.max_ahead_us
            self._horizon = TIME_MAX if ahead_us is None else max(self._horizon, int(1e6 * now_s) + ahead_us)
            for _, least in self._future.values():
                self._horizon = min(self._horizon, least - 1)
        greatest, ahead, floor = self.times
        entry.times = greatest, ahead, max(floor, self._shared_time.closed), self._horizon, 0, 0, TIME_MAX
        self._rows = 0
        self._filtered_before = self.filtered

    def note_batch(self, entry: SourceEntry, batch: Any) -> None:
        """Takes the times of a batch that the operators have taken, if none of its rows could move time.

        Only the end of a file is worth that: until then, this partition is read before those that are ahead.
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
            with Findings(), contextlib.suppress(OverflowError):  # nobody wants to hear of rows that were dropped
                for _ in pipeline.run(batch):
                    pass
            self._unfiltered = clock.state
            self.filtered = max(self.filtered, clock.watermark)

    def end_read(self, entry: SourceEntry, now_s: float, *, was_idle: bool) -> tuple[int, bool]:
        """Takes the clock back behind a read that has found rows.

        Args:
            now_s: of the partition's clock.

        Returns:
            How many rows were future-dated, and whether the partition is idle although it grows.
        """
        greatest, ahead, floor, _, rows, future_rows, future_least = entry.times
        self.times = (greatest, ahead, floor)
        self.watermark = entry.watermark
        if future_rows:
            file = self._file.file_key
            count, least = self._future.get(file, (0, TIME_MAX))
            self._future[file] = count + future_rows, min(least, future_least)
        if not self._shared_time.has_time or not self._file.is_at_end or (rows > future_rows and not self._is_untimed):
            self._dropping_s = 0.0
            self._blind_s = 0.0
            return future_rows, False
        is_blind = self.filtered == self._filtered_before
        idle_us = self._shared_time.idle_us
        self._dropping_s = self._dropping_s or now_s
        self._blind_s = (self._blind_s or now_s) if is_blind else 0.0
        if idle_us is not None and (was_idle or self.dropping_us(now_s) >= idle_us):
            return future_rows, True
        return future_rows, is_blind and (was_idle or now_s - self._blind_s >= FILTERED_IDLE_S)

    @property
    def is_dropping(self) -> bool:
        """Whether the last rows were read to the end of the file, and none of them could move the watermark."""
        return self._dropping_s > 0

    def dropping_us(self, now_s: float) -> int:
        """Returns for how long the partition has only got rows that cannot move its watermark."""
        return int(1e6 * (now_s - self._dropping_s)) if self._dropping_s else 0

    def is_idle_at_rest(self, silence_us: int) -> bool:
        """Whether the partition is idle when it has not grown for so long."""
        shared_time = self._shared_time
        if shared_time.idle_us is not None and silence_us >= shared_time.idle_us:
            return True
        says_nothing = (
            shared_time.has_time and self._file.records > 0 and self._is_untimed and self.filtered == TIME_MIN
        )
        return says_nothing and silence_us >= 1e6 * FILTERED_IDLE_S

    @property
    def _is_untimed(self) -> bool:
        """Whether the clock has never taken a time in this partition."""
        return self.times[0] == self.times[1] == TIME_MIN

    # ---- the journal --------------------------------------------------------------------------------

    def take_future(self) -> tuple[FutureRows, ...]:
        """Ends an epoch, and returns its future-dated rows."""
        if not self._future:
            self._horizon = TIME_MIN
            return ()
        horizon = min([self._horizon, *[least - 1 for _, least in self._future.values()]])
        found = tuple([FutureRows(file, rows, least, horizon) for file, (rows, least) in self._future.items()])
        self._future = {}
        self._horizon = TIME_MIN
        return found

    def replay(self, cut: PartitionCut) -> None:
        """Prepares to read an epoch of the journal again."""
        self._horizon = min([one.least - 1 for one in cut.future], default=TIME_MAX)
        self.filtered = cut.filtered
