"""A stream worker: reads partitions, groups their rows, and performs the ledger's actions at the end of an epoch.

:mod:`mrcore.streaming.epochs.events` defines the actions and replies. A worker's only contact with other workers is
through :mod:`mrcore.streaming.worker.exchange`. All of its state can be rebuilt from the journal and the input.
"""

from __future__ import annotations

import collections
import contextlib
import copy
import gc
import math
import time
from typing import Any, NamedTuple

import msgspec

from mrcore.base.findings import Findings
from mrcore.connectors.partitions import Halted
from mrcore.errors import MrcoreError
from mrcore.kernels.base.memory import TASK_MEMORY
from mrcore.storage.epochs.epoch_records import Output, PartitionCut, Skips, split_partition_name
from mrcore.streaming.epochs.events import (
    Assign,
    Close,
    Cut,
    CutDone,
    InputChange,
    OperatorCounts,
    Progress,
    Read,
    Reported,
    Restore,
    Seal,
    Sealed,
    Staged,
    UseTables,
)
from mrcore.streaming.program import Keyed
from mrcore.streaming.worker.bad_rows import BadRows, History, Skipping, expression_error, is_row_error
from mrcore.streaming.worker.exchange import ExchangeWritten, Merge
from mrcore.streaming.worker.part_graphs import PartGraphs
from mrcore.streaming.worker.partition_time import PartitionTime, SharedTime, StreamClock
from mrcore.streaming.worker.read_limit import ReadLimit
from mrcore.streaming.worker.stopwatch import EXCHANGE, OPERATOR, SINK, SNAPSHOT, SOURCE, Stopwatch
from mrcore.windowing.times import TIME_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.base.findings import Finding
    from mrcore.connectors.partitions import PartitionReader
    from mrcore.storage.epochs.epoch_records import StateRun
    from mrcore.streaming.operators.graph import Functions
    from mrcore.streaming.operators.source_entry import SourceEntry
    from mrcore.streaming.program import Program
    from mrcore.streaming.worker.exchange import Exchange

    Action = Assign | Close | Cut | Merge | Read | Restore | Seal | UseTables
    Answer = CutDone | ExchangeWritten | Staged | Sealed

SLICES_S = 0.0005
"""How long a worker writes checkpoint slices before it reads again. The last slice may add about a millisecond."""
# The shortest and the longest interval at which a source without notifications is polled
POLL_S = 0.002
POLL_MAX_S = 0.02
# A partition is reported as stalled once its reads have been pending for this long.
STALLED_S = 2.0
COUNT_S = 1.0
"""An epoch of this age ends if it has late, untimed, future-dated or skipped rows, so that they are reported."""


class SourceSettings(NamedTuple):
    """A worker's settings for one source.

    Attributes:
        idle_us: a partition without new input for this long is idle; None means never.
        clock: the ``with_time`` settings; None if no step needs event times, or the rows are only replayed.
    """

    idle_us: int | None = None
    clock: StreamClock | None = None


class Settings(msgspec.Struct, frozen=True):
    """The settings of one worker.

    Attributes:
        number: the worker's index.
        state: the directory for runs of operator state, and for spill files.
        staged: each sink's staging directory, in which each epoch has a subdirectory.
        memory: the worker's memory budget in bytes.
        workers: the total number of workers.
        begun: the directory of the runs to restore from; empty means ``state``.
        sources: the settings of each source, by number.
        tables: the directory of the joins' lookup tables.
        ordered_ends: the numbers of the sinks in which row order is observable, and which merge an epoch's parts.
        overlaps: whether an epoch is published while the next one is read.
    """

    number: int
    state: bytes
    staged: tuple[bytes, ...]
    memory: int
    workers: int = 1
    begun: bytes = b""
    sources: dict[int, SourceSettings] = {}
    skipping: Skipping = Skipping()
    tables: bytes = b""
    ordered_ends: tuple[int, ...] = ()
    overlaps: bool = False


def _read_priority(partition: _Partition) -> tuple[bool, bool, int, int]:
    """Returns the sort key that decides which partition is read next.

    Idle partitions come first, then those that are expensive to interrupt, then the one with the lowest watermark. That
    expense is not checked for partitions that await their first row, because a backlog has thousands of those.
    """
    state = partition.state
    file = partition.file
    # Round-robin: without event time, nothing else would let the other partitions be read.
    turn = partition.read_at if file.takes_turns else 0
    return state != "idle", state == "waiting" or not file.is_costly_to_leave, partition.time.watermark, turn


