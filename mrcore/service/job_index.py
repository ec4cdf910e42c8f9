"""The table of all jobs, for paging and searching. Except for queued jobs, it can be rebuilt from job records."""

from __future__ import annotations

import sqlite3
from typing import Annotated

import msgspec

from mrcore.service.job_order import JobOrder
from mrcore.service.job_reading import queued_job
from mrcore.service.messages import Job, JobPage, Limit, State

_JOB = msgspec.json.Decoder(Job)
_Short = Annotated[str, msgspec.Meta(max_length=200)]
WORDS_MAX = 300  # characters of searchable text per job
SUBMITTED = "owner != ''"
"""The SQL condition that leaves out the jobs that ran outside the service."""


class JobFilter(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Which jobs to list.

    Attributes:
        owner: the name of a token, or ``me``.
        search: words that must all occur in the ID, name, verb, owner, output or first inputs.
        cursor: ``next`` of the previous page.
    """

    state: State | None = None
    owner: _Short | None = None
    verb: _Short | None = None
    search: _Short = ""
    limit: Limit = 100
    cursor: _Short | None = None


def put_job(db: sqlite3.Connection, job: Job) -> None:
    """Writes the row of a job."""
    words = " ".join([job.id, job.name, job.verb, job.owner, job.output or "", *job.inputs]).casefold()[:WORDS_MAX]
    # ``operators`` is live state and is not stored.
    fields = {name: value for name, value in msgspec.structs.asdict(job).items() if name != "operators"}
    row = job.id, job.state, job.owner, job.verb, words, job.ended, msgspec.json.encode(fields)
    db.execute("INSERT OR REPLACE INTO jobs VALUES (?, ?, ?, ?, ?, ?, ?)", row)


def drop_job(db: sqlite3.Connection, identity: str) -> None:
    """Removes a job from the ``jobs`` and ``queue`` tables."""
    for table in ("jobs", "queue"):
        db.execute(f"DELETE FROM {table} WHERE id = ?", (identity,))


def drop_damaged_rows(db: sqlite3.Connection) -> list[str]:
    """Removes rows with corrupt JSON, which SQLite does not detect. Returns the IDs of queued jobs that were lost.

    The rows of all other jobs are rebuilt from their records.
    """
    lost = []
    for identity in _damaged(db, "SELECT id, job FROM jobs", Job):
        db.execute("DELETE FROM jobs WHERE id = ?", (identity,))
    for identity in _damaged(db, "SELECT id, job_order FROM queue", JobOrder):
        drop_job(db, identity)
        lost.append(identity)
    for (data,) in db.execute("SELECT job_order FROM queue WHERE id NOT IN (SELECT id FROM jobs)").fetchall():
        put_job(db, queued_job(msgspec.json.decode(data, type=JobOrder)))
    return lost


def _damaged(db: sqlite3.Connection, query: str, kind: type[Job | JobOrder]) -> list[str]:
    """Returns the IDs of the rows whose JSON does not decode as ``kind``."""
    corrupt_ids = []
    decoder = msgspec.json.Decoder(kind)
    for job_id, data in db.execute(query):
        try:
            decoder.decode(data)
        except msgspec.MsgspecError, ValueError, TypeError:
            corrupt_ids.append(job_id)
    return corrupt_ids


def decode_job(data: bytes) -> Job:
    """Returns the job of a row."""
    return _JOB.decode(data)


def find_jobs(db: sqlite3.Connection, query: JobFilter, *, with_outside: bool) -> JobPage:
    """Returns a page of matching jobs, newest first. Counting the matches takes one pass over an index.

    Args:
        with_outside: whether to include the jobs that ran outside the service.
    """
    equal = {"state": query.state, "owner": query.owner, "verb": query.verb}
    conditions = [(f"{name} = ?", value) for name, value in equal.items() if value is not None]
    conditions += [("instr(words, ?)", word) for word in query.search.casefold().split()]
    where = " AND ".join(["1" if with_outside else SUBMITTED, *[text for text, _ in conditions]])
    values = [value for _, value in conditions]
    is_by_state_alone = with_outside and len(conditions) == (query.state is not None)
    table = "jobs" if is_by_state_alone else "jobs INDEXED BY jobs_to_search"
    (total,) = db.execute(f"SELECT count(*) FROM {table} WHERE {where}", values).fetchone()
    page = f"SELECT id FROM {table} WHERE {where} AND id < ? ORDER BY id DESC LIMIT ?"
    rows = db.execute(
        f"SELECT job FROM jobs WHERE id IN ({page}) ORDER BY id DESC",
        [*values, query.cursor or "~", query.limit + 1 if total else 0],
    ).fetchall()
    jobs = [decode_job(data) for (data,) in rows[: query.limit]]
    return JobPage(jobs, jobs[-1].id if len(rows) > query.limit else None, total)


def count_jobs(db: sqlite3.Connection, *, with_outside: bool) -> dict[str, int]:
    """Returns how many jobs have each state, with or without those that ran outside the service."""
    rows = "jobs" if with_outside else f"jobs INDEXED BY jobs_to_search WHERE {SUBMITTED}"
    return dict(db.execute(f"SELECT state, count(*) FROM {rows} GROUP BY state").fetchall())
