"""Keeps the job index in sync with the history records, and removes expired data.

Records also appear and disappear without the service: a user may run ``mrcore`` on its machine, or remove a directory.
With a new database, all records are missing from the index.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import sqlite3
import time

import msgspec

from mrcore.errors import MrcoreError
from mrcore.service.job_index import SUBMITTED, put_job
from mrcore.service.job_order import JobOrder
from mrcore.service.job_reading import job_of, order_of
from mrcore.service.job_variables import sweep_variables
from mrcore.service.output_checks import service_owners
from mrcore.service.refusal import Refusal
from mrcore.service.stream_reading import bundles_of_streams
from mrcore.service.times import time_text
from mrcore.storage.job_history.history_files import jobs_folder, record_ids, remove_record, served_folder, swept_ids
from mrcore.storage.job_history.history_reader import RUNNING, job_by_id

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.service.bundles import Bundles
    from mrcore.service.changes import Changes
    from mrcore.service.database import Database
    from mrcore.service.job_watch import JobWatch
    from mrcore.service.messages import Job
    from mrcore.service.settings import Settings

POLL_S = 0.5
SWEEP_S = 600.0
BATCH = 200
KEYS_S = 7 * 86_400
BUNDLES_LEAST_S = 86_400
AUDIT_MAX = 1_000_000


class Upkeep:
    """The background task that syncs the job index and removes expired data. Must be used on the event loop.

    Attributes:
        is_indexed: whether the index has all jobs that had a record when the service started.
    """

    def __init__(
        self,
        settings: Settings,
        database: Database,
        watch: JobWatch,
        changes: Changes,
        bundles: Bundles,
        note: Callable[[str], None],
    ) -> None:
        self._settings = settings
        self._database = database
        self._watch = watch
        self._changes = changes
        self._bundles = bundles
        self._note = note
        self.is_indexed = False
        self._seen_ns = -1
        self._last_error = ""

    async def run(self) -> None:
        """Syncs the index and periodically removes expired data, until cancelled."""
        sweep_at = 0.0
        while True:
            try:
                self._database.check()
                if not self.is_indexed:
                    await self._sync_index(lambda: swept_ids(served_folder()), is_outside=False)
                await self._sync_local_jobs()
                self.is_indexed = True
                if time.monotonic() >= sweep_at:
                    sweep_at = time.monotonic() + min(SWEEP_S, max(1.0, self._settings.keep_s / 10))
                    await self._sweep()
            except (Refusal, OSError, MrcoreError) as error:  # the next round tries again
                if str(error) != self._last_error:
                    self._note(f"the list of jobs may be out of date: {error}")
                self._last_error = str(error)
            await asyncio.sleep(POLL_S)

    async def _sync_local_jobs(self) -> None:
        """Syncs the index with the jobs started outside the service, if their directory has changed."""
        changed_ns = 0
        with contextlib.suppress(FileNotFoundError):
            changed_ns = os.stat(jobs_folder()).st_mtime_ns
        if changed_ns != self._seen_ns:
            is_settled = time.time_ns() - changed_ns > 1e9  # until then, another change may get the same mtime
            await self._sync_index(lambda: record_ids(jobs_folder()), is_outside=True)
            self._seen_ns = changed_ns if is_settled else -1

    async def _sync_index(self, list_records: Callable[[], list[str]], *, is_outside: bool) -> None:
        """Adds index rows for new records, and removes the rows of finished jobs whose record is gone.

        Args:
            is_outside: whether the records are those of the jobs that ran outside the service, or those of its own.
        """
        where = "owner = ''" if is_outside else SUBMITTED

        def differences(db: sqlite3.Connection) -> tuple[list[str], list[str]]:
            unindexed = dict.fromkeys(list_records())
            rows = db.execute(f"SELECT id, state FROM jobs INDEXED BY jobs_to_search WHERE {where}")
            gone = [
                job_id for job_id, state in rows if unindexed.pop(job_id, 0) == 0 and state not in ("queued", RUNNING)
            ]
            return list(unindexed), gone

        new, gone = await self._database.read(differences)
        await self._forget([job_id for job_id in gone if job_by_id(job_id) is None], is_outside=is_outside)
        while new:  # the newest first
            batch = new[-BATCH:]
            new = new[:-BATCH]
            jobs = await asyncio.to_thread(
                _read_jobs, [job_id for job_id in batch if not self._watch.is_followed(job_id)]
            )
            ended = [job for job in jobs if job.state != RUNNING]
            await self._database.write(lambda db, ended=ended: _put_new(db, ended))  # type: ignore[misc]
            for job in jobs:
                if job.state == RUNNING:
                    self._watch.follow(job.id)
                elif self.is_indexed:
                    self._changes.publish_job(job)

    async def _forget(self, identities: list[str], *, is_outside: bool) -> None:
        rows = [(job_id,) for job_id in identities]
        if rows:
            await self._database.write(lambda db: db.executemany("DELETE FROM jobs WHERE id = ?", rows))
        for identity in identities:
            self._changes.publish_deletion(identity, is_outside=is_outside)

    async def _sweep(self) -> None:
        """Removes expired jobs, idempotency keys, sessions, audit entries, bundles and stale output owners."""
        old = await self._database.read(self._old_jobs)
        for start in range(0, len(old), BATCH):
            await self._forget(await asyncio.to_thread(_remove_records, old[start : start + BATCH]), is_outside=False)

        def forget(db: sqlite3.Connection) -> None:
            db.execute("DELETE FROM keys WHERE created < ?", (time_text(time.time() - KEYS_S),))
            db.execute("DELETE FROM sessions WHERE expires < ?", (time_text(),))
            db.execute("DELETE FROM audit WHERE number <= (SELECT max(number) FROM audit) - ?", (AUDIT_MAX,))

        await self._database.write(forget)
        age_s = max(BUNDLES_LEAST_S, self._settings.keep_s)  # so that a job in the history can be resumed
        unfinished = "SELECT 1 FROM jobs WHERE id = ? AND state != 'succeeded'"
        await self._database.read(
            lambda db: sweep_variables(
                self._database.folder, lambda identity: db.execute(unfinished, (identity,)).fetchone() is not None
            )
        )
        await asyncio.to_thread(self._bundles.sweep, age_s, await self._database.read(_needed_bundles))
        await asyncio.to_thread(service_owners().prune)

    def _old_jobs(self, db: sqlite3.Connection) -> list[str]:
        """Returns the IDs of finished service jobs that exceed the history's count or age limit."""
        since = time_text(max(0.0, time.time() - self._settings.keep_s))
        keep = self._settings.keep_jobs
        ended = f"SELECT id, ended FROM jobs INDEXED BY jobs_to_search WHERE {SUBMITTED} AND ended NOT NULL"
        rows = enumerate(db.execute(f"{ended} ORDER BY id DESC"))
        return [identity for number, (identity, end) in rows if number >= keep or end < since]


def _read_jobs(identities: list[str]) -> list[Job]:
    return [job_of(record) for record in map(job_by_id, identities) if record is not None]


def _put_new(db: sqlite3.Connection, jobs: list[Job]) -> None:
    for job in jobs:
        if db.execute("SELECT 1 FROM jobs WHERE id = ?", (job.id,)).fetchone() is None:
            put_job(db, job)


def _remove_records(identities: list[str]) -> list[str]:
    """Removes job records, and returns the IDs whose records are now gone."""
    return [job_id for job_id in identities if remove_record(served_folder(), job_id) or job_by_id(job_id) is None]


def _needed_bundles(db: sqlite3.Connection) -> set[str]:
    """Returns the bundles of queued and running jobs, and of streams that are running or can be resumed."""
    orders = [msgspec.json.decode(data, type=JobOrder) for (data,) in db.execute("SELECT job_order FROM queue")]
    records = [job_by_id(job_id) for (job_id,) in db.execute("SELECT id FROM jobs WHERE state = 'running'")]
    orders += [order for record in records if record is not None and (order := order_of(record)) is not None]
    return {order.submission.bundle or "" for order in orders} | bundles_of_streams()
