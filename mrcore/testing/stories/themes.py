"""Themes: presets that each make a few rare faults frequent, so that some simulations exercise them heavily.

A theme sets the probability and severity of faults, and :mod:`scenario` samples from it. :data:`ANYTHING` has all kinds
of faults, each disabled for half of the seeds. Every other theme always enables its own kinds, at high rates.
"""

from __future__ import annotations

import dataclasses

from mrcore.base.ids import FailureClass
from mrcore.testing.world.faults import ClockFaults, DiskFaults, Faults, NetworkFaults

S = 1_000_000_000
_MS = 1_000_000

FAULTS = Faults(
    ClockFaults(jump_interval_ns=0),  # a monotonic clock drifts and starts anywhere, but never jumps
    NetworkFaults(
        break_lost=0.004,
        break_delivered=0.004,
        half_open=0.003,
        late=0.004,
        clog=0.01,
        refuse=0.05,
        silence_ns_max=20 * S,
        partition_interval_ns=30 * S,
        partition_ns_max=15 * S,
    ),
    DiskFaults(full=0.01, sync_fails=0.005, flip=0.02),
)

RETRYABLE_FAILURES = (
    FailureClass.USER_CODE,
    FailureClass.LOST_WORKER,
    FailureClass.OUT_OF_MEMORY,
    FailureClass.DISK_FULL,
    FailureClass.DEFECT,
    FailureClass.CORRUPT_INPUT,
    FailureClass.CANCELLED,
    FailureClass.TIMEOUT,
)
"""Failures after which another attempt may succeed."""


@dataclasses.dataclass(frozen=True, slots=True)
class Theme:
    """The distributions that a scenario is sampled from. A tuple lists choices, and a float is a probability.

    Attributes:
        calm_s: when fault injection stops.
        jobs: the number of jobs.
        faults: the fault rates of clocks, network and disks; each kind is off for half of the seeds unless
            ``is_harsh``.
        is_harsh: whether all kinds in ``faults`` are always enabled.
        on: the kinds of worker faults that are always enabled.
        workers_min, stages_min, tasks_min: the minimum number of workers, stages per job and tasks per stage.
        tasks_max: an additional limit on the tasks per stage.
        keeps: the fraction of workers that store outputs on their own disk.
        slowness: the slowdown factor of slow workers.
        dies_s, stalls_s, reregisters_s: the mean time between these faults, on workers that have them.
        fails, forgets, hangs, false_losses: the probability of these faults per attempt.
        drains: the probability that a worker shuts down gracefully at times.
        builds: the number of distinct worker builds.
        ports_s: the mean time between port failures, on workers that have them.
        links: the probability that a stage reads a stage of an earlier job.
        failures: the failure classes of attempts; a scenario uses a random non-empty subset.
        bad_input: the probability that BAD_INPUT is added to that subset.
        lease_s, avoid_s, report_age_s, failures_to_avoid, timeout_s: scheduler and job settings; a timeout of 0 means
            none.
        attempts_max: the maximum number of attempts per task.
        cancels: the probability that a job is cancelled.
        crashes: the number of coordinator crashes.
        crash_kinds: the kinds of coordinator crashes; a scenario uses a random non-empty subset.
        shared_crashes: the number of power failures of the shared disk.
        batch_ns, compact_bytes: the coordinator's batching delay and compaction threshold.
        unauthenticated_peers: the number of unauthenticated peers that connect.
    """

    calm_s: tuple[int, ...] = (10, 20, 30, 60)
    jobs: tuple[int, ...] = (1, 1, 2, 3)
    faults: Faults = FAULTS
    is_harsh: bool = False
    on: tuple[str, ...] = ()
    workers_min: int = 1
    stages_min: int = 1
    tasks_min: int = 1
    tasks_max: int = 100
    keeps: tuple[float, ...] = (0.0, 0.5, 1.0)
    slowness: tuple[int, ...] = (2, 5, 20)
    dies_s: tuple[int, ...] = (5, 20)
    stalls_s: tuple[int, ...] = (10, 30)
    reregisters_s: tuple[int, ...] = (20,)
    fails: tuple[float, ...] = (0.1, 0.4)
    forgets: float = 0.1
    hangs: float = 0.1
    false_losses: float = 0.1
    drains: float = 0.1
    builds: tuple[int, ...] = (1, 1, 2)
    ports_s: tuple[int, ...] = (15, 40)
    links: float = 0.15
    failures: tuple[FailureClass, ...] = RETRYABLE_FAILURES
    bad_input: float = 0.3
    lease_s: tuple[int, ...] = (4, 6, 10)
    avoid_s: tuple[int, ...] = (2, 10)
    report_age_s: tuple[int, ...] = (60,)
    failures_to_avoid: tuple[int, ...] = (1, 3)
    timeout_s: tuple[int, ...] = (0, 15, 30)
    attempts_max: tuple[int, ...] = (3, 200, 200, 200)
    cancels: float = 0.1
    crashes: tuple[int, ...] = (0, 1, 2, 3)
    crash_kinds: tuple[str, ...] = ("process", "machine", "power", "between")
    shared_crashes: tuple[int, ...] = (0, 0, 0, 1)
    batch_ns: tuple[int, ...] = (0, 0, 5 * _MS)
    compact_bytes: tuple[int, ...] = (500, 3_000, 1 << 20)
    unauthenticated_peers: tuple[int, ...] = (0, 1, 1)


ANYTHING = Theme()

FAILS = Theme(  # attempts fail with every class of failure
    jobs=(4,),
    on=("fail",),
    fails=(0.2, 0.5),
    bad_input=0.6,
    attempts_max=(1, 2, 3, 200),
)

