"""The spans of a job, as a tree (Sigelman et al., "Dapper, a Large-Scale Distributed Systems Tracing Infrastructure").

::

    mrcore.job > mrcore.stage > mrcore.task > mrcore.attempt > mrcore.stage_input, .fetch, .run, .sync, .publish

IDs are deterministic. A span's ID is the XXH3-64 of the job's ID, a slash and the span's name in the job. So a worker
can compute the ID of its attempt, and a record gives the same spans each time it is read. A resumed job has a new ID,
and so a new trace.

================  ==============================================  ===============================================
span              covers                                          attributes, after ``mrcore.``
================  ==============================================  ===============================================
job               from the end of planning to publication         job.id, job.verb, job.name, job.outcome,
                                                                  tasks_left_out
stage             its first attempt to its last                   phase, operators, step, step.repeat, tasks,
                                                                  tasks_left_out
task              until an attempt is committed and none runs     phase, task.number
attempt           its start to its end, as the driver sees them   attempt.name, attempt.number, attempt.outcome,
                                                                  attempt.speculative, phase, worker, bytes_in,
                                                                  bytes_out, records_in, records_out
stage_input       sending the driver's files to the worker
fetch             fetching from one worker; 60 for each attempt   holder, bytes_in, hedged
                  at most
run               running the task
sync, publish     syncing its output, and moving it to the
                  driver's directory
================  ==============================================  ===============================================

Jobs and attempts also have ``host.name`` and ``process.pid``. Unsuccessful jobs, attempts and fetches have the status
of an error, and ``error.type``. Concurrent attempts of a task are linked, and a recomputed task gets a second span.
Messages of ``ctx.log`` and ``ctx.status`` become events of up to 256 characters.
"""

from __future__ import annotations

from xxhash import xxh3_64_hexdigest, xxh3_128_hexdigest

from mrcore.base.tuples import NamedTuple
from mrcore.storage.job_history.history_timeline import NUMBERS, RUNNING, TIME_MAX, UNKNOWN, Timeline, count_in, text_in
from mrcore.telemetry.sampling import TaskSampler

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence
    from typing import Any

    from mrcore.storage.job_history.history_timeline import Attempt
    from mrcore.telemetry.sampling import Task

Attributes = dict[str, str | int]
ERROR_LETTERS = 1024
# All other outcomes have the status of an error.
_NON_ERROR_OUTCOMES = ("committed", "discarded", "succeeded", "detached", RUNNING)
_NUMBERS = tuple([(name, f"mrcore.{name}") for name in NUMBERS])


class Span(NamedTuple):
    """A span. Ids are hexadecimal, and times are nanoseconds since the job began.

    Attributes:
        parent: the ID of the parent span, or empty for none.
        error: the message of its error status, or empty for no status.
        links: the span IDs of concurrent attempts of the same task.
        notes: time, kind and text.
    """

    name: str
    id: str
    parent: str
    start_ns: int
    end_ns: int
    attributes: Attributes
    error: str = ""
    links: Sequence[str] = ()
    notes: Sequence[tuple[int, str, str]] = ()


class Origin(NamedTuple):
    """The trace context that all spans of a job share.

    Attributes:
        trace: the trace ID.
        parent: the ID of the job span's parent, or empty for none.
        unix_ns: when the job began.
        resource: the attributes of the OpenTelemetry resource that produced the spans.
        about: the attributes of the job's own span.
    """

    trace: str
    parent: str
    unix_ns: int
    resource: Attributes
    about: Attributes


def origin_of(job: str, fields: Mapping[str, Any]) -> Origin:
    """Returns a job's trace context from the fields of its ``trace`` event."""
    raw_resource = fields.get("resource")
    resource: Attributes = {"service.name": "mrcore"}
    resource |= {
        text_in(key): text_in(value) for key, value in (raw_resource.items() if isinstance(raw_resource, dict) else ())
    }
    job_attributes: Attributes = {
        "mrcore.job.id": job,
        "mrcore.job.verb": text_in(fields.get("verb")),
        "mrcore.job.name": text_in(fields.get("name")),
        "host.name": text_in(fields.get("host")),
        "process.pid": count_in(fields.get("pid")),
    }
    return Origin(
        _id_in(fields.get("trace"), 32) or xxh3_128_hexdigest(job.encode()),
        _id_in(fields.get("parent"), 16),
        count_in(fields.get("unix_ns")) % TIME_MAX,
        resource,
        {key: value for key, value in job_attributes.items() if value},
    )


def _id_in(value: object, digits: int) -> str:
    """Returns ``value`` if it is a lower-case hexadecimal ID of the given length, otherwise ""."""
    return value if isinstance(value, str) and len(value) == digits and not value.strip("0123456789abcdef") else ""


