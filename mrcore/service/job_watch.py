"""Starts queued jobs, and tracks running jobs by polling their history records.

A job stays ``queued`` in the database until the service has seen its record. After a crash, the service starts a
process for each queued job without a record; if that makes two processes, only the one that claims the record runs the
job. Nothing depends on being a job's parent process, which only lets the service notice its exit sooner.

A job's process claims its submission with an atomic rename. The service could instead prevent duplicate starts by
locking a job and passing the lock to the job's process. But if the service crashed between those two steps, the job
would be reported as crashed although it never ran.
"""

from __future__ import annotations

import asyncio
import contextlib
import sqlite3
import time

import msgspec

from mrcore.base.config import show_size
from mrcore.errors import reason
from mrcore.service.commands import start_detached
from mrcore.service.fair_queue import FairQueue, Ticket
from mrcore.service.job_index import drop_job, put_job
from mrcore.service.job_order import JobOrder
from mrcore.service.job_reading import job_of, order_of
from mrcore.service.refusal import Refusal
from mrcore.storage.job_history.history_reader import RUNNING, StoredJob, job_by_id
from mrcore.storage.job_history.history_served import ServedRecord

TYPE_CHECKING = False
if TYPE_CHECKING:
    import subprocess
    from collections.abc import Callable

    from mrcore.service.changes import Changes
    from mrcore.service.database import Database
    from mrcore.service.job_meters import JobMeters
    from mrcore.service.messages import Job
    from mrcore.service.settings import Settings

RUNNER = "mrcore.cli.served"
POLL_S = 0.1
PAUSE_S = 2.0
"""How long to stop starting jobs after a failure to start a process or to write a job's state."""
CLOCK_S = 1.0
"""The interval between updates about a job when only its elapsed time has changed."""


def ticket_of(order: JobOrder) -> Ticket:
    """Returns the queue entry for a job."""
    return Ticket(order.id, order.owner, order.submission.priority, order.memory)


class _TrackedJob:
    """A job whose row in the database is not final.

    Attributes:
        ticket: its queue entry, or None if it does not count against the service's limits.
        job: the last published summary, or None if its record has not been seen yet.
        written: the state in its database row.
        process: the process that this service started for it, if any.
        status: the exit status of its process, or None if no exit has been observed.
    """

    def __init__(self, ticket: Ticket | None) -> None:
        self.ticket = ticket
        self.job: Job | None = None
        self.process: subprocess.Popen[bytes] | None = None
        self.status: int | None = None
        self.written = ""
        self.published_s = 0.0
        self.is_metered = False


