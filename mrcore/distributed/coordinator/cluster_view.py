"""Builds the coordinator's status report on the cluster's workers and jobs."""

from __future__ import annotations

from collections import Counter

from mrcore.base.ids import job_of_step
from mrcore.distributed.driver.checked_jobs import describe_eviction
from mrcore.scheduler.worker import TABLE
from mrcore.wire.cluster_fields import TEXT_MAX, clipped
from mrcore.wire.view_messages import SeenEviction, SeenJob, SeenRefusal, SeenWorker, View

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.distributed.coordinator.driver_session import DriverSession
    from mrcore.distributed.coordinator.server import ClusterServer
    from mrcore.distributed.coordinator.server_ends import WorkerEnd
    from mrcore.scheduler.ledger import JobLedger
    from mrcore.wire.view_messages import SeenLog


def view_of(server: ClusterServer, log: SeenLog | None) -> View:
    """Returns the current workers and jobs, sorted by name.

    Scans every task of every job, at a few nanoseconds each.

    Args:
        server: the coordinator's server.
        log: the status of the replicated log, if there is one.
    """
    scheduler = server.coordinator.scheduler
    connections = server.worker_connections
    evicted = scheduler.ledger.evicted
    workers = [
        SeenWorker(
            worker.name,
            worker.host or "unknown",  # only the log knows a worker that has not registered with this coordinator
            "evicted" if worker.name in evicted else TABLE.states[worker.state],
            worker.slots,
            len(worker.attempts),
            worker.memory_bytes,
            clipped(worker.build, TEXT_MAX),
            *_addresses_and_clock_offset(connections.get(worker.name)),
            server.metrics.disk_of(worker.name),
        )
        for worker in scheduler.workers()
    ]
    steps: dict[str, list[JobLedger]] = {
        name: [] for name, driver_session in server.driver_sessions.items() if driver_session.is_detached
    }
    for job in scheduler.ledger.jobs.values():
        if not job.outcome:
            steps.setdefault(job_of_step(job.name), []).append(job)
    running = Counter(job_of_step(attempt.job) for worker in scheduler.workers() for attempt in worker.attempts)
    jobs = [
        SeenJob(
            name,
            _driver_state(server.driver_sessions, name),
            *_count_tasks(job_steps),
            running[name],
            _driver_clock_offset_ms(server.driver_sessions, name),
            clipped(next(filter(None, [scheduler.why_waiting(step.name) for step in job_steps]), ""), TEXT_MAX),
        )
        for name, job_steps in sorted(steps.items())
    ]
    evictions = tuple(
        [SeenEviction(name, clipped(describe_eviction(eviction), TEXT_MAX)) for name, eviction in evicted.items()]
    )
    refusals = [SeenRefusal(name, clipped(reason, TEXT_MAX)) for name, (_, reason) in server.recent_refusals().items()]
    return View(tuple(workers), tuple(jobs), log, evictions, refusals=tuple(refusals))


def clocks_of(server: ClusterServer) -> list[tuple[str, int | None]]:
    """Returns a label and the clock skew in milliseconds for each worker and driver.

    The skew is 0 if it is small enough for timestamps, and None if it is unknown.
    """
    workers = [(f"worker {name}", worker.offset.wrong_ms) for name, worker in server.worker_connections.items()]
    return workers + [
        (f"the driver of {name}", driver_session.offset.wrong_ms)
        for name, driver_session in server.driver_sessions.items()
    ]


def _addresses_and_clock_offset(worker: WorkerEnd | None) -> tuple[tuple[str, ...], int | None]:
    return ((), None) if worker is None else (worker.addresses, worker.offset.ahead_ms)


def _driver_clock_offset_ms(driver_sessions: Mapping[str, DriverSession], job: str) -> int | None:
    return driver_sessions[job].offset.ahead_ms if job in driver_sessions else None


def _driver_state(driver_sessions: Mapping[str, DriverSession], job: str) -> str:
    """Returns whether a job's driver is connected (``here``), disconnected (``away``) or ``detached``."""
    driver_session = driver_sessions.get(job)
    if driver_session is None:
        return "away"
    if driver_session.is_detached:
        return "detached"
    return "here" if driver_session.is_connected else "away"


def _count_tasks(steps: list[JobLedger]) -> tuple[int, int]:
    """Returns the total number of tasks in the steps, and the number that are committed."""
    attempts = [stage.attempts for step in steps for stage in step.stages]
    return sum(map(len, attempts)), sum(number >= 0 for numbers in attempts for number in numbers)