class SpanTree:
    """Builds the spans of one job from the events that the caller feeds to ``timeline``.

    Args:
        job: the job's ID.
        take: called with each sampled task as it ends. Any thread may pass these tasks to :meth:`task_spans`.
    """

    def __init__(self, job: str, origin: Origin, take: Callable[[Task], None]) -> None:
        self._job = job
        self.origin = origin
        self._sampler = TaskSampler(take)
        self.timeline = Timeline(self._sampler)
        self._host = origin.about.get("host.name", "")
        self._pid = origin.about.get("process.pid", 0)

    def _id(self, name: str) -> str:
        return xxh3_64_hexdigest(f"{self._job}/{name}".encode())

    def finish(self, t_ns: int, outcome: str, error: str) -> list[Span]:
        """Emits the remaining tasks, and returns the spans of the stages and of the job.

        The arguments describe how the job ended. They are ignored if the timeline has seen an end event.
        """
        timeline = self.timeline
        left_out = self._sampler.left_out
        if ending := timeline.ending:
            t_ns = 0
            outcome = text_in(ending.get("outcome"))
            error = text_in(ending.get("error"))
        timeline.finish(t_ns, RUNNING if outcome == RUNNING else UNKNOWN)
        self._sampler.finish()
        job_span_id = self._id("")
        spans = []
        for stage in timeline.stages.values():
            attributes: Attributes = {
                "mrcore.phase": stage.name,
                "mrcore.step": stage.step,
                "mrcore.step.repeat": stage.repeat,
                "mrcore.tasks": stage.tasks,
                "mrcore.tasks_left_out": left_out.get(stage.key, 0),
            }
            if stage.operators:
                attributes["mrcore.operators"] = stage.operators
            spans.append(
                Span("mrcore.stage", self._id(stage.key), job_span_id, stage.start_ns, stage.end_ns, attributes)
            )
        attributes = {"mrcore.job.outcome": outcome, "mrcore.tasks_left_out": sum(left_out.values())}
        attributes |= self.origin.about
        error = _status(attributes, outcome or UNKNOWN, error, ending)
        return [*spans, Span("mrcore.job", job_span_id, self.origin.parent, 0, timeline.last_ns, attributes, error)]

    def task_spans(self, task: Task) -> list[Span]:
        """Returns the span of a task, followed by all its descendants."""
        # A task whose output was lost gets a second span, so the ID is derived from the span's first attempt.
        first = task.attempts[0]
        task_span_id = self._id(f"{first.key}/task")
        stage = first.stage
        attributes: Attributes = {"mrcore.phase": stage.name, "mrcore.task.number": first.task}
        error = "no attempt was committed" if task.has_failed and not task.is_committed else ""
        spans = [Span("mrcore.task", task_span_id, self._id(stage.key), first.start_ns, task.end_ns, attributes, error)]
        for attempt in task.attempts:
            spans.append(span := self._attempt(attempt, task, task_span_id))
            for name, start_ns, end_ns in attempt.parts():
                spans.append(Span(f"mrcore.{name}", self._id(f"{attempt.key}/{name}"), span.id, start_ns, end_ns, {}))
            if "fetches" in attempt.ending:
                spans += self._fetches(attempt, span.id)
        return spans

    def _attempt(self, attempt: Attempt, task: Task, parent: str) -> Span:
        ending = attempt.ending
        attributes: Attributes = {
            "mrcore.phase": attempt.stage.name,
            "mrcore.attempt.name": attempt.key,
            "mrcore.attempt.number": attempt.number,
            "mrcore.attempt.speculative": attempt.speculative,
            "mrcore.attempt.outcome": attempt.outcome,
            "mrcore.worker": attempt.worker,
            "host.name": attempt.host or self._host,
        }
        if pid := count_in(ending.get("pid")) or (attempt.pid if attempt.worker else self._pid):
            attributes["process.pid"] = pid
        for name, key in _NUMBERS:
            if name in ending:
                attributes[key] = count_in(ending[name])
        error = _status(attributes, attempt.outcome, ending.get("error"), ending)
        links = self._concurrent_span_ids(attempt, task) if len(task.attempts) > 1 else ()
        notes = [note[1:] for note in task.notes if note[0] is attempt] if task.notes else ()
        span_id = self._id(attempt.key)
        return Span(
            "mrcore.attempt", span_id, parent, attempt.start_ns, attempt.end_ns, attributes, error, links, notes
        )

    def _concurrent_span_ids(self, attempt: Attempt, task: Task) -> list[str]:
        """Returns the span IDs of the task's other attempts that overlapped ``attempt`` in time."""
        overlapping = [
            sibling
            for sibling in task.attempts
            if sibling.start_ns < attempt.end_ns and attempt.start_ns < sibling.end_ns
        ]
        return [self._id(sibling.key) for sibling in overlapping if sibling is not attempt]

    def _fetches(self, attempt: Attempt, parent: str) -> Iterator[Span]:
        """Yields a span for each of the attempt's fetches from a worker."""
        for holder, start_ns, end_ns, size, is_hedged, error in attempt.fetches():
            attributes: Attributes = {"mrcore.holder": holder, "mrcore.bytes_in": size, "mrcore.hedged": is_hedged}
            if error:
                attributes["error.type"] = error
            span_id = self._id(f"{attempt.key}/fetch/{holder}")
            yield Span("mrcore.fetch", span_id, parent, start_ns, end_ns, attributes, error)


def _status(attributes: Attributes, outcome: str, error: object, ending: Mapping[str, Any]) -> str:
    """Returns a span's error message and sets ``error.type``, or returns "" if the outcome is not an error."""
    if outcome in _NON_ERROR_OUTCOMES:
        return ""
    attributes["error.type"] = text_in(ending.get("error_type")) or outcome
    return text_in(error)[:ERROR_LETTERS] or outcome
