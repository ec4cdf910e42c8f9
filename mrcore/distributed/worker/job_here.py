"""One job of a driver, as far as it is on this machine: its folder, its attempts, and what they need from elsewhere.

All steps of the job share the folder. It holds what attempts here have written, which others may fetch, and copies of
what attempts here need: the driver's files from the blobs, slices of outputs from other workers, and input that this
machine cannot open. An attempt begins when all that its spec names is here (:mod:`mrcore.engine.needs`). Until then it
waits without a process, while its inputs are fetched.
"""

from __future__ import annotations

import contextlib
import functools
import os
import time

import msgspec

from mrcore.base.ids import AttemptId, FailureClass, parse_attempt
from mrcore.distributed.driver.job_runs import shown_attempt
from mrcore.distributed.sent_modules import place_modules
from mrcore.distributed.sent_tasks import name_here, placed, state_here
from mrcore.distributed.worker.attempt_times import AttemptTimes
from mrcore.distributed.worker.removal import remove_counted
from mrcore.distributed.worker.waiting_attempt import WaitingAttempt, missing_in
from mrcore.engine.environment import name_apart, slice_name, traceparent_of
from mrcore.engine.needs import inputs_of, with_inputs, with_modules
from mrcore.engine.spec import encode_spec
from mrcore.errors import InputUnavailableError, MrcoreError, class_name, local_fault
from mrcore.executors.attempt_runner import class_of, is_local_fault
from mrcore.executors.local.pool import ProcessEnvironment
from mrcore.executors.worker_process import environment
from mrcore.storage.filesystem.files import link_or_copy, writing
from mrcore.storage.inputs.attachments import SOURCES_VARIABLE, unpack
from mrcore.storage.inputs.blobs import data_of_unwritten
from mrcore.storage.intermediate.work_files import remove_output
from mrcore.transfer.fetch_events import Input, ReportLost, input_of
from mrcore.transfer.fetcher import Fetched, Fetcher
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_fields import TEXT_MAX, InputFile, RunningAttempt, clipped

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.distributed.members.locations import Locations
    from mrcore.distributed.worker.job_attempts import JobAttempts
    from mrcore.distributed.worker.place import Place
    from mrcore.distributed.worker.step_contexts import IndexedStepContext
    from mrcore.transfer.fetch_events import InputKey, Portion
    from mrcore.wire.cluster_fields import JobKey

IDLE_S = 1.0
"""How long a job keeps processes that have nothing to do."""


