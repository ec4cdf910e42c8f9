"""A worker of a stream: reads partitions, groups their rows, and does what the ledger wants at the end of an epoch.

:mod:`mrcore.streaming.epochs.events` has the actions and the answers. Of other workers, it only knows what they have
laid down for it (:mod:`mrcore.streaming.worker.exchange`). It keeps nothing that the journal and its input could not
bring back.
"""

from __future__ import annotations

import collections
import contextlib
import copy
import functools
import gc
import itertools
import math
import os
import time
from typing import Any

import msgspec

from mrcore.connectors.files.identity import Position
from mrcore.engine.expr.failing_rows import FailingRows
from mrcore.errors import MrcoreError
from mrcore.findings import Findings
from mrcore.kernels.base.memory import TASK_MEMORY
from mrcore.storage.epochs.epoch_records import Output, PartitionCut, Skips
from mrcore.streaming.epochs.events import (
    Assign,
    Close,
    Cut,
    CutDone,
    Progress,
    Read,
    Reported,
    Restore,
    Seal,
    Sealed,
    Staged,
)
from mrcore.streaming.operators.operator_choice import operator_of
from mrcore.streaming.program import CountProgram
from mrcore.streaming.worker.bad_rows import BadRows, History, Skipping, expression_error, is_of_row
from mrcore.streaming.worker.exchange import Laid, Merge
from mrcore.streaming.worker.followed_file import Halted
from mrcore.streaming.worker.moved_keys import move_keys
from mrcore.streaming.worker.partition_time import PartitionTime, SharedTime, StreamClock
from mrcore.streaming.worker.reading import reading_of
from mrcore.streaming.worker.staged_rows import StageAhead, stage_rows
from mrcore.streaming.worker.staged_states import StagedStates
from mrcore.streaming.worker.stopwatch import EXCHANGE, OPERATOR, SINK, SNAPSHOT, SOURCE, Stopwatch
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.connectors.base import Growing
    from mrcore.findings import Finding
    from mrcore.storage.epochs.epoch_records import StateRun
    from mrcore.streaming.operators.operator_choice import Functions
    from mrcore.streaming.program import StreamProgram
    from mrcore.streaming.worker.exchange import Exchange
    from mrcore.streaming.worker.followed_file import FollowedFile

    Action = Assign | Close | Cut | Merge | Read | Restore | Seal
    Answer = CutDone | Laid | Staged | Sealed


SLICES_S = 0.0005
"""How long slices of a snapshot are written before rows are read again: the last slice may take a millisecond more."""
COUNT_S = 1.0
"""An epoch of that age ends if it has late, untimed, future-dated or skipped rows, so that these get reported."""


class Settings(msgspec.Struct, frozen=True):
    """What a worker must know besides the program.

    Attributes:
        number: of the worker.
        state: the folder for runs with the state of windows, and for what does not fit the memory.
        staged: a folder for each end of the stream, in which each epoch has a folder for its rows.
        memory: bytes that it may hold.
        idle_us: a partition at its end for so long is idle; None: none ever is.
        workers: how many there are.
        begun: the folder of the runs with which the worker begins; empty: it is the same.
        clock: None: no step needs the times of rows, or they are only read again.
    """

    number: int
    state: bytes
    staged: tuple[bytes, ...]
    memory: int
    idle_us: int | None = None
    workers: int = 1
    begun: bytes = b""
    clock: StreamClock | None = None
    skipping: Skipping = Skipping()


def _turn_of(partition: _Partition) -> tuple[bool, bool, int]:
    """Returns the key of the order in which partitions are read. A backlog has thousands that are still waiting."""
    state = partition.state
    return state != "idle", state == "waiting" or not partition.file.is_costly_to_leave, partition.time.watermark


