"""Explains to the user why a job cannot run: what its tasks require, and which worker comes closest.

A job that merely waits for a free slot gets no explanation. These functions do not affect scheduling. They return as
soon as they find a live worker that is large enough, and otherwise make one pass over the workers.
"""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.scheduler import worker as workers_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.scheduler.core import Core
    from mrcore.scheduler.job import Job
    from mrcore.scheduler.worker import Worker

_MIB = 1 << 20


def _why_unchecked(job: Job) -> str:
    """Returns an explanation if every pending task lacks a worker to verify its result, or else an empty string."""
    unchecked = [(stage, task) for stage in job.stages for task in stage.checks.get("", ())]
    if not unchecked or len(unchecked) < sum(stage.pending for stage in job.stages if stage.is_active):
        return ""
    stage, task = unchecked[0]
    digests = dict.fromkeys([answer.digest for answer in stage.ledger.answers[task]])
    outcome = "gave different results" if len(digests) > 1 else "ran it"
    worker_names = ", ".join(dict.fromkeys([answer.worker for answer in stage.ledger.answers[task]]))
    return (
        f"task {stage.index}/{task} needs one more worker that has not run it, to check its result: {worker_names} "
        f"{outcome}"
    )


class _Need(NamedTuple):
    """The build and resources that a task requires of a worker."""

    build: str
    memory_bytes: int
    cpu_milli: int


def why_waiting(core: Core, name: str) -> str:
    """Explains why no worker can run any pending task of a job. Returns an empty string if some worker can."""
    job = core.jobs.get(name)
    if job is None:
        return ""
    if reason := _why_unchecked(job):
        return reason
    build = job.ledger.options.build
    needs = dict.fromkeys(  # deduplicated, since stages often have the same requirements
        _Need(build, stage.spec.memory_bytes, stage.spec.cpu_milli)
        for stage in job.stages
        if stage.pending and stage.is_active
    )
    nearest: tuple[tuple[int, int], Worker, _Need] | None = None
    for worker in core.workers.values():
        if worker.state in (workers_of.ABSENT, workers_of.LOST):
            continue
        for need in needs:
            distance = _distance(worker, need)
            if distance == (0, 0):
                return ""
            if nearest is None or distance < nearest[0]:
                nearest = distance, worker, need
    if nearest is not None:
        return _describe_obstacle(*nearest[1:])
    return "there is no worker" if needs else ""


def _distance(worker: Worker, need: _Need) -> tuple[int, int]:
    """Returns a sort key for how far a worker is from meeting a task's requirements; (0, 0) if it meets them.

    The first element ranks the obstacle: 4 for the build, 3 for memory, 2 for CPU, 1 for a worker that is not live. The
    second is the shortfall. Among builds, a later first mismatch counts as closer.
    """
    if need.build not in ("", worker.build):
        for position, (required, actual) in enumerate(zip(need.build, worker.build, strict=False)):
            if required != actual:
                return 4, -position
        return 4, 0
    if worker.memory_bytes < need.memory_bytes:
        return 3, need.memory_bytes - worker.memory_bytes
    if worker.cpu_milli < need.cpu_milli:
        return 2, need.cpu_milli - worker.cpu_milli
    return (0, 0) if worker.state == workers_of.LIVE else (1, 0)


def _describe_obstacle(worker: Worker, need: _Need) -> str:
    """Returns a message that explains why ``worker``, the closest match, cannot run a task that requires ``need``."""
    name = worker.name
    if need.build not in ("", worker.build):
        return f"no worker has its build, {need.build}: {name} has {worker.build or 'none that it names'}"
    if worker.memory_bytes < need.memory_bytes:
        required_mib = -(-need.memory_bytes // _MIB)
        available_mib = worker.memory_bytes // _MIB
        return f"no worker has enough memory: a task needs {required_mib:,} MiB, and {name} has {available_mib:,}"
    if worker.cpu_milli < need.cpu_milli:
        required_cpus = f"{need.cpu_milli / 1000:g}"
        available_cpus = f"{worker.cpu_milli / 1000:g}"
        return f"no worker has enough processors: a task needs {required_cpus}, and {name} has {available_cpus}"
    if worker.state == workers_of.AVOIDED:
        return f"all workers that could take its tasks are avoided for a time, as {name}: attempts kept failing there"
    if worker.state == workers_of.DRAINING:
        return f"all workers that could take its tasks are about to leave, as {name}"
    return f"all workers that could take its tasks have lost their connection, as {name}"
