"""Starts jobs that wait, and follows those that run, by their records.

The database says ``queued`` until the service has seen the job's record. So after a crash the next service starts a
process for each such job that has no record, and the record lets only one of them run it. Nothing here depends on
being the parent of a job: that only makes the service notice its end sooner.
"""

from __future__ import annotations

import asyncio
import contextlib
import sqlite3
import time

import msgspec

from mrcore.base.config import show_size
from mrcore.errors import reason
from mrcore.service.commands import start_apart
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
LOOK_S = 0.1
PAUSE_S = 2.0
"""After the system has had no room for a job or for its row."""
CLOCK_S = 1.0
"""A job of which only the time has changed is told so often."""


def ticket_of(order: JobOrder) -> Ticket:
    """Returns what the queue needs to know of a job."""
    return Ticket(order.id, order.owner, order.submission.priority, order.memory)


class _Followed:
    """A job whose row in the database is not final.

    Attributes:
        ticket: None: it takes nothing of the service's room.
        job: as it was told last; None: its record was not seen yet.
        written: the state in its row.
        process: that this service has started for it.
        status: with which its process has ended; None: nobody has heard of an end.
    """

    def __init__(self, ticket: Ticket | None) -> None:
        self.ticket = ticket
        self.job: Job | None = None
        self.process: subprocess.Popen[bytes] | None = None
        self.status: int | None = None
        self.written = ""
        self.told_s = 0.0
        self.is_metered = False


