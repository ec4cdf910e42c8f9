"""Builds the API's description of a job from its history record. Fields of the wrong type count as missing."""

from __future__ import annotations

import itertools
import os
from datetime import datetime
from typing import Any, TypeVar

import msgspec

from mrcore.base.server_urls import server_kind
from mrcore.base.urls import is_url, without_secrets
from mrcore.service.job_order import JobOrder
from mrcore.service.messages import Job, JobDetail, PhaseCount, PlanStage, SlowRecord
from mrcore.service.times import time_of_record
from mrcore.storage.job_history.history_reader import RUNNING, StoredJob
from mrcore.storage.outputs.output_stamps import Stamp

T = TypeVar("T")

INPUTS_SHOWN = 5
TEXT_MAX = 2000
_CLOCK_SKEW_S = 0.02  # between a file server and this machine; less than the time that another job takes


def queued_job(order: JobOrder) -> Job:
    """Returns the summary of a queued job, which has no record yet."""
    job = order.submission
    return Job(
        id=order.id,
        state="queued",
        name=job.name or job.file or job.verb,
        verb=job.verb,
        owner=order.owner,
        priority=job.priority,
        inputs=job.inputs[:INPUTS_SHOWN],
        output=job.output,
        submitted=order.submitted,
        resumes=order.resumes,
    )


def queued_detail(order: JobOrder, job: Job) -> JobDetail:
    """Returns the full description of a queued job."""
    return JobDetail(**msgspec.structs.asdict(job), command=["mrcore", *order.words], submission=order.submission)


def order_of(record: StoredJob) -> JobOrder | None:
    """Returns the accepted submission in a job's record, or None if the job was not started by the service."""
    return field_of(record.about, "served", JobOrder, None)


def job_of(record: StoredJob) -> Job:
    """Returns the current summary of a job. Reads two small files."""
    state: Any = record.state
    about = record.about
    status = record.status()
    order = order_of(record)
    started = time_of_record(about.get("started"))
    job = _local_job(record, started) if order is None else queued_job(order)
    job.id = record.id
    job.state = state
    job.seconds = round(record.elapsed_s(state), 3)
    job.inputs = job.inputs or _paths(about)  # a job in Python may name its inputs itself
    job.started = None if status.get("waited") else started
    job.ended = None if state == RUNNING else time_of_record(status.get("ended")) or started or job.submitted
    job.error = field_of(status, "error", str, "")[:TEXT_MAX] or None
    job.input_bytes = field_of(about, "input_bytes", int, 0)
    job.bytes_in = field_of(status, "bytes_in", int, 0)
    job.failed_attempts = field_of(status, "failed", int, 0)
    job.phase = field_of(status, "phase", str, "")
    job.stage, job.stages = field_of(status, "stage", tuple[int, int], (0, 0))
    job.phases = _phases(status, job)
    if state == "crashed":
        job.error = "the job's process died: see its log, and resume the job"
    if state == RUNNING:
        job.workers = field_of(status, "workers", int, 0)
        job.status = field_of(status, "said", str, "")[:TEXT_MAX]
        job.operators = field_of(status, "operators", str, "")[:TEXT_MAX]
        if job.stage == 1 and 0 < job.bytes_in < job.input_bytes:
            job.eta_s = round((job.input_bytes - job.bytes_in) * job.seconds / job.bytes_in, 1)
        job.pending_reason = field_of(status, "waits", str, "")[:TEXT_MAX] or None
    return job


def detail_of(record: StoredJob) -> JobDetail:
    """Returns the full description of a job from its record."""
    job = job_of(record)
    about = record.about
    status = record.status()
    order = order_of(record)
    slow: list[Any] = field_of(status, "slow", list[tuple[str, str, int, float]], []) if job.state == RUNNING else []
    write_error = field_of(status, "history_error", str, "")
    return JobDetail(
        **msgspec.structs.asdict(job),
        command=field_of(about, "argv", list[str], []),
        submission=None if order is None else order.submission,
        plan=field_of(about, "plan", list[PlanStage], []),
        error_type=field_of(status, "error_type", str, ""),
        traceback=field_of(status, "traceback", str, ""),
        counters=field_of(status, "counters", dict[str, int], {}),
        translation=field_of(status, "translation", dict[str, int], {}),
        slow_records=[SlowRecord(*entry) for entry in slow],
        damage=[*record.damage, *([f"the record is incomplete: {write_error}"] if write_error else [])],
    )


