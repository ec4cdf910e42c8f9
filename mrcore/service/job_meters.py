"""The metrics of jobs and their attempts, since the service began."""

from __future__ import annotations

import collections
import os

from mrcore.service.event_tail import EventTail, decode_line
from mrcore.storage.job_history.history_files import EVENTS
from mrcore.telemetry.metrics import Histogram, Metric

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.service.messages import Job
    from mrcore.storage.job_history.history_reader import StoredJob

READ_BYTES = 1 << 20
"""The most bytes of a job's events to read per poll: enough for 25,000 tasks a second."""


class _Totals:
    """The counters and histograms of a set of jobs."""

    def __init__(self) -> None:
        self.finished = Metric("mrcore_jobs_finished_total", "Jobs that have ended.", "outcome")
        self.job_seconds = Histogram("mrcore_job_seconds", "Duration of jobs.")
        self.attempts = Metric("mrcore_attempts_total", "Attempts that have ended.", "phase", "outcome")
        self.attempt_seconds = Histogram("mrcore_attempt_seconds", "Duration of attempts.", "phase")
        self.input = Metric("mrcore_input_bytes_total", "Bytes of input that jobs have read.").set(0)


class _JobCursor:
    """How far the events of one job were counted, and in which totals."""

    def __init__(self, tail: EventTail, totals: list[_Totals]) -> None:
        self.tail = tail
        self.totals = totals
        self.bytes_in = 0
        self.phases: dict[str, str] = {}  # by step and stage
        self.open: dict[str, tuple[str, int]] = {}  # by attempt: its phase, and its start


class JobMeters:
    """Derives job and attempt metrics from the event logs of running jobs."""

    def __init__(self) -> None:
        self._jobs: dict[str, _JobCursor] = {}
        self._all = _Totals()
        self._submitted = _Totals()  # without the jobs that ran outside the service

    def _totals_with(self, job: Job) -> list[_Totals]:
        return [self._all, self._submitted] if job.owner else [self._all]

    def read(self, record: StoredJob, job: Job, *, from_start: bool) -> None:
        """Adds a job's new events to the metrics.

        Without ``from_start``, a long backlog is skipped, since the service may have counted it before a restart.
        """
        if (cursor := self._jobs.get(job.id)) is None:
            cursor = _JobCursor(EventTail(record), self._totals_with(job))
            self._jobs[job.id] = cursor
            if not from_start and _size_of_events(record) > READ_BYTES:
                cursor.tail.offset = _size_of_events(record)
                cursor.bytes_in = job.bytes_in
        for totals in cursor.totals:
            totals.input.add(max(0, job.bytes_in - cursor.bytes_in))
        cursor.bytes_in = max(cursor.bytes_in, job.bytes_in)
        for _, data in cursor.tail.read(READ_BYTES):
            if (line := decode_line(data)) is None:
                continue
            if line.event == "phase":
                cursor.phases[f"{line.step}.{line.stage}"] = line.name
            elif line.event == "start":
                cursor.open[line.attempt] = cursor.phases.get(line.attempt.rsplit(".", 2)[0], job.phase), line.t
            elif line.event == "end" and (start := cursor.open.pop(line.attempt, None)) is not None:
                for totals in cursor.totals:
                    totals.attempts.add(1, start[0], line.outcome)
                    totals.attempt_seconds.observe((line.t - start[1]) / 1e9, start[0])

    def end(self, job: Job) -> None:
        """Counts a job that has ended."""
        self.forget(job.id)
        for totals in self._totals_with(job):
            totals.finished.add(1, job.state)
            if job.started is not None:
                totals.job_seconds.observe(job.seconds)

    def forget(self, identity: str) -> None:
        """Stops tracking a job's events."""
        self._jobs.pop(identity, None)

    def metrics(self, *, with_outside: bool) -> list[Metric]:
        """Returns all job metrics, with or without the jobs that ran outside the service."""
        totals = self._all if with_outside else self._submitted
        cursors = [cursor for cursor in self._jobs.values() if totals in cursor.totals]
        running = Metric("mrcore_tasks_running", "Running attempts.", "phase")
        phases = collections.Counter([phase for cursor in cursors for phase, _ in cursor.open.values()])
        for phase in ("map", "reduce", *phases):
            running.set(phases[phase], phase)
        return [totals.finished, totals.job_seconds, running, totals.attempts, totals.attempt_seconds, totals.input]


def _size_of_events(record: StoredJob) -> int:
    try:
        return os.lstat(os.path.join(record.folder, EVENTS.encode())).st_size
    except OSError:
        return 0