class _Partition:
    """A partition that the worker reads.

    Attributes:
        time: how far event time has come.
        empty_s: when a read first found nothing behind the last row; 0: the last read has found rows.
        silence_us: how long after that another read still found nothing.
    """

    def __init__(self, cut: PartitionCut, file: FollowedFile[Any], shared_time: SharedTime) -> None:
        self.cut, self.file = cut, file
        self.time, self.state = PartitionTime(shared_time, cut, file), cut.state
        if file.lines is not None:
            file.lines = cut.lines or 0
        self.history, file.unreadable = History(cut.skips), cut.skips.unreadable if cut.skips else 0
        self.empty_s, self.silence_us = 0.0, 0
        self.is_new = True

    def note_empty(self, now_s: float) -> None:
        """Notes that a read has found nothing."""
        self.empty_s = self.empty_s or now_s
        self.silence_us = 1 + int(1e6 * (now_s - self.empty_s))
        if self.file.is_finished:
            self.state = "finished"
        elif self.time.is_idle_at_rest(self.silence_us):
            self.state = "idle"

    def take_cut(self) -> PartitionCut | None:
        """Returns how far it has been read; None: as far as at the last cut."""
        future, skips = self.time.take_future(), self._take_skips()
        is_as_before = self.state == self.cut.state and not self.file.has_moved
        if not self.is_new and not self.is_ahead_of(self.cut) and is_as_before:
            return None
        place = self.file.take_position()
        if place is not None and self.is_new:
            place = msgspec.structs.replace(place, began=self.file.beginning)
        position = b"" if place is None else msgspec.msgpack.encode(place)
        self.is_new, self.cut = False, PartitionCut(
            self.cut.name, self.cut.number, position, self.time.times, self.file.records, self.state,
            self.time.watermark, lines=self.file.lines, filtered=self.time.filtered, future=future, skips=skips,
        )  # fmt: skip
        return self.cut

    def _take_skips(self) -> Skips | None:
        file, history = self.file, self.history
        if not file.unreadable and not any(history.recent):
            return None
        skips = Skips(file.unreadable, history.recent, tuple(history.failed), tuple(file.jumps))
        history.failed, file.jumps = [], []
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
        runs: as :meth:`mrcore.streaming.operators.base.Operator.write` yields them.
    """

    def __init__(self, epoch: int, runs: Iterable[StateRun | None]) -> None:
        self.epoch, self._left = epoch, iter(runs)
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
        functions: of a program in Python, which are not data.
        lineage_of: returns the lineage of a partition, by its name.
        watch: of this thread. The worker turns it, and its caller turns it back.
    """

    def __init__(
        self, program: StreamProgram, functions: Functions | None, settings: Settings, exchange: Exchange,
        lineage_of: Callable[[str], Growing], watch: Stopwatch | None = None,
    ) -> None:  # fmt: skip
        self._watch = watch or Stopwatch()
        TASK_MEMORY.set(settings.memory)
        self._output, self._settings, self._exchange, self._lineage_of = program.output, settings, exchange, lineage_of
        self._make_operator = functools.partial(operator_of, program, functions, folder=settings.state)
        self._operator = self._make_operator(settings.memory // 2)  # which takes rows
        self._operators = {settings.number: self._operator}  # by the part whose keys it keeps, if it does
        self._open_partition = reading_of(program, settings.memory)
        self._partitions: dict[str, _Partition] = {}
        self._changed: dict[str, _Partition] = {}
        self._has_rows = False
        has_rows = program.output.has_rows and not self._operator.is_passing  # passing rows have files of their own
        folders = settings.staged if has_rows else ()
        self._added = StagedStates(program, settings.staged) if program.output.added else None
        self._epoch = self._prepared = 0  # the next epoch, and the last one for which all is prepared
        self._ahead = StageAhead(folders, program.output)
        self._passed: tuple[Output, ...] = ()  # files of the epoch with rows that no window takes
        self._empty_s, self._silence_us = 0.0, 0  # since when no partition has had rows
        self._writing: _Writing | None = None
        self._findings = Findings(has_driver=False)
        source = None if isinstance(program, CountProgram) else program.source
        self._shared_time = SharedTime(settings.clock, () if source is None else source.columns, settings.idle_us)
        self._counters, self._counted_s = collections.Counter[str](), time.monotonic()  # of the epoch, so far
        self._filtered_us = 0
        self._source, self._bad = source, BadRows(settings.skipping, settings.number)
        self._unclean: tuple[str, int] | None = None

    def read(self) -> Reported:
        """Reads what is there, at most a piece of one partition: the one that is most behind in time.

        Partitions that are idle come before, all of them. The process may have been stopped while rows have come to
        them, and those of others would make these late. One whose new rows were all dropped does not count as that
        piece: it stays behind, so the others would never be read.
        """
        found, is_at_end, self._bad.is_replaying = list[_Partition](), False, False
        has_piece, waiting = False, [one for one in self._partitions.values() if not one.file.is_finished]
        if len(waiting) > 1:
            waiting.sort(key=_turn_of)
        for partition in waiting:
            if self._bad.error or (has_piece and partition.state != "idle"):
                break
            if self._read(partition, time.time()):
                found.append(partition)
                has_piece |= not partition.time.is_dropping
        else:
            is_at_end = bool(found) and all(one.file.is_at_end for one in found)
        has_found = bool(found or self._bad.error)  # the input has not ended
        now_s = time.monotonic()
        self._empty_s = 0.0 if has_found else self._empty_s or now_s
        silence = self._silence_us = 0 if has_found else 1 + int(1e6 * (now_s - self._empty_s))
        progress = tuple([
            Progress(name, one.time.watermark, one.state, one.time.filtered) for name, one in self._changed.items()
        ])  # fmt: skip
        self._changed = {}
        self._has_rows |= has_found
        if self._settings.idle_us is not None:
            quiet = [max(one.silence_us, one.time.dropping_us(now_s)) for one in waiting]
            self._filtered_us = min(quiet, default=0)
        due = TIME_MIN if self._has_counted(now_s) else self._operator.due
        return Reported(
            self._settings.number, progress, due, silence, self._has_rows, is_at_end, self._filtered_us,
            self._bad.error, self._unclean,
        )  # fmt: skip

    def _has_counted(self, now_s: float) -> bool:
        """Whether the epoch is to end because of its counters; see :data:`COUNT_S`."""
        if not self._has_rows or now_s - self._counted_s < COUNT_S:
            return False
        if self._bad.count or not self._shared_time.has_time:  # other streams have epochs at their own pace
            return self._bad.count > 0 and (self._shared_time.has_time or self._operator.is_passing)
        self._counters.update(self._operator.counters())
        return any(name != "rows_repeated" for name in self._counters)

    def prepare(self) -> None:
        """Does now what the next epoch would have to wait for. It must be the only worker."""
        if self._epoch and self._prepared != self._epoch:
            self._prepared = self._epoch
            self._ahead.open(_name_of(self._epoch, 0))
            if gc.isenabled():
                gc.collect(1)  # else Python would do it soon, and most likely while windows close

    def close(self) -> None:
        """Removes what was prepared, and rows of an epoch that has not ended."""
        self._ahead.close()
        with contextlib.suppress(MrcoreError):  # nobody needs these letters
            self._bad.take_count()
        if self._operator.passed is not None:
            self._operator.passed.close()

    def handle(self, action: Action) -> Answer | None:
        """Does what the ledger wants, and returns the answer, if it waits for one."""
        self._watch.turn(EXCHANGE if isinstance(action, Merge) else OPERATOR)
        match action:
            case Assign(_, cut, reached):
                position = msgspec.msgpack.decode(cut.position, type=Position) if cut.position else None
                if reached:  # somebody may have renamed the file since
                    position = msgspec.msgpack.decode(reached, type=Position).began
                file = self._open_partition(self._lineage_of(cut.name), position, cut.rows)
                self._partitions[cut.name] = _Partition(cut, file, self._shared_time)
                self._empty_s, self._silence_us, self._filtered_us = 0.0, 0, 0
            case Restore():
                self._restore(action)
            case Cut(_, epoch, until):
                self._bad.is_replaying = until is not None
                for cut in until or ():
                    self._read_again(self._partitions[cut.name], cut)
                return self._cut(epoch)
            case Close():
                with self._findings, self._bad:
                    return self._close(action)
            case Merge(_, epoch, parts):
                with self._findings, self._bad:
                    return self._stage(epoch, [(part, self._exchange.read(pieces)) for part, pieces in parts])
            case Seal(_, epoch, is_urgent):
                self._watch.turn(SNAPSHOT)
                while self._writing is not None:  # nobody waits for that one any more
                    self.write_on()
                written = [one.write(self._path_of(f"{epoch:012}-{part}.run")) for part, one in self._operators.items()]
                self._writing = _Writing(epoch, itertools.chain.from_iterable(written))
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

    def _path_of(self, run: str) -> bytes:
        return os.path.join(self._settings.state, run.encode())

    def _restore(self, action: Restore) -> None:
        """Takes over the part of the state that this worker has from now on."""
        self._shared_time.closed = action.watermark
        own = range(self._settings.number, action.now.parts, self._settings.workers)
        if self._operator.keeps_keys and len(own) > 1:  # more workers have made the epochs that are read again
            self._operators = {part: self._make_operator(self._settings.memory // 2 // len(own)) for part in own}
            self._operator = self._operators[self._settings.number]
        for part, operator in self._operators.items():
            for path, segment in self._runs_of(action, part):
                operator.restore(path, segment, action.watermark)

    def _runs_of(self, action: Restore, part: int) -> Iterator[tuple[bytes, int]]:
        number, runs, columns = self._settings.number, action.runs, self._operator.key_columns
        folder = self._settings.begun or self._settings.state
        if not self._operator.keeps_keys:
            runs = runs[number :: self._settings.workers]
        elif action.before == action.now and len(self._operators) == 1:
            runs = tuple([run for run in runs if run.worker == number])
        else:
            return move_keys(runs, folder, self._settings.state, part, action.now.parts, columns)
        return iter([(os.path.join(folder, run.file.encode()), run.segment) for run in runs])

    # ---- reading ----------------------------------------------------------------------------------

    def _read(self, partition: _Partition, now_s: float, until: Position | None = None) -> bool:
        """Reads a piece of a partition. Returns whether there were rows."""
        operator, file, watch = self._operator, partition.file, self._watch
        watch.turn(SOURCE)
        partition.time.begin_read(operator, None if now_s == math.inf else now_s)
        operator.source, rows = partition.cut.name, file.rows
        before, bad = file.records + file.unreadable, self._bad
        bad.file, bad.history, bad.first = file, partition.history, file.records
        with self._findings, bad:
            self._findings.file = partition.cut.name
            try:
                self._take(partition, file.read(now_s, until))
            except Halted:
                assert bad.error is not None
            self._findings.file = ""
        if bad.error and not self._unclean and not file.can_halt:
            raise bad.error
        watch.rows += file.rows - rows
        watch.size += file.take_size()
        if file.records + file.unreadable == before:
            if bad.error:
                return False
            was = partition.state
            self._has_rows |= file.has_moved  # so that a snapshot follows: the old file may be deleted
            partition.note_empty(time.monotonic())
            if self._believe_last(partition) or partition.state != was:
                self._changed[partition.cut.name] = partition
            return False
        future_rows, is_idle = partition.time.end_read(operator, time.monotonic(), was_idle=partition.state == "idle")
        if future_rows:
            self._counters["rows_future"] += future_rows
        partition.empty_s, partition.silence_us, partition.state = 0.0, 0, "idle" if is_idle else "active"
        self._changed[partition.cut.name] = partition
        return True

    def _take(self, partition: _Partition, batches: Iterable[Any]) -> None:
        """Gives batches to the operator. If a row ends the stream, that is the error of the bad rows.

        Native windows take so little time for a batch that each call in this loop shows in their throughput.
        """
        bad, file, operator, turn = self._bad, partition.file, self._operator, self._watch.turn
        name, number, retry = partition.cut.name, partition.cut.number, self._settings.skipping.retry
        is_careful, has_filter = bad.is_careful, self._shared_time.unfiltered is not None
        for batch in batches:
            turn(OPERATOR)
            if is_careful:
                self._take_carefully(batch, number)
                if retry and retry.partition == name and file.records >= retry.records:
                    bad.error = bad.error or retry.error  # it has not failed again
            else:
                try:
                    operator.take(batch, number, bad.first)
                except MrcoreError as error:
                    if bad.is_replaying or not is_of_row(error):
                        raise
                    # A copy has no traceback, which would keep this worker's memory.
                    bad.error, self._unclean = copy.copy(error), (name, file.records)
            if bad.error:
                return
            if has_filter:
                partition.time.note_batch(operator, batch)
            turn(SOURCE)
            bad.first = file.records

    def _take_carefully(self, batch: Any, number: int) -> None:
        """Gives the operator the rows around those on which an expression fails."""
        bad, failing, start = self._bad, self._failing, 0
        if failing is None:
            self._operator.take(batch, number, bad.first)
            return
        for at, reason in (*failing.find(batch), (batch.rows, "")):
            if at > start:
                self._operator.take(failing.rows_of(batch, start, at), number, bad.first + start)
            if bad.error or not reason or not bad.skip_failed(at, expression_error(reason), reason):
                return
            start = at + 1

    @functools.cached_property
    def _failing(self) -> FailingRows | None:
        """Finds the rows on which the steps of the source fail; None: there cannot be any."""
        found = self._source and FailingRows(self._source.columns, self._source.steps)
        return found if found and found.is_possible else None

    def _believe_last(self, partition: _Partition) -> bool:
        """Lets the last row of a silent partition move time, although it is far ahead of those before it.

        No other row decides about it, and its window would stay open. A row that is ahead of the clock has to wait.
        """
        greatest, ahead, floor = partition.time.times
        is_silent = self._settings.idle_us is not None and partition.state in ("idle", "finished")
        if not is_silent or not TIME_MIN < ahead <= 1e6 * time.time():
            return False
        self._operator.times = partition.time.times = max(greatest, ahead), TIME_MIN, floor
        partition.time.watermark, partition.is_new = self._operator.watermark, True  # the journal gets this decision
        return True

    def _read_again(self, partition: _Partition, cut: PartitionCut) -> None:
        """Reads a partition up to where it was cut before."""
        until = msgspec.msgpack.decode(cut.position, type=Position) if cut.position else None
        partition.time.replay(cut)
        partition.history.replay(cut.skips)
        partition.file.replay(() if cut.skips is None else cut.skips.jumps)
        while partition.is_behind(cut):
            if not self._read(partition, math.inf, until):
                raise MrcoreError(
                    f"the input has fewer rows on replay: {cut.name}: {partition.file.rows:,} of {cut.rows_read:,}: "
                    "start over with a new state and output"
                )
        partition.history.replay(None)
        partition.state = cut.state
        if cut.state in ("idle", "finished"):
            partition.time.times, partition.time.watermark = cut.times, cut.watermark
        partition.file.catch_up(until, is_finished=cut.state == "finished")

    # ---- the end of an epoch ------------------------------------------------------------------------

    def _cut(self, epoch: int) -> CutDone:
        cuts = [cut for one in self._partitions.values() if (cut := one.take_cut()) is not None]
        self._partitions = {name: one for name, one in self._partitions.items() if one.state != "finished"}
        counted = self._counted([*self._counters.items(), *self._operator.counters().items()])
        self._counters.clear()
        self._changed, self._has_rows, self._counted_s = {}, False, time.monotonic()
        return CutDone(self._settings.number, epoch, tuple(cuts), self._silence_us, *counted, self._filtered_us)

    def _counted(self, counters: Iterable[tuple[str, int]]) -> tuple[tuple[tuple[str, int], ...], tuple[Finding, ...]]:
        """Returns counters, with those of skipped rows and of findings since the last call, and these findings."""
        found = self._findings.take()
        of_findings = [(one.kind.counter, one.count) for one in found if one.count]
        return (*counters, *self._bad.take_count(), *of_findings), found

    def _close(self, action: Close) -> Laid | Staged:
        self._shared_time.closed = action.watermark  # the floor of all partitions, of which only some are behind it
        closed = [one.close(action.watermark, is_early=action.is_early) for one in self._operators.values()]
        self._watch.turn(SINK)
        if self._operator.passed is not None:
            self._passed = self._operator.passed.stage(action.epoch, self._settings.staged)
        if self._settings.workers == action.parts == 1:
            return self._stage(action.epoch, [(0, [[strand] for strand in closed[0]])])
        self._watch.turn(EXCHANGE)
        parts = self._exchange.lay(closed, action.parts, self._operator.key_columns, self._operator.record_kind)
        return Laid(self._settings.number, action.epoch, parts)

    def _stage(self, epoch: int, parts: Iterable[tuple[int, Sequence[Sequence[Iterable[Any]]]]]) -> Staged:
        """Makes the rows of parts out of what workers have closed."""
        self._watch.turn(SINK)
        outputs = [*self._passed]
        for part, closed in parts:
            operator, name = self._operators.get(part, self._operator), _name_of(epoch, part)
            strands = closed if self._added is None else [[self._added.tee(closed[0], name)]]
            if not self._output.has_rows:
                collections.deque(strands[0][0], maxlen=0)
            elif operator.keeps_keys or any(closed):
                rows = operator.rows(strands)
                try:
                    outputs += stage_rows(rows, self._settings.staged, name, self._output, ahead=self._ahead)
                except OverflowError as error:
                    raise MrcoreError(
                        f"a sum overflowed int64: epoch {epoch}: start over with a new state and output, and "
                        "apply cast(float) to the column"
                    ) from error
        outputs += self._added.take_outputs() if self._added else ()
        self._epoch = epoch + 1
        counters = [pair for one in self._operators.values() for pair in one.counters().items()]
        return Staged(self._settings.number, epoch, tuple(outputs), *self._counted(counters))


def _name_of(epoch: int, part: int) -> str:
    """Returns the name of the files with a part of an epoch, without what says their form."""
    return f"epoch-{epoch:012}/part-{part:05}"
