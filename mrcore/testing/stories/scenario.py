"""Generates a scenario from a seed: the machines, jobs and planned faults of one simulation.

Each kind of fault is disabled for a random half of the seeds (swarm testing: Groce and others, ISSTA 2012). A
:class:`Scenario` is plain data; :mod:`story` runs it.
"""

from __future__ import annotations

import dataclasses
import random
from typing import TYPE_CHECKING

import msgspec

from mrcore.base.ids import FailureClass
from mrcore.executors.coordinator.wire_adapter import record_name
from mrcore.scheduler.config import SchedulerConfig
from mrcore.scheduler.spec import JobOptions, StageSpec
from mrcore.testing.stories.computation import INPUT_BYTES, TASKS_MAX, expected_results, task_specs
from mrcore.testing.stories.themes import RETRYABLE_FAILURES, THEMES, Theme
from mrcore.testing.world.faults import CALM, Faults
from mrcore.wire.cluster_fields import RecordPosition

if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.testing.stories.computation import TaskSpec

S = 1_000_000_000
MEMORY_BYTES = 1 << 20  # the unit of the memory sizes of attempts and workers

PATH = b"/input"


def position_of(number: int) -> RecordPosition:
    """Returns the position of a record in the simulated input file."""
    return RecordPosition(PATH, 100 * number)


def number_at(position: RecordPosition) -> int:
    """Returns the number of the record at a position in the simulated input file."""
    return position.offset // 100


@dataclasses.dataclass(frozen=True, slots=True)
class WorkerPlan:
    """A worker's resources and its injected faults. Intervals are mean times between faults; 0 means never."""

    name: str
    host: str
    slots: int
    memory_bytes: int
    keeps_outputs: bool
    slowness: int = 1  # the factor by which attempts take longer
    dies_ns: int = 0
    dies_with_machine: bool = False  # whether some deaths take down the whole machine
    stalls_ns: int = 0  # the interval between pauses, after which the worker continues unaware
    false_progress: bool = False  # its heartbeats report arbitrary progress
    is_zombie: bool = False  # it keeps running attempts after losing its lease
    fails: float = 0.0  # the probability that an attempt fails
    failures: tuple[FailureClass, ...] = RETRYABLE_FAILURES
    hangs: float = 0.0  # the probability that an attempt hangs
    forgets: float = 0.0  # the probability that an attempt vanishes, or is cancelled, without a report
    reregisters_ns: int = 0  # the interval at which it drops all attempts and registers again on the same connection
    false_losses: float = 0.0  # the probability that a finished attempt later reports a valid input as corrupt
    drains: bool = False  # it sometimes shuts down gracefully
    is_child: bool = False  # a parent process reports its death, and the record that it was reading
    build: str = ""
    port_fails_ns: int = 0  # the interval between outages of its data ports, during which heartbeats continue


def without_faults(plan: WorkerPlan) -> WorkerPlan:
    """Returns a copy of a worker's plan with all faults disabled."""
    return dataclasses.replace(
        plan,
        slowness=1,
        dies_ns=0,
        dies_with_machine=False,
        stalls_ns=0,
        false_progress=False,
        is_zombie=False,
        fails=0.0,
        hangs=0.0,
        forgets=0.0,
        reregisters_ns=0,
        false_losses=0.0,
        drains=False,
        is_child=False,
        port_fails_ns=0,
    )


@dataclasses.dataclass(frozen=True, slots=True)
class JobPlan:
    """A job, when it is submitted, and how it may end.

    Attributes:
        name: the job's name.
        stages, options: the job as first submitted.
        tasks: the task specifications, by stage.
        submit_ns: the time of the first submission.
        again: the time and options of each resubmission, which happens even if the coordinator knows the job.
        cancel_ns: when the job is cancelled; 0 means never.
        outcomes: the outcomes that are valid under any of its options.
        outputs, counters: the expected results if the job succeeds.
        is_fetched: whether the client wants the outputs; otherwise only other jobs read them.
    """

    name: str
    stages: tuple[StageSpec, ...]
    options: JobOptions
    tasks: list[list[TaskSpec]] = dataclasses.field(repr=False)
    submit_ns: int
    again: tuple[tuple[int, JobOptions], ...]
    cancel_ns: int
    outcomes: tuple[str, ...]
    outputs: dict[tuple[int, int], bytes] = dataclasses.field(repr=False)
    counters: dict[str, int] = dataclasses.field(repr=False)
    is_fetched: bool = True

    @property
    def reads(self) -> tuple[str, ...]:
        """The names of the jobs whose outputs this job reads."""
        return tuple(dict.fromkeys([job for job, _ in _external_inputs(self.stages)]))


