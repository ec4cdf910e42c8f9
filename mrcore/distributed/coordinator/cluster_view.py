"""What a coordinator says of its cluster: who is there, and which jobs there are."""

from __future__ import annotations

from collections import Counter

from mrcore.base.ids import job_of_step
from mrcore.distributed.driver.checked_jobs import told_eviction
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
    """Returns what there is now, in the order of the names.

    Args:
        server: see there.
        log: what is known of the log.

    Cost: a look at each task of each job, some ns.
    """
    scheduler = server.coordinator.scheduler
    ends = server.ends
    evicted = scheduler.ledger.evicted
    workers = [
        SeenWorker(
            one.name,
            one.host,
            "evicted" if one.name in evicted else TABLE.states[one.state],
            one.slots,
            len(one.attempts),
            one.memory_bytes,
            clipped(one.build, TEXT_MAX),
            *_known_of(ends.get(one.name)),
            server.metrics.disk_of(one.name),
        )
        for one in scheduler.workers()
    ]
    steps: dict[str, list[JobLedger]] = {
        name: [] for name, driver_session in server.driver_sessions.items() if driver_session.is_kept
    }
    for job in scheduler.ledger.jobs.values():
        if not job.outcome:
            steps.setdefault(job_of_step(job.name), []).append(job)
    running = Counter(job_of_step(attempt.job) for worker in scheduler.workers() for attempt in worker.attempts)
    jobs = [
        SeenJob(
            name,
            _driver_of(server.driver_sessions, name),
            *_count(found),
            running[name],
            _clock_of(server.driver_sessions, name),
            clipped(next(filter(None, [scheduler.why_waiting(step.name) for step in found]), ""), TEXT_MAX),
        )
        for name, found in sorted(steps.items())
    ]
    evictions = tuple([SeenEviction(name, clipped(told_eviction(one), TEXT_MAX)) for name, one in evicted.items()])
    refusals = [SeenRefusal(name, clipped(why, TEXT_MAX)) for name, (_, why) in server.recent_refusals().items()]
    return View(tuple(workers), tuple(jobs), log, evictions, refusals=tuple(refusals))


def clocks_of(server: ClusterServer) -> list[tuple[str, int | None]]:
    """Returns whose clocks are known, and by how many milliseconds each is too wrong for stamps; 0: it is right."""
    workers = [(f"worker {name}", end.offset.wrong_ms) for name, end in server.ends.items()]
    return workers + [
        (f"the driver of {name}", driver_session.offset.wrong_ms)
        for name, driver_session in server.driver_sessions.items()
    ]


def _known_of(end: WorkerEnd | None) -> tuple[tuple[str, ...], int | None]:
    return ((), None) if end is None else (end.addresses, end.offset.ahead_ms)


def _clock_of(driver_sessions: Mapping[str, DriverSession], job: str) -> int | None:
    return driver_sessions[job].offset.ahead_ms if job in driver_sessions else None


def _driver_of(driver_sessions: Mapping[str, DriverSession], job: str) -> str:
    driver_session = driver_sessions.get(job)
    return (
        "away"
        if driver_session is None
        else "detached"
        if driver_session.is_kept
        else "here"
        if driver_session.is_connected
        else "away"
    )


def _count(steps: list[JobLedger]) -> tuple[int, int]:
    """Returns how many tasks steps have, and how many are done."""
    attempts = [stage.attempts for step in steps for stage in step.stages]
    return sum(map(len, attempts)), sum(number >= 0 for numbers in attempts for number in numbers)
