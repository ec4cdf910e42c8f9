"""Journals the pending commit of a job that writes only to object stores.

A resuming run that finds this record can finish the commit without running any task.
"""

from __future__ import annotations

import json
import os
from typing import Any

import msgspec

from mrcore.engine.spec import TaskResult
from mrcore.executors.job_events import TasksKept
from mrcore.runtime.results import JobResult, JobResults, readers_of
from mrcore.runtime.sinks.store_journal import Batch
from mrcore.runtime.skipped import Skipped

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.runtime.stages.stage_steps import StageSteps

_Part = tuple[int, str, int, int, str, str, tuple[str | None, ...]]  # task, URL, bytes, records, check, folder, types


class PendingCommit(msgspec.Struct, frozen=True, array_like=True):
    """The data needed to commit a job's outputs and build its results.

    Like a manifest, it is serialized with the json module, because names and rows may contain lone surrogates.
    """

    parts: dict[str, list[_Part]]  # keyed by each sink's upload prefix
    jobs: list[dict[str, Any]]  # jobs, counters and types have one entry per result
    counters: list[dict[str, int]]
    types: list[list[tuple[str | None, ...]]]
    skipped: tuple[int, tuple[dict[str, Any], ...]]
    report: str = ""  # the directory of the report, on the machine that has begun the commit


def record_commit(
    steps: StageSteps, jobs: list[dict[str, Any]], counters: list[dict[str, int]], skipped: Skipped
) -> None:
    """Journals the data that a later run needs to finish the commit, then releases any Dask or Ray workers."""
    if (journal := steps.execution.journal) is None:
        return
    parts = {
        sink.upload: [
            (part.task, part.output.decode(), part.bytes_out, part.records_out, part.check, part.folder, part.types)
            for part in sink.parts
        ]
        for sink in steps.execution.stores
    }
    types = [delivery.types for delivery in steps.deliveries.values()]
    pending = PendingCommit(parts, jobs, counters, types, skipped, os.fsdecode(steps.execution.report.path))
    journal.append(Batch(commit=json.dumps(msgspec.structs.astuple(pending)).encode()))
    journal.flush()
    steps.execution.leave_engine()


def find_commit(steps: StageSteps) -> PendingCommit | None:
    """Returns the commit that an earlier run has begun; None if the job has to run its steps."""
    sinks = steps.execution.stores
    try:
        pending = msgspec.convert(json.loads(sinks[0].journal.earlier.commit), PendingCommit)
    except ValueError, msgspec.ValidationError:
        return None
    # If the prefixes differ, an output has changed or has lost its uploaded work.
    return pending if [*pending.parts] == [sink.upload for sink in sinks] else None


def finish_commit(steps: StageSteps, pending: PendingCommit) -> JobResults:
    """Commits the recorded parts, and returns the job's results."""
    scope = steps.execution
    scope.begin_record(0)
    scope.control.say(
        TasksKept(0, 0, len({part[0] for parts in pending.parts.values() for part in parts}), has_work_left=False)
    )
    for sink in scope.stores:
        sink.parts = [
            TaskResult(task, url.encode(), 0, size, 0, records, check, types=types, folder=folder, uploaded=size)
            for task, url, size, records, check, folder, types in pending.parts[sink.upload]
        ]
    skipped = Skipped(*pending.skipped)
    if os.path.isdir(pending.report):
        scope.report.path = os.fsencode(pending.report)
    else:
        scope.report.publish(pending.jobs[0], skipped, scope.record_folder)
    # With a report sink, the single result has two sinks, and each needs the description and the counters.
    repeats = len(scope.stores) // len(pending.jobs)
    outputs = scope.commit(pending.jobs * repeats, pending.counters * repeats, skipped)
    totals = {name: sum(counters[name] for counters in pending.counters) for name in ("records_out", "bytes_out")}
    scope.done(pending.counters[0] | totals)
    steps.clock.lap("commit")
    return JobResults(
        JobResult(
            tuple(map(os.fsdecode, paths)),
            counters,
            steps.clock.seconds(),
            {"memory_peak": 0, "tmp_peak": 0},
            steps.sizing,
            readers_of(steps.graph.stages[end], types or [()] * len(paths))[: len(paths)],
            scope.id,
            skipped=skipped.rows,
            report=os.fsdecode(scope.report.path),
        )
        for end, paths, counters, types in zip(steps.graph.ends, outputs, pending.counters, pending.types, strict=False)
    )