@dataclasses.dataclass(frozen=True, slots=True)
class Scenario:
    """The plan of one simulation.

    Attributes:
        seed: the seed that the plan was generated from.
        config: the scheduler's configuration.
        workers, jobs: the plans of all workers and jobs.
        faults: the fault rates of clocks, network and disks.
        crashes: the time and kind of each coordinator crash: process, machine, power (during a disk operation) or
            between (between two actions).
        shared_crashes_ns: when the shared disk loses power.
        batch_ns: the maximum time for which the coordinator batches events before it syncs.
        compact_bytes: the journal size that triggers a compaction.
        unauthenticated_peers_ns: when unauthenticated peers connect (:mod:`unauthenticated_peer`).
        calm_ns: when fault injection stops.
        bound_ns: the deadline by which all jobs must have ended.
    """

    seed: int
    config: SchedulerConfig
    workers: tuple[WorkerPlan, ...]
    jobs: tuple[JobPlan, ...]
    faults: Faults
    crashes: tuple[tuple[int, str], ...]
    shared_crashes_ns: tuple[int, ...]
    batch_ns: int
    compact_bytes: int
    unauthenticated_peers_ns: tuple[int, ...]
    calm_ns: int
    bound_ns: int


def draw_scenario(seed: int) -> Scenario:
    """Generates the scenario for a seed."""
    rng = random.Random(seed)
    theme = rng.choice(THEMES)
    calm_ns = rng.choice(theme.calm_s) * S
    config = SchedulerConfig(
        lease_ns=rng.choice(theme.lease_s) * S,
        heartbeat_ns=rng.choice((1, 2)) * S,
        tick_ns=S // 2,
        avoid_ns=rng.choice(theme.avoid_s) * S,
        report_age_ns=rng.choice(theme.report_age_s) * S,
        failures_to_avoid=rng.choice(theme.failures_to_avoid),
        speculation_started_ns=rng.choice((0, 1)) * S,
        speculation_done_min=rng.choice((1, 3)),
    )
    workers = _draw_workers(rng, theme)
    jobs: list[JobPlan] = []
    for number in range(rng.choice(theme.jobs)):
        jobs.append(_draw_job(rng, theme, f"job-{number}", workers, calm_ns, jobs))
    kinds = [kind for kind in theme.crash_kinds if _coin_flip(rng)] or theme.crash_kinds[:1]
    crashes = [(rng.randrange(calm_ns), rng.choice(kinds)) for _ in range(rng.choice(theme.crashes))]
    job_plans = tuple([_hold_if_read(rng, job, jobs) for job in jobs])
    if theme.is_harsh:
        faults = theme.faults
    elif rng.random() < 0.9:
        faults = theme.faults.swarm(rng)
    else:
        faults = CALM
    return Scenario(
        seed,
        config,
        workers,
        job_plans,
        faults,
        tuple(sorted(crashes)),
        tuple([rng.randrange(calm_ns) for _ in range(rng.choice(theme.shared_crashes))]),
        rng.choice(theme.batch_ns),
        rng.choice(theme.compact_bytes),
        tuple([rng.randrange(calm_ns) for _ in range(rng.choice(theme.unauthenticated_peers))]),
        calm_ns,
        calm_ns + 400 * S,
    )


def _coin_flip(rng: random.Random, chance: float = 0.5) -> bool:
    return rng.random() < chance


_WORKER_FAULTS = (
    "slow", "die", "machine", "stall", "false_progress", "zombie", "fail", "hang", "forget", "reregister", "false_loss",
    "port",
)  # fmt: skip


