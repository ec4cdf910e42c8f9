"""A worker of a stream: reads partitions, groups their rows, and does what the ledger wants at the end of an epoch.

:mod:`mrcore.streaming.epochs.events` has the actions and the answers. Of other workers, it only knows what they have
laid down for it (:mod:`mrcore.streaming.worker.exchange`). It keeps nothing that the journal and its input could not
bring back.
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
from mrcore.streaming.worker.bad_rows import BadRows, History, Skipping, expression_error, is_of_row
from mrcore.streaming.worker.exchange import Laid, Merge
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
    Answer = CutDone | Laid | Staged | Sealed

SLICES_S = 0.0005
"""How long slices of a snapshot are written before rows are read again: the last slice may take a millisecond more."""
POLL_S = 0.002
POLL_MAX_S = 0.02
STALLED_S = 2.0
COUNT_S = 1.0
"""An epoch of that age ends if it has late, untimed, future-dated or skipped rows, so that these get reported."""


class SourceSettings(NamedTuple):
    """What a worker must know of a source besides the program.

    Attributes:
        idle_us: a partition at its end for so long is idle; None: none ever is.
        clock: None: no step needs the times of rows, or they are only read again.
    """

    idle_us: int | None = None
    clock: StreamClock | None = None


class Settings(msgspec.Struct, frozen=True):
    """What a worker must know besides the program.

    Attributes:
        number: of the worker.
        state: the folder for runs with the state of operators, and for what does not fit the memory.
        staged: a folder for each end of the stream, in which each epoch has a folder for its rows.
        memory: bytes that it may hold.
        workers: how many there are.
        begun: the folder of the runs with which the worker begins; empty: it is the same.
        sources: by their numbers.
        tables: the folder with the tables of joins.
        ordered_ends: the numbers of the ends that can see the order of rows, and so merge the parts of an epoch.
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


def _turn_of(partition: _Partition) -> tuple[bool, bool, int, int]:
    """Returns the key of the order in which partitions are read. A backlog has thousands that are still waiting."""
    state = partition.state
    file = partition.file
    turn = partition.read_at if file.takes_turns else 0  # without event time, nothing else would let the others be read
    return state != "idle", state == "waiting" or not file.is_costly_to_leave, partition.time.watermark, turn