class JobWatch:
    """See the module. All calls are made on the event loop.

    Attributes:
        queue: the jobs that wait.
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
        self._followed: dict[str, _Followed] = {}
        self._wake = asyncio.Event()
        self._looking = asyncio.Lock()
        self._trouble = ""
        self._paused_until = 0.0

    async def recover(self) -> None:
        """Finds the jobs again that waited or ran when the last service ended."""

        def read(db: sqlite3.Connection) -> tuple[list[Ticket], list[str]]:
            orders = db.execute("SELECT job_order FROM queue")
            tickets = [ticket_of(msgspec.json.decode(data, type=JobOrder)) for (data,) in orders]
            return tickets, [one for (one,) in db.execute("SELECT id FROM jobs WHERE state = 'running'")]

        tickets, running = await self._database.read(read)
        for ticket in tickets:
            if job_by_id(ticket.id) is None:
                self.queue.add(ticket)
            else:
                running.append(ticket.id)
        for identity in running:
            self.follow(identity)
        await self.look()

    def add(self, order: JobOrder) -> None:
        """Lets a job wait that is in the database."""
        self.queue.add(ticket_of(order))
        self._wake.set()

    def follow(self, identity: str) -> None:
        """Follows a job that has, or had, a record."""
        self.queue.remove(identity)
        if identity not in self._followed:
            record = job_by_id(identity)
            order = None if record is None else order_of(record)
            self._followed[identity] = _Followed(None if order is None else ticket_of(order))
            self._followed[identity].status = 0  # nobody is going to make a record if there is none
        self._wake.set()

    def is_followed(self, identity: str) -> bool:
        """Whether the row of a job is going to change."""
        return identity in self._followed or identity in self.queue

    def now(self, job: Job) -> Job:
        """Returns a job of the database as it is now."""
        followed = self._followed.get(job.id)
        if followed is not None and followed.job is not None:
            return followed.job
        if job.state == "queued":
            job.pending_reason = "its process is starting" if followed else self._why_waiting(job.id)
        return job

    def order(self, identity: str) -> JobOrder | None:
        """Returns the order of a job whose record the service has not seen yet."""
        row = self._database.row("SELECT job_order FROM queue WHERE id = ?", identity)
        return None if row is None else msgspec.json.decode(row[0], type=JobOrder)

    def end_unrun(self, order: JobOrder, outcome: str, error: str) -> bool:
        """Claims a job, so that it never runs; returns whether this has come before its process.

        Raises:
            OSError: the record cannot be written.
        """
        record = ServedRecord.claim(order.id, order.about())
        if record is not None:
            record.finish(outcome, error, waited=True, t=0)
        self.follow(order.id)
        return record is not None

    async def run(self) -> None:
        """Works until it is cancelled."""
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(LOOK_S if self._followed else PAUSE_S):
                    await self._wake.wait()
            self._wake.clear()
            await self.look()
            try:
                self._start_some()
            except Refusal as refusal:
                self._pause(str(refusal))

    # ---- jobs that wait ---------------------------------------------------------------------------

    @property
    def _running(self) -> list[Ticket]:
        followed = self._followed.values()
        return [one.ticket for one in followed if one.ticket and (one.job is None or one.job.state == RUNNING)]

    def reserved(self) -> list[int]:
        """Returns the memory of each job that the service runs."""
        return [one.memory for one in self._running]

    def _why_waiting(self, identity: str) -> str:
        running = self._running
        if time.monotonic() < self._paused_until:
            return self._trouble
        if len(running) >= self._settings.running_max:
            return f"queued: the --running limit is reached ({len(running)})"
        first = self.queue.first(running)
        if first is None or self._fits(first, running):
            return "its process is starting" if first is None or first.id == identity else "queued"
        whose = "waits" if first.id == identity else f"queued behind job {first.id}, which waits"
        return f"{whose} for {show_size(first.memory)} of memory, which running jobs hold"

    def _fits(self, ticket: Ticket, running: list[Ticket]) -> bool:
        # A job that has waited through a restart may want more than all. Then it runs alone.
        return not running or sum([one.memory for one in [ticket, *running]]) <= self._settings.memory

    def _start_some(self) -> None:
        while len(running := self._running) < self._settings.running_max and time.monotonic() >= self._paused_until:
            ticket = self.queue.first(running)
            if ticket is None or not self._fits(ticket, running):
                return
            order = self.order(ticket.id)
            followed = _Followed(ticket)
            if order is None:  # somebody has found it in a list, and cancelled it, before it was added here
                self.queue.remove(ticket.id)
                continue
            try:
                ended = lambda status, followed=followed: self._hear_end(followed, status)  # noqa: E731
                followed.process = start_apart(["-m", RUNNER], msgspec.json.encode(order), order.roots[0], ended)
            except OSError as error:
                self._pause(f"cannot start a process: {reason(error)}")
                return
            self.queue.remove(ticket.id, starts=True)
            self._followed[ticket.id] = followed
            followed.is_metered = True

    def _hear_end(self, followed: _Followed, status: int) -> None:
        followed.status = status
        self._wake.set()

    def _pause(self, why: str) -> None:
        if why != self._trouble or time.monotonic() > self._paused_until + 60:
            self._note(f"jobs wait: {why}")
        self._trouble = why
        self._paused_until = time.monotonic() + PAUSE_S

    # ---- jobs that run ----------------------------------------------------------------------------

    async def look(self) -> None:
        """Looks at the record of each job, tells what has changed, and writes new states."""
        async with self._looking:
            for identity, followed in list(self._followed.items()):
                try:
                    if (record := job_by_id(identity)) is not None:
                        await self._look_at(record, followed)
                    elif followed.status is not None or followed.job is not None:
                        await self._miss(identity, followed)
                except Refusal as refusal:  # the next look tries it again
                    self._pause(str(refusal))
                except OSError as error:
                    self._pause(f"cannot read the record of a job: {reason(error)}")

    async def _look_at(self, record: StoredJob, followed: _Followed) -> None:
        job = job_of(record)
        old = followed.job
        now = time.monotonic()
        self._meters.read(record, job, from_start=followed.is_metered)
        is_same = old is not None and msgspec.structs.replace(job, seconds=old.seconds, eta_s=old.eta_s) == old
        if not is_same or (job != old and now >= followed.told_s + CLOCK_S):
            followed.job = job
            followed.told_s = now
            if job.state == followed.written:
                self._changes.tell(job.id, "job", job)
        if job.state == followed.written:
            return
        if job.state != RUNNING and followed.process and followed.process.pid != record.about.get("pid"):
            followed.process.kill()  # it is too late for its claim, which would succeed once the record is deleted

        def write(db: sqlite3.Connection) -> None:
            put_job(db, job)
            db.execute("DELETE FROM queue WHERE id = ?", (job.id,))

        try:
            await self._database.write(write)
        finally:  # only now, so that whoever hears of it finds it in lists
            self._changes.tell(job.id, "job", job)
        followed.written = job.state
        if job.state != RUNNING:
            del self._followed[job.id]
            self._meters.end(job)

    async def _miss(self, identity: str, followed: _Followed) -> None:
        """Handles a job without a record: its process has died before it made one, or somebody has removed it."""
        order = self.order(identity) if followed.job is None else None
        if order is None:
            await self._database.write(lambda db: drop_job(db, identity))
            del self._followed[identity]
            self._meters.forget(identity)
            self._changes.tell(identity, "deleted", {"id": identity})
            return
        try:
            error = f"its process exited immediately with status {followed.status}: resume it, or see 'mrcore doctor'"
            self.end_unrun(order, "failed", error)
        except OSError as wrong:  # for the same reason, probably
            del self._followed[identity]
            self.queue.add(ticket_of(order))
            self._pause(f"cannot write the record of a job: {reason(wrong)}")
