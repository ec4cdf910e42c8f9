"""A cluster worker: one process with a working directory, a data port and a connection to the coordinator.

The directory belongs to one worker at a time and outlives it. A worker restarted on the same directory keeps its name,
and the outputs that it held remain valid::

    lock        locked while the worker runs; contains the worker's name
    blobs/      files sent by drivers, named by their hash
    jobs/JOB/   files that the job's attempts wrote or fetched, and copies of other workers' outputs
    copies/     copies that are still being fetched
    inputs/     lists of input files on this machine that other machines may read
    datasets/   parts of cluster datasets
    disk        the total size of these files in bytes
    clock       an upper bound on the timestamps that the worker has issued
"""

from __future__ import annotations

import contextlib
import math
import os
import socket
import time
from typing import NamedTuple

import msgspec

from mrcore.base.ids import AttemptId, job_of_step, parse_attempt
from mrcore.distributed.blob_puller import BlobPuller
from mrcore.distributed.builds import own_build
from mrcore.distributed.contained import describe_exception
from mrcore.distributed.datasets.part_agent import PartAgent
from mrcore.distributed.members.node import Self
from mrcore.distributed.members.worker_member import WorkerMember
from mrcore.distributed.sent_modules import as_on_driver
from mrcore.distributed.worker.coordinator_link import Facts
from mrcore.distributed.worker.copies import OutputCopies
from mrcore.distributed.worker.heartbeat_counts import HeartbeatCounts
from mrcore.distributed.worker.held_outputs import HeldOutputs
from mrcore.distributed.worker.input_lists import InputLists
from mrcore.distributed.worker.job_attempts import JobAttempts
from mrcore.distributed.worker.place import Place
from mrcore.distributed.worker.printed import PrintedLogs
from mrcore.distributed.worker.removal import Removal
from mrcore.distributed.worker.step_contexts import StepContextCache
from mrcore.distributed.worker.worker_job import JobHere
from mrcore.errors import MrcoreError, class_name, shown
from mrcore.executors.attempt_runner import classify_failure
from mrcore.executors.job_events import Watcher
from mrcore.executors.local.pool import worker_pool
from mrcore.executors.local.worker_slot import WorkerSettings
from mrcore.net.unix_socket import listen
from mrcore.storage.filesystem.files import NO_SPACE, writing
from mrcore.storage.filesystem.removal import remove_tree
from mrcore.storage.inputs.blobs import BlobStore
from mrcore.storage.intermediate.budget import DiskBudget
from mrcore.storage.outputs.partfile import file_check
from mrcore.wire import cluster_messages as wire
from mrcore.wire.blob_messages import BlobPiece
from mrcore.wire.cluster_fields import TEXT_MAX, HeldFile, clipped
from mrcore.wire.dataset_messages import CopyPart, DropParts, LinkPart, TakeParts
from mrcore.wire.input_messages import FindInputs
from mrcore.wire.member_keys import MemberKeys

TYPE_CHECKING = False
if TYPE_CHECKING:
    import ssl
    from collections.abc import Callable

    from mrcore.distributed.worker.claim import Claim
    from mrcore.distributed.worker.coordinator_link import CoordinatorLink, LinkOwner
    from mrcore.net.event_loop import EventLoop
    from mrcore.transfer.segment_server import SegmentServer
    from mrcore.wire.cluster_fields import RunningAttempt
    from mrcore.wire.dataset_messages import DatasetNews

BLOB_BYTES_MAX = 10 << 30
HOUSEKEEPING_INTERVAL_S = 0.5
ERROR_LOG_INTERVAL_S = 600.0
"""The minimum time between two log lines for the same connection error."""


