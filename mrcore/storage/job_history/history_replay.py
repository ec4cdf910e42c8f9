"""Loads all phases, workers and attempts of a job from its history.

``mrcore jobs show`` and ``mrcore jobs logs`` use it. An attempt without an end event lasts until now if the job is
running, and until the last event if the job crashed. Cost: about 1 KB for each attempt.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from mrcore.base.tuples import NamedTuple
from mrcore.storage.job_history import history_timeline
from mrcore.storage.job_history.history_reader import RUNNING
from mrcore.storage.job_history.history_timeline import Timeline, TimelineReader, count_in, text_in

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable
    from typing import Any

    from mrcore.storage.job_history.history_reader import Event, StoredJob
    from mrcore.storage.job_history.history_timeline import Stage

NUMBERS = history_timeline.NUMBERS
COMMITTED = history_timeline.COMMITTED
OPEN = ""
"""The outcome of an attempt that has no end event."""


@dataclass(slots=True)
class Attempt:
    """One execution of one task."""

    key: str  # its name, as in the events (mrcore.base.ids)
    step: int
    repeat: int  # how often the step was run before, because an output of an earlier step was lost
    stage: int
    task: int
    number: int
    worker: str
    start_ns: int
    end_ns: int = 0
    speculative: bool = False
    outcome: str = OPEN
    error: str = ""
    numbers: dict[str, int] = field(default_factory=dict)
    log: tuple[int, int] | None = None  # the byte range of its output in its worker's log
    stamp: int = 0  # the hybrid clock timestamp of its start; 0 in version 1 records
    notes: list[Note] = field(default_factory=list)

    @property
    def seconds(self) -> float:
        """How long the attempt ran."""
        return (self.end_ns - self.start_ns) / 1e9


class Note(NamedTuple):
    """A message that a user function passed to ``ctx.log`` or ``ctx.status``."""

    t_ns: int
    kind: str
    text: str
    stamp: int = 0  # the hybrid clock timestamp, or 0 if unknown


@dataclass(slots=True)
class Phase:
    """A stage of a step."""

    name: str
    step: int
    repeat: int
    stage: int
    tasks: int
    start_ns: int
    end_ns: int = -1
    attempts: list[Attempt] = field(default_factory=list)
    operators: str = ""


@dataclass(slots=True)
class Worker:
    """A worker process. Several of them may have the same name, one after the other."""

    name: str
    pid: int
    start_ns: int
    end_ns: int = -1  # -1 if it has no end event
    how: str = ""


def replay_of(job: StoredJob) -> Replay:
    """Returns the state of a job as of now."""
    now_ns = int(job.elapsed_s(RUNNING) * 1e9) if job.state == RUNNING else 0
    return Replay(job.events(), now_ns)


class Replay(TimelineReader):
    """The phases, workers and attempts of a job after its last event.

    Args:
        now_ns: the time since the job began, if it still runs.
    """

    def __init__(self, events: Iterable[Event], now_ns: int = 0) -> None:
        self.phases: list[Phase] = []
        self.workers: list[Worker] = []
        self.attempts: list[Attempt] = []  # in the order in which they started
        self.notes: list[Note] = []  # notes without a known attempt
        self.counters: dict[str, Any] = {}
        self.left_out = False  # whether events were dropped at the record's size limit
        self._latest: dict[str, Attempt] = {}
        self._by_stage: dict[tuple[int, int, int], Phase] = {}
        self._timeline = Timeline(self)
        for t_ns, name, fields in events:
            self._timeline.take(t_ns, name, fields)
            self.left_out |= name == "left_out"
            if name == "counters":
                counters = fields.get("counters", fields)
                self.counters = counters if isinstance(counters, dict) else {}
        self._timeline.finish(now_ns, OPEN)
        self.last_ns = self._timeline.last_ns
        self._end_phases()

    def label(self, attempt: Attempt) -> str:
        """Returns a task's display name, such as ``map 3``. It includes the step if the job has several."""
        phase = self.phase_of(attempt)
        name = f"{phase.name if phase else f'stage {attempt.stage} task'} {attempt.task}"
        if self.steps > 1:
            name += f" of step {attempt.step}"
        return f"{name}, repeat {attempt.repeat}" if attempt.repeat else name

    def phase_of(self, attempt: Attempt) -> Phase | None:
        """Returns the phase of an attempt, or None if no event announced that phase."""
        return self._by_stage.get((attempt.step, attempt.repeat, attempt.stage))

    @property
    def steps(self) -> int:
        """The number of steps with at least one phase."""
        return len({phase.step for phase in self.phases})

    def on_stage(self, stage: Stage) -> None:
        """Adds a phase."""
        stage_key = stage.step, stage.repeat, stage.number
        self.phases.append(
            Phase(stage.name, *stage_key, stage.tasks, self._timeline.last_ns, operators=stage.operators)
        )
        self._by_stage[stage_key] = self.phases[-1]

    def on_worker(self, worker: str) -> None:
        """Adds a worker."""
        self.workers.append(Worker(worker, self._timeline.workers[worker][0], self._timeline.last_ns))

    def on_worker_end(self, t_ns: int, worker: str, how: str, stamp: int) -> None:
        """Records the end of the latest worker process with this name, adding one if its start was not logged."""
        alive = [process for process in self.workers if process.name == worker and process.end_ns < 0]
        if alive:
            alive[-1].end_ns = t_ns
            alive[-1].how = how
        else:
            self.workers.append(Worker(worker, 0, t_ns, t_ns, how))

    def on_start(self, attempt: history_timeline.Attempt) -> None:
        """Adds an attempt."""
        stage = attempt.stage
        stored_attempt = Attempt(
            attempt.key,
            stage.step,
            stage.repeat,
            stage.number,
            attempt.task,
            attempt.number,
            attempt.worker,
            attempt.start_ns,
            speculative=attempt.speculative,
            stamp=attempt.stamp,
        )
        self._latest[attempt.key] = stored_attempt
        self.attempts.append(stored_attempt)
        if phase := self.phase_of(stored_attempt):
            phase.attempts.append(stored_attempt)

    def on_end(self, attempt: history_timeline.Attempt) -> None:
        """Stores the result of an attempt."""
        stored_attempt = self._latest[attempt.key]
        fields = attempt.ending
        stored_attempt.end_ns = attempt.end_ns
        stored_attempt.outcome = attempt.outcome
        stored_attempt.error = text_in(fields.get("error"))
        stored_attempt.numbers = {name: count_in(fields[name]) for name in NUMBERS if name in fields}
        log = fields.get("log")
        if (
            isinstance(log, list)
            and len(log) == 2
            and all(type(offset) is int for offset in log)
            and 0 <= log[0] <= log[1]
        ):
            stored_attempt.log = (log[0], log[1])

    def on_note(self, t_ns: int, attempt: history_timeline.Attempt | None, kind: str, text: str, stamp: int) -> None:
        """Adds a user function's log message to its attempt, or to the job if ``attempt`` is None."""
        self.on_late_note(t_ns, "" if attempt is None else attempt.key, kind, text, stamp)

    def on_late_note(self, t_ns: int, key: str, kind: str, text: str, stamp: int) -> None:
        """Adds a user function's log message to the latest attempt named ``key``, or to the job if there is none."""
        self._latest.get(key, self).notes.append(Note(t_ns, kind, text, stamp))

    def _end_phases(self) -> None:
        """Ends each phase with its last attempt, and a phase without attempts where the next one begins."""
        starts = [phase.start_ns for phase in self.phases[1:]] + [self.last_ns]
        for phase, next_ns in zip(self.phases, starts, strict=False):
            phase.end_ns = max((attempt.end_ns for attempt in phase.attempts), default=next_ns)