class _Partition:
    """A partition that the worker reads.

    Attributes:
        source: the number of its source.
        own_name: the name that it has there.
        time: how far event time has come.
        empty_s: when a read first found nothing behind the last row; 0: the last read has found rows.
        silence_us: how long after that another read still found nothing.
        read_at: the number of the last read of the worker that has found rows here.
        pending_s: since when all reads have been pending; 0: the last one was not.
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
        """Notes that a read has found nothing."""
        self.empty_s = self.empty_s or now_s
        self.silence_us = 1 + int(1e6 * (now_s - self.empty_s))
        if self.file.is_finished:
            self.state = "finished"
        elif self.time.is_idle_at_rest(self.silence_us):
            self.state = "idle"

    @property
    def quiet_us(self) -> int:
        """For how long it has been read to its end, and no row could move its watermark."""
        if self.file.is_pending and not self.file.is_at_end:
            return 0
        return max(self.silence_us, self.time.dropping_us(self.file.clock_s()))

    def take_cut(self) -> PartitionCut | None:
        """Returns how far it has been read; None: as far as at the last cut."""
        future = self.time.take_future()
        skips = self._take_skips()
        is_as_before = self.state == self.cut.state and not self.file.has_moved
        if not self.is_new and not self.is_ahead_of(self.cut) and is_as_before:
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
        """Whether rows behind a cut were read or skipped."""
        return self.file.records > cut.rows or self.file.unreadable > (cut.skips.unreadable if cut.skips else 0)

    def is_behind(self, cut: PartitionCut) -> bool:
        """Whether rows before a cut are yet to be read or skipped."""
        return self.file.records < cut.rows or self.file.unreadable < (cut.skips.unreadable if cut.skips else 0)


class _Writing:
    """A snapshot that a worker writes in slices.

    Args:
        runs: as :meth:`mrcore.streaming.operators.base.StatefulOperator.write` yields them.
    """

    def __init__(self, epoch: int, runs: Iterable[StateRun | None]) -> None:
        self.epoch = epoch
        self._left = iter(runs)
        self.runs: list[StateRun] = []

    def go_on(self) -> bool:
        """Writes the next slice. Returns whether it was the last one."""
        for run in self._left:
            if run is None:
                return False
            self.runs.append(run)
        return True


class StreamWorker:
    """One worker.

    Args:
        program: says what it reads and writes.
        functions: that its operators call, which are not data.
        open_partition: returns the reader of a partition.
        watch: of this thread. The worker turns it, and its caller turns it back.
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
        self._owes_counts = False  # of the operators, for the last epoch
        # the next epoch, and the last one for which all is prepared
        self._epoch = 0
        self._prepared = 0
        self._closing: Close  # the epoch at its end
        self._unclosed: list[str] = []  # its operators that have yet to make their rows
        self._outputs: list[Output] = []  # its files
        # since when no partition has had rows
        self._empty_s = 0.0
        self._silence_us = 0
        # While nothing is found: a partition of each source, and the report that holds until one of these changes.
        self._silent_files: dict[int, PartitionReader[Any]] = {}
        self._silent_report: Reported
        self._writing: _Writing | None = None
        self._findings = Findings(has_driver=False)
        # of the epoch, so far
        self._counters = collections.Counter[str]()
        self._counted_s = time.monotonic()
        self._rows_read = dict.fromkeys(self._shared_times, 0)  # in the epoch, by source
        self._filtered_us = 0
        self._bad = BadRows(settings.skipping, settings.number)
        self._unclean: tuple[str, int] | None = None

    def read(self) -> Reported:
        """Reads what is there, at most a piece of one partition: the one that is most behind in time.

        Partitions that are idle come before, all of them. The process may have been stopped while rows have come to
        them, and those of others would make these late. One whose new rows were all dropped does not count as that
        piece: it stays behind, so the others would never be read.
        """
        unchanged = [source for source, file in self._silent_files.items() if not file.source_has_changed()]
        if unchanged and len(unchanged) == len(self._silent_files):
            return self._silent_report
        counts = self._take_counts() if self._owes_counts else ()
        found = list[_Partition]()
        is_at_end = False
        self._bad.is_replaying = False
        has_piece = False
        stalled: tuple[str, ...] = ()
        waiting = [one for one in self._partitions.values() if not one.file.is_finished]
        if len(waiting) > 1:
            waiting.sort(key=_turn_of)
        for partition in waiting:
            if self._bad.error or (has_piece and partition.state != "idle"):
                break
            if partition.source in unchanged:
                continue
            if self._read(partition, time.time()):
                found.append(partition)
                self._reads += 1
                partition.read_at = self._reads
                partition.pending_s = 0.0
                has_piece |= not partition.time.is_dropping
            elif not partition.file.is_pending:
                partition.pending_s = 0.0
            elif not partition.pending_s:
                partition.pending_s = time.monotonic()
            elif time.monotonic() - partition.pending_s >= STALLED_S:
                stalled += (partition.own_name,)
        else:
            is_at_end = bool(found) and all(one.file.is_at_end for one in found)
        has_found = bool(found or self._bad.error)  # the input has not ended
        now_s = time.monotonic()
        self._empty_s = 0.0 if has_found else self._empty_s or now_s
        is_pending = not has_found and any(one.file.is_pending for one in waiting)
        silence = 0 if has_found or is_pending else self._silence_among(waiting, now_s)
        self._silence_us = silence
        progress = tuple(
            [Progress(name, one.time.watermark, one.state, one.time.filtered) for name, one in self._changed.items()]
        )
        self._changed = {}
        self._has_rows |= has_found
        if self._may_idle:
            self._filtered_us = min([one.quiet_us for one in waiting], default=0)
        due = TIME_MIN if self._has_counted(now_s) else self._graphs.due
        if self._limits and found and not is_at_end:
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
            any(one.file.needs_cut for one in waiting),
            stalled,
        )
        self._silent_files = {}
        if silence and not self._has_rows and not progress and not counts:
            self._silent_files = {partition.source: partition.file for partition in waiting}
            self._silent_report = report
        return report

    def _silence_among(self, partitions: Sequence[_Partition], now_s: float) -> int:
        """Returns for how long nothing was found. The clock of a partition leaves out the outages of its server."""
        silence_us = 1 + int(1e6 * (now_s - self._empty_s))
        return min([silence_us, *[max(1, one.silence_us) for one in partitions if one.file.has_own_clock]])

    @property
    def poll_s(self) -> float:
        """How long to wait before the next read, if nothing tells when there are rows. It grows with the silence."""
        quiet_s = time.monotonic() - self._empty_s if self._empty_s else 0.0
        return min(max(POLL_S, quiet_s / 50), POLL_MAX_S)

    def _has_counted(self, now_s: float) -> bool:
        """Whether the epoch is to end because of its counters; see :data:`COUNT_S`."""
        if not self._has_rows or now_s - self._counted_s < COUNT_S:
            return False
        if self._bad.count or not self._has_time:  # other streams have epochs at their own pace
            return self._bad.count > 0 and (self._has_time or not self._program.stateful)
        self._counters.update(self._graphs.counters())
        return any(name != "rows_repeated" for name in self._counters)

    def prepare(self) -> None:
        """Does now what the next epoch would have to wait for. It must be the only worker."""
        if self._epoch and self._prepared != self._epoch:
            self._prepared = self._epoch
            self._graphs.prepare(self._epoch)
            if gc.isenabled():
                gc.collect(1)  # else Python would do it soon, and most likely while windows close

    def close(self) -> None:
        """Removes what was prepared, and rows of an epoch that has not ended."""
        self._graphs.close()
        with contextlib.suppress(MrcoreError):  # nobody needs these letters
            self._bad.take_count()

    def handle(self, action: Action) -> Answer | None:
        """Does what the ledger wants, and returns the answer, if it waits for one."""
        self._watch.turn(EXCHANGE if isinstance(action, Merge) else OPERATOR)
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
                changes = [self._read_again(self._partitions[cut.name], cut) for cut in until]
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
                self._watch.turn(SNAPSHOT)
                while self._writing is not None:  # nobody waits for that one any more
                    self.write_on()
                self._writing = _Writing(epoch, self._graphs.write(epoch))
                sealed = self.write_on()
                while is_urgent and sealed is None:
                    sealed = self.write_on()
                return sealed
        return None

    @property
    def is_writing(self) -> bool:
        """Whether a snapshot is being written, so that :meth:`write_on` should be called now and then."""
        return self._writing is not None

    def write_on(self) -> Sealed | None:
        """Writes slices of the snapshot, if there is one. Returns the answer to the ledger behind the last slice."""
        writing = self._writing
        if writing is None:
            return None
        self._watch.turn(SNAPSHOT)
        until_s = time.perf_counter() + SLICES_S
        while not writing.go_on():
            if time.perf_counter() >= until_s:
                return None
        self._writing = None
        return Sealed(self._settings.number, writing.epoch, tuple(writing.runs))

    def _set_floor(self, watermark: int) -> None:
        """Notes up to where operators have closed: the floor of all partitions, of which only some are behind it."""
        for shared in self._shared_times.values():
            shared.closed = watermark

    # ---- reading ----------------------------------------------------------------------------------

    def _read(self, partition: _Partition, now_s: float) -> bool:
        """Reads a piece of a partition. Returns whether there were rows."""
        entry = self._graphs.entries[partition.source]
        file = partition.file
        watch = self._watch
        watch.turn(SOURCE)
        partition.time.begin_read(entry, None if now_s == math.inf else now_s)
        entry.turn(partition.own_name)
        rows = file.rows
        before = file.records + file.unreadable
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
                self._take(partition, entry, file.read(now_s))
            except Halted:
                assert bad.error is not None
            self._findings.file = ""
        if bad.error and not self._unclean and not file.can_halt:
            raise bad.error
        watch.rows += file.rows - rows
        self._rows_read[partition.source] += file.rows - rows
        size = file.take_size()
        watch.size += size
        if limit is not None:
            limit.end(file.rows - rows, size)
        if file.records + file.unreadable == before:
            if bad.error:
                return False
            self._has_rows |= file.has_moved  # so that a snapshot follows: the old file may be deleted
            if file.is_pending:
                return False
            was = partition.state
            partition.note_empty(file.clock_s())
            if self._believe_last(partition) or partition.state != was:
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

    def _take(self, partition: _Partition, entry: SourceEntry, batches: Iterable[Any]) -> None:
        """Gives batches to the operators. If a row ends the stream, that is the error of the bad rows.

        Native windows take so little time for a batch that each call in this loop shows in their throughput.
        """
        bad = self._bad
        file = partition.file
        take = entry.take
        turn = self._watch.turn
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
                self._take_carefully(entry, batch, number)
                if retry and retry.partition == name and file.records >= retry.records:
                    bad.error = bad.error or retry.error  # it has not failed again
            else:
                try:
                    take(batch, number, bad.first)
                except MrcoreError as error:
                    if bad.is_replaying or not is_of_row(error):
                        raise
                    # A copy has no traceback, which would keep this worker's memory.
                    bad.error = copy.copy(error)
                    self._unclean = (name, file.records)
            if bad.error:
                return
            if has_filter:
                partition.time.note_batch(entry, batch)
            turn(SOURCE)
            bad.first = file.records

    def _take_carefully(self, entry: SourceEntry, batch: Any, number: int) -> None:
        """Gives the operators the rows around those on which an expression fails."""
        bad = self._bad
        start = 0
        if not entry.failing:
            self._take_whole(entry, batch, number, bad.first)
            return
        for at, reason in (*entry.failing_rows(batch), (batch.rows, "")):
            if at > start:
                self._take_whole(entry, entry.failing[0].rows_of(batch, start, at), number, bad.first + start)
            if bad.error or not reason or not bad.skip_failed(at, expression_error(reason), reason):
                return
            start = at + 1

    def _take_whole(self, entry: SourceEntry, batch: Any, number: int, first: int) -> None:
        entry.take(batch, number, first)
        if self._bad.error and entry.is_forked:  # another operator has the rows behind the bad one, so no cut is right
            raise self._bad.error

    def _believe_last(self, partition: _Partition) -> bool:
        """Lets the last row of a silent partition move time, although it is far ahead of those before it.

        No other row decides about it, and its window would stay open. A row that is ahead of the clock has to wait.
        """
        greatest, ahead, floor = partition.time.times
        is_silent = partition.shared_time.idle_us is not None and partition.state in ("idle", "finished")
        if not is_silent or not TIME_MIN < ahead <= 1e6 * time.time():
            return False
        entry = self._graphs.entries[partition.source]
        times = (max(greatest, ahead), TIME_MIN, floor)
        entry.times = times
        partition.time.times = times
        # the journal gets this decision
        partition.time.watermark = entry.watermark
        partition.is_new = True
        return True

    def _read_again(self, partition: _Partition, cut: PartitionCut) -> InputChange | None:
        """Reads a partition up to where it was cut before. Returns how its input has changed since, if it has."""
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
        cuts = [cut for one in self._partitions.values() if (cut := one.take_cut()) is not None]
        latest = self._latest() if self._program.has_timers else ()
        self._partitions = {name: one for name, one in self._partitions.items() if one.state != "finished"}
        counted = self._counted([*self._counters.items(), *self._graphs.counters().items()])
        self._counters.clear()
        self._changed = {}
        self._has_rows = False
        self._counted_s = time.monotonic()
        return CutDone(self._settings.number, epoch, tuple(cuts), self._silence_us, *counted, self._filtered_us, latest)

    def _latest(self) -> tuple[tuple[int, int], ...]:
        """Returns the greatest event time of each source. Windows may take rows without a run of the clock."""
        latest = {number: entry.latest for number, entry in self._graphs.entries.items()}
        for partition in self._partitions.values():
            latest[partition.source] = max(latest[partition.source], partition.time.times[0])
        return tuple(latest.items())

    def _counted(self, counters: Iterable[tuple[str, int]]) -> tuple[tuple[tuple[str, int], ...], tuple[Finding, ...]]:
        """Returns counters, with those of skipped rows and of findings since the last call, and these findings."""
        found = self._findings.take()
        of_findings = found and [(one.kind.counter, one.count) for one in found if one.count]
        return (*counters, *self._bad.take_count(), *of_findings), found

    def _close(self, action: Close) -> Laid | Staged:
        self._set_floor(action.watermark)
        self._closing = action
        self._unclosed = list(self._stateful_names)
        self._watch.turn(SINK)
        self._outputs = self._graphs.end_reading(action)
        self._exchange.begin_epoch()
        return self._close_next()

    def _close_next(self) -> Laid | Staged:
        """Closes operators until one needs what other workers have, or all have made their rows."""
        action = self._closing
        while self._unclosed:
            self._watch.turn(OPERATOR)
            closed = self._graphs.close_operator(self._unclosed[0], action)
            if self._settings.workers > 1 or action.parts > 1:
                self._watch.turn(EXCHANGE)
                parts = self._exchange.lay(closed, action.parts, self._graphs.operator(self._unclosed[0]).divide)
                return Laid(self._settings.number, action.epoch, parts)
            self._emit(0, [[strand] for strand in closed[0]])
            del self._unclosed[0]
        self._epoch = action.epoch + 1
        self._owes_counts = True
        counted = self._counted(self._graphs.counters().items())
        return Staged(self._settings.number, action.epoch, tuple(self._outputs), *counted)

    def _emit(self, part: int, closed: Sequence[Sequence[Iterable[Any]]]) -> None:
        """Makes the rows of a part out of what workers have closed."""
        name = self._unclosed[0]
        # The work of a keyed operator is in its rows, and that of an aggregate is done by now.
        self._watch.turn(OPERATOR if isinstance(self._program.named[name], Keyed) else SINK)
        try:
            self._outputs += self._graphs.emit(name, self._closing.epoch, part, closed)
        except OverflowError as error:
            raise MrcoreError(
                f"a sum overflowed int64: epoch {self._closing.epoch}: start over with a new state and output, and "
                "apply cast(float) to the column"
            ) from error

    def _take_counts(self) -> tuple[OperatorCounts, ...]:
        """Returns what each operator has done since the last call."""
        self._owes_counts = False
        read = {source.name: self._rows_read[source.number] for source in self._program.sources}
        self._rows_read = dict.fromkeys(self._rows_read, 0)
        return self._graphs.take_counts(read)