class _Partition:
    """A partition that the worker reads.

    Attributes:
        source: the number of its source.
        own_name: its name within that source.
        time: its event-time progress.
        empty_s: when a read first found nothing after the last row; 0 if the last read found rows.
        silence_us: the time from ``empty_s`` to the most recent empty read.
        read_at: the sequence number of the worker's last read that found rows here.
        pending_s: since when all reads have been pending; 0 if the last read was not.
    """

    def __init__(self, cut: PartitionCut, file: PartitionReader[Any], shared_time: SharedTime) -> None:
        self.cut = cut
        self.file = file
        self.shared_time = shared_time
        self.source, self.own_name = split_partition_name(cut.name)
        self.time = PartitionTime(shared_time, cut, file)
        self.state = cut.state
        if file.lines is not None:
            file.lines = cut.lines or 0
        self.history = History(cut.skips)
        file.unreadable = cut.skips.unreadable if cut.skips else 0
        self.empty_s = 0.0
        self.silence_us = 0
        self.is_new = True
        self.read_at = 0
        self.pending_s = 0.0

    def note_empty(self, now_s: float) -> None:
        """Records an empty read, and marks the partition as finished or idle if it now is."""
        self.empty_s = self.empty_s or now_s
        self.silence_us = 1 + int(1e6 * (now_s - self.empty_s))
        if self.file.is_finished:
            self.state = "finished"
        elif self.time.is_idle_at_rest(self.silence_us):
            self.state = "idle"

    @property
    def quiet_us(self) -> int:
        """How long the partition has been fully read without a row that advances its watermark."""
        if self.file.is_pending and not self.file.is_at_end:
            return 0
        return max(self.silence_us, self.time.dropping_us(self.file.clock_s()))

    def take_cut(self) -> PartitionCut | None:
        """Returns the partition's offsets and state for the journal, or None if unchanged since the last epoch."""
        future = self.time.take_future()
        skips = self._take_skips()
        is_unchanged = self.state == self.cut.state and not self.file.has_moved
        if not self.is_new and not self.is_ahead_of(self.cut) and is_unchanged:
            return None
        position = self.file.cut(is_first=self.is_new)
        self.is_new = False
        self.cut = PartitionCut(
            self.cut.name,
            self.cut.number,
            position,
            self.time.times,
            self.file.records,
            self.state,
            self.time.watermark,
            lines=self.file.lines,
            filtered=self.time.filtered,
            future=future,
            skips=skips,
        )
        return self.cut

    def _take_skips(self) -> Skips | None:
        """Returns the partition's bad-row record for the journal, or None if it has none; resets the epoch's lists."""
        file = self.file
        history = self.history
        if not file.unreadable and not any(history.recent):
            return None
        skips = Skips(
            file.unreadable, history.recent, tuple(history.failed), tuple(file.jumps), tuple(history.failed_offsets)
        )
        history.failed = []
        history.failed_offsets = []
        file.jumps = []
        return skips

    def is_ahead_of(self, cut: PartitionCut) -> bool:
        """Returns whether any row after the offsets in ``cut`` was read or skipped."""
        return self.file.records > cut.rows or self.file.unreadable > (cut.skips.unreadable if cut.skips else 0)

    def is_behind(self, cut: PartitionCut) -> bool:
        """Returns whether any row before the offsets in ``cut`` has yet to be read or skipped."""
        return self.file.records < cut.rows or self.file.unreadable < (cut.skips.unreadable if cut.skips else 0)


class _CheckpointWriter:
    """A checkpoint that a worker writes in short time slices.

    Args:
        runs: the items of :meth:`mrcore.streaming.operators.base.StatefulOperator.write`, where None ends a slice.
    """

    def __init__(self, epoch: int, runs: Iterable[StateRun | None]) -> None:
        self.epoch = epoch
        self._remaining = iter(runs)
        self.runs: list[StateRun] = []

    def write_slice(self) -> bool:
        """Writes the next slice. Returns whether it was the last one."""
        for run in self._remaining:
            if run is None:
                return False
            self.runs.append(run)
        return True