def output_of(record: StoredJob) -> str | None:
    """Returns the absolute path or the URL of a job's output, or None if it has none."""
    about = record.about
    # If a submitted job's output was already complete, the job was never planned, so only its arguments name it.
    output_option = option_of(record, "--output")
    if server_kind(output_option):  # a topic or database, for which the record has no path
        return output_option
    output = field_of(about, "output", str, output_option if "cwd" not in about else None)
    if output is None or output.startswith("cluster:") or is_url(output):
        return output
    return os.path.join(field_of(about, "cwd", str, "/"), output).rstrip("/") or "/"


def option_of(record: StoredJob, flag: str) -> str | None:
    """Returns the value of an option in the command of a submitted job; None without it, or for any other job."""
    words: list[str] = field_of(record.about, "argv", list[str], []) if "served" in record.about else []
    options = itertools.takewhile(lambda word: word != "--", words)  # the rest are arguments of the user's code
    return next((word.removeprefix(f"{flag}=") for word in options if word.startswith(f"{flag}=")), None)


def is_output_replaced(record: StoredJob, current: Stamp) -> bool:
    """Returns whether the output that has the stamp ``current`` is not the one that a successful job wrote."""
    status = record.status()
    if (stamp := field_of(status, "output_stamp", Stamp, None)) is not None:
        return not stamp.matches(current)
    # Releases up to 0.13.0 recorded no stamp, but a job writes its output before it ends. An object has no time here.
    ended = time_of_record(status.get("ended"))
    return ended is not None and current.mtime_ns / 1e9 > datetime.fromisoformat(ended).timestamp() + _CLOCK_SKEW_S


def replaced_message(record: StoredJob, path: str, subject: str = "output") -> str:
    """Returns the error for a job whose output or report was replaced. It names no later job, which may be private."""
    return f"the {subject} of job {record.id} was replaced or changed after the job ended: {path}: run the job again"


def _local_job(record: StoredJob, started: str | None) -> Job:
    """Returns the base summary of a job that was started on this machine without the service."""
    about = record.about
    verb = field_of(about, "verb", str, "")[:TEXT_MAX]
    return Job(
        id=record.id,
        state="running",
        name=field_of(about, "name", str, "")[:TEXT_MAX] or verb or "?",
        verb=verb,
        output=field_of(about, "output", str, None),
        submitted=started or "1970-01-01T00:00:00.000Z",
    )


def _paths(about: dict[str, Any]) -> list[str]:
    """Returns the first few input paths without secrets. Records before version 4 contain signed URLs."""
    return [without_secrets(path) for path in field_of(about, "paths", list[str], [])[:INPUTS_SHOWN]]


def _phases(status: dict[str, Any], job: Job) -> list[PhaseCount]:
    """Returns the finished tasks, total tasks and percentage of each phase in a job's status record."""
    phases = []
    for name, (done, tasks) in field_of(status, "tasks", dict[str, tuple[int, int]], {}).items():
        share = min(1.0, done / tasks) if tasks > 0 else 1.0
        # Tasks that read the input report finer progress.
        if name == job.phase and job.stage == 1 and job.state == RUNNING:
            share = min(1.0, max(share, field_of(status, "share", float, 0.0)))
        phases.append(PhaseCount(name, min(done, tasks), tasks, round(100 * share, 1)))
    return phases


def field_of(fields: dict[str, Any], name: str, kind: Any, default: T) -> Any | T:
    """Returns a field converted to ``kind``, or ``default`` if it is missing or has another type."""
    try:
        return msgspec.convert(fields[name], kind)
    except KeyError, msgspec.ValidationError:
        return default
