"""Submits, cancels, resumes and deletes jobs. The methods raise Refusal or OSError."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import os
import signal
import sqlite3

import msgspec

from mrcore.base.server_urls import server_kind
from mrcore.base.urls import is_url
from mrcore.errors import MrcoreError
from mrcore.kernels.system.process import signal_if
from mrcore.service.access import audit
from mrcore.service.job_index import decode_job, drop_job, put_job
from mrcore.service.job_order import JobOrder
from mrcore.service.job_reading import detail_of, job_of, order_of, output_of, queued_detail, queued_job
from mrcore.service.job_variables import load_variables, remove_variables, save_variables, variables_path
from mrcore.service.messages import LIVE, Job, JobDetail, Submission
from mrcore.service.refusal import Refusal, no_job
from mrcore.service.times import time_text
from mrcore.storage.job_history.history_files import is_locked, new_id, remove_record
from mrcore.storage.job_history.history_reader import RUNNING, StoredJob, job_by_id
from mrcore.storage.outputs.output_owners import Submitter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.service.access import Caller
    from mrcore.service.changes import Changes
    from mrcore.service.command_line import CommandLines
    from mrcore.service.commands import Commands
    from mrcore.service.database import Database
    from mrcore.service.job_watch import JobWatch
    from mrcore.service.settings import Settings

RESUMABLE = ("failed", "cancelled", "interrupted", "crashed")
WORK = "_work"
"""The subdirectory of an output that holds unfinished work; see ``docs/reference/formats/output.md``."""
_REMOVE_TRIES = 5  # a process that tests a record's lock holds it briefly


class JobController:
    """Carries out requests about jobs. All calls are made on the event loop."""

    def __init__(
        self,
        settings: Settings,
        database: Database,
        watch: JobWatch,
        lines: CommandLines,
        changes: Changes,
        commands: Commands,
    ) -> None:
        self._settings = settings
        self._database = database
        self._watch = watch
        self._lines = lines
        self._changes = changes
        self._commands = commands
        self._last_id = ""
        # The number of submissions in progress, which are not in the queue yet.
        self._pending_submissions = 0

    def job(self, identity: str) -> Job:
        """Returns the summary of a job, as shown in lists."""
        row = self._database.row("SELECT job FROM jobs WHERE id = ?", identity)
        if row is not None:
            return self._watch.with_live_state(decode_job(row[0]))
        if (record := job_by_id(identity)) is None:
            raise no_job(identity)
        return job_of(record)

    def check_visible(self, caller: Caller, identity: str) -> None:
        """Raises Refusal, as for an unknown job, if the job ran outside the service and the caller may not see it."""
        if not caller.sees_outside and not self.job(identity).owner:
            raise no_job(identity)

    def detail(self, identity: str) -> JobDetail:
        """Returns the full description of a job."""
        if (record := job_by_id(identity)) is not None:
            return detail_of(record)
        if (order := self._watch.order(identity)) is None:
            raise no_job(identity)
        return queued_detail(order, self.job(identity))

    def record(self, identity: str) -> StoredJob | None:
        """Returns the history record of a job, or None if it is still queued."""
        record = job_by_id(identity)
        if record is None and self._watch.order(identity) is None:
            raise no_job(identity)
        return record

    async def submit(self, who: Caller, submission: Submission, key: str | None, resumes: str | None = None) -> Job:
        """Queues a job and returns it once it is durable.

        If this token has used the idempotency ``key`` before, returns the earlier job instead.
        """
        redacted = msgspec.structs.replace(submission, env=dict.fromkeys(submission.env, ""))
        digest = hashlib.sha256(msgspec.json.encode(resumes or redacted, order="sorted")).digest()
        key_query = "SELECT digest, id FROM keys WHERE owner = ? AND key = ?"
        if (row := self._database.row(key_query, who.name, key)) is not None:
            return self._repeat(row, digest)
        if len(self._watch.queue) + self._pending_submissions >= self._settings.queued_max:
            detail = f"the queue is full: {self._settings.queued_max:,} jobs are waiting: try again later"
            raise Refusal(429, "queue_full", detail, {"Retry-After": "10"})
        self._pending_submissions += 1
        try:
            words, memory = await asyncio.to_thread(self._lines.of, submission, Submitter(who.name, who.may("admin")))
            order = JobOrder(
                self._new_id(),
                who.name,
                time_text(),
                redacted,
                words,
                self._settings.roots,
                memory,
                resumes,
                who.traceparent,
                who.may("admin"),
            )
            if submission.env:
                order = msgspec.structs.replace(order, variables=variables_path(self._database.folder, order.id))
                await asyncio.to_thread(save_variables, order.variables, submission.env)
            row = await asyncio.shield(self._accept(who, order, key, digest))  # finish even if the client disconnects
        except Refusal:
            # If the key exists now, a concurrent duplicate of this request has created the output.
            if (row := self._database.row(key_query, who.name, key)) is None:
                raise
        finally:
            self._pending_submissions -= 1
        return self.job(order.id) if row is None else self._repeat(row, digest)

    async def _accept(
        self, caller: Caller, order: JobOrder, key: str | None, digest: bytes
    ) -> tuple[bytes, str] | None:
        """Stores and queues a job. Returns None, or the (digest, job ID) of a request that used ``key`` first."""
        job = queued_job(order)

        def write(db: sqlite3.Connection) -> tuple[bytes, str] | None:
            row = caller.name, key, digest, order.id, order.submitted
            if key is not None and not db.execute("INSERT OR IGNORE INTO keys VALUES (?, ?, ?, ?, ?)", row).rowcount:
                return tuple(db.execute("SELECT digest, id FROM keys WHERE owner = ? AND key = ?", row[:2]).fetchone())
            db.execute("INSERT INTO queue VALUES (?, ?)", (order.id, msgspec.json.encode(order)))
            put_job(db, job)
            audit(db, caller, "submitted" if order.resumes is None else f"resumed {order.resumes}", order.id)
            return None

        if (earlier := await self._database.write(write)) is None:
            self._watch.add(order)
            self._changes.publish_job(self._watch.with_live_state(job))
        return earlier

    def _repeat(self, row: tuple[bytes, str], digest: bytes) -> Job:
        """Returns the earlier job for a repeated idempotency key. Raises Refusal if the submissions differ."""
        if row[0] != digest:
            raise Refusal(422, "key_used", f"this Idempotency-Key was used for another job, {row[1]}: choose another")
        return self.job(row[1])

    def _new_id(self) -> str:
        while (identity := new_id())[:-1] == self._last_id[:-1]:  # generated in the same microsecond
            pass
        self._last_id = identity
        return identity

    async def cancel(self, who: Caller, identity: str, *, keeps: bool) -> Job:
        """Asks a job to stop. With ``keeps``, it is interrupted instead, so its work remains for :meth:`resume`."""
        self._check_owner(who, identity)
        order = self._watch.order(identity) if job_by_id(identity) is None else None
        if order is None or not self._watch.finish_without_running(order, "cancelled", f"cancelled: by {who.name}"):
            await self._stop(identity, keeps=keeps)
        self._watch.follow(identity)  # before the await, or its end may be recorded first and then count twice
        with contextlib.suppress(Refusal):  # cancelling must work on a full disk, since it frees space
            await self._database.write(lambda db: audit(db, who, "interrupted" if keeps else "cancelled", identity))
        await self._watch.poll()
        return self.job(identity)

    async def _stop(self, identity: str, *, keeps: bool) -> None:
        """Cancels or interrupts a job that has started."""
        if (record := job_by_id(identity)) is None:
            raise no_job(identity)
        if (state := record.state) == "detached":
            await self._commands.text("jobs", "cancel", identity)
        elif state != RUNNING:
            raise Refusal(409, "not_running", f"not running: job {identity}: it is {state}, there is nothing to cancel")
        elif not keeps:
            try:
                record.request_cancel()
            except MrcoreError as error:
                remedy = "cancel the job with the 'keep' option, which needs no disk space"
                raise Refusal(507, "disk_full", f"cannot write into the record of job {identity}: {remedy}") from error
        elif order_of(record) is None:  # its process may be a user's notebook
            raise Refusal(
                409,
                "not_served",
                f"job {identity} was not submitted to this service: cancel it without the 'keep' option",
            )
        else:
            _interrupt(record)

    async def resume(self, who: Caller, identity: str, key: str | None) -> Job:
        """Resubmits a job so that it continues from the work left in its output. Returns the new job."""
        job = self._check_owner(who, identity)
        record = self.record(identity)
        if record is None or (state := record.state) not in RESUMABLE:
            state = job.state if record is None else state
            raise Refusal(409, "not_resumable", f"job {identity} is {state}: there is nothing to resume")
        if (order := order_of(record)) is None:
            raise Refusal(
                409, "not_served", f"job {identity} was not submitted to this service: run it again with --resume"
            )
        if server_kind(order.submission.output):
            remedy = "check whether its rows have arrived, and submit it again if not"
            raise Refusal(
                409,
                "not_resumable",
                f"cannot resume job {identity}, because it writes to a topic or a database: {remedy}",
            )
        try:
            submission = msgspec.structs.replace(order.submission, env=load_variables(order.variables))
        except MrcoreError as error:
            raise Refusal(
                409,
                "not_resumable",
                f"cannot load the saved environment variables of job {identity}: submit the job again",
            ) from error
        can_resume = "resume" in self._settings.grammar.verbs.get(submission.verb, ())
        # Otherwise sort writes a single file.
        can_resume &= submission.verb != "sort" or (submission.output or "").endswith("/")
        if can_resume and submission.output is not None and not submission.options.get("single"):
            options = dict(submission.options)
            # Keep overwrite only if the old output has not been replaced yet.
            if not options.get("overwrite") or _has_left_work(record):
                options = {name: value for name, value in options.items() if name != "overwrite"} | {"resume": True}
            submission = msgspec.structs.replace(submission, options=options)
        return await self.submit(who, submission, key, identity)

    async def delete(self, who: Caller, identity: str) -> None:
        """Removes a job that has ended from the history. Its output stays."""
        job = self._check_owner(who, identity)
        # The record may have been removed manually.
        record = job_by_id(identity)
        if (record or job).state in LIVE:
            raise Refusal(409, "not_ended", f"job {identity} has not ended: cancel it first")
        await self._watch.poll()
        if self._watch.is_followed(identity):  # without its record, a restarted service might run it again
            raise Refusal(503, "unavailable", f"the outcome of job {identity} is not recorded yet: try again")
        await self._database.write(lambda db: audit(db, who, "deleted", identity))
        if record is not None:
            await _remove(record)
        await self._database.write(lambda db: drop_job(db, identity))
        remove_variables(variables_path(self._database.folder, job.id))
        self._changes.publish_deletion(identity, is_outside=not job.owner)

    def _check_owner(self, caller: Caller, identity: str) -> Job:
        job = self.job(identity)
        caller.check_owns(f"job {identity}", job.owner)
        return job


async def _remove(record: StoredJob) -> None:
    """Deletes a job's history record, with retries because another process may briefly hold its lock."""
    for _ in range(_REMOVE_TRIES):
        await asyncio.to_thread(remove_record, os.path.dirname(record.folder), record.id)
        if not os.path.lexists(record.folder):
            return
        await asyncio.sleep(0.02)
    raise Refusal(503, "unavailable", f"cannot remove the record of job {record.id}: try again")


def _has_left_work(record: StoredJob) -> bool:
    """Returns whether a job was planned and its output holds resumable work. Cancelling removes that work."""
    output = output_of(record) if "cwd" in record.about else None
    # The service does not contact object stores. Starting over is always safe.
    if output is not None and is_url(output):
        return record.state in ("interrupted", "crashed")
    return output is not None and (output.startswith("cluster:") or os.path.isdir(os.path.join(output, WORK)))


def _interrupt(record: StoredJob) -> None:
    """Sends SIGTERM to a job's process if its record is still locked, which shows that the PID was not reused."""
    signal_if(record.summary().pid, signal.SIGTERM, lambda: is_locked(record.folder))
