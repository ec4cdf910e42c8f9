"""Computes a job's progress from its events, for the progress line, the history and job handles."""

from __future__ import annotations

import time

import msgspec

from mrcore.executors.job_events import (
    AttemptBegan,
    AttemptEnded,
    Consumed,
    Ended,
    Noted,
    Planned,
    RecordAtWork,
    StageBegan,
    WorkerBegan,
    WorkerEnded,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.executors.job_events import JobEvent


class Progress(msgspec.Struct, frozen=True):
    """A snapshot of a job's progress.

    Attributes:
        stage: the name of the running stage; empty before the first stage starts.
        number: the position of the running stage, starting at 1.
        stages: the number of stages known so far.
        share: the completed fraction of the running stage, from 0 to 1; it never decreases.
        done, tasks: the completed and the total number of tasks in the running stage.
        bytes_in: the input bytes processed so far; an estimate if Python functions read compressed files.
        input_bytes: the total bytes of the inputs whose size is known.
        seconds: the time from the start of the job until now, or until its end.
        workers: the number of worker processes; 0 if the job runs in the calling process.
        failed: the number of attempts that failed or were lost.
        status: the last status that a user function reported.
        slow: the records that user functions have been processing for a long time, longest first.
        operators: the operators of the running stage, such as ``read_csv, filter, group_by``.
        kept_bytes: the part of ``bytes_in`` that an earlier run has processed, if this run resumes it.
        startup_seconds: the part of ``seconds`` that passed before the first task started.
    """

    stage: str = ""
    number: int = 0
    stages: int = 0
    share: float = 0.0
    done: int = 0
    tasks: int = 0
    bytes_in: int = 0
    input_bytes: int = 0
    seconds: float = 0.0
    workers: int = 0
    failed: int = 0
    status: str = ""
    slow: tuple[RecordAtWork, ...] = ()
    operators: str = ""
    kept_bytes: int = 0
    startup_seconds: float = 0.0

    @property
    def seconds_left(self) -> float | None:
        """The estimated seconds until all input is read, at the average speed of this run's tasks; None if unknown."""
        read_bytes = self.bytes_in - self.kept_bytes
        if read_bytes <= 0 or self.number != 1 or self.bytes_in >= self.input_bytes:
            return None
        return (self.input_bytes - self.bytes_in) * (self.seconds - self.startup_seconds) / read_bytes


class _Stage:
    """The progress counters of one stage."""

    __slots__ = ("done", "name", "operators", "share", "tasks")

    def __init__(self, name: str, operators: str) -> None:
        self.name = name
        self.operators = operators
        self.tasks = 0
        self.done = 0
        self.share = 0.0


class ProgressMeter:
    """Computes a job's progress from its events. Any thread may call :meth:`now`.

    Attributes:
        tasks: maps each stage name to its completed and total task counts.
        speculative: the number of speculative attempts started.
    """

    def __init__(self) -> None:
        self.tasks: dict[str, tuple[int, int]] = {}
        self.speculative = 0
        self._stages: dict[tuple[str, int], _Stage] = {}
        self._current: _Stage | None = None
        self._planned = 0
        self._input_bytes = 0
        self._bytes = 0
        self._kept_bytes = 0
        self._failed = 0
        self._workers: dict[str, RecordAtWork | None] = {}
        self._status = ""
        self._began_s = time.monotonic()
        self._first_attempt_s: float | None = None
        self._ended_s: float | None = None

    def read(self, event: JobEvent) -> None:
        """Updates the progress with one event."""
        match event:
            case Consumed(size, is_kept):
                self._bytes += size
                self._kept_bytes += size if is_kept else 0
            case AttemptEnded():
                self._end_attempt(event)
            case AttemptBegan(attempt):
                self._first_attempt_s = self._first_attempt_s or time.monotonic()
                self.speculative += event.speculative
                self._current = self._stages.get((attempt.job, attempt.stage), self._current)
            case StageBegan():
                # Scan stages are not included in the planned count.
                self._planned += event.name == "scan" and (event.step, event.stage) not in self._stages
                self._begin_stage(event)
            case WorkerBegan(worker):
                self._workers[worker] = None
            case WorkerEnded(worker):
                self._workers.pop(worker, None)
            case RecordAtWork(worker):
                if worker in self._workers:
                    self._workers[worker] = event if event.seconds else None
            case Noted("status", text):
                self._status = text
            case Planned():
                self._input_bytes = event.input_bytes
                self._planned = event.stages
            case Ended():
                self._ended_s = time.monotonic()

    def expect(self, input_bytes: int) -> None:
        """Replaces the planned input size with a better estimate."""
        self._input_bytes = input_bytes

    def _begin_stage(self, event: StageBegan) -> None:
        """Registers a stage, or resets its counters if it restarts.

        A stage may restart, for example after its tasks were planned on a wrong guess. It then keeps its position.
        """
        stage = self._stages.setdefault((event.step, event.stage), _Stage(event.name, event.operators))
        self._count(stage, event.done - stage.done, event.tasks - stage.tasks)
        stage.tasks = event.tasks
        stage.done = event.done
        stage.share = 0.0
        self._current = self._current if self._current and event.stage else stage

    def _end_attempt(self, event: AttemptEnded) -> None:
        self._failed += event.outcome in ("failed", "lost")
        stage = self._stages.get((event.attempt.job, event.attempt.stage))
        if event.outcome == "committed" and stage is not None:
            stage.done += 1
            self._count(stage, 1, 0)

    def _count(self, stage: _Stage, done: int, tasks: int) -> None:
        """Adds ``done`` and ``tasks`` to the completed and total task counts for the stage's name."""
        before = self.tasks.get(stage.name, (0, 0))
        self.tasks[stage.name] = (before[0] + done, before[1] + tasks)

    def now(self) -> Progress:
        """Returns the progress at this moment."""
        stage = self._current
        seconds = (self._ended_s or time.monotonic()) - self._began_s
        slow = sorted(filter(None, list(self._workers.values())), key=lambda record: -record.seconds)
        job_progress = Progress(
            bytes_in=self._bytes,
            input_bytes=self._input_bytes,
            stages=self._planned,
            seconds=seconds,
            workers=len(self._workers),
            failed=self._failed,
            status=self._status,
            slow=tuple(slow),
            kept_bytes=self._kept_bytes,
            startup_seconds=seconds if self._first_attempt_s is None else self._first_attempt_s - self._began_s,
        )
        if stage is None:
            return job_progress
        number = 1 + list(self._stages.values()).index(stage)
        share = stage.done / stage.tasks if stage.tasks else 1.0
        # Measure the first stage in bytes, but stay below 100% until all of its tasks are done.
        if number == 1 and self._input_bytes and share < 1:
            share = min(self._bytes / self._input_bytes, 0.99)
        stage.share = max(stage.share, share)
        return msgspec.structs.replace(
            job_progress,
            stage=stage.name,
            number=number,
            stages=max(self._planned, len(self._stages)),
            share=stage.share,
            done=stage.done,
            tasks=stage.tasks,
            operators=stage.operators,
        )