def _draw_workers(rng: random.Random, theme: Theme) -> tuple[WorkerPlan, ...]:
    """Generates the workers of a scenario, each with a random subset of the enabled faults."""
    count = rng.randint(theme.workers_min, 6)
    hosts = rng.randint(1, count)
    local_output_chance = rng.choice(theme.keeps)
    builds = rng.choice(theme.builds)
    is_disabled = {name: name not in theme.on and not _coin_flip(rng) for name in _WORKER_FAULTS}
    failures = tuple([failure for failure in theme.failures if _coin_flip(rng)]) or theme.failures[:1]
    if rng.random() < theme.bad_input:
        failures += (FailureClass.BAD_INPUT,)

    def draw_fault(name: str, value: float, chance: float = 0.6) -> float:
        """Returns ``value`` with probability ``chance`` if the named fault is enabled, and otherwise 0."""
        return value if _coin_flip(rng, chance) and not is_disabled[name] else 0

    return tuple(
        [
            WorkerPlan(
                f"w{number}",
                f"h{number % hosts}",
                rng.randint(1, 3),
                rng.choice((4, 8)) * MEMORY_BYTES,
                rng.random() < local_output_chance,
                slowness=int(draw_fault("slow", rng.choice(theme.slowness), 0.4)) or 1,
                dies_ns=int(draw_fault("die", rng.choice(theme.dies_s) * S)),
                dies_with_machine=bool(draw_fault("machine", 1, 0.9)),
                stalls_ns=int(draw_fault("stall", rng.choice(theme.stalls_s) * S)),
                false_progress=bool(draw_fault("false_progress", 1)),
                is_zombie=bool(draw_fault("zombie", 1)),
                fails=draw_fault("fail", rng.choice(theme.fails)),
                failures=failures,
                hangs=draw_fault("hang", theme.hangs),
                forgets=draw_fault("forget", theme.forgets),
                reregisters_ns=int(draw_fault("reregister", rng.choice(theme.reregisters_s) * S)),
                false_losses=draw_fault("false_loss", theme.false_losses),
                drains=rng.random() < theme.drains,
                is_child=_coin_flip(rng, 0.3),
                build=f"build {rng.randrange(builds)}",
                port_fails_ns=int(draw_fault("port", rng.choice(theme.ports_s) * S)),
            )
            for number in range(count)
        ]
    )