class JobWatch:
    """Starts queued jobs and keeps the database in sync with their records. Must be used on the event loop.

    Attributes:
        queue: the queued jobs.
    """

    def __init__(
        self, settings: Settings, database: Database, changes: Changes, meters: JobMeters, note: Callable[[str], None]
    ) -> None:
        self._settings = settings
        self._database = database
        self._changes = changes
        self._meters = meters
        self._note = note
        self.queue = FairQueue()
        self._followed: dict[str, _TrackedJob] = {}
        self._wake = asyncio.Event()
        self._poll_lock = asyncio.Lock()
        self._pause_reason = ""
        self._paused_until = 0.0

    async def recover(self) -> None:
        """Restores the jobs that were queued or running when the service last stopped."""

        def read(db: sqlite3.Connection) -> tuple[list[Ticket], list[str]]:
            orders = db.execute("SELECT job_order FROM queue")
            tickets = [ticket_of(msgspec.json.decode(data, type=JobOrder)) for (data,) in orders]
            return tickets, [job_id for (job_id,) in db.execute("SELECT id FROM jobs WHERE state = 'running'")]

        tickets, running = await self._database.read(read)
        for ticket in tickets:
            if job_by_id(ticket.id) is None:
                self.queue.add(ticket)
            else:
                running.append(ticket.id)
        for identity in running:
            self.follow(identity)
        await self.poll()

    def add(self, order: JobOrder) -> None:
        """Queues a job that is already stored in the database."""
        self.queue.add(ticket_of(order))
        self._wake.set()

    def follow(self, identity: str) -> None:
        """Starts tracking a job that has, or had, a record."""
        self.queue.remove(identity)
        if identity not in self._followed:
            record = job_by_id(identity)
            order = None if record is None else order_of(record)
            self._followed[identity] = _TrackedJob(None if order is None else ticket_of(order))
            self._followed[identity].status = 0  # no process will create the record if it is missing
        self._wake.set()

    def is_followed(self, identity: str) -> bool:
        """Returns whether a job is queued or tracked, so that its database row will still change."""
        return identity in self._followed or identity in self.queue

    def with_live_state(self, job: Job) -> Job:
        """Returns the current summary of a job that was read from the database."""
        followed = self._followed.get(job.id)
        if followed is not None and followed.job is not None:
            return followed.job
        if job.state == "queued":
            job.pending_reason = "its process is starting" if followed else self._why_waiting(job.id)
        return job

    def order(self, identity: str) -> JobOrder | None:
        """Returns the accepted submission of a job, or None once the service has seen its record."""
        row = self._database.row("SELECT job_order FROM queue WHERE id = ?", identity)
        return None if row is None else msgspec.json.decode(row[0], type=JobOrder)

    def finish_without_running(self, order: JobOrder, outcome: str, error: str) -> bool:
        """Claims a job's record and ends it with ``outcome``. Returns False if its process claimed the record first.

        Raises:
            OSError: the record cannot be written.
        """
        record = ServedRecord.claim(order.id, order.about())
        if record is not None:
            record.finish(outcome, error, waited=True, t=0)
        self.follow(order.id)
        return record is not None

    async def run(self) -> None:
        """Polls running jobs and starts queued ones, until cancelled."""
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(POLL_S if self._followed else PAUSE_S):
                    await self._wake.wait()
            self._wake.clear()
            await self.poll()
            try:
                self._start_queued_jobs()
            except Refusal as refusal:
                self._pause(str(refusal))

    # ---- jobs that wait ---------------------------------------------------------------------------

    @property
    def _running(self) -> list[Ticket]:
        followed = self._followed.values()
        return [
            entry.ticket for entry in followed if entry.ticket and (entry.job is None or entry.job.state == RUNNING)
        ]

    def reserved(self) -> list[int]:
        """Returns the reserved memory, in bytes, of each job that the service is running."""
        return [ticket.memory for ticket in self._running]

    def _why_waiting(self, identity: str) -> str:
        """Returns the reason, as shown to users, why the queued job with this ID has not started."""
        running = self._running
        if time.monotonic() < self._paused_until:
            return self._pause_reason
        if len(running) >= self._settings.running_max:
            return f"queued: the --running limit is reached ({len(running)})"
        first = self.queue.first(running)
        if first is None or self._fits(first, running):
            return "its process is starting" if first is None or first.id == identity else "queued"
        prefix = "waits" if first.id == identity else f"queued behind job {first.id}, which waits"
        return f"{prefix} for {show_size(first.memory)} of memory, which running jobs hold"

    def _fits(self, ticket: Ticket, running: list[Ticket]) -> bool:
        # After a restart, a queued job may need more than the whole budget. It then runs alone.
        return not running or sum([entry.memory for entry in [ticket, *running]]) <= self._settings.memory

    def _start_queued_jobs(self) -> None:
        """Starts queued jobs in order, until the limit on running jobs or memory is reached."""
        while len(running := self._running) < self._settings.running_max and time.monotonic() >= self._paused_until:
            ticket = self.queue.first(running)
            if ticket is None or not self._fits(ticket, running):
                return
            order = self.order(ticket.id)
            followed = _TrackedJob(ticket)
            if order is None:  # a user cancelled it after it was stored, but before it was queued
                self.queue.remove(ticket.id)
                continue
            try:
                ended = lambda status, followed=followed: self._on_process_exit(followed, status)  # noqa: E731
                followed.process = start_detached(["-m", RUNNER], msgspec.json.encode(order), order.roots[0], ended)
            except OSError as error:
                self._pause(f"cannot start a process: {reason(error)}")
                return
            self.queue.remove(ticket.id, starts=True)
            self._followed[ticket.id] = followed
            followed.is_metered = True

    def _on_process_exit(self, followed: _TrackedJob, status: int) -> None:
        followed.status = status
        self._wake.set()

    def _pause(self, cause: str) -> None:
        """Stops starting jobs for ``PAUSE_S``, and logs the cause unless it repeats a recent one."""
        if cause != self._pause_reason or time.monotonic() > self._paused_until + 60:
            self._note(f"jobs wait: {cause}")
        self._pause_reason = cause
        self._paused_until = time.monotonic() + PAUSE_S

    # ---- jobs that run ----------------------------------------------------------------------------

    async def poll(self) -> None:
        """Reads the record of each tracked job, publishes its changes, and stores new states in the database."""
        async with self._poll_lock:
            for identity, followed in list(self._followed.items()):
                try:
                    if (record := job_by_id(identity)) is not None:
                        await self._sync_job(record, followed)
                    elif followed.status is not None or followed.job is not None:
                        await self._handle_missing_record(identity, followed)
                except Refusal as refusal:  # the next poll retries
                    self._pause(str(refusal))
                except OSError as error:
                    self._pause(f"cannot read the record of a job: {reason(error)}")

    async def _sync_job(self, record: StoredJob, followed: _TrackedJob) -> None:
        """Publishes a job's progress and stores a changed state. Stops tracking the job once it has ended."""
        job = job_of(record)
        old = followed.job
        now = time.monotonic()
        self._meters.read(record, job, from_start=followed.is_metered)
        is_same = old is not None and msgspec.structs.replace(job, seconds=old.seconds, eta_s=old.eta_s) == old
        if not is_same or (job != old and now >= followed.published_s + CLOCK_S):
            followed.job = job
            followed.published_s = now
            if job.state == followed.written:
                self._changes.publish_job(job)
        if job.state == followed.written:
            return
        if job.state != RUNNING and followed.process and followed.process.pid != record.about.get("pid"):
            followed.process.kill()  # it lost the claim, but could still run the job once the record is deleted

        def write(db: sqlite3.Connection) -> None:
            put_job(db, job)
            db.execute("DELETE FROM queue WHERE id = ?", (job.id,))

        try:
            await self._database.write(write)
        finally:  # publish after the write, so that listeners find the new state in lists
            self._changes.publish_job(job)
        followed.written = job.state
        if job.state != RUNNING:
            del self._followed[job.id]
            self._meters.end(job)

    async def _handle_missing_record(self, identity: str, followed: _TrackedJob) -> None:
        """Handles a job without a record: its process died before creating one, or the record was removed."""
        order = self.order(identity) if followed.job is None else None
        if order is None:
            await self._database.write(lambda db: drop_job(db, identity))
            del self._followed[identity]
            self._meters.forget(identity)
            self._changes.publish_deletion(identity, is_outside=followed.ticket is None)
            return
        try:
            error = (
                f"the job's process exited immediately with status {followed.status}: resume the job, or run 'mrcore "
                "doctor'"
            )
            self.finish_without_running(order, "failed", error)
        except OSError as write_error:  # probably the same error that stopped its process
            del self._followed[identity]
            self.queue.add(ticket_of(order))
            self._pause(f"cannot write the record of a job: {reason(write_error)}")
