"""Cluster metrics, built from the scheduler's decisions and the workers' counters.

``docs/operations/observability.md`` lists them. They depend only on the events and times that the scheduler receives,
and reading them has no side effects, so PBFT replicas report identical values. Counters restart at 0 with each
incarnation of the coordinator. No label value comes from a worker or a driver.

With PBFT, the counters also reset whenever the coordinators begin a new incarnation. Journal and event loop timings are
local to each coordinator, so with PBFT ``mrcore cluster metrics`` omits them. A disk that workers share counts once for
each of them.
"""

from __future__ import annotations

from collections import Counter

from mrcore.base.ids import AttemptId, FailureClass, LossReason, job_of_step
from mrcore.distributed.coordinator.cluster_view import view_of
from mrcore.distributed.coordinator.process_times import ProcessTimes
from mrcore.scheduler import actions, events
from mrcore.scheduler.records import AttemptCommitted, JobAdmitted, JobEnded, OptionsChanged, OutputLost
from mrcore.telemetry.metrics import Histogram, Metric, metrics_text
from mrcore.version import __version__
from mrcore.wire.cluster_fields import FIRST_BYTE_NS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.distributed.coordinator.server import ClusterServer
    from mrcore.scheduler.records import Record
    from mrcore.wire.cluster_messages import Heartbeat

SWEEP_INTERVAL_NS = 1_000_000_000  # the interval between scans for attempts and jobs that ended without an event
PHASES = ("map", "reduce")
OUTCOMES = ("committed", "failed", "lost", "cancelled", "discarded")
JOB_OUTCOMES = ("completed", "failed", "cancelled")
LOSSES = (*[reason.value for reason in LossReason], "worker_lost")
FETCHES = ("stored", *[reason.value for reason in LossReason])
STATES = ("live", "avoided", "draining", "suspended", "absent", "lost", "evicted")
_BUCKETS = tuple([f"first_byte_{number}" for number in range(len(FIRST_BYTE_NS) + 1)])
_COUNTS = ("bytes_in", "bytes_out", "hedged", "hedge_won", "first_byte_ns", *FETCHES, *_BUCKETS)
_FAILURES = {FailureClass.CANCELLED: "cancelled", FailureClass.LOST_WORKER: "lost"}


