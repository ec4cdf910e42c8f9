"""Why a job waits, in words: what its tasks need, and which worker comes nearest to that.

A job whose tasks wait for a free slot is not told of here: it only has to be patient. These functions decide nothing.
They cost next to nothing while some live worker is large enough, and otherwise one pass over the workers.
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
    """Returns why nobody can check the results of tasks, if all that is left to start are such tasks; else empty."""
    unchecked = [(stage, task) for stage in job.stages for task in stage.checks.get("", ())]
    if not unchecked or len(unchecked) < sum(stage.pending for stage in job.stages if stage.is_active):
        return ""
    stage, task = unchecked[0]
    answers = dict.fromkeys([one.digest for one in stage.ledger.answers[task]])
    said = "gave different results" if len(answers) > 1 else "ran it"
    who = ", ".join(dict.fromkeys([one.worker for one in stage.ledger.answers[task]]))
    return f"task {stage.index}/{task} needs one more worker that has not run it, to check its result: {who} {said}"


class _Need(NamedTuple):
    build: str
    memory_bytes: int
    cpu_milli: int


def why_waiting(core: Core, name: str) -> str:
    """Returns why no worker can take any pending task of a running job; empty if one could."""
    job = core.jobs.get(name)
    if job is None:
        return ""
    if why := _why_unchecked(job):
        return why
    build = job.ledger.options.build
    needs = dict.fromkeys(  # stages are often alike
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
        return _say(*nearest[1:])
    return "there is no worker" if needs else ""


def _distance(worker: Worker, need: _Need) -> tuple[int, int]:
    """Returns how far a worker is from taking a task: by kind, the worst first, then by what it lacks."""
    if need.build not in ("", worker.build):
        same = next((at for at, (a, b) in enumerate(zip(need.build, worker.build, strict=False)) if a != b), 0)
        return 4, -same
    if worker.memory_bytes < need.memory_bytes:
        return 3, need.memory_bytes - worker.memory_bytes
    if worker.cpu_milli < need.cpu_milli:
        return 2, need.cpu_milli - worker.cpu_milli
    return (0, 0) if worker.state == workers_of.LIVE else (1, 0)


def _say(worker: Worker, need: _Need) -> str:
    name = worker.name
    if need.build not in ("", worker.build):
        return f"no worker has its build, {need.build}: {name} has {worker.build or 'none that it names'}"
    if worker.memory_bytes < need.memory_bytes:
        wanted_mib = -(-need.memory_bytes // _MIB)
        there_mib = worker.memory_bytes // _MIB
        return f"no worker has enough memory: a task needs {wanted_mib:,} MiB, and {name} has {there_mib:,}"
    if worker.cpu_milli < need.cpu_milli:
        wanted = f"{need.cpu_milli / 1000:g}"
        there = f"{worker.cpu_milli / 1000:g}"
        return f"no worker has enough processors: a task needs {wanted}, and {name} has {there}"
    if worker.state == workers_of.AVOIDED:
        return f"all workers that could take its tasks are avoided for a time, as {name}: attempts kept failing there"
    if worker.state == workers_of.DRAINING:
        return f"all workers that could take its tasks are about to leave, as {name}"
    return f"all workers that could take its tasks have lost their connection, as {name}"
