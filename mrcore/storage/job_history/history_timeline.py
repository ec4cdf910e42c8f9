"""Parses the events of a job's history, and reports stages, workers and attempts to a reader.

Traces of running and finished jobs, and :mod:`mrcore.storage.job_history.history_replay`, share this parser, so they
cannot disagree. It keeps only the running attempts: each reader stores what it needs. It validates every field
(``docs/reference/formats/history.md``), and the times that it reports never decrease.
"""

from __future__ import annotations

from collections import OrderedDict

from mrcore.base.ids import parse_step, step_name
from mrcore.errors import plain_text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping
    from typing import Any

OPEN_MAX = 1 << 16
"""The maximum number of open attempts. Beyond it, the oldest one is ended as ``unknown``."""
TIME_MAX = 1 << 62
NUMBERS = ("bytes_in", "bytes_out", "records_in", "records_out")
PARTS = ("stage_input", "run", "sync", "publish")
COMMITTED = "committed"
UNKNOWN = "unknown"
RUNNING = "running"


class Stage:
    """A stage of a step.

    Attributes:
        key: its name, such as ``p0.1``, which is the prefix of its attempts' names.
        name: its display name, such as ``map``; empty if no event has reported it.
        operators: what its tasks do, such as ``read_csv, filter``; empty in records before version 4.
        repeat: how often its step was run before.
    """

    __slots__ = ("end_ns", "key", "name", "number", "operators", "repeat", "start_ns", "step", "tasks")

    def __init__(self, step: int, repeat: int, number: int, t_ns: int) -> None:
        self.step = step
        self.repeat = repeat
        self.number = number
        self.key = f"{step_name(step, repeat)}.{number}"
        self.name = ""
        self.tasks = 0
        self.operators = ""
        self.start_ns = t_ns
        self.end_ns = t_ns

    def label(self, task: int) -> str:
        """Returns the display name of one of the stage's tasks, such as ``map 3``."""
        name = f"{self.name or f'stage {self.number} task'} {task}" + (f" of step {self.step}" if self.step else "")
        return f"{name}, repeat {self.repeat}" if self.repeat else name


class Attempt:
    """One execution of one task.

    Attributes:
        key: its name, as in the events.
        pid, host: the process ID and host of its worker; 0 and empty if no event has reported them.
        stamp: the hybrid clock timestamp of its start, or 0 if unknown.
        ending: the unvalidated fields of its end event; empty if it has none.
    """

    __slots__ = (
        "end_ns", "ending", "host", "key", "number", "outcome", "pid", "speculative", "stage", "stamp", "start_ns",
        "task", "worker",
    )  # fmt: skip

    def __init__(self, key: str, stage: Stage, task: int, number: int, t_ns: int) -> None:
        self.key = key
        self.stage = stage
        self.task = task
        self.number = number
        self.start_ns = t_ns
        self.end_ns = t_ns
        self.worker = ""
        self.host = ""
        self.pid = 0
        self.stamp = 0
        self.speculative = False
        self.outcome = RUNNING
        self.ending: Mapping[str, Any] = {}

    def parts(self) -> Iterator[tuple[str, int, int]]:
        """Yields the name, start and end of each timed span, clamped to lie within the attempt without overlapping."""
        spans = self.ending.get("spans")
        span_end_ns = self.start_ns
        for span in spans if isinstance(spans, list | tuple) else ():
            match span:
                case (str(name), int(start), int(end)) if name in PARTS:
                    span_start_ns = min(max(span_end_ns, self.start_ns + start), self.end_ns)
                    span_end_ns = min(max(span_start_ns, self.start_ns + end), self.end_ns)
                    yield name, span_start_ns, span_end_ns

    def fetches(self) -> Iterator[tuple[str, int, int, int, bool, str]]:
        """Yields each of the attempt's fetches of remote input as (source, start, end, bytes, is_hedged, error).

        Times are nanoseconds since the job began, clamped to the attempt. See
        :data:`mrcore.wire.cluster_fields.Fetches`.
        """
        fetches = self.ending.get("fetches")
        for fetch in fetches if isinstance(fetches, list | tuple) else ():
            match fetch:
                case (str(holder), int(start), int(end), int(size), bool(is_hedged), str(error)):
                    fetch_start_ns = min(self.start_ns + max(0, start), self.end_ns)
                    fetch_end_ns = min(max(fetch_start_ns, self.start_ns + end), self.end_ns)
                    yield text_in(holder), fetch_start_ns, fetch_end_ns, count_in(size), is_hedged, text_in(error)