class ClusterMetrics:
    """Collects the cluster's metrics and formats them for Prometheus.

    The ``on_...`` methods mirror those of :class:`mrcore.executors.coordinator.observer.Observer`.

    Attributes:
        times: the event loop and journal timings, if the coordinator has its own process.
    """

    def __init__(self, server: ClusterServer) -> None:
        self._server = server
        self.times = ProcessTimes()
        self._attempts: dict[tuple[str, AttemptId], int] = {}  # start times of running attempts, by worker and id
        self._jobs: dict[str, tuple[int, str]] = {}  # each job's start time and the outcome of its last step
        self._beats: dict[str, Heartbeat] = {}  # the latest heartbeat of each worker
        self._counts = Counter[str]()
        self._attempt_outcomes = Counter[tuple[str, ...]]()
        self._job_outcomes = Counter[str]()
        self._losses = Counter[str]()
        self._input_bytes = 0
        self._next_sweep_ns = 0
        self._was_complete = False  # whether the step being ended had finished all its tasks
        self._attempt_seconds = Histogram("mrcore_cluster_attempt_seconds", "Duration of attempts.", "phase")
        self._job_seconds = Histogram("mrcore_cluster_job_seconds", "Duration of jobs, from their first step.")

    # ---- recording -----------------------------------------------------------------------------

    def on_heartbeat(self, worker: str, beat: Heartbeat) -> None:
        """Adds the increase in a worker's counters since its last heartbeat. Ignores stale heartbeats."""
        last = self._beats.get(worker)
        if last is not None and (beat.generation, beat.sequence) <= (last.generation, last.sequence):
            return
        previous_counts = last.counts if last is not None and last.generation == beat.generation else {}
        self._beats[worker] = type(beat)(beat.generation, beat.sequence, (), 0, counts=beat.counts, disk=beat.disk)
        for name in _COUNTS if beat.counts != previous_counts else ():
            self._counts[name] += max(0, beat.counts.get(name, 0) - previous_counts.get(name, 0))

    def disk_of(self, worker: str) -> tuple[int, int] | None:
        """Returns a worker's used and free disk space in bytes, or None if it has not reported them."""
        beat = self._beats.get(worker)
        return beat.disk if beat is not None and any(beat.disk) else None

    def on_event(self, event: events.Event) -> None:
        """When a driver ends a step, records whether the step had finished all its tasks.

        The scheduler reports such a step as cancelled in either case.
        """
        if isinstance(event, events.JobCancelled):
            step = self._server.coordinator.scheduler.ledger.jobs.get(event.job)
            self._was_complete = step is not None and not step.outcome and min(step.stages[-1].attempts, default=0) >= 0

    def on_answered(self, event: events.Event, made: Sequence[actions.Action], now_ns: int) -> None:
        """Updates the metrics from an event and the actions with which the scheduler responded."""
        is_committed = False
        for action in made:
            if isinstance(action, actions.StartAttempt):
                self._attempts[action.worker, action.attempt] = now_ns
            elif isinstance(action, actions.AppendJournal):
                is_committed |= isinstance(action.record, AttemptCommitted)
                self._count_record(action.record, event, now_ns)
            elif isinstance(action, actions.InterruptJob):
                self._set_outcome(action.job, "failed")
        if isinstance(event, events.AttemptFinished):
            self._end_attempt(event.worker, event.attempt, "committed" if is_committed else "discarded", now_ns)
        elif isinstance(event, events.AttemptFailed):
            self._end_attempt(event.worker, event.attempt, _FAILURES.get(event.failure, "failed"), now_ns)
        elif isinstance(event, events.TimePassed) and now_ns >= self._next_sweep_ns:
            self._next_sweep_ns = now_ns + SWEEP_INTERVAL_NS
            self._sweep(now_ns)

    def _count_record(self, record: Record, event: events.Event, now_ns: int) -> None:
        """Updates the input, lost output and job metrics from a journal record."""
        match record:
            case AttemptCommitted():
                step = self._server.coordinator.scheduler.ledger.jobs.get(record.job)
                sizes = step.specs[record.stage].task_bytes if step is not None and step.specs else 0
                self._input_bytes += sizes if isinstance(sizes, int) else sizes[record.task]
            case OutputLost():
                self._losses[event.reason.value if isinstance(event, events.FetchFailed) else "worker_lost"] += 1
            case JobAdmitted():
                self._jobs.setdefault(job_of_step(record.job), (now_ns, "cancelled"))
            case OptionsChanged() if record.stages:  # the job is resumed, and may yet complete
                self._set_outcome(record.job, "cancelled")
            case JobEnded() if (job_state := self._jobs.get(job_of_step(record.job))) and job_state[1] != "failed":
                is_done = record.outcome == "succeeded" or self._was_complete
                if record.outcome == "failed":
                    outcome = "failed"
                elif is_done:
                    outcome = "completed"
                else:
                    outcome = "cancelled"
                self._set_outcome(record.job, outcome)

    def _set_outcome(self, step: str, outcome: str) -> None:
        """Sets the outcome under which a step's job is counted once it has ended."""
        if (job_state := self._jobs.get(job_of_step(step))) is not None:
            self._jobs[job_of_step(step)] = job_state[0], outcome

    def _end_attempt(self, worker: str, attempt: AttemptId, outcome: str, now_ns: int) -> None:
        """Records the outcome and duration of an attempt, unless it was already counted or is still running."""
        if (worker, attempt) in self._attempts and not self._server.coordinator.scheduler.has(worker, attempt):
            self._attempt_outcomes[_phase_of(attempt), outcome] += 1
            self._attempt_seconds.observe((now_ns - self._attempts.pop((worker, attempt))) / 1e9, _phase_of(attempt))

    def _sweep(self, now_ns: int) -> None:
        """Counts the attempts and jobs that ended without an event, and forgets departed workers."""
        for worker, attempt in list(self._attempts):
            self._end_attempt(worker, attempt, "lost", now_ns)
        for name in [name for name in self._jobs if name not in self._server.driver_sessions]:
            began_ns, outcome = self._jobs.pop(name)
            self._job_outcomes[outcome] += 1
            self._job_seconds.observe((now_ns - began_ns) / 1e9)
        self._beats = {name: beat for name, beat in self._beats.items() if name in self._server.worker_connections}

    # ---- reporting -------------------------------------------------------------------------------

    def text(self) -> str:
        """Returns all metrics in the Prometheus text format.

        Costs as much as :func:`mrcore.distributed.coordinator.cluster_view.view_of`.
        """
        return metrics_text([*self._gauges(), *self._counters(), *self._transfers()]) + self.times.text()

    def _gauges(self) -> Iterator[Metric]:
        view = view_of(self._server, None)
        workers = self._server.coordinator.scheduler.workers()
        yield Metric("mrcore_cluster_info", "Always 1; the label has the version.", "version").set(1, __version__)
        drivers = Counter(job.driver for job in view.jobs)
        states = Counter(worker.state for worker in view.workers)
        yield _labelled_metric(
            "mrcore_cluster_jobs",
            "Jobs, by the connection state of their driver.",
            "state",
            ("here", "away", "detached"),
            drivers,
        )
        running = Counter(_phase_of(attempt) for worker in workers for attempt in worker.attempts)
        yield _labelled_metric("mrcore_cluster_tasks_running", "Running attempts.", "phase", PHASES, running)
        waiting = sum(max(0, job.tasks - job.done - job.running) for job in view.jobs)
        yield Metric("mrcore_cluster_tasks_waiting", "Pending tasks of submitted steps.").set(waiting)
        yield _labelled_metric("mrcore_workers", "Workers known to the coordinator.", "state", STATES, states)
        free = sum(max(0, worker.slots - worker.busy) for worker in view.workers if worker.state == "live")
        slots = Counter(busy=running.total(), free=free)
        yield _labelled_metric(
            "mrcore_slots", "Task slots, by state. Only live workers have free slots.", "state", slots, slots
        )
        connected = [worker.name for worker in view.workers if worker.state in ("live", "avoided", "draining")]
        disks = [self._beats[name].disk for name in connected if name in self._beats]
        disk = Counter(used=sum(used for used, _ in disks), free=sum(free_bytes for _, free_bytes in disks))
        yield _labelled_metric("mrcore_disk_bytes", "Disk space of workers, used and free.", "kind", disk, disk)
        least_free = min([free_bytes for _, free_bytes in disks], default=0)
        yield Metric("mrcore_disk_least_free_bytes", "Lowest free disk space of any worker.").set(least_free)

    def _counters(self) -> Iterator[Metric]:
        yield _labelled_metric(
            "mrcore_cluster_jobs_finished_total", "Jobs that ended.", "outcome", JOB_OUTCOMES, self._job_outcomes
        )
        yield self._job_seconds
        attempts = Metric("mrcore_cluster_attempts_total", "Attempts that ended.", "phase", "outcome")
        for labels in [(phase, outcome) for phase in PHASES for outcome in OUTCOMES]:
            attempts.set(self._attempt_outcomes[labels], *labels)
        yield from (attempts, self._attempt_seconds)
        yield Metric("mrcore_cluster_input_bytes_total", "Input of committed tasks.").set(self._input_bytes)
        yield _labelled_metric(
            "mrcore_outputs_lost_total", "Committed outputs that were lost.", "reason", LOSSES, self._losses
        )
        expired = self._server.coordinator.scheduler.lost_count
        yield Metric("mrcore_lease_expired_total", "Worker leases that expired.").set(expired)

    def _transfers(self) -> Iterator[Metric]:
        counts = self._counts
        shuffle_bytes = Metric(
            "mrcore_shuffle_bytes_total", "Bytes of outputs that workers fetched and served.", "direction"
        )
        yield shuffle_bytes.set(counts["bytes_in"], "in").set(counts["bytes_out"], "out")
        yield _labelled_metric(
            "mrcore_fetches_total", "Outputs and slices that workers requested.", "outcome", FETCHES, counts
        )
        bounds = [bound_ns / 1e9 for bound_ns in FIRST_BYTE_NS]
        latencies = Histogram("mrcore_fetch_first_byte_seconds", "Latency of fetch requests.", bounds=bounds)
        latencies.merge([counts[name] for name in _BUCKETS], counts["first_byte_ns"] / 1e9)
        yield latencies
        yield Metric("mrcore_fetch_hedged_total", "Hedged requests to a second replica.").set(counts["hedged"])
        yield Metric("mrcore_fetch_hedge_won_total", "Hedged requests that won.").set(counts["hedge_won"])


def _labelled_metric(name: str, help_text: str, label: str, values: Iterable[str], counts: Counter[str]) -> Metric:
    """Returns a metric with a series for every label value, so that each series exists before its first event."""
    metric = Metric(name, help_text, label)
    for value in values:
        metric.set(counts[value], value)
    return metric


def _phase_of(attempt: AttemptId) -> str:
    """Returns ``reduce`` for an attempt in the second half of a step, otherwise ``map``.

    The coordinator infers this from the step's name, because it does not know the driver's name for the phase.
    """
    return PHASES[attempt.job.endswith("m")]
