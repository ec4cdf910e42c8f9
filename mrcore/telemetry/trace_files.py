"""Makes the trace of a job from its record, piece by piece. Cost: one pass over the events, and no memory for each.

The job may still run, or may have crashed. Its attempts without an end then last until now, or until its last event.
"""

from __future__ import annotations

import itertools
from datetime import datetime

from mrcore.storage.job_history.history_reader import RUNNING
from mrcore.storage.job_history.history_timeline import Timeline, count_in, text_in
from mrcore.telemetry.chrome import encode_chrome
from mrcore.telemetry.otlp_json import JsonRequests
from mrcore.telemetry.perfetto import encode_perfetto
from mrcore.telemetry.spans import SpanTree, origin_of
from mrcore.telemetry.stamped_log import StampedLog
from mrcore.telemetry.tracks import Tracks

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from typing import Any, TypeVar

    from mrcore.storage.job_history.history_reader import Event, StoredJob
    from mrcore.telemetry.sampling import Task
    from mrcore.telemetry.tracks import Mark

    T = TypeVar("T")

BATCH = 500  # marks, tasks or lines of a piece


def trace_file(job: StoredJob, form: str, stamp_text: Callable[[int], str]) -> Iterator[bytes]:
    """Yields the pieces of a trace.

    Args:
        form: ``chrome``, ``perfetto``, ``otlp`` or ``log``.
        stamp_text: writes a stamp as lines of logs have it.
    """
    if form == "otlp":
        return _otlp(job)
    if form == "log":
        log = StampedLog(job, stamp_text)
        return ("".join(lines).encode() for lines in _batches(job.events(), Timeline(log), log.lines))
    title = text_in(f"{job.summary().what} {job.id}")
    marks = _marks(job, Tracks(job.id, stamp_text))
    return encode_chrome(job.id, title, marks) if form == "chrome" else encode_perfetto(title, marks)


def _batches(events: Iterable[Event], timeline: Timeline, made: list[T]) -> Iterator[list[T]]:
    """Gives events to a timeline, and yields what its reader adds to ``made``."""
    for event in events:
        timeline.take(*event)
        if len(made) >= BATCH:
            yield made[:]
            made.clear()
    yield made[:]
    made.clear()


def _marks(job: StoredJob, tracks: Tracks) -> Iterator[list[Mark]]:
    timeline = Timeline(tracks)
    yield from _batches(job.events(), timeline, tracks.marks)
    timeline.finish(_now_ns(job) if job.state == RUNNING else 0, RUNNING)
    tracks.add_stages(timeline.stages.values())
    yield tracks.marks


def _otlp(job: StoredJob) -> Iterator[bytes]:
    events = job.events()
    tasks = list["Task"]()
    first = list(itertools.islice(events, 1))
    origin = origin_of(job.id, first[0].fields if first and first[0].name == "trace" else _without_event(job))
    tree = SpanTree(job.id, origin, tasks.append)
    requests = JsonRequests(origin)

    def pieces(some: list[Task]) -> Iterator[bytes]:
        if some:
            yield requests.encode_spans([span for task in some for span in tree.task_spans(task)]) + b","

    yield requests.head
    for some in _batches(itertools.chain(first, events), tree.timeline, tasks):
        yield from pieces(some)
    state = job.state
    status = job.status()
    t_ns = _now_ns(job) if state == RUNNING else count_in(status.get("t"))
    last = tree.finish(t_ns, state, text_in(status.get("error")))
    for start in range(0, len(tasks), BATCH):
        yield from pieces(tasks[start : start + BATCH])
    yield requests.encode_spans(last) + requests.tail + b"\n"


def _without_event(job: StoredJob) -> dict[str, Any]:
    """Returns what stands for the event ``trace``: the record is older than version 3, or the job never began."""
    try:
        unix_ms = round(datetime.fromisoformat(text_in(job.about.get("started"))).timestamp() * 1000)
    except (ValueError, OverflowError):
        unix_ms = 0
    return {name: job.about.get(name) for name in ("verb", "name", "pid")} | {"unix_ns": unix_ms * 1_000_000}


def _now_ns(job: StoredJob) -> int:
    return int(job.elapsed_s(RUNNING) * 1e9)
