"""Makes what the API says of a job from its record. What has another form there than it should counts as missing."""

from __future__ import annotations

import os
from typing import Any, TypeVar

import msgspec

from mrcore.base.server_urls import server_kind
from mrcore.base.urls import is_url, without_secrets
from mrcore.service.job_order import JobOrder
from mrcore.service.messages import Job, JobDetail, PhaseCount, PlanStage, SlowRecord
from mrcore.service.times import time_of_record
from mrcore.storage.job_history.history_reader import RUNNING, StoredJob

T = TypeVar("T")

INPUTS_TOLD = 5
TEXT_MAX = 2000


def queued_job(order: JobOrder) -> Job:
    """Returns a job that has no record yet."""
    job = order.submission
    return Job(
        id=order.id,
        state="queued",
        name=job.name or job.file or job.verb,
        verb=job.verb,
        owner=order.owner,
        priority=job.priority,
        inputs=job.inputs[:INPUTS_TOLD],
        output=job.output,
        submitted=order.submitted,
        resumes=order.resumes,
    )


def queued_detail(order: JobOrder, job: Job) -> JobDetail:
    """Returns all about such a job."""
    return JobDetail(**msgspec.structs.asdict(job), command=["mrcore", *order.words], submission=order.submission)


def order_of(record: StoredJob) -> JobOrder | None:
    """Returns how the service has accepted a job; None if it was started on this machine."""
    return _field(record.about, "served", JobOrder, None)


def job_of(record: StoredJob) -> Job:
    """Returns a job as of now. Cost: it reads two small files."""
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
    job.error = _field(status, "error", str, "")[:TEXT_MAX] or None
    job.input_bytes = _field(about, "input_bytes", int, 0)
    job.bytes_in = _field(status, "bytes_in", int, 0)
    job.failed_attempts = _field(status, "failed", int, 0)
    job.phase = _field(status, "phase", str, "")
    job.stage, job.stages = _field(status, "stage", tuple[int, int], (0, 0))
    job.phases = _phases(status, job)
    if state == "crashed":
        job.error = "its process died: see its log, and resume it"
    if state == RUNNING:
        job.workers = _field(status, "workers", int, 0)
        job.status = _field(status, "said", str, "")[:TEXT_MAX]
        job.operators = _field(status, "operators", str, "")[:TEXT_MAX]
        if job.stage == 1 and 0 < job.bytes_in < job.input_bytes:
            job.eta_s = round((job.input_bytes - job.bytes_in) * job.seconds / job.bytes_in, 1)
        job.pending_reason = _field(status, "waits", str, "")[:TEXT_MAX] or None
    return job


def detail_of(record: StoredJob) -> JobDetail:
    """Returns all that a record says of its job as a whole."""
    job = job_of(record)
    about = record.about
    status = record.status()
    order = order_of(record)
    slow: list[Any] = _field(status, "slow", list[tuple[str, str, int, float]], []) if job.state == RUNNING else []
    unwritten = _field(status, "history_error", str, "")
    return JobDetail(
        **msgspec.structs.asdict(job),
        command=_field(about, "argv", list[str], []),
        submission=None if order is None else order.submission,
        plan=_field(about, "plan", list[PlanStage], []),
        error_type=_field(status, "error_type", str, ""),
        traceback=_field(status, "traceback", str, ""),
        counters=_field(status, "counters", dict[str, int], {}),
        translation=_field(status, "translation", dict[str, int], {}),
        slow_records=[SlowRecord(*one) for one in slow],
        damage=[*record.damage, *([f"the record is incomplete: {unwritten}"] if unwritten else [])],
    )


def output_of(record: StoredJob) -> str | None:
    """Returns the whole path or the URL of a job's output; None if it has none."""
    about = record.about
    # A job of the service whose output was complete has not been planned, so only its words say where that is.
    words: list[str] = _field(about, "argv", list[str], []) if "served" in about else []
    named = next((word.removeprefix("--output=") for word in words if word.startswith("--output=")), None)
    if server_kind(named):  # which is no path, so the job's own record has none
        return named
    output = _field(about, "output", str, named if "cwd" not in about else None)
    if output is None or output.startswith("cluster:") or is_url(output):
        return output
    return os.path.join(_field(about, "cwd", str, "/"), output).rstrip("/") or "/"


def _local_job(record: StoredJob, started: str | None) -> Job:
    about = record.about
    verb = _field(about, "verb", str, "")[:TEXT_MAX]
    return Job(
        id=record.id,
        state="running",
        name=_field(about, "name", str, "")[:TEXT_MAX] or verb or "?",
        verb=verb,
        output=_field(about, "output", str, None),
        submitted=started or "1970-01-01T00:00:00.000Z",
    )


def _paths(about: dict[str, Any]) -> list[str]:
    """Returns the first inputs. Records before version 4 have URLs with their signatures."""
    return [without_secrets(path) for path in _field(about, "paths", list[str], [])[:INPUTS_TOLD]]


def _phases(status: dict[str, Any], job: Job) -> list[PhaseCount]:
    phases = []
    for name, (done, tasks) in _field(status, "tasks", dict[str, tuple[int, int]], {}).items():
        share = min(1.0, done / tasks) if tasks > 0 else 1.0
        if name == job.phase and job.stage == 1 and job.state == RUNNING:  # tasks that read the input say how far
            share = min(1.0, max(share, _field(status, "share", float, 0.0)))
        phases.append(PhaseCount(name, min(done, tasks), tasks, round(100 * share, 1)))
    return phases


def _field(found: dict[str, Any], name: str, kind: Any, default: T) -> Any | T:
    try:
        return msgspec.convert(found[name], kind)
    except (KeyError, msgspec.ValidationError):
        return default
