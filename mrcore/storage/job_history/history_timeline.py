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
"""Attempts without an end that are kept. The oldest one beyond them ends as ``unknown``."""
TIME_MAX = 1 << 62
NUMBERS = ("bytes_in", "bytes_out", "records_in", "records_out")
PARTS = ("stage_input", "run", "sync", "publish")
COMMITTED = "committed"
UNKNOWN = "unknown"
RUNNING = "running"


class Stage:
    """A stage of a step.

    Attributes:
        key: its name, with which those of its attempts begin: ``p0.1``.
        name: for people, such as ``map``; empty if no event has told it.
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
        """Returns the name of one of its tasks for people, such as ``map 3``."""
        name = f"{self.name or f'stage {self.number} task'} {task}" + (f" of step {self.step}" if self.step else "")
        return f"{name}, repeat {self.repeat}" if self.repeat else name


class Attempt:
    """One execution of one task.

    Attributes:
        key: its name, as in the events.
        pid, host: of its worker; 0 and empty if no event has told them.
        stamp: of its start; 0: not known.
        ending: the fields of the event that has ended it, unchecked; none if there was no such event.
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
        """Yields name, start and end of its parts. They follow each other, inside the attempt."""
        found = self.ending.get("spans")
        at = self.start_ns
        for one in found if isinstance(found, list | tuple) else ():
            match one:
                case (str(name), int(start), int(end)) if name in PARTS:
                    first = min(max(at, self.start_ns + start), self.end_ns)
                    at = min(max(first, self.start_ns + end), self.end_ns)
                    yield name, first, at

    def fetches(self) -> Iterator[tuple[str, int, int, int, bool, str]]:
        """Yields its fetches, as :data:`mrcore.wire.cluster_fields.Fetches` has them, with times of the job."""
        found = self.ending.get("fetches")
        for one in found if isinstance(found, list | tuple) else ():
            match one:
                case (str(holder), int(start), int(end), int(size), bool(is_hedged), str(error)):
                    first = min(self.start_ns + max(0, start), self.end_ns)
                    last = min(max(first, self.start_ns + end), self.end_ns)
                    yield text_in(holder), first, last, count_in(size), is_hedged, text_in(error)


class TimelineReader:
    """The callbacks of a :class:`Timeline`. By default they do nothing."""

    def on_stage(self, stage: Stage) -> None:
        """A stage starts."""

    def on_worker(self, worker: str) -> None:
        """A worker begins to work for the job."""

    def on_worker_end(self, t_ns: int, worker: str, how: str, stamp: int) -> None:
        """A worker has ended."""

    def on_start(self, attempt: Attempt) -> None:
        """An attempt starts."""

    def on_end(self, attempt: Attempt) -> None:
        """An attempt has ended, or the events have. Nothing changes it any more."""

    def on_late_commit(self, task: str) -> None:
        """A task is committed by an attempt that had ended, which happens when results are verified."""

    def on_note(self, t_ns: int, attempt: Attempt | None, kind: str, text: str, stamp: int) -> None:
        """A user function has logged a text. ``attempt`` is None if it is not running."""

    def on_late_note(self, t_ns: int, key: str, kind: str, text: str, stamp: int) -> None:
        """A text arrives for an attempt that is not running."""
        self.on_note(t_ns, None, kind, text, stamp)


class Timeline:
    """Matches the start and end events of attempts, and calls a :class:`TimelineReader`.

    Attributes:
        stages: in the order in which they began.
        trace, ending: the fields of the events ``trace`` and ``ended``, unchecked; none as long as there is none.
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
        self._named: dict[str, Stage] = {}  # by the beginning of the names of attempts, which has several spellings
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
        """Takes the next event."""
        if self.last_ns < t_ns < TIME_MAX:
            self.last_ns = t_ns
        if (handle := self._handlers.get(name)) is not None:
            handle(fields)

    def finish(self, t_ns: int, outcome: str) -> None:
        """Ends the attempts without an end, at a time and with an outcome."""
        self.take(t_ns, "", {})
        while self._open:
            self._close(self._open.popitem(last=False)[1], outcome)

    def _trace(self, fields: Mapping[str, Any]) -> None:
        self.trace = self.trace or fields

    def _ended(self, fields: Mapping[str, Any]) -> None:
        self.ending = fields

    def _stage(self, step: str, number: int) -> Stage | None:
        if (found := parse_step(step)) is None:
            return None
        stage = Stage(*found, number, self.last_ns)
        return self.stages.setdefault(stage.key, stage)

    def _phase(self, fields: Mapping[str, Any]) -> None:
        if (stage := self._stage(text_in(fields.get("step", "0")), count_in(fields.get("stage")))) is not None:
            stage.name = stage.name or text_in(fields.get("name"))
            stage.tasks = count_in(fields.get("tasks"))
            stage.operators = text_in(fields.get("operators"))
            self._reader.on_stage(stage)

    def _worker(self, fields: Mapping[str, Any]) -> None:
        name = text_in(fields.get("worker"))
        self.workers[name] = count_in(fields.get("pid")), text_in(fields.get("host"))
        self._reader.on_worker(name)

    def _worker_ended(self, fields: Mapping[str, Any]) -> None:
        worker = text_in(fields.get("worker"))
        how = text_in(fields.get("how"))
        self._reader.on_worker_end(self.last_ns, worker, how, count_in(fields.get("at")))

    def _start(self, fields: Mapping[str, Any]) -> None:
        key = text_in(fields.get("attempt"))
        words = key.rsplit(".", 2)
        if len(words) < 3 or len(key) > 60 or not (words[1].isdecimal() and words[2].isdecimal()):
            return
        if (stage := self._named.get(words[0])) is None:
            step, _, number = words[0].partition(".")
            if not number.isdecimal() or (stage := self._stage(step, count_in(int(number)))) is None:
                return
            self._named[words[0]] = stage
        if key in self._open:
            self._close(self._open.pop(key), UNKNOWN)
        elif len(self._open) >= OPEN_MAX:
            self._close(self._open.popitem(last=False)[1], UNKNOWN)
        attempt = Attempt(key, stage, int(words[1]) % TIME_MAX, int(words[2]) % TIME_MAX, self.last_ns)
        attempt.worker = text_in(fields.get("worker"))
        attempt.stamp = count_in(fields.get("at"))
        attempt.pid, attempt.host = self.workers.get(attempt.worker, (0, ""))
        attempt.speculative = fields.get("speculative") is True
        self._open[key] = attempt
        self._reader.on_start(attempt)

    def _end(self, fields: Mapping[str, Any]) -> None:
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
    """Returns a field of an event as a number that fits into int64 and is not negative; 0 if it is none."""
    return value if type(value) is int and 0 <= value < 1 << 63 else 0