class TimelineReader:
    """The callbacks of a :class:`Timeline`. By default they do nothing."""

    def on_stage(self, stage: Stage) -> None:
        """Called when a stage starts."""

    def on_worker(self, worker: str) -> None:
        """Called when a worker joins the job."""

    def on_worker_end(self, t_ns: int, worker: str, how: str, stamp: int) -> None:
        """Called when a worker has ended."""

    def on_start(self, attempt: Attempt) -> None:
        """Called when an attempt starts."""

    def on_end(self, attempt: Attempt) -> None:
        """Called when an attempt ends, or is still open after the last event. The attempt no longer changes."""

    def on_late_commit(self, task: str) -> None:
        """Called when an attempt that had already ended commits its task, as happens when results are verified."""

    def on_note(self, t_ns: int, attempt: Attempt | None, kind: str, text: str, stamp: int) -> None:
        """Called when a user function logs a message. ``attempt`` is None if the attempt is not running."""

    def on_late_note(self, t_ns: int, key: str, kind: str, text: str, stamp: int) -> None:
        """Called when a message arrives for an attempt that is not running."""
        self.on_note(t_ns, None, kind, text, stamp)


class Timeline:
    """Matches the start and end events of attempts, and calls a :class:`TimelineReader`.

    Attributes:
        stages: the stages by key, in the order in which they began.
        trace, ending: the unvalidated fields of the events ``trace`` and ``ended``; empty until these occur.
        workers: process ID and host, by name.
        last_ns: the time of the last event.
    """

    def __init__(self, reader: TimelineReader) -> None:
        self._reader = reader
        self.stages: dict[str, Stage] = {}
        self.trace: Mapping[str, Any] = {}
        self.ending: Mapping[str, Any] = {}
        self.workers: dict[str, tuple[int, str]] = {}
        self.last_ns = 0
        self._stages_by_prefix: dict[str, Stage] = {}  # by attempt name prefix, which has several spellings per stage
        self._open: OrderedDict[str, Attempt] = OrderedDict()
        self._handlers: dict[str, Callable[[Mapping[str, Any]], None]] = {
            "start": self._start,
            "end": self._end,
            "phase": self._phase,
            "worker": self._worker,
            "note": self._note,
            "worker_ended": self._worker_ended,
            "trace": self._trace,
            "ended": self._ended,
        }

    def take(self, t_ns: int, name: str, fields: Mapping[str, Any]) -> None:
        """Processes the next event."""
        if self.last_ns < t_ns < TIME_MAX:
            self.last_ns = t_ns
        if (handle := self._handlers.get(name)) is not None:
            handle(fields)

    def finish(self, t_ns: int, outcome: str) -> None:
        """Ends all open attempts at ``t_ns`` with the given outcome."""
        self.take(t_ns, "", {})
        while self._open:
            self._close(self._open.popitem(last=False)[1], outcome)

    def _trace(self, fields: Mapping[str, Any]) -> None:
        """Handles a ``trace`` event. Only the first one counts."""
        self.trace = self.trace or fields

    def _ended(self, fields: Mapping[str, Any]) -> None:
        """Handles the job's ``ended`` event."""
        self.ending = fields

    def _stage(self, step: str, number: int) -> Stage | None:
        """Returns a stage of a step, creating it on first use, or None if the step name is invalid."""
        if (step_and_repeat := parse_step(step)) is None:
            return None
        stage = Stage(*step_and_repeat, number, self.last_ns)
        return self.stages.setdefault(stage.key, stage)

    def _phase(self, fields: Mapping[str, Any]) -> None:
        """Handles a ``phase`` event, which announces a stage."""
        if (stage := self._stage(text_in(fields.get("step", "0")), count_in(fields.get("stage")))) is not None:
            stage.name = stage.name or text_in(fields.get("name"))
            stage.tasks = count_in(fields.get("tasks"))
            stage.operators = text_in(fields.get("operators"))
            self._reader.on_stage(stage)

    def _worker(self, fields: Mapping[str, Any]) -> None:
        """Handles a ``worker`` event, which announces a worker."""
        name = text_in(fields.get("worker"))
        self.workers[name] = count_in(fields.get("pid")), text_in(fields.get("host"))
        self._reader.on_worker(name)

    def _worker_ended(self, fields: Mapping[str, Any]) -> None:
        worker = text_in(fields.get("worker"))
        cause = text_in(fields.get("how"))
        self._reader.on_worker_end(self.last_ns, worker, cause, count_in(fields.get("at")))

    def _start(self, fields: Mapping[str, Any]) -> None:
        """Handles a ``start`` event by opening an attempt. Ignores names other than ``STEP.STAGE.TASK.ATTEMPT``."""
        key = text_in(fields.get("attempt"))
        name_parts = key.rsplit(".", 2)
        if len(name_parts) < 3 or len(key) > 60 or not (name_parts[1].isdecimal() and name_parts[2].isdecimal()):
            return
        if (stage := self._stages_by_prefix.get(name_parts[0])) is None:
            step, _, number = name_parts[0].partition(".")
            if not number.isdecimal() or (stage := self._stage(step, count_in(int(number)))) is None:
                return
            self._stages_by_prefix[name_parts[0]] = stage
        if key in self._open:
            self._close(self._open.pop(key), UNKNOWN)
        elif len(self._open) >= OPEN_MAX:
            self._close(self._open.popitem(last=False)[1], UNKNOWN)
        attempt = Attempt(key, stage, int(name_parts[1]) % TIME_MAX, int(name_parts[2]) % TIME_MAX, self.last_ns)
        attempt.worker = text_in(fields.get("worker"))
        attempt.stamp = count_in(fields.get("at"))
        attempt.pid, attempt.host = self.workers.get(attempt.worker, (0, ""))
        attempt.speculative = fields.get("speculative") is True
        self._open[key] = attempt
        self._reader.on_start(attempt)

    def _end(self, fields: Mapping[str, Any]) -> None:
        """Handles an ``end`` event by closing its attempt, or by reporting a late commit if it is already closed."""
        key = text_in(fields.get("attempt"))
        outcome = text_in(fields.get("outcome")) or UNKNOWN
        if (attempt := self._open.pop(key, None)) is not None:
            attempt.ending = fields
            self._close(attempt, outcome)
        elif outcome == COMMITTED:
            self._reader.on_late_commit(key.rpartition(".")[0])

    def _close(self, attempt: Attempt, outcome: str) -> None:
        attempt.outcome = outcome
        attempt.end_ns = self.last_ns
        attempt.stage.end_ns = self.last_ns
        self._reader.on_end(attempt)

    def _note(self, fields: Mapping[str, Any]) -> None:
        """Handles a ``note`` event, which carries a message from a user function."""
        key = text_in(fields.get("attempt"))
        note = text_in(fields.get("kind")), text_in(fields.get("text")), count_in(fields.get("at"))
        if key in self._open:
            self._reader.on_note(self.last_ns, self._open[key], *note)
        else:
            self._reader.on_late_note(self.last_ns, key, *note)


def text_in(value: object) -> str:
    """Returns a field of an event as text that UTF-8 can encode; empty if there is none."""
    if type(value) is str:
        return value if value.isascii() else plain_text(value)
    return "" if value is None else plain_text(str(value))


def count_in(value: object) -> int:
    """Returns an event field if it is a non-negative int64, or else 0."""
    return value if type(value) is int and 0 <= value < 1 << 63 else 0