LAG = Theme(  # messages cross in flight: a cancellation arrives after the attempt finished, or never
    calm_s=(60,),
    jobs=(5,),
    faults=dataclasses.replace(
        FAULTS, network=dataclasses.replace(FAULTS.network, delay_ns_max=1500 * _MS, slow=0.1, slow_ns_max=2 * S)
    ),
    is_harsh=True,
    on=("slow", "hang", "forget", "false_progress"),
    workers_min=3,
    tasks_min=6,
    slowness=(3, 5),
    forgets=0.4,
    hangs=0.2,
    timeout_s=(6, 8),
    attempts_max=(200,),
    cancels=0.5,
    lease_s=(6, 10),
    crashes=(0,),
    unauthenticated_peers=(0,),
)

LOSSES = Theme(  # workers that hold outputs die, before or after the outputs are read
    calm_s=(60, 90),
    jobs=(3,),
    on=("die", "machine", "slow", "false_loss"),
    workers_min=3,
    stages_min=3,
    keeps=(1.0,),
    slowness=(2, 3),
    false_losses=1.0,
    dies_s=(6, 12),
    fails=(0.02,),
    lease_s=(3, 4),
    attempts_max=(200,),
    cancels=0.0,
    crashes=(0, 1),
)

EXCLUSIONS = Theme(  # workers that fail, are avoided, and then leave, fall silent or come back
    calm_s=(60, 90),
    jobs=(3,),
    on=("fail", "stall", "reregister", "die"),
    workers_min=3,
    tasks_min=6,
    dies_s=(15,),
    stalls_s=(8, 15),
    reregisters_s=(8,),
    fails=(0.3, 0.6),
    drains=0.7,
    failures=(FailureClass.DISK_FULL, FailureClass.OUT_OF_MEMORY, FailureClass.DEFECT),
    bad_input=0.0,
    lease_s=(3, 4),
    avoid_s=(10, 20),
    failures_to_avoid=(1, 2),
    attempts_max=(200,),
    crashes=(0, 1),
)

DISKS = Theme(  # bytes that were not synced, and syncs that fail
    calm_s=(30, 60),
    jobs=(2, 3),
    faults=dataclasses.replace(FAULTS, disk=DiskFaults(full=0.04, sync_fails=0.06, flip=0.03)),
    is_harsh=True,
    on=("die", "machine"),
    dies_s=(8,),
    fails=(0.05,),
    attempts_max=(200,),
    crashes=(8, 12),
    crash_kinds=("power", "power", "machine", "between"),
    shared_crashes=(1, 2, 4),
    batch_ns=(0, 20 * _MS, 200 * _MS),
    compact_bytes=(200, 500, 1_000),
    unauthenticated_peers=(0, 1, 3),
)

STEPS = Theme(  # jobs read the outputs of earlier jobs, and the workers that hold them die
    calm_s=(60, 90),
    jobs=(3, 4, 5),
    on=("die", "machine"),
    workers_min=2,
    keeps=(1.0,),
    links=0.6,
    dies_s=(8, 20),
    fails=(0.02,),
    bad_input=0.0,
    lease_s=(3, 4),
    attempts_max=(200,),
    crashes=(0, 1, 2),
)

LATE_STEPS = dataclasses.replace(  # small jobs have finished and lost outputs by the time other jobs read them
    STEPS,
    calm_s=(90,),
    jobs=(3, 4),
    workers_min=4,
    stages_min=2,
    tasks_max=2,
    links=1.0,
    dies_s=(8, 12),
)

PORTS = Theme(  # workers stay alive, but their outputs cannot be fetched
    calm_s=(60, 90),
    jobs=(2, 3),
    on=("port",),
    workers_min=4,
    stages_min=2,
    tasks_min=4,
    keeps=(1.0,),
    ports_s=(6, 12),
    report_age_s=(3, 60),
    links=0.3,
    fails=(0.02,),
    bad_input=0.0,
    attempts_max=(200,),
    crashes=(0, 1),
)

ZOMBIES = Theme(  # workers keep running after they were declared dead
    calm_s=(60,),
    jobs=(2, 3),
    on=("zombie", "stall", "reregister", "forget"),
    workers_min=2,
    stalls_s=(6, 12),
    reregisters_s=(8,),
    lease_s=(3, 4),
    attempts_max=(200,),
)

RECONNECTS = Theme(  # connections break often and the coordinator crashes, so workers must resume their attempts
    calm_s=(60,),
    jobs=(3,),
    faults=dataclasses.replace(
        FAULTS,
        network=NetworkFaults(
            break_lost=0.03,
            break_delivered=0.03,
            half_open=0.01,
            late=0.02,
            refuse=0.1,
            silence_ns_max=6 * S,
            partition_interval_ns=20 * S,
            partition_ns_max=8 * S,
        ),
    ),
    is_harsh=True,
    on=("slow",),
    workers_min=3,
    tasks_min=6,
    slowness=(3, 5),
    fails=(0.1,),
    drains=0.4,
    lease_s=(4, 6, 10),
    timeout_s=(0, 5, 8),
    attempts_max=(200,),
    crashes=(0, 2, 5),
    crash_kinds=("process", "machine", "between"),
    unauthenticated_peers=(0,),
)

THEMES = (
    *2 * (ANYTHING,),
    *3 * (FAILS,),
    *5 * (LAG,),
    *6 * (LOSSES,),
    *3 * (EXCLUSIONS,),
    *6 * (DISKS,),
    *2 * (ZOMBIES,),
    *5 * (RECONNECTS,),
    *3 * (STEPS,),
    *4 * (LATE_STEPS,),
    *4 * (PORTS,),
)