class WorkerOptions(NamedTuple):
    """The start-up options of a worker.

    Attributes:
        folder: the worker's directory.
        slots: the maximum number of concurrent attempts.
        memory_bytes: the memory budget of all attempts together.
        disk_bytes: the limit on the total size of the worker's files, or None for no limit.
        addresses: the addresses at which other machines reach the data port.
        note: called with each line for the log.
        host: the name of the machine, which is the worker's failure domain.
        has_members: whether the worker runs the membership protocol with the other workers.
        scrub_s: the interval between integrity checks of each dataset part; 0 disables them, None uses the default.
    """

    folder: bytes
    slots: int
    memory_bytes: int
    disk_bytes: int | None
    addresses: tuple[str, ...]
    note: Callable[[str], None]
    host: str = ""
    has_members: bool = False
    scrub_s: float | None = None


class Worker:
    """Runs attempts for the coordinator and serves their outputs until it is closed.

    The constructor opens no connection. All later calls are made on the event loop's thread.

    Args:
        options: the start-up options.
        claimed: the locked directory, from :func:`mrcore.distributed.worker.claim.claim`.
        server: the server of the data port.
        tls: the TLS context for connections to other workers' data ports.
        make_link: creates the connection to the coordinator.
    """

    def __init__(
        self,
        options: WorkerOptions,
        claimed: Claim,
        server: SegmentServer,
        tls: ssl.SSLContext | None,
        make_link: Callable[[EventLoop, Facts, LinkOwner], CoordinatorLink],
    ) -> None:
        self._options = options
        self._server = server
        self._claimed = claimed
        self.name = claimed.name
        self._jobs: dict[str, JobHere] = {}
        self._needed_at = time.monotonic()  # when a job last had an attempt or an output here
        for name in (b"blobs", b"jobs"):
            os.makedirs(os.path.join(options.folder, name), 0o700, exist_ok=True)
        self._pool = worker_pool()
        with self._pool.loop.holding():  # coordinators and members may reply before all components exist
            self._assemble(tls, make_link)
        self._pool.loop.soon(lambda: self._pool.loop.add(self))

    def _assemble(
        self, tls: ssl.SSLContext | None, make_link: Callable[[EventLoop, Facts, LinkOwner], CoordinatorLink]
    ) -> None:
        """Creates the worker's components, which refer to each other, and recovers the outputs on disk."""
        options = self._options
        server = self._server
        host = options.host or socket.gethostname()
        me = Self(self.name, host, options.addresses)
        self._members = WorkerMember.make(self._pool.loop, me, server, options.note) if options.has_members else None
        self._held = HeldOutputs(None if self._members is None else self._members.locations)
        self._disk = DiskBudget.create(
            os.path.join(options.folder, b"disk"),
            options.disk_bytes,
            replace=True,
            is_machines=True,
            remedy=f"give the worker on {socket.gethostname()} more space with --disk",
        )
        blobs = BlobStore(os.path.join(options.folder, b"blobs"), BLOB_BYTES_MAX, self._disk, is_cache=True)
        self.blobs = blobs
        self.puller = BlobPuller(blobs, lambda request: self._link.say(request))
        self._removal = Removal(self._disk, self)
        self._parts = PartAgent(
            options.folder,
            options.addresses,
            server,
            self._disk,
            lambda news: self.soon(lambda: self._report_dataset_parts(news)),
            options.note,
            options.scrub_s,
        )
        slot_memory_bytes = options.memory_bytes // options.slots
        self._place = Place(
            blobs,
            StepContextCache(blobs),
            self.puller,
            self._disk,
            slot_memory_bytes,
            self,
            tls,
            options.note,
            self._parts.prefer_local_replica,
            None if self._members is None else self._members.parts,
            server.counts,
        )
        self._copies = OutputCopies(
            os.path.join(options.folder, b"copies"), self._place, self._folder, self._register_copy
        )
        for name in os.listdir(self._jobs_folder):
            self._recover_outputs(name)
            self._remove_job_if_unused(os.fsdecode(name))
        self._inputs = InputLists(
            os.path.join(options.folder, b"inputs"),
            options.addresses,
            server,
            lambda reply: self.soon(lambda: self._link.say(reply)),
        )
        counts = HeartbeatCounts(server.counts, self._disk)
        facts = Facts(self.name, options.slots, options.memory_bytes, host, options.addresses, own_build(), counts)
        self._next_housekeeping_at = 0.0
        self._errors: dict[str, float] = {}  # when each error was last logged, since the connection last worked
        self._link = make_link(self._pool.loop, facts, self)

    @property
    def _jobs_folder(self) -> bytes:
        return os.path.join(self._options.folder, b"jobs")

    def _recover_outputs(self, job: bytes) -> None:
        """Registers the outputs that an earlier process left in a job's directory, and removes all other files."""
        folder = os.path.join(self._jobs_folder, job)
        for name in os.listdir(folder):
            path = os.path.join(folder, name)
            try:
                parse_attempt(os.fsdecode(name))
            except ValueError:
                with contextlib.suppress(OSError):
                    os.unlink(path)
                continue
            size, checksum = file_check(path)
            self.hold(HeldFile(os.fsdecode(name), size, bytes.fromhex(checksum)))

    def hold(self, file: HeldFile) -> None:
        """Registers an output that is already in its job's directory, and charges it to the disk budget."""
        self._disk.give(-file.size_bytes)
        self._held.add(file)

    def _register_copy(self, file: HeldFile) -> None:
        """Registers a copied output and requests an early heartbeat, because readers may be waiting for it."""
        self._held.add(file)
        self._link.beat_soon()

    # ---- for the link: see mrcore.distributed.worker.coordinator_link.LinkOwner ----------------------------

    def running(self) -> list[RunningAttempt]:
        """Returns all attempts that have not ended."""
        return [attempt for job in self._jobs.values() for attempt in job.running()]

    def new_files(self, *, anew: bool) -> tuple[HeldFile, ...]:
        """Returns the held files that no heartbeat has reported yet.

        ``anew`` means that the worker has registered again, so all files and dataset parts are reported again.
        """
        if anew:
            self._parts.report_all_parts()
        return self._held.take_unreported(anew=anew)

    def take(self, message: object) -> None:
        """Handles a message from the coordinator, logging any error."""
        self._call_logging_errors(lambda: self._dispatch_message(message))

    def soon(self, call: Callable[[], None]) -> None:
        """Schedules a call on the event loop's thread, logging any error. Thread-safe."""
        self._pool.loop.soon(lambda: self._call_logging_errors(call))

    def _call_logging_errors(self, call: Callable[[], None]) -> None:
        """Runs a call and logs any exception, because an exception that reaches the event loop would end all jobs.

        The failed work is not lost: the coordinator notices that an attempt is missing and reassigns it.
        """
        try:
            call()
        except Exception as error:
            self._options.note(f"an operation failed: {clipped(describe_exception(error), TEXT_MAX)}")

    def _dispatch_message(self, message: object) -> None:
        """Passes a message from the coordinator to the component that handles it."""
        match message:
            case wire.StartAttempt():
                self._start(message)
            case wire.AddInputs():
                self._job(message.attempt).add_inputs(message.attempt, message.inputs)
            case wire.CancelAttempt():
                self._job(message.attempt).cancel(message)
                self._held.drop(str(message.attempt))
            case wire.HeldKeys():
                for key in message.keys:
                    self._server.serve(key.job, key.key, self._folder(key.job))
            case wire.CopyOutput():
                self._server.serve(message.key.job, message.key.key, self._folder(message.key.job))
                self._copies.replicate_output(message)
            case wire.ForgetJob():
                self._forget_step(message.job)
            case FindInputs():
                self._inputs.find(message)
            case BlobPiece():
                self.puller.receive_piece(message)
            case MemberKeys() if self._members is not None:
                self._members.node.learn_keys(message.keys)
            case TakeParts() | LinkPart() | CopyPart() | DropParts():
                if self._members is not None and isinstance(message, DropParts):
                    self._members.parts.forget(message)
                self._parts.handle_order(message)

    def _start(self, message: wire.StartAttempt) -> None:
        """Starts an attempt, or reports it as failed if its job's directory cannot be set up."""
        attempt = message.attempt
        self._needed_at = time.monotonic()
        try:
            with writing(self._jobs_folder):
                job = self._job(attempt)
                job.start(message)
                for key in message.keys:
                    self._server.serve(key.job, key.key, job.folder)
        except MrcoreError as error:
            kind = class_name(error)
            text = clipped(str(error), TEXT_MAX)
            self._report_to_coordinator(wire.AttemptFailed(attempt, 1, classify_failure(error), kind, text))

    def lose_lease(self) -> None:
        """Aborts all attempts, but keeps their finished outputs."""
        for name, job in list(self._jobs.items()):
            job.close()
            self._remove_job_if_unused(name)
        self._jobs.clear()

    def link_changed(self, text: str, error: MrcoreError | None) -> None:
        """Logs a change of the connection's state, rate-limiting repeated errors."""
        now = time.monotonic()
        if error is None:
            self._errors.clear()
            self._options.note(text)
            self.puller.restart()
        elif now - self._errors.get(text, -math.inf) >= ERROR_LOG_INTERVAL_S:
            self._errors[text] = now
            self._options.note(f"{text} (this worker keeps retrying)")

    # ---- jobs -----------------------------------------------------------------------------------------

    def _folder(self, step: str) -> bytes:
        """Returns the directory of the job that a step belongs to, creating it if needed."""
        folder = os.path.join(self._jobs_folder, job_of_step(step).encode())
        os.makedirs(folder, 0o700, exist_ok=True)
        return folder

    def _job(self, attempt: AttemptId) -> JobHere:
        """Returns this worker's state for the attempt's job, creating it if needed."""
        name = job_of_step(attempt.job)
        if name not in self._jobs:
            folder = self._folder(attempt.job)
            printed = PrintedLogs(folder)
            settings = WorkerSettings(folder, folder, os.urandom(32), 0, 1, Watcher(), printed, is_apart=True)

            def create_attempts(send: Callable[[wire.FromWorker], None]) -> JobAttempts:
                return JobAttempts(self._pool, settings, self._disk, listen(folder), send)

            self._jobs[name] = JobHere(folder, self._place, create_attempts, self._report_to_coordinator)
        return self._jobs[name]

    def _report_to_coordinator(self, message: wire.FromWorker) -> None:
        """Sends a message about an attempt to the coordinator.

        A finished attempt's output is registered first. For a failed attempt, the traceback is rewritten to use the
        driver's paths, and a disk-full error gets the host, the directory and a remedy.
        """
        if isinstance(message, wire.AttemptFinished) and os.path.lexists(self._output_path(message)):
            self._held.add(HeldFile(message.output, message.output_bytes, message.output_check))
        if isinstance(message, wire.AttemptFailed) and message.user_traceback:
            message = msgspec.structs.replace(message, user_traceback=as_on_driver(message.user_traceback))
        if isinstance(message, wire.AttemptFailed) and message.text.startswith(NO_SPACE):
            location = f"{socket.gethostname()}: {shown(self._options.folder)}"
            remedy = (
                "free some space, or start that worker with another --dir (Dask: --local-directory, Ray: "
                "MRCORE_RAY_TMP)"
            )
            message = msgspec.structs.replace(message, text=f"{NO_SPACE} on {location}: {remedy}")
        self._link.say(message)

    def _report_dataset_parts(self, news: DatasetNews) -> None:
        """Reports changes of dataset parts to the membership layer and to the coordinator."""
        if self._members is not None:
            self._members.parts.record_report(news)
        self._link.say(news)

    def _output_path(self, message: wire.AttemptFinished) -> bytes:
        return os.path.join(self._jobs_folder, job_of_step(message.attempt.job).encode(), message.output.encode())

    def _forget_step(self, step: str) -> None:
        """Stops serving a step's outputs and starts deleting its files in the background."""
        self._server.forget(step)
        self._copies.forget(step)
        self._held.forget(step)
        name = job_of_step(step)
        if name in self._jobs:
            self._jobs[name].forget(step)
        self._removal.begin(name, self._folder(step), f"{step}.".encode(), lambda: self._remove_job_if_unused(name))

    def _remove_job_if_unused(self, name: str) -> None:
        """Removes a job's directory, unless the job has running attempts or outputs on this worker."""
        job = self._jobs.get(name)
        is_needed = self._held.has(name) or (job is not None and job.running())
        if not is_needed and not self._removal.is_busy(name):  # a running removal calls this again
            if job is not None:
                del self._jobs[name]
                job.close()
            remove_tree(os.path.join(self._jobs_folder, name.encode()), ignore_errors=True)

    # ---- on the loop: see mrcore.net.event_loop.LoopClient ----------------------------------

    @property
    def timeout_s(self) -> float:
        """The interval between housekeeping passes, in seconds."""
        return HOUSEKEEPING_INTERVAL_S

    def work(self, now_ns: int) -> None:
        """Does periodic housekeeping: releases the processes of idle jobs and removes unused files."""
        now = time.monotonic()
        if now >= self._next_housekeeping_at:
            self._next_housekeeping_at = now + HOUSEKEEPING_INTERVAL_S
            if self.is_awaited():
                self._needed_at = now
            self._call_logging_errors(self._copies.close_idle_fetchers)
            self._parts.run_housekeeping()
            if self._members is not None:
                members = self._members
                jobs = list(self._jobs.values())
                self._call_logging_errors(lambda: members.publish_and_seek(jobs, has_coordinator=self._link.is_up))
            for name, job in list(self._jobs.items()):
                self._call_logging_errors(lambda name=name, job=job: self._release_job_if_idle(name, job))  # type: ignore[misc]
            dataset_bytes = self._parts.held_bytes
            if not self._jobs and not self._held and not self._removal.is_busy() and dataset_bytes is not None:
                # Release bytes reserved by killed processes.
                self._disk.give(self._disk.held - self.blobs.held - dataset_bytes)

    def _release_job_if_idle(self, name: str, job: JobHere) -> None:
        """Releases an idle job's processes, and removes its directory if it holds no outputs."""
        if job.release_if_idle():
            self._remove_job_if_unused(name)

    def leave(self, error: BaseException | None) -> None:
        """Logs the error that ended the event loop's thread, if any. The process then exits."""
        if error is not None:
            self._options.note(f"the worker is stopping: {type(error).__name__}: {error}")

    # ---- shutdown ---------------------------------------------------------------------------------------

    def drain(self, timeout_s: float) -> None:
        """Asks the coordinator to assign no new attempts.

        Attempts that were already sent still run. The caller must close the worker within the timeout.
        """
        self._link.say(wire.Drain(1, max(1, int(timeout_s * 1e9))))

    def is_awaited(self) -> bool:
        """Returns whether closing now would lose a job's work: an attempt, or an output of a running step."""
        return self._link.is_awaited(has_outputs=bool(self._held))

    @property
    def idle_s(self) -> float:
        """Seconds since a job last needed this worker, or since it started. Thread-safe."""
        return time.monotonic() - self._needed_at

    @property
    def public_host(self) -> str:
        """The host that the coordinator wants advertised instead of a loopback address, or empty. Thread-safe."""
        return self._link.public_host

    def close(self) -> None:
        """Aborts all attempts, notifies the coordinator, and releases the directory for another process."""
        self._pool.loop.remove(self)
        self._removal.close()
        self.lose_lease()
        for name in os.listdir(self._jobs_folder):
            self._remove_job_if_unused(os.fsdecode(name))
        self._copies.close()
        self._parts.close()
        if self._members is not None:
            self._call_logging_errors(self._members.close)
        self._link.close("the worker was stopped")
        self.puller.close()
        self._server.close()
        self._disk.close()
        self._claimed.leave()