class StreamWorker:
    """Reads the assigned partitions, feeds the operators, and stages each epoch's output.

    Args:
        program: the stream's sources, operators and sinks.
        functions: the user functions that the operators call, which ``program`` does not contain.
        open_partition: returns the reader of a partition.
        watch: this thread's stopwatch. The worker switches its stage, and the caller switches it back.
    """

    def __init__(
        self,
        program: Program,
        functions: Functions,
        settings: Settings,
        exchange: Exchange,
        open_partition: Callable[[Assign], PartitionReader[Any]],
        watch: Stopwatch | None = None,
    ) -> None:
        self._watch = watch or Stopwatch()
        TASK_MEMORY.set(settings.memory)
        self._program = program
        self._settings = settings
        self._exchange = exchange
        self._open_partition = open_partition
        self._graphs = PartGraphs(program, functions, settings)
        self._shared_times: dict[int, SharedTime] = {}
        for source in program.sources:
            idle_us, clock = settings.sources.get(source.number, SourceSettings())
            self._shared_times[source.number] = SharedTime(clock, source.rows.columns if source.rows else (), idle_us)
        self._has_time = any(shared.has_time for shared in self._shared_times.values())
        self._stateful_names = [operator.name for operator in program.stateful]
        self._has_keyed = any(isinstance(operator, Keyed) for operator in program.operators)
        self._may_idle = any(shared.idle_us is not None for shared in self._shared_times.values())
        self._limits: dict[int, ReadLimit] = {}  # by source
        readings = [getattr(functions.get(name), "reading", None) for name in program.source_functions]
        has_batches = any(reading and reading.program.batches for reading in readings)
        if settings.workers > 1 or (settings.overlaps and not has_batches):
            for number in program.source_functions.values():
                self._limits[number] = ReadLimit(has_batches=has_batches, is_alone=settings.workers == 1)
        self._partitions: dict[str, _Partition] = {}
        self._changed: dict[str, _Partition] = {}
        self._has_rows = False
        self._reads = 0
        self._owes_counts = False  # whether the last epoch's operator counts are still to be reported
        # The next epoch, and the last epoch that prepare() has handled
        self._epoch = 0
        self._prepared = 0
        self._closing: Close  # the action that is closing the current epoch
        self._unclosed: list[str] = []  # the operators that have yet to emit that epoch's rows
        self._outputs: list[Output] = []  # that epoch's staged files
        # since when no partition has had rows
        self._empty_s = 0.0
        self._silence_us = 0
        # While there is no input: one reader per source, and the report to repeat until one of them signals a change.
        self._silent_files: dict[int, PartitionReader[Any]] = {}
        self._silent_report: Reported
        self._writing: _CheckpointWriter | None = None
        self._findings = Findings(has_driver=False)
        # The counters of the current epoch
        self._counters = collections.Counter[str]()
        self._counted_s = time.monotonic()
        self._rows_read = dict.fromkeys(self._shared_times, 0)  # in the epoch, by source
        self._filtered_us = 0
        self._bad = BadRows(settings.skipping, settings.number)
        self._unclean: tuple[str, int] | None = None

    def read(self) -> Reported:
        """Reads one chunk from the partition that lags most in event time, and returns a progress report.

        All idle partitions are read first: rows may have arrived in them while the process was suspended, and rows of
        other partitions would make those late. A partition whose new rows were all dropped does not count as the chunk,
        because it keeps lagging and would starve the others.
        """
        unchanged = [source for source, file in self._silent_files.items() if not file.source_has_changed()]
        if unchanged and len(unchanged) == len(self._silent_files):
            return self._silent_report
        counts = self._take_counts() if self._owes_counts else ()
        with_rows = list[_Partition]()
        is_at_end = False
        self._bad.is_replaying = False
        has_read_chunk = False
        stalled: tuple[str, ...] = ()
        unfinished = [partition for partition in self._partitions.values() if not partition.file.is_finished]
        if len(unfinished) > 1:
            unfinished.sort(key=_read_priority)
        for partition in unfinished:
            if self._bad.error or (has_read_chunk and partition.state != "idle"):
                break
            if partition.source in unchanged:
                continue
            if self._read(partition, time.time()):
                with_rows.append(partition)
                self._reads += 1
                partition.read_at = self._reads
                partition.pending_s = 0.0
                has_read_chunk |= not partition.time.is_dropping
            elif not partition.file.is_pending:
                partition.pending_s = 0.0
            elif not partition.pending_s:
                partition.pending_s = time.monotonic()
            elif time.monotonic() - partition.pending_s >= STALLED_S:
                stalled += (partition.own_name,)
        else:
            is_at_end = bool(with_rows) and all(partition.file.is_at_end for partition in with_rows)
        has_found = bool(with_rows or self._bad.error)  # the input has not ended
        now_s = time.monotonic()
        self._empty_s = 0.0 if has_found else self._empty_s or now_s
        is_pending = not has_found and any(partition.file.is_pending for partition in unfinished)
        silence = 0 if has_found or is_pending else self._silence_among(unfinished, now_s)
        self._silence_us = silence
        progress = tuple(
            [
                Progress(name, partition.time.watermark, partition.state, partition.time.filtered)
                for name, partition in self._changed.items()
            ]
        )
        self._changed = {}
        self._has_rows |= has_found
        if self._may_idle:
            self._filtered_us = min([partition.quiet_us for partition in unfinished], default=0)
        # Tell the ledger when to end the epoch: at once to report counters, or not yet under a backlog.
        due = TIME_MIN if self._has_counts_to_report(now_s) else self._graphs.due
        if self._limits and with_rows and not is_at_end:
            epoch_s = max([limit.epoch_s for limit in self._limits.values()])
            if now_s - self._counted_s < epoch_s:
                due = TIME_MAX
        report = Reported(
            self._settings.number,
            progress,
            due,
            silence,
            self._has_rows,
            is_at_end or is_pending,
            self._filtered_us,
            self._bad.error,
            self._unclean,
            counts,
            self._has_keyed and self._graphs.is_full,
            any(partition.file.needs_cut for partition in unfinished),
            stalled,
        )
        self._silent_files = {}
        if silence and not self._has_rows and not progress and not counts:
            self._silent_files = {partition.source: partition.file for partition in unfinished}
            self._silent_report = report
        return report

    def _silence_among(self, partitions: Sequence[_Partition], now_s: float) -> int:
        """Returns the microseconds without input. A partition's own clock excludes its server's outages."""
        silence_us = 1 + int(1e6 * (now_s - self._empty_s))
        return min(
            [silence_us, *[max(1, partition.silence_us) for partition in partitions if partition.file.has_own_clock]]
        )

    @property
    def poll_s(self) -> float:
        """The wait before the next read if the sources have no notifications. It grows while there is no input."""
        quiet_s = time.monotonic() - self._empty_s if self._empty_s else 0.0
        return min(max(POLL_S, quiet_s / 50), POLL_MAX_S)

    def _has_counts_to_report(self, now_s: float) -> bool:
        """Returns whether the epoch should end so that late or skipped rows are reported; see :data:`COUNT_S`."""
        if not self._has_rows or now_s - self._counted_s < COUNT_S:
            return False
        if self._bad.count or not self._has_time:  # stateful streams without event time have their own pace
            return self._bad.count > 0 and (self._has_time or not self._program.stateful)
        self._counters.update(self._graphs.counters())
        return any(name != "rows_repeated" for name in self._counters)

    def prepare(self) -> None:
        """Uses idle time to open the next epoch's files and collect garbage. Only a sole worker may call this."""
        if self._epoch and self._prepared != self._epoch:
            self._prepared = self._epoch
            self._graphs.prepare(self._epoch)
            if gc.isenabled():
                gc.collect(1)  # otherwise Python would collect soon, most likely while windows close

    def close(self) -> None:
        """Removes the files opened in advance, and the rows of an unfinished epoch."""
        self._graphs.close()
        with contextlib.suppress(MrcoreError):  # these dead letters are discarded anyway
            self._bad.take_count()

    def handle(self, action: Action) -> Answer | None:
        """Performs an instruction from the coordinator's epoch ledger, and returns the reply, if it has one."""
        self._watch.switch_to(EXCHANGE if isinstance(action, Merge) else OPERATOR)
        self._silent_files = {}
        match action:
            case Assign(_, cut):
                source, _ = split_partition_name(cut.name)
                self._partitions[cut.name] = _Partition(cut, self._open_partition(action), self._shared_times[source])
                self._empty_s = 0.0
                self._silence_us = 0
                self._filtered_us = 0
            case Restore():
                self._set_floor(action.watermark)
                self._graphs.restore(action)
            case UseTables(_, tables):
                self._graphs.use_tables(tables)
            case Cut(_, epoch, until):
                self._bad.is_replaying = until is not None
                if until is None:
                    return self._cut(epoch)
                changes = [self._replay_partition(self._partitions[cut.name], cut) for cut in until]
                return self._cut(epoch)._replace(input_changes=tuple(filter(None, changes)))
            case Close():
                with self._findings, self._bad:
                    return self._close(action)
            case Merge(_, _, parts):
                with self._findings, self._bad:
                    for part, pieces in parts:
                        self._emit(part, self._exchange.read(pieces))
                    del self._unclosed[0]
                    return self._close_next()
            case Seal(_, epoch, is_urgent):
                self._watch.switch_to(SNAPSHOT)
                while self._writing is not None:  # finish a superseded checkpoint, and discard its reply
                    self.continue_checkpoint()
                self._writing = _CheckpointWriter(epoch, self._graphs.write(epoch))
                sealed = self.continue_checkpoint()
                while is_urgent and sealed is None:
                    sealed = self.continue_checkpoint()
                return sealed
        return None

    @property
    def is_writing(self) -> bool:
        """Whether a checkpoint is in progress, so that :meth:`continue_checkpoint` should be called regularly."""
        return self._writing is not None

    def continue_checkpoint(self) -> Sealed | None:
        """Writes any checkpoint in progress for about ``SLICES_S``. Returns the ledger's reply once it is complete."""
        writing = self._writing
        if writing is None:
            return None
        self._watch.switch_to(SNAPSHOT)
        until_s = time.perf_counter() + SLICES_S
        while not writing.write_slice():
            if time.perf_counter() >= until_s:
                return None
        self._writing = None
        return Sealed(self._settings.number, writing.epoch, tuple(writing.runs))

    def _set_floor(self, watermark: int) -> None:
        """Sets a lower bound for all partitions' watermarks: the time up to which windows have already closed."""
        for shared in self._shared_times.values():
            shared.closed = watermark

    # ---- reading ----------------------------------------------------------------------------------

    def _read(self, partition: _Partition, now_s: float) -> bool:
        """Reads one chunk of a partition into the operators. Returns whether there were rows.

        ``now_s`` is the wall clock, or infinity in a replay.
        """
        entry = self._graphs.entries[partition.source]
        file = partition.file
        watch = self._watch
        watch.switch_to(SOURCE)
        partition.time.begin_read(entry, None if now_s == math.inf else now_s)
        entry.switch_partition(partition.own_name)
        rows_before = file.rows
        records_before = file.records + file.unreadable
        bad = self._bad
        bad.file = file
        bad.history = partition.history
        bad.first = file.records
        bad.is_forked = entry.is_forked
        limit = None if bad.is_replaying else self._limits.get(partition.source)
        if limit is not None:
            limit.begin(file)
        with self._findings, bad:
            self._findings.file = partition.own_name
            try:
                self._feed_operators(partition, entry, file.read(now_s))
            except Halted:
                assert bad.error is not None
            self._findings.file = ""
        if bad.error and not self._unclean and not file.can_halt:
            raise bad.error
        watch.rows += file.rows - rows_before
        self._rows_read[partition.source] += file.rows - rows_before
        size = file.take_size()
        watch.size += size
        if limit is not None:
            limit.end(file.rows - rows_before, size)
        if file.records + file.unreadable == records_before:
            if bad.error:
                return False
            self._has_rows |= file.has_moved  # forces a checkpoint, because the old file may be deleted
            if file.is_pending:
                return False
            old_state = partition.state
            partition.note_empty(file.clock_s())
            if self._confirm_time_jump(partition) or partition.state != old_state:
                self._changed[partition.cut.name] = partition
            return False
        future_rows, is_idle = partition.time.end_read(entry, file.clock_s(), was_idle=partition.state == "idle")
        if future_rows:
            self._counters["rows_future"] += future_rows
        partition.empty_s = 0.0
        partition.silence_us = 0
        partition.state = "idle" if is_idle else "active"
        self._changed[partition.cut.name] = partition
        return True

    def _feed_operators(self, partition: _Partition, entry: SourceEntry, batches: Iterable[Any]) -> None:
        """Feeds batches to the operators. If a bad row must end the stream, stores the error and returns.

        Native windows process a batch so quickly that every call in this loop affects their throughput.
        """
        bad = self._bad
        file = partition.file
        take = entry.take
        turn = self._watch.switch_to
        name = partition.cut.name
        number = partition.cut.number
        retry = self._settings.skipping.retry
        is_careful = bad.is_careful
        has_filter = partition.shared_time.unfiltered is not None
        for batch in batches:
            turn(OPERATOR)
            if is_careful:
                if partition.history.known_offsets:
                    partition.history.renumber(bad.first, file.batch_offsets())
                self._feed_skipping_failures(entry, batch, number)
                if retry and retry.partition == name and file.records >= retry.records:
                    bad.error = bad.error or retry.error  # the failure did not recur, so report the original
            else:
                try:
                    take(batch, number, bad.first)
                except MrcoreError as error:
                    if bad.is_replaying or not is_row_error(error):
                        raise
                    # Copy the error to drop its traceback, which would keep this worker's memory alive.
                    bad.error = copy.copy(error)
                    self._unclean = (name, file.records)
            if bad.error:
                return
            if has_filter:
                partition.time.note_batch(entry, batch)
            turn(SOURCE)
            bad.first = file.records

    def _feed_skipping_failures(self, entry: SourceEntry, batch: Any, partition_number: int) -> None:
        """Feeds a batch to the operators, skipping the rows on which an expression fails, as far as allowed."""
        bad = self._bad
        start = 0
        if not entry.failing:
            self._feed_batch(entry, batch, partition_number, bad.first)
            return
        for index, reason in (*entry.failing_rows(batch), (batch.rows, "")):
            if index > start:
                self._feed_batch(
                    entry, entry.failing[0].rows_of(batch, start, index), partition_number, bad.first + start
                )
            if bad.error or not reason or not bad.skip_failed(index, expression_error(reason), reason):
                return
            start = index + 1

    def _feed_batch(self, entry: SourceEntry, batch: Any, partition_number: int, first: int) -> None:
        """Feeds a batch to the operators, and raises a bad row's error if the stream cannot stop before that row."""
        entry.take(batch, partition_number, first)
        # Another operator already has the rows after the bad row, so no offset is consistent.
        if self._bad.error and entry.is_forked:
            raise self._bad.error

    def _confirm_time_jump(self, partition: _Partition) -> bool:
        """Lets a silent partition's last row advance event time despite a large jump. Returns whether it did.

        A jump normally needs a second row to confirm it. None is coming, so the row's window would stay open. A row
        that is ahead of the wall clock still has to wait.
        """
        greatest, ahead, floor = partition.time.times
        is_silent = partition.shared_time.idle_us is not None and partition.state in ("idle", "finished")
        if not is_silent or not TIME_MIN < ahead <= 1e6 * time.time():
            return False
        entry = self._graphs.entries[partition.source]
        times = (max(greatest, ahead), TIME_MIN, floor)
        entry.times = times
        partition.time.times = times
        partition.time.watermark = entry.watermark
        # Force a new journal entry for the partition, which records this decision.
        partition.is_new = True
        return True

    def _replay_partition(self, partition: _Partition, cut: PartitionCut) -> InputChange | None:
        """Replays a partition up to its journaled offsets. Returns how its input has changed since, or None."""
        file = partition.file
        missing_rows = 0
        partition.time.replay(cut)
        partition.history.replay(cut.skips)
        if cut.skips is not None:
            self._bad.count += len(cut.skips.failed) + cut.skips.unreadable - file.unreadable
        file.begin_replay(cut.position, () if cut.skips is None else cut.skips.jumps)
        while partition.is_behind(cut):
            if self._read(partition, math.inf):
                continue
            if not file.is_compactable:
                raise MrcoreError(
                    f"the input has fewer rows on replay: {partition.own_name}: {file.rows:,} of "
                    f"{cut.rows_read:,}: restore the files, or start over with a new state and output"
                )
            # The journal's later cuts count the missing rows, too.
            unreadable = cut.skips.unreadable if cut.skips else 0
            missing_rows = max(0, cut.rows - file.records) + max(0, unreadable - file.unreadable)
            file.records = cut.rows
            file.unreadable = unreadable
        partition.history.replay(None)
        partition.state = cut.state
        if cut.state in ("idle", "finished") or missing_rows:
            partition.time.times = cut.times
            partition.time.watermark = cut.watermark
        file.end_replay(is_finished=cut.state == "finished")
        has_changed = missing_rows or file.is_modified or file.records > cut.rows
        return InputChange(partition.own_name, missing_rows) if has_changed else None

    # ---- the end of an epoch ------------------------------------------------------------------------

    def _cut(self, epoch: int) -> CutDone:
        """Ends an epoch's reading, and returns the offsets of the changed partitions and the counters."""
        cuts = [cut for partition in self._partitions.values() if (cut := partition.take_cut()) is not None]
        latest = self._latest() if self._program.has_timers else ()
        self._partitions = {
            name: partition for name, partition in self._partitions.items() if partition.state != "finished"
        }
        counters_and_findings = self._take_counters_and_findings(
            [*self._counters.items(), *self._graphs.counters().items()]
        )
        self._counters.clear()
        self._changed = {}
        self._has_rows = False
        self._counted_s = time.monotonic()
        return CutDone(
            self._settings.number,
            epoch,
            tuple(cuts),
            self._silence_us,
            *counters_and_findings,
            self._filtered_us,
            latest,
        )

    def _latest(self) -> tuple[tuple[int, int], ...]:
        """Returns (source number, greatest event time) for each source.

        The partitions' times are included, because windows may consume rows without running the source's clock.
        """
        latest = {number: entry.latest for number, entry in self._graphs.entries.items()}
        for partition in self._partitions.values():
            latest[partition.source] = max(latest[partition.source], partition.time.times[0])
        return tuple(latest.items())

    def _take_counters_and_findings(
        self, counters: Iterable[tuple[str, int]]
    ) -> tuple[tuple[tuple[str, int], ...], tuple[Finding, ...]]:
        """Returns ``counters`` extended by the new counts of skipped rows and findings, and the new findings."""
        findings = self._findings.take()
        finding_counters = findings and [(finding.kind.counter, finding.count) for finding in findings if finding.count]
        return (*counters, *self._bad.take_count(), *finding_counters), findings

    def _close(self, action: Close) -> ExchangeWritten | Staged:
        """Stages an epoch's pass-through rows, and starts to close its stateful operators."""
        self._set_floor(action.watermark)
        self._closing = action
        self._unclosed = list(self._stateful_names)
        self._watch.switch_to(SINK)
        self._outputs = self._graphs.end_reading(action)
        self._exchange.begin_epoch()
        return self._close_next()

    def _close_next(self) -> ExchangeWritten | Staged:
        """Ends the epoch for each remaining stateful operator in turn, and returns the reply for the coordinator.

        It returns early if an operator's records must first be shuffled between workers.
        """
        action = self._closing
        while self._unclosed:
            self._watch.switch_to(OPERATOR)
            closed = self._graphs.close_operator(self._unclosed[0], action)
            if self._settings.workers > 1 or action.parts > 1:
                self._watch.switch_to(EXCHANGE)
                parts = self._exchange.write_records(
                    closed, action.parts, self._graphs.operator(self._unclosed[0]).divide
                )
                return ExchangeWritten(self._settings.number, action.epoch, parts)
            self._emit(0, [[strand] for strand in closed[0]])
            del self._unclosed[0]
        self._epoch = action.epoch + 1
        self._owes_counts = True
        counters_and_findings = self._take_counters_and_findings(self._graphs.counters().items())
        return Staged(self._settings.number, action.epoch, tuple(self._outputs), *counters_and_findings)

    def _emit(self, part: int, closed: Sequence[Sequence[Iterable[Any]]]) -> None:
        """Emits the rows of key group ``part`` for the operator being closed, from the records of all workers."""
        name = self._unclosed[0]
        # A keyed operator does its work while it emits. An aggregate is done by now, so its time counts for the sink.
        self._watch.switch_to(OPERATOR if isinstance(self._program.named[name], Keyed) else SINK)
        try:
            self._outputs += self._graphs.emit(name, self._closing.epoch, part, closed)
        except OverflowError as error:
            raise MrcoreError(
                f"a sum overflowed int64: epoch {self._closing.epoch}: start over with a new state and output, and "
                "apply cast(float) to the column"
            ) from error

    def _take_counts(self) -> tuple[OperatorCounts, ...]:
        """Returns each operator's state size and its row counts since the last call."""
        self._owes_counts = False
        rows_read = {source.name: self._rows_read[source.number] for source in self._program.sources}
        self._rows_read = dict.fromkeys(self._rows_read, 0)
        return self._graphs.take_counts(rows_read)
