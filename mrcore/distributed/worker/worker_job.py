"""A job's state on one worker: its directory, its attempts, and the inputs that they wait for.

All steps of the job share the directory. It holds the outputs of local attempts, which other workers may fetch, and
copies of their inputs: the driver's files, slices of other workers' outputs, and input files that this machine cannot
open. An attempt starts once everything that its spec names is local (:mod:`mrcore.engine.needs`). Until then it waits
without a process while its inputs are fetched.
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
from mrcore.distributed.sent_tasks import local_input_state, localize_span, uploaded_input_name
from mrcore.distributed.worker.attempt_times import AttemptTimes
from mrcore.distributed.worker.bundled_inputs import BundledInputs
from mrcore.distributed.worker.removal import remove_counted
from mrcore.distributed.worker.waiting_attempt import WaitingAttempt, missing_in
from mrcore.engine.environment import slice_name, traceparent_of, worker_copy_name
from mrcore.engine.needs import inputs_of, with_inputs, with_modules
from mrcore.engine.spec import encode_spec
from mrcore.errors import InputUnavailableError, MrcoreError, class_name, local_fault
from mrcore.executors.attempt_runner import classify_failure, is_local_fault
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
    from mrcore.distributed.sent_tasks import SentInput
    from mrcore.distributed.worker.job_attempts import JobAttempts
    from mrcore.distributed.worker.place import Place
    from mrcore.distributed.worker.step_contexts import IndexedStepContext
    from mrcore.transfer.fetch_events import InputKey, Portion
    from mrcore.wire.cluster_fields import JobKey

IDLE_S = 1.0
"""How long a job keeps its idle processes."""


class JobHere:
    """Gathers the inputs of a job's attempts on this worker, and starts them. Used only on the event loop thread.

    Args:
        folder: the existing directory for the job's files.
        place: the resources that all jobs on this worker share.
        make_attempts: creates the runner of attempts, given the callback for their reports.
        send: sends a message to the coordinator.
    """

    def __init__(
        self,
        folder: bytes,
        place: Place,
        make_attempts: Callable[[Callable[[wire.FromWorker], None]], JobAttempts],
        send: Callable[[wire.FromWorker], None],
    ) -> None:
        self.folder = folder
        self._place = place
        self._send_to_coordinator = send
        self._make_attempts = make_attempts
        self._attempts: JobAttempts | None = None  # exists while attempts run, and for IDLE_S afterwards
        self._idle_since = time.monotonic()
        self._variables = environment()  # the worker's environment, overridden by the job's variables
        self._unpacked = ""  # the name of the attachments blob that was last unpacked
        self._sources: dict[str, str] = {}  # the variable with the job's message sources
        self._sources_blob = ""
        self._bundled_inputs = BundledInputs(folder, place.blobs, place.disk)
        self._waiting: dict[AttemptId, WaitingAttempt] = {}
        self._times: dict[AttemptId, AttemptTimes] = {}  # for every attempt that has not ended
        self._contexts: dict[AttemptId, IndexedStepContext] = {}
        # Local import paths, by context blob and the driver's import path.
        self._import_paths: dict[tuple[str, tuple[bytes, ...]], tuple[bytes, ...]] = {}
        # The blob of each of the driver's files and modules, by path. A resumed job may send other contents.
        self._blob_names: dict[bytes, str] = {}
        self._fetchers: dict[str, Fetcher] = {}  # by step
        self._keys: dict[str, bytes] = {}  # by step
        self._slices: dict[AttemptId, list[InputKey]] = {}  # fetched slices to delete when each attempt ends
        self._fetched: dict[InputKey, tuple[str, Fetched]] = {}  # each with its step

    # ---- orders from the coordinator -----------------------------------------------------------

    def start(self, start: wire.StartAttempt) -> None:
        """Starts gathering an attempt's inputs, and runs it once they are local. Ignores a duplicate order."""
        attempt = start.attempt
        if any(running.attempt == attempt for running in self.running()):
            return
        try:
            waiting = WaitingAttempt(start)
            self._waiting[attempt] = waiting
        except Exception as error:
            self._fail(attempt, FailureClass.DEFECT, MrcoreError(f"this worker cannot decode the task: {error}"))
            return
        self._times[attempt] = AttemptTimes()
        self.learn_keys(start.keys)
        name, size = waiting.task.context
        self._place.blobs.pin(os.fsdecode(self.folder), [name])
        self._place.puller.request_blob(
            name, size, lambda error: self._advance_attempt(attempt, self._on_context_downloaded, error)
        )

    def learn_keys(self, keys: Sequence[JobKey]) -> None:
        """Stores the keys that authorize fetching the outputs of steps."""
        self._keys.update((job_key.job, job_key.key) for job_key in keys)

    def add_inputs(self, attempt: AttemptId, inputs: Sequence[InputFile]) -> None:
        """Fetches the announced outputs that an attempt needs, or queues them until its spec can be decoded."""
        waiting = self._waiting.get(attempt)
        if waiting is not None and waiting.early_inputs is not None:
            waiting.early_inputs += inputs
        elif waiting is not None:
            self._advance_attempt(attempt, lambda attempt: self._fetch_inputs(attempt, waiting, inputs))

    def _fetch_inputs(self, attempt: AttemptId, waiting: WaitingAttempt, inputs: Sequence[InputFile]) -> None:
        """Gives an attempt the needed outputs that are already local, and starts fetching the others."""
        to_fetch: dict[str, list[Input]] = {}
        for file in inputs:
            output = parse_attempt(file.name)
            portion = waiting.portion_of(output)
            if portion is None:
                continue
            if (local := self._find_local_output(output, portion)) is not None:
                self._attach_input(attempt, local[0], portion, local[1])
                continue
            to_fetch.setdefault(output.job, []).append(input_of(file, *portion))
            waiting.in_flight.add(output.task_name)
            self._times[attempt].record_fetch_start(output.task_name)
        for step, step_inputs in to_fetch.items():
            self._fetcher(step, hedge=waiting.task.hedge, proofs=waiting.start.has_digests).add(step_inputs)
        self._begin_if_ready(attempt)

    def seek(self, locations: Locations) -> None:
        """Asks the hash ring where the waiting attempts' inputs are. Used while the coordinator is unreachable."""
        for (step, stage), tasks in missing_in(self._waiting.values()).items():
            locations.find(step, stage, tasks, self._add_found)

    def _add_found(self, inputs: Sequence[InputFile]) -> None:
        """Passes input locations found in the hash ring to the waiting attempts.

        Attempts that verify their inputs by digest are skipped, because they cannot trust what the ring reports.
        """
        for attempt in [name for name, waiting in self._waiting.items() if not waiting.start.has_digests]:
            self.add_inputs(attempt, inputs)

    def cancel(self, message: wire.CancelAttempt) -> None:
        """Stops an attempt, or deletes its output if it has already ended."""
        attempt = message.attempt
        if self._waiting.pop(attempt, None) is not None:
            self._fail(attempt, FailureClass.CANCELLED, MrcoreError("the attempt was cancelled"))
        elif self._attempts is not None and any(running.attempt == attempt for running in self._attempts.running()):
            self._attempts.cancel(message)
        else:
            self._release_disk_bytes(remove_output(self._file(str(attempt).encode())))

    def running(self) -> list[RunningAttempt]:
        """Returns all attempts that have not ended, with their progress."""
        started = () if self._attempts is None else self._attempts.running()
        return [*(RunningAttempt(attempt, 0) for attempt in self._waiting), *started]

    def release_if_idle(self) -> bool:
        """Returns whether the job has been idle for :data:`IDLE_S`, and if so releases its processes to the pool."""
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
        """Stops fetching a step's outputs. Files that have arrived remain in the job's directory."""
        if (fetcher := self._fetchers.pop(step, None)) is not None:
            fetcher.cancel()
            self._note_hedges(step, fetcher)
        self._keys.pop(step, None)
        self._fetched = {key: entry for key, entry in self._fetched.items() if entry[0] != step}

    def close(self) -> None:
        """Stops all attempts and fetches without reporting them."""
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
        self._bundled_inputs.remove_all()

    # ---- the driver's files ---------------------------------------------------------------------

    def _advance_attempt(
        self, attempt: AttemptId, work: Callable[[AttemptId], None], error: MrcoreError | None = None
    ) -> None:
        """Runs ``work`` for an attempt if it is still waiting. An error fails only this attempt.

        Args:
            error: if given, the attempt fails with this error and ``work`` does not run.
        """
        try:
            if error is not None:
                raise error
            if attempt in self._waiting:
                work(attempt)
        except MrcoreError as failure:
            self._fail_waiting(attempt, failure)
        except Exception as failure:  # the driver's data may be arbitrary
            self._fail_waiting(attempt, MrcoreError(f"{type(failure).__name__}: {failure}"))

    def _on_context_downloaded(self, attempt: AttemptId) -> None:
        """Decodes an attempt's spec, and requests every input that is not local.

        Called once the context has arrived: the blob with the file lists and values that all tasks of a step share.
        """
        waiting = self._waiting[attempt]
        context = self._place.contexts.get(waiting.task.context[0])
        self._contexts[attempt] = context
        announced = waiting.take_context(context)
        files = [file for name, file in context.files.items() if waiting.outputs.pop(name, None)]
        self._fetch_inputs(attempt, waiting, announced)
        # Each entry is (file name, blob, size). A blob with an empty file name is not linked into the directory.
        needed_blobs = [(file.name, file.blob, file.size) for file in files]
        input_files = [
            context.inputs.get(path) for path in dict.fromkeys(span.path for span in inputs_of(waiting.spec))
        ]
        uploaded = [file for file in input_files if file and file.blob and not local_input_state(file)]
        needed_blobs += [(uploaded_input_name(file), file.blob, file.size) for file in uploaded if not file.position]
        self._request_bundles(waiting, [file for file in uploaded if file.position])
        needed_blobs += [(b"", module.blob, module.size) for module in context.modules if not module.is_here]
        needed_blobs += [(b"", *context.attachments)] if context.attachments else []
        waiting.blobs += len(needed_blobs)
        self._place.blobs.pin(os.fsdecode(self.folder), [blob for _, blob, _ in needed_blobs])
        for name, blob, size in needed_blobs:
            on_downloaded = functools.partial(self._on_blob_downloaded, name=name, blob=blob)
            self._place.puller.request_blob(
                blob, size, functools.partial(self._advance_attempt, attempt, on_downloaded)
            )
        if context.sources and context.sources[0] != self._sources_blob:
            waiting.blobs += 1
            self._place.blobs.pin(os.fsdecode(self.folder), context.sources[:1])
            on_sources = functools.partial(self._on_sources_downloaded, attempt, context.sources[0])
            self._place.puller.request_blob(*context.sources, on_sources)
        # The context counts as a pending blob until any dataset parts that have moved are located.
        remote_references = [file.remote for file in input_files if file and file.remote]
        finish_context = functools.partial(
            self._advance_attempt, attempt, functools.partial(self._on_blob_downloaded, name=b"", blob="")
        )
        if self._place.parts is None:
            finish_context()
        else:
            self._place.parts.seek(remote_references, finish_context)

    def _request_bundles(self, waiting: WaitingAttempt, files: Sequence[SentInput]) -> None:
        """Requests the blobs in which the driver has bundled small input files."""
        attempt = waiting.start.attempt
        waiting.blobs += len(files)
        self._place.blobs.pin(os.fsdecode(self.folder), [file.blob for file in files])
        for file in files:
            on_downloaded = functools.partial(self._on_bundle_downloaded, file=file)
            self._place.puller.request_blob(
                file.blob, file.blob_size, functools.partial(self._advance_attempt, attempt, on_downloaded)
            )

    def _on_bundle_downloaded(self, attempt: AttemptId, *, file: SentInput) -> None:
        self._bundled_inputs.extract(file)
        self._on_blob_downloaded(attempt, name=b"", blob="")

    def _on_sources_downloaded(self, attempt: AttemptId, blob: str, error: MrcoreError | None) -> None:
        """Stores the downloaded settings of the job's message sources as an environment variable for its processes.

        Their blob is kept only in memory. If it was lost, the attempt fails.
        """
        if data := self._place.blobs.unwritten(blob):
            self._sources = {SOURCES_VARIABLE: os.fsdecode(data_of_unwritten(data))}
            self._sources_blob = blob
        else:
            problem = "the coordinator has lost the job's message sources, which it keeps only in memory"
            error = local_fault(InputUnavailableError(f"{problem}: keep the job's program running"))
        self._advance_attempt(attempt, functools.partial(self._on_blob_downloaded, name=b"", blob=""), error)

    def _on_blob_downloaded(self, attempt: AttemptId, *, name: bytes, blob: str) -> None:
        """Links a blob into the job's directory if ``name`` is given, and starts the attempt if it is now ready."""
        if name and self._is_new_content(target := self._file(worker_copy_name(name)), blob):
            with writing(target), contextlib.suppress(FileNotFoundError):  # left by an earlier run of the job
                os.unlink(target)
            _link(self._place.blobs.path(blob), target)
            self._blob_names[target] = blob
        self._waiting[attempt].blobs -= 1
        self._times[attempt].record_staged()
        self._begin_if_ready(attempt)

    def _is_new_content(self, path: bytes, blob: str) -> bool:
        """Whether a file or module does not have a blob's content yet. Ends the processes that have another one."""
        earlier_blob = self._blob_names.get(path)
        if earlier_blob not in (None, blob) and self._attempts is not None:
            self._attempts.release_processes()
        return earlier_blob != blob

    # ---- outputs of other workers -----------------------------------------------------------------

    def _find_local_output(self, output: AttemptId, portion: Portion) -> tuple[AttemptId, bytes] | None:
        """Returns the attempt ID and the path of a task output that is on this worker, or None.

        The file is either the whole output, or the wanted portion, fetched earlier from any attempt of the same task.
        """
        path = self._file(str(output).encode())
        if os.path.lexists(path):
            return output, path
        _, fetched = self._fetched.get((output.task_name, *portion), ("", None))
        if fetched is None:
            return None
        if os.path.lexists(fetched.path):
            return parse_attempt(fetched.input.name), fetched.path
        self._remove_slices([fetched.input.key])  # the file was deleted, so fetch it again
        return None

    def _fetcher(self, step: str, *, hedge: bool = True, proofs: bool = False) -> Fetcher:
        """Returns the fetcher for a step's outputs, creating it on first use."""
        if step not in self._fetchers:
            place = self._place

            def on_event(event: Fetched | ReportLost | MrcoreError) -> None:
                place.loop.soon(lambda: self._handle_fetch_event(step, event))

            self._fetchers[step] = Fetcher(
                self.folder,
                step,
                self._keys.get(step, bytes(32)),
                on_event,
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
            self._place.note(
                f"{step}: fetching outputs was slow, so {sent} hedged requests went to replicas; {won} of them were "
                "answered first"
            )

    def _handle_fetch_event(self, step: str, event: Fetched | ReportLost | MrcoreError) -> None:
        """Handles a fetcher's report of a lost output, a fetched output, or a fatal local error."""
        if isinstance(event, ReportLost):
            self._send_to_coordinator(wire.OutputLost(1, event.input.name, event.reason))
            output = parse_attempt(event.input.name)
            readers = [
                waiting for waiting in self._waiting.values() if waiting.portion_of(output) == event.input.portion
            ]
            for waiting in readers:
                waiting.in_flight.discard(output.task_name)
                self._times[waiting.start.attempt].record_fetch_failure(output.task_name, event)
            if readers:
                self._fetcher(step).retry_unreachable(event)
        elif isinstance(event, Fetched):
            output = parse_attempt(event.input.name)
            self._fetched[event.input.key] = step, event
            attempts = [
                name for name, waiting in self._waiting.items() if waiting.portion_of(output) == event.input.portion
            ]
            if attempts:  # attempts share one transfer, so count its bytes only once
                self._times[attempts[0]].fetched_bytes += event.size
            for attempt in attempts:
                self._advance_attempt(attempt, functools.partial(self._on_input_fetched, output=output, news=event))
        else:  # this machine cannot fetch any more: its disk is full, for example
            if (fetcher := self._fetchers.pop(step, None)) is not None:
                fetcher.close()
            for attempt in list(self._waiting):
                self._fail_waiting(attempt, event)

    def _on_input_fetched(self, attempt: AttemptId, output: AttemptId, news: Fetched) -> None:
        self._times[attempt].get(output.task_name, news)
        self._attach_input(attempt, output, news.input.portion, news.path)
        self._begin_if_ready(attempt)

    def _attach_input(self, attempt: AttemptId, output: AttemptId, portion: Portion, path: bytes) -> None:
        """Attaches a local output to an attempt: as a run to merge, or linked under the name that its spec uses."""
        waiting = self._waiting[attempt]
        if waiting.task.runs == (output.job, output.stage):
            size = os.path.getsize(path)
            waiting.runs[output.task_name] = InputFile(str(output), size, bytes(8), ())
            if path != self._file(str(output).encode()):
                self._slices.setdefault(attempt, []).append((output.task_name, *portion))
            return
        target = self._file(worker_copy_name(waiting.outputs.pop(output.task_name.encode()).name))
        is_whole = path == self._file(str(output).encode())
        _link(path, target if is_whole else slice_name(target, *portion))

    # ---- attempts -----------------------------------------------------------------------------------

    def _begin_if_ready(self, attempt: AttemptId) -> None:
        """Starts an attempt whose inputs are all local, after rewriting its spec for this machine."""
        waiting = self._waiting.get(attempt)
        if waiting is None or not waiting.is_ready:
            return
        context = self._contexts[attempt]
        try:
            spec = with_inputs(
                waiting.spec,
                lambda span: localize_span(
                    span, context.inputs.get(span.path), context.host, self.folder, self._place.nearest
                ),
            )
            spec = with_modules(spec, lambda import_paths: self._local_import_paths(import_paths, waiting))
            if context.attachments and context.attachments[0] != self._unpacked:
                self._variables = environment() | unpack(self._place.blobs.path(context.attachments[0]), self.folder)
                self._unpacked = context.attachments[0]
            self._variables = self._variables | self._sources
        except MrcoreError as error:
            self._fail_waiting(attempt, error)
            return
        if self._attempts is None:
            self._attempts = self._make_attempts(self._report)
        del self._waiting[attempt]
        # Verified attempts need the same memory budget on every worker to produce identical bytes.
        memory = waiting.start.memory_bytes if waiting.start.is_checked else self._place.share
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
        import_paths = None if spec.code is None else spec.code.places or None
        self._attempts.start(start, ProcessEnvironment(self._variables, import_paths))

    def _local_import_paths(self, driver_paths: tuple[bytes, ...], waiting: WaitingAttempt) -> tuple[bytes, ...]:
        """Returns the import path for the user's functions on this machine."""
        cache_key = waiting.task.context[0], driver_paths
        if cache_key not in self._import_paths:
            modules = self._contexts[waiting.start.attempt].modules
            for module in modules:
                if self._is_new_content(path := os.path.join(module.place, module.name), module.blob):
                    self._blob_names[path] = module.blob
            self._import_paths[cache_key] = place_modules(self.folder, driver_paths, modules, self._place.blobs.path)
        return self._import_paths[cache_key]

    def _fail_waiting(self, attempt: AttemptId, error: MrcoreError) -> None:
        if self._waiting.pop(attempt, None) is not None:
            self._fail(attempt, classify_failure(error), error)

    def _fail(self, attempt: AttemptId, failure: FailureClass, error: MrcoreError) -> None:
        text = clipped(str(error), TEXT_MAX)
        is_local = is_local_fault(error)
        self._report(wire.AttemptFailed(attempt, 1, failure, class_name(error), text, is_local_fault=is_local))

    def _report(self, message: wire.FromWorker) -> None:
        """Forwards a message to the coordinator.

        If it reports the end of an attempt, first adds the input timings, and deletes the fetched map outputs that no
        other attempt uses.
        """
        if isinstance(message, wire.AttemptFinished | wire.AttemptFailed):
            if (times := self._times.pop(message.attempt, None)) is not None:
                message = times.added_to(message)
            self._contexts.pop(message.attempt, None)
            keys = self._slices.pop(message.attempt, ())
            # A later attempt may share slices.
            still_needed = {key for attempt_keys in self._slices.values() for key in attempt_keys}
            self._remove_slices([key for key in keys if key not in still_needed])
        self._send_to_coordinator(message)

    def _remove_slices(self, keys: Sequence[InputKey]) -> None:
        """Deletes the fetched portions of other workers' outputs. They can be fetched again if needed."""
        removed = [self._fetched.pop(key) for key in keys if key in self._fetched]
        for _, fetched in removed:
            remove_counted(fetched.path, self._place.disk)
        for step in {step: None for step, _ in removed if step in self._fetchers}:
            self._fetchers[step].forget([fetched for fetched_step, fetched in removed if fetched_step == step])

    # ---- files ----------------------------------------------------------------------------------------

    def _file(self, name: bytes) -> bytes:
        return os.path.join(self.folder, name)

    def _release_disk_bytes(self, size: int) -> None:
        if self._place.disk is not None:
            self._place.disk.give(size)


def _link(source: bytes, target: bytes) -> None:
    """Links or copies a file to ``target``, unless that already exists."""
    with writing(target), contextlib.suppress(FileExistsError):
        link_or_copy(source, target)