def _draw_job(
    rng: random.Random,
    theme: Theme,
    name: str,
    workers: tuple[WorkerPlan, ...],
    calm_ns: int,
    earlier: Sequence[JobPlan],
) -> JobPlan:
    """Generates a random job with its submission times, expected results and valid outcomes."""
    stages = _link_to_earlier_jobs(
        rng, theme, _draw_stages(rng, theme, sorted({worker.host for worker in workers})), earlier
    )
    skip_bad_max = rng.choice((0, 0, 1, 3))
    attempts_max = rng.choice(theme.attempts_max)
    bad: dict[tuple[int, int], tuple[int, ...]] = {}
    for index, stage in enumerate(stages):
        for task in range(stage.tasks if not (stage.reads or stage.reads_steps) else 0):
            if rng.random() < (0.1 if skip_bad_max else 0.005):
                bad[index, task] = tuple(sorted(rng.sample(range(10), rng.choice((1, 1, 2)))))
    options = JobOptions(
        attempts_max=attempts_max,
        backoff_ns=rng.choice((S // 10, S)),
        backoff_ns_max=4 * S,
        skip_bad_max=skip_bad_max,
        speculate=_coin_flip(rng, 0.7),
        weight=rng.choice((1, 1, 3)),
        timeout_ns=rng.choice(theme.timeout_s) * S,
        build=_draw_build(rng, workers),
    )
    tasks = task_specs(rng.randrange(1 << 16), stages, bad, {job.name: job.stages for job in earlier})
    outputs, counters = expected_results(
        tasks, {(job.name, *key): data for job in earlier for key, data in job.outputs.items()}
    )
    cancel_ns = rng.randrange(1, calm_ns) if rng.random() < theme.cancels else 0
    submit_ns = rng.randrange(calm_ns // 2)
    if source_submit_times := [
        job.submit_ns for job in earlier if any(job.name == name for name, _ in _external_inputs(stages))
    ]:
        # Often after the source jobs have finished.
        submit_ns = min(max(source_submit_times) + rng.randrange(calm_ns // 2), calm_ns)
    resubmit_times = [rng.randrange(submit_ns, calm_ns + 20 * S) for _ in range(rng.choice((0, 1, 3)))]
    resubmissions = [
        (time_ns, _other_options(rng, theme, options, workers) if _coin_flip(rng) else options)
        for time_ns in resubmit_times
    ]
    # Collect the outcomes that are valid under any of the submitted options.
    reads_bad = any(FailureClass.BAD_INPUT in worker.failures for worker in workers)
    outcomes = {"failed"} if reads_bad else set()
    for variant in (options, *(other for _, other in resubmissions)):
        is_doomed = sum(map(len, bad.values())) > variant.skip_bad_max
        outcomes |= {"failed"} if is_doomed or variant.attempts_max < 200 else set()
        outcomes |= set() if is_doomed else {"succeeded"}
    if cancel_ns:
        outcomes.add("cancelled")
    if any(
        job.name == name and job.outcomes != ("succeeded",) for job in earlier for name, _ in _external_inputs(stages)
    ):
        outcomes.add("failed")
    valid_outcomes = tuple(sorted(outcomes))
    return JobPlan(
        name, stages, options, tasks, submit_ns, tuple(resubmissions), cancel_ns, valid_outcomes, outputs, counters
    )


def _link_to_earlier_jobs(
    rng: random.Random, theme: Theme, stages: tuple[StageSpec, ...], earlier: Sequence[JobPlan]
) -> tuple[StageSpec, ...]:
    """Returns the stages, with a random subset changed to read a stage of an earlier job."""
    linked = []
    for stage in stages:
        if earlier and _coin_flip(rng, theme.links):
            job = rng.choice(earlier)
            reads = ((job.name, rng.randrange(len(job.stages))),)
            stage = msgspec.structs.replace(stage, reads_steps=reads, hosts=())
        linked.append(stage)
    return tuple(linked)


def _external_inputs(stages: tuple[StageSpec, ...]) -> list[tuple[str, int]]:
    """Returns (job, stage) for each stage of another job that these stages read."""
    return [read for stage in stages for read in stage.reads_steps]


def _hold_if_read(rng: random.Random, job: JobPlan, jobs: Sequence[JobPlan]) -> JobPlan:
    """Returns the job's plan, changed to hold the job open if other jobs read it.

    A coin flip decides whether the client then fetches its outputs, or cancels it at the end.
    """
    if not any(job.name in other.reads for other in jobs):
        return job
    is_fetched = _coin_flip(rng)
    outcomes = job.outcomes if is_fetched else tuple(sorted({*job.outcomes, "cancelled"} - {"succeeded"}))
    return dataclasses.replace(
        job,
        options=msgspec.structs.replace(job.options, hold=True),
        again=tuple([(time_ns, msgspec.structs.replace(options, hold=True)) for time_ns, options in job.again]),
        outcomes=outcomes,
        is_fetched=is_fetched,
    )


def _draw_build(rng: random.Random, workers: tuple[WorkerPlan, ...]) -> str:
    """Returns the build that a job requires: a random worker's build, or an empty string for any build."""
    return rng.choice(("", rng.choice(workers).build))


def _other_options(
    rng: random.Random, theme: Theme, options: JobOptions, workers: tuple[WorkerPlan, ...]
) -> JobOptions:
    """Returns new random options for resubmitting a job; some may be unchanged."""
    return msgspec.structs.replace(
        options,
        attempts_max=rng.choice((*theme.attempts_max, 5)),
        backoff_ns=rng.choice((S // 10, S, 2 * S)),
        skip_bad_max=rng.choice((0, 1, 3)),
        speculate=_coin_flip(rng),
        weight=rng.choice((1, 2, 5)),
        timeout_ns=rng.choice(theme.timeout_s) * S,
        build=_draw_build(rng, workers),
    )


def _draw_stages(rng: random.Random, theme: Theme, hosts: list[str]) -> tuple[StageSpec, ...]:
    """Generates a job's stages as a chain or a random DAG. Every task fits on the smallest worker."""
    count = rng.randint(theme.stages_min, 4)
    is_chain = _coin_flip(rng)
    tasks_max = min(TASKS_MAX if count < 3 else 6, theme.tasks_max)
    stages: list[StageSpec] = []
    for index in range(count):
        if is_chain or index < 2:
            reads: tuple[int, ...] = (index - 1,) if index else ()
        else:
            reads = tuple([source for source in range(index) if _coin_flip(rng, 0.6)])
        tasks = rng.randint(min(theme.tasks_min, tasks_max), tasks_max)
        has_locality = not reads and _coin_flip(rng)
        stages.append(
            StageSpec(
                tasks,
                reads,
                memory_bytes=rng.choice((0, 1, 4)) * MEMORY_BYTES,
                task_bytes=rng.choice((0, INPUT_BYTES)),
                cpu_milli=rng.choice((500, 1000)),
                hosts=tuple([(rng.choice(hosts),) for _ in range(tasks)]) if has_locality else (),
                fetch_from_percent=rng.choice((0, 50, 100)),
            )
        )
    return tuple(stages)


def bad_record(number: int) -> bytes:
    """Returns the scheduler's name for the record with this number."""
    return record_name(position_of(number))
