"""The stage specifications and options that describe a job to the scheduler, and their validation."""

import msgspec

_S = 1_000_000_000
TASKS_MAX = 1 << 24  # per stage
STAGES_MAX = 1000  # per job
ATTEMPTS_MAX = (1 << 16) - 1  # failures charged to one task; the ledger stores the count in 16 bits
REPLICAS_MAX = 3  # the maximum workers that store each output
VERIFY_TASKS_MAX = 5  # the maximum additional workers that run a task to verify its result
NO_BUILD = "none"
"""A build that no worker has. Requiring it pauses a job and keeps its committed work."""
_INT64_MAX = (1 << 63) - 1  # limit for all other numbers, since the journal cannot store larger ones


class StageSpec(msgspec.Struct, frozen=True, array_like=True):
    """The scheduler's description of a stage.

    Every task of a stage reads the outputs of all tasks of the stages in ``reads`` and ``reads_steps``. Operations with
    no shuffle between them run in the same task.
    """

    tasks: int
    reads: tuple[int, ...] = ()  # indexes of earlier stages; empty if the stage reads the job's input
    memory_bytes: int = 0  # memory budget of each attempt
    cpu_milli: int = 1000  # thousandths of a processor
    task_bytes: int | tuple[int, ...] = 0  # input size, one for all tasks or one per task; 0 if unknown
    hosts: tuple[tuple[str, ...], ...] = ()  # for each task, the hosts that have its input; empty: any
    fetch_from_percent: int = 100  # tasks may start to fetch when this share of their inputs is committed
    reads_steps: tuple[tuple[str, int], ...] = ()  # stages of other running jobs: name of the job, index of the stage


class JobOptions(msgspec.Struct, frozen=True, array_like=True):
    """How the scheduler treats a job."""

    attempts_max: int = 4  # the job fails when this many failures are charged to one task
    backoff_ns: int = _S  # delay before the first retry; doubles with each further retry
    backoff_ns_max: int = 60 * _S
    skip_bad_max: int = 0  # records that may be skipped after they failed twice (MapReduce paper, section 4.6)
    speculate: bool = True
    weight: int = 1  # relative share of the slots
    timeout_ns: int = 0  # fail an attempt that has its inputs but reads nothing for this long; 0 disables the timeout
    hold: bool = False  # keep the job running after all stages complete, so that lost outputs can be recomputed
    build: str = ""  # run tasks only on workers that report this software build; empty for any worker
    replicas: int = 1  # how many workers store each output; the additional ones copy it from the producer
    verify_tasks: int = 0  # how many additional workers must report the same result before an output is committed
    proves: bool = False  # workers report digests of their outputs, and readers verify them
    is_resumable: bool = (
        False  # a task that cannot succeed pauses the job, which keeps its outputs, instead of ending it
    )

    @property
    def has_digests(self) -> bool:
        """Whether workers report digests of their outputs."""
        return self.proves or self.verify_tasks > 0


def check_job(stages: tuple[StageSpec, ...], options: JobOptions) -> str | None:
    """Validates a job's stages and options. Returns an error message, or None if they are valid."""
    if not (1 <= options.weight <= _INT64_MAX and 1 <= options.attempts_max <= ATTEMPTS_MAX):
        bounds = f"both are at least 1, attempts at most {ATTEMPTS_MAX}"
        return f"weight {options.weight} and attempts_max {options.attempts_max}: {bounds}"
    if not 1 <= options.replicas <= REPLICAS_MAX:
        return f"replicas is {options.replicas}: 1 to {REPLICAS_MAX} are possible"
    if not 0 <= options.verify_tasks <= VERIFY_TASKS_MAX:
        return f"verify_tasks is {options.verify_tasks}: 0 to {VERIFY_TASKS_MAX} are possible"
    for name in ("backoff_ns", "backoff_ns_max", "skip_bad_max", "timeout_ns"):
        if not 0 <= (value := getattr(options, name)) <= _INT64_MAX:
            return f"{name} is {value}: 0 to {_INT64_MAX} are possible"
    if not 1 <= len(stages) <= STAGES_MAX:
        return f"a job of {len(stages)} stages: 1 to {STAGES_MAX} are possible"
    for index, stage in enumerate(stages):
        if not 0 <= stage.tasks <= TASKS_MAX:
            return f"stage {index} has {stage.tasks} tasks: up to {TASKS_MAX} are possible"
        if any(not 0 <= read < index for read in stage.reads) or len(set(stage.reads)) != len(stage.reads):
            return f"stage {index} reads {stage.reads}: name earlier stages, each once"
        if len(set(stage.reads_steps)) != len(stage.reads_steps):
            return f"stage {index} reads {stage.reads_steps}: name each stage of another job once"
        if stage.hosts and len(stage.hosts) != stage.tasks:
            return f"stage {index} has {stage.tasks} tasks and hosts for {len(stage.hosts)}"
        sizes = (stage.task_bytes,) if isinstance(stage.task_bytes, int) else stage.task_bytes
        if sizes is stage.task_bytes and len(sizes) != stage.tasks:
            return f"stage {index} has {stage.tasks} tasks and sizes for {len(sizes)}"
        numbers = (stage.memory_bytes, stage.cpu_milli, stage.fetch_from_percent, *sizes)
        if min(numbers) < 0 or max(numbers) > _INT64_MAX:
            return f"stage {index} has a number below 0 or above {_INT64_MAX}: {min(numbers)}, {max(numbers)}"
    return None
