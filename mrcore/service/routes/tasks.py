"""Routes for the details of a job: stages, tasks, attempts, workers, counters, errors, events, usage and timeline."""

from __future__ import annotations

import contextlib
from typing import Annotated, Any

import msgspec

from mrcore.service.attempt_table import AttemptTable
from mrcore.service.event_tail import EventTail
from mrcore.service.messages import EventPage, Limit
from mrcore.service.operations import API, Call, Operation
from mrcore.service.task_messages import (
    AttemptFilter,
    AttemptPage,
    Errors,
    Stages,
    TaskPage,
    Timeline,
    Usage,
    Window,
    Workers,
)
from mrcore.storage.job_history.history_reader import StoredJob
from mrcore.storage.job_history.history_served import DRIVER
from mrcore.storage.job_history.history_timeline import count_in

STAGES_MAX = 200
WORKERS_MAX = 1000


class Counters(msgspec.Struct):
    """The counters of a job that has succeeded. Each task counts once, regardless of retries."""

    counters: dict[str, int]


class EventRange(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Which events to list.

    Attributes:
        after: ``next`` of the previous page.
    """

    after: Annotated[int, msgspec.Meta(ge=0, le=1 << 40)] = 0
    limit: Limit = 1000


def record_of(call: Call) -> StoredJob:
    """Returns the record of the requested job, or an empty placeholder if the job is still queued."""
    return call.service.jobs.record(call.path["id"]) or StoredJob("", b"/dev/null")


async def table_of(call: Call) -> AttemptTable:
    """Returns the attempt table of the requested job."""
    return await call.service.tables.of(record_of(call))


async def list_stages(call: Call) -> Stages:
    """Lists the stages of a job, with the sizes of their partitions."""
    from mrcore.service.attempt_queries import stage_of  # lazy: only the dashboard needs numpy

    table = await table_of(call)
    return Stages([stage_of(table, stage) for stage in table.stages[-STAGES_MAX:]], len(table.stages), table.read)


async def list_tasks(call: Call, query: AttemptFilter) -> TaskPage:
    """Lists the tasks of a job. With ``sort=-seconds``, the slowest come first, with the likely causes."""
    from mrcore.service.attempt_queries import attempts_of, find_rows

    table = await table_of(call)
    rows, cursor, total = find_rows(table, query, tasks=True)
    return TaskPage(attempts_of(table, rows), cursor, total, table.read)


async def list_attempts(call: Call, query: AttemptFilter) -> AttemptPage:
    """Lists the attempts of a job."""
    from mrcore.service.attempt_queries import attempts_of, find_rows

    table = await table_of(call)
    rows, cursor, total = find_rows(table, query, tasks=False)
    return AttemptPage(attempts_of(table, rows), cursor, total, table.read)


async def show_timeline(call: Call, query: Window) -> Timeline:
    """Shows which worker ran what, and when."""
    from mrcore.service.attempt_queries import timeline_of

    return timeline_of(await table_of(call), query)


async def show_usage(call: Call) -> Usage:
    """Shows how much processor time and memory a job has used over time."""
    from mrcore.service.attempt_queries import samples_of

    table = await table_of(call)
    limit = count_in(record_of(call).about.get("memory"))
    cpu_s, peak = [max([sample[field] for sample in table.usage], default=0) for field in (1, 2)]
    return Usage(samples_of(table), cpu_s, int(peak), limit, table.read)


async def list_job_workers(call: Call) -> Workers:
    """Lists the first 1,000 workers of a job."""
    record = record_of(call)
    table = await table_of(call)
    workers = [
        msgspec.structs.replace(worker, log_bytes=record.log_size(worker.name))
        for worker in table.workers[:WORKERS_MAX]
    ]
    return Workers(workers, record.log_size(DRIVER), table.read)


async def show_counters(call: Call) -> Counters:
    """Shows the counters of a job."""
    return Counters(call.service.jobs.detail(call.path["id"]).counters)


async def list_errors(call: Call) -> Errors:
    """Lists the errors of a job, with the traceback of the user's function."""
    job = call.service.jobs.detail(call.path["id"])
    table = await table_of(call)
    return Errors(job.error, job.traceback, sorted(table.errors.values(), key=lambda error: -error.count), table.read)


async def list_events(call: Call, query: EventRange) -> EventPage:
    """Lists the recorded events of a job."""
    tail = EventTail(record_of(call), query.after)
    events = list[dict[str, Any]]()
    for offset, line in tail.read(query.limit * 512):
        if len(events) == query.limit:
            return EventPage(events, offset, True)
        with contextlib.suppress(msgspec.MsgspecError, ValueError, RecursionError):  # skip a corrupt line
            events.append(msgspec.json.decode(line, type=dict[str, Any]))
    return EventPage(events, tail.offset, not tail.is_at_end)


OPERATIONS = tuple(
    Operation("GET", f"{API}/jobs/{{id}}/{name}", "viewer", run)
    for name, run in (
        ("stages", list_stages),
        ("tasks", list_tasks),
        ("attempts", list_attempts),
        ("timeline", show_timeline),
        ("workers", list_job_workers),
        ("counters", show_counters),
        ("errors", list_errors),
        ("events", list_events),
        ("usage", show_usage),
    )
)