class JobHere:
    """See the module. All calls are made on the thread of the loop.

    Args:
        folder: for the files of the job; it exists.
        place: what it shares with other jobs.
        make_attempts: makes what runs attempts, from what takes their reports.
        say: takes what the coordinator is to hear.
    """

    def __init__(
        self,
        folder: bytes,
        place: Place,
        make_attempts: Callable[[Callable[[wire.FromWorker], None]], JobAttempts],
        say: Callable[[wire.FromWorker], None],
    ) -> None:
        self.folder = folder
        self._place = place
        self._say = say
        self._make_attempts = make_attempts
        self._attempts: JobAttempts | None = None  # while there are some, and a little longer
        self._idle_since = time.monotonic()
        self._variables = environment()  # of the worker, and then those of the job
        self._unpacked = ""  # the blob with these, and with the job's data files
        self._sources: dict[str, str] = {}  # the variable with the job's sources of messages
        self._sources_blob = ""
        self._waiting: dict[AttemptId, WaitingAttempt] = {}
        self._times: dict[AttemptId, AttemptTimes] = {}  # of all that have not ended
        self._contexts: dict[AttemptId, IndexedStepContext] = {}
        self._places: dict[tuple[str, tuple[bytes, ...]], tuple[bytes, ...]] = {}  # of modules, by context and driver's
        self._fetchers: dict[str, Fetcher] = {}  # by step
        self._keys: dict[str, bytes] = {}  # by step
        self._slices: dict[AttemptId, list[InputKey]] = {}  # which nobody else needs when the attempt has ended
        self._fetched: dict[InputKey, tuple[str, Fetched]] = {}  # each with its step

    # ---- what the coordinator wants -----------------------------------------------------------

    def start(self, start: wire.StartAttempt) -> None:
        """Runs an attempt as soon as all that it needs is here."""
        attempt = start.attempt
        if any(one.attempt == attempt for one in self.running()):
            return
        try:
            waiting = WaitingAttempt(start)
            self._waiting[attempt] = waiting
        except Exception as error:
            self._fail(attempt, FailureClass.DEFECT, MrcoreError(f"unknown task on this worker: {error}"))
            return
        self._times[attempt] = AttemptTimes()
        self.learn_keys(start.keys)
        name, size = waiting.task.context
        self._place.blobs.pin(os.fsdecode(self.folder), [name])
        self._place.puller.want(name, size, lambda error: self._go_on(attempt, self._take_context, error))

    def learn_keys(self, keys: Sequence[JobKey]) -> None:
        """Takes the keys with which outputs of steps may be fetched."""
        self._keys.update((one.job, one.key) for one in keys)

    def add_inputs(self, attempt: AttemptId, inputs: Sequence[InputFile]) -> None:
        """Fetches those of some outputs that an attempt needs and that are not here."""
        waiting = self._waiting.get(attempt)
        if waiting is not None and waiting.early_inputs is not None:
            waiting.early_inputs += inputs
        elif waiting is not None:
            self._go_on(attempt, lambda attempt: self._bring(attempt, waiting, inputs))

    def _bring(self, attempt: AttemptId, waiting: WaitingAttempt, inputs: Sequence[InputFile]) -> None:
        wanted: dict[str, list[Input]] = {}
        for file in inputs:
            output = parse_attempt(file.name)
            portion = waiting.portion_of(output)
            if portion is None:
                continue
            if (found := self._find(output, portion)) is not None:
                self._give(attempt, found[0], portion, found[1])
                continue
            wanted.setdefault(output.job, []).append(input_of(file, *portion))
            waiting.coming.add(output.task_name)
            self._times[attempt].want(output.task_name)
        for step, some in wanted.items():
            self._fetcher(step, hedge=waiting.task.hedge, proofs=waiting.start.has_digests).add(some)
        self._begin_if_ready(attempt)

    def seek(self, locations: Locations) -> None:
        """Looks in the ring for what attempts wait for, because no coordinator says where it is."""
        for (step, stage), some in missing_in(self._waiting.values()).items():
            locations.find(step, stage, some, self._add_found)

    def _add_found(self, inputs: Sequence[InputFile]) -> None:  # checked attempts want more than a hint
        for attempt in [name for name, one in self._waiting.items() if not one.start.has_digests]:
            self.add_inputs(attempt, inputs)

    def cancel(self, message: wire.CancelAttempt) -> None:
        """Stops an attempt. Of one that has ended, it removes the output."""
        attempt = message.attempt
        if self._waiting.pop(attempt, None) is not None:
            self._fail(attempt, FailureClass.CANCELLED, MrcoreError("it was told to stop"))
        elif self._attempts is not None and any(one.attempt == attempt for one in self._attempts.running()):
            self._attempts.cancel(message)
        else:
            self._give_back(remove_output(self._file(str(attempt).encode())))

    def running(self) -> list[RunningAttempt]:
        """Returns all attempts that have not ended, with their progress."""
        started = () if self._attempts is None else self._attempts.running()
        return [*(RunningAttempt(attempt, 0) for attempt in self._waiting), *started]

    def rest(self) -> bool:
        """Lets other jobs have the processes if this one has not needed them for a while; returns whether it did."""
        now = time.monotonic()
        if self.running():
            self._idle_since = now
        elif now - self._idle_since > IDLE_S:
            if self._attempts is not None:
                self._attempts.close()
                self._attempts = None
            return True
        return False

    def forget(self, step: str) -> None:
        """Fetches no more outputs of a step. What is here of it is in the folder."""
        if (fetcher := self._fetchers.pop(step, None)) is not None:
            fetcher.cancel()
            self._note_hedges(step, fetcher)
        self._keys.pop(step, None)
        self._fetched = {key: one for key, one in self._fetched.items() if one[0] != step}

    def close(self) -> None:
        """Ends all attempts and fetches. Nothing is said of them any more."""
        self._place.blobs.unpin(os.fsdecode(self.folder))
        self._waiting.clear()
        self._times.clear()
        for step, fetcher in self._fetchers.items():
            fetcher.close()
            self._note_hedges(step, fetcher)
        self._fetchers.clear()
        if self._attempts is not None:
            self._attempts.close()
            self._attempts = None

    # ---- the driver's files ---------------------------------------------------------------------

    def _go_on(self, attempt: AttemptId, work: Callable[[AttemptId], None], error: MrcoreError | None = None) -> None:
        """Does something for an attempt that still waits. If that fails, only this attempt has failed, and no other.

        Args:
            error: why it has failed already.
        """
        try:
            if error is not None:
                raise error
            if attempt in self._waiting:
                work(attempt)
        except MrcoreError as wrong:
            self._end_waiting(attempt, wrong)
        except Exception as wrong:  # a driver may have sent anything
            self._end_waiting(attempt, MrcoreError(f"{type(wrong).__name__}: {wrong}"))

    def _take_context(self, attempt: AttemptId) -> None:
        waiting = self._waiting[attempt]
        context = self._place.contexts.get(waiting.task.context[0])
        self._contexts[attempt] = context
        announced = waiting.take_context(context)
        files = [one for name, one in context.files.items() if waiting.outputs.pop(name, None)]
        self._bring(attempt, waiting, announced)
        wanted = [(one.name, one.blob, one.size) for one in files]
        read = [context.inputs.get(path) for path in dict.fromkeys(span.path for span in inputs_of(waiting.spec))]
        wanted += [(name_here(one), one.blob, one.size) for one in read if one and one.blob and not state_here(one)]
        wanted += [(b"", one.blob, one.size) for one in context.modules if not one.is_here]
        wanted += [(b"", *context.attachments)] if context.attachments else []
        waiting.blobs += len(wanted)
        self._place.blobs.pin(os.fsdecode(self.folder), [blob for _, blob, _ in wanted])
        for name, blob, size in wanted:
            take = functools.partial(self._take_blob, name=name, blob=blob)
            self._place.puller.want(blob, size, functools.partial(self._go_on, attempt, take))
        if context.sources and context.sources[0] != self._sources_blob:
            waiting.blobs += 1
            self._place.blobs.pin(os.fsdecode(self.folder), context.sources[:1])
            take_sources = functools.partial(self._take_sources, attempt, context.sources[0])
            self._place.puller.want(*context.sources, take_sources)
        remote = [one.remote for one in read if one and one.remote]
        go_on = functools.partial(self._go_on, attempt, functools.partial(self._take_blob, name=b"", blob=""))
        go_on() if self._place.parts is None else self._place.parts.seek(remote, go_on)

    def _take_sources(self, attempt: AttemptId, blob: str, error: MrcoreError | None) -> None:
        if data := self._place.blobs.unwritten(blob):
            self._sources = {SOURCES_VARIABLE: os.fsdecode(data_of_unwritten(data))}
            self._sources_blob = blob
        else:
            what = "the coordinator has lost the job's sources of messages, which it keeps in memory alone"
            error = local_fault(InputUnavailableError(f"{what}: keep the job's program running"))
        self._go_on(attempt, functools.partial(self._take_blob, name=b"", blob=""), error)

    def _take_blob(self, attempt: AttemptId, *, name: bytes, blob: str) -> None:
        if name:
            _link(self._place.blobs.path(blob), self._file(name_apart(name)))
        self._waiting[attempt].blobs -= 1
        self._times[attempt].stage()
        self._begin_if_ready(attempt)

    # ---- outputs of other workers -----------------------------------------------------------------

    def _find(self, output: AttemptId, portion: Portion) -> tuple[AttemptId, bytes] | None:
        """Returns an output, or a slice, that is here, and its path. It may be that of another attempt of the task."""
        path = self._file(str(output).encode())
        if os.path.lexists(path):
            return output, path
        _, fetched = self._fetched.get((output.task_name, *portion), ("", None))
        if fetched is None:
            return None
        if os.path.lexists(fetched.path):
            return parse_attempt(fetched.input.name), fetched.path
        self._remove_slices([fetched.input.key])  # somebody has removed it, so it is fetched again
        return None

    def _fetcher(self, step: str, *, hedge: bool = True, proofs: bool = False) -> Fetcher:
        if step not in self._fetchers:
            place = self._place

            def tell(news: Fetched | ReportLost | MrcoreError) -> None:
                place.loop.soon(lambda: self._hear(step, news))

            self._fetchers[step] = Fetcher(
                self.folder,
                step,
                self._keys.get(step, bytes(32)),
                tell,
                tls=place.tls,
                disk=place.disk,
                hedge=hedge,
                proofs=proofs,
                counts=place.counts,
            )
        return self._fetchers[step]

    def _note_hedges(self, step: str, fetcher: Fetcher) -> None:
        if (sent := fetcher.hedges.sent) > 0:
            won = fetcher.hedges.won
            self._place.note(f"{step}: outputs were slow, so {sent} hedged requests went to replicas; {won} won")

    def _hear(self, step: str, news: Fetched | ReportLost | MrcoreError) -> None:
        """Takes news of a fetcher."""
        if isinstance(news, ReportLost):
            self._say(wire.OutputLost(1, news.input.name, news.reason))
            output = parse_attempt(news.input.name)
            readers = [one for one in self._waiting.values() if one.portion_of(output) == news.input.portion]
            for one in readers:
                one.coming.discard(output.task_name)
                self._times[one.start.attempt].miss(output.task_name, news)
            if readers:
                self._fetcher(step).insist(news)
        elif isinstance(news, Fetched):
            output = parse_attempt(news.input.name)
            self._fetched[news.input.key] = step, news
            attempts = [name for name, one in self._waiting.items() if one.portion_of(output) == news.input.portion]
            if attempts:  # who shares a file with others has not moved it again
                self._times[attempts[0]].fetched_bytes += news.size
            for attempt in attempts:
                self._go_on(attempt, functools.partial(self._offer, output=output, news=news))
        else:  # this machine cannot fetch any more: its disk is full, for example
            if (fetcher := self._fetchers.pop(step, None)) is not None:
                fetcher.close()
            for attempt in list(self._waiting):
                self._end_waiting(attempt, news)

    def _offer(self, attempt: AttemptId, output: AttemptId, news: Fetched) -> None:
        self._times[attempt].get(output.task_name, news)
        self._give(attempt, output, news.input.portion, news.path)
        self._begin_if_ready(attempt)

    def _give(self, attempt: AttemptId, output: AttemptId, portion: Portion, path: bytes) -> None:
        """Gives an attempt an output that is here."""
        waiting = self._waiting[attempt]
        if waiting.task.runs == (output.job, output.stage):
            size = os.path.getsize(path)
            waiting.runs[output.task_name] = InputFile(str(output), size, bytes(8), ())
            if path != self._file(str(output).encode()):
                self._slices.setdefault(attempt, []).append((output.task_name, *portion))
            return
        target = self._file(name_apart(waiting.outputs.pop(output.task_name.encode()).name))
        is_whole = path == self._file(str(output).encode())
        _link(path, target if is_whole else slice_name(target, *portion))

    # ---- attempts -----------------------------------------------------------------------------------

    def _begin_if_ready(self, attempt: AttemptId) -> None:
        waiting = self._waiting.get(attempt)
        if waiting is None or not waiting.is_ready:
            return
        context = self._contexts[attempt]
        try:
            spec = with_inputs(
                waiting.spec,
                lambda span: placed(
                    span, context.inputs.get(span.path), context.host, self.folder, self._place.nearest
                ),
            )
            spec = with_modules(spec, lambda places: self._own_places(places, waiting))
            if context.attachments and context.attachments[0] != self._unpacked:
                self._variables = environment() | unpack(self._place.blobs.path(context.attachments[0]), self.folder)
                self._unpacked = context.attachments[0]
            self._variables = self._variables | self._sources
        except MrcoreError as error:
            self._end_waiting(attempt, error)
            return
        if self._attempts is None:
            self._attempts = self._make_attempts(self._report)
        del self._waiting[attempt]
        memory = waiting.start.memory_bytes if waiting.start.is_checked else self._place.share  # equal bytes need that
        spec = msgspec.structs.replace(spec, memory=memory, folder=context.folder)
        runs = tuple(waiting.runs.values())
        start = msgspec.structs.replace(
            waiting.start,
            spec=encode_spec(spec),
            inputs=runs,
            inputs_total=len(runs),
            keys=(),
            traceparent="" if spec.code is None else traceparent_of(context.trace, shown_attempt(attempt)),
        )
        places = None if spec.code is None else spec.code.places or None
        self._attempts.start(start, ProcessEnvironment(self._variables, places))

    def _own_places(self, places: tuple[bytes, ...], waiting: WaitingAttempt) -> tuple[bytes, ...]:
        """Returns from where functions import their modules on this machine."""
        known = waiting.task.context[0], places
        if known not in self._places:
            modules = self._contexts[waiting.start.attempt].modules
            self._places[known] = place_modules(self.folder, places, modules, self._place.blobs.path)
        return self._places[known]

    def _end_waiting(self, attempt: AttemptId, error: MrcoreError) -> None:
        if self._waiting.pop(attempt, None) is not None:
            self._fail(attempt, class_of(error), error)

    def _fail(self, attempt: AttemptId, failure: FailureClass, error: MrcoreError) -> None:
        text = clipped(str(error), TEXT_MAX)
        is_local = is_local_fault(error)
        self._report(wire.AttemptFailed(attempt, 1, failure, class_name(error), text, is_local_fault=is_local))

    def _report(self, message: wire.FromWorker) -> None:
        """Passes on what an attempt came to, and removes what only it needed."""
        if isinstance(message, wire.AttemptFinished | wire.AttemptFailed):
            if (times := self._times.pop(message.attempt, None)) is not None:
                message = times.added_to(message)
            self._contexts.pop(message.attempt, None)
            keys = self._slices.pop(message.attempt, ())
            others = {key for some in self._slices.values() for key in some}  # of an attempt that came after it
            self._remove_slices([key for key in keys if key not in others])
        self._say(message)

    def _remove_slices(self, keys: Sequence[InputKey]) -> None:
        gone = [self._fetched.pop(key) for key in keys if key in self._fetched]
        for _, fetched in gone:
            remove_counted(fetched.path, self._place.disk)
        for step in {step: None for step, _ in gone if step in self._fetchers}:
            self._fetchers[step].forget([fetched for one, fetched in gone if one == step])

    # ---- files ----------------------------------------------------------------------------------------

    def _file(self, name: bytes) -> bytes:
        return os.path.join(self.folder, name)

    def _give_back(self, size: int) -> None:
        if self._place.disk is not None:
            self._place.disk.give(size)


def _link(source: bytes, target: bytes) -> None:
    """Gives a file a second name, unless it has it."""
    with writing(target), contextlib.suppress(FileExistsError):
        link_or_copy(source, target)
