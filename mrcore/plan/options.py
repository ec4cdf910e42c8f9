"""The options with which a user runs a job. Only ``retries.skip_bad`` can change the answer."""

from __future__ import annotations

from mrcore import resources
from mrcore.base import config
from mrcore.base.skip_limit import SKIPS_MAX, SkipLimit, parse_skip_bad
from mrcore.base.tuples import NamedTuple
from mrcore.errors import BudgetError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.inputs.attachments import Attachments

WORKERS_MAX = 1024
ATTEMPTS_MAX = 1000
REPLICAS_MAX = 3
VERIFY_TASKS_MAX = 5
TIMEOUT_MAX_S = 10_000_000
COUNT_MAX = (1 << 63) - 1  # the largest min_count or top(n), because the kernels count in int64


class RetryPolicy(NamedTuple):
    """How a job handles failures.

    Attributes:
        attempts_max: the number of attempts of a task before the job fails.
        skip_bad: the number of records that the job may omit from its result, each after it has failed twice.
        speculate: start second attempts of slow tasks.
        timeout_s: an attempt is killed after this many seconds without reading a byte; 0: never.
        skip_rate: the fraction of its records that a stage may skip, if the user specified a rate.
    """

    attempts_max: int = 4
    skip_bad: int = 0
    speculate: bool = True
    timeout_s: float = 0.0
    skip_rate: SkipLimit = SkipLimit()

    def skipping(self, skip_bad: object) -> RetryPolicy:
        """Returns a copy of the policy with the user's ``skip_bad`` argument applied.

        Raises:
            UsageError: ``skip_bad`` is neither a number of records nor a rate.
        """
        limit = parse_skip_bad(skip_bad)
        if limit.per_million:
            return self._replace(skip_bad=SKIPS_MAX, skip_rate=limit)
        return self._replace(skip_bad=limit.rows)


class TaskResources(NamedTuple):
    """The resources reserved for each running task.

    Attributes:
        memory: bytes of the job's memory budget; None: each worker has an equal share.
        cpu: the number of CPUs.
    """

    memory: int | None = None
    cpu: float = 1.0


class ClusterPlace(NamedTuple):
    """The settings for running a job on an mrcore cluster.

    Attributes:
        coordinator: the comma-separated addresses of the coordinator.
        token_file: the path of the driver token; None: search the default locations.
        pin: the certificate pin that the coordinator must match, as the coordinator prints it; empty: accept any.
        detaches: whether the driver exits as soon as the cluster has accepted an unfinished step.
        replicas: the number of workers that store each intermediate output.
        hedge: whether a reader also asks another worker when an output is slow to arrive.
        verify_tasks: the number of additional workers that run each task and must agree on its result.
    """

    coordinator: str
    token_file: bytes | None = None
    pin: str = ""
    detaches: bool = False
    replicas: int = 1
    hedge: bool = True
    verify_tasks: int = 0


class EnginePlace(NamedTuple):
    """The settings for running a job on Dask or Ray.

    Attributes:
        engine: ``dask`` or ``ray``.
        address: the address of the engine's scheduler.
        client: the program's Dask client, which holds the TLS keys. Unlike the keys, it cannot be pickled.
    """

    engine: str
    address: str
    client: object = None


class Options(NamedTuple):
    """The execution settings of a job. Only ``retries.skip_bad`` can change its result."""

    workers: int | None = None  # None: one per core, or none for a small native job; 0: run in this process
    split: int | None = None  # bytes; 0: one task per file
    tmp: bytes | None = None
    memory: int | None = None  # bytes; None: half of what is available
    tmp_limit: int | None = None  # bytes of intermediate files
    retries: RetryPolicy = RetryPolicy()
    task: TaskResources = TaskResources()
    skipped: bytes | None = None  # a file that lists the skipped records
    cluster: ClusterPlace | EnginePlace | None = None  # None: this machine runs the job
    attachments: Attachments | None = None  # variables and data files
    uploads: bool = False  # tasks upload parts to a store; the driver sets it
    needs_workers: str = ""  # why threads may not run the job, if no other option shows it


def check_options(options: Options) -> None:
    """Validates the options of a job.

    Raises:
        UsageError: the message names the value and what to write instead.
    """
    retries = options.retries
    task = options.task
    if options.workers is not None:
        check_number("workers", options.workers, 0, WORKERS_MAX)
    check_number("attempts", retries.attempts_max, 1, ATTEMPTS_MAX)
    if isinstance(retries.timeout_s, bool) or not isinstance(retries.timeout_s, int | float):
        raise UsageError(f"timeout must be a number of seconds, got {retries.timeout_s!r}")
    if not 0 <= retries.timeout_s <= TIMEOUT_MAX_S:
        raise UsageError(f"timeout out of range: {retries.timeout_s}: write 0 (never) to {TIMEOUT_MAX_S} seconds")
    if isinstance(options.cluster, ClusterPlace):
        check_number("replicas", options.cluster.replicas, 1, REPLICAS_MAX)
        if not isinstance(options.cluster.hedge, bool):
            raise UsageError(f"hedge must be True or False, got {options.cluster.hedge!r}")
        check_number("verify_tasks", options.cluster.verify_tasks, 0, VERIFY_TASKS_MAX)
        if options.cluster.verify_tasks and retries.skip_bad:
            reason = "a worker's claim that a record is bad cannot be verified"
            raise UsageError(f"result verification cannot be combined with skipping records: {reason}: remove one")
    if not 0 < task.cpu <= WORKERS_MAX:
        raise UsageError(f"CPUs out of range: {task.cpu}: write more than 0, up to {WORKERS_MAX}")
    if task.memory is not None and task.memory < 1:
        raise UsageError(f"memory out of range: {task.memory}: write a size, such as 2GiB")


def check_reducers(reducers: object) -> None:
    """Validates a number of part files. None is valid and lets the engine choose.

    Raises:
        UsageError: the message names the number.
    """
    if reducers is not None:
        check_number("reducers", reducers, 1, config.PARTITIONS_LIMIT)


def check_number(name: str, number: object, minimum: int, maximum: int) -> None:
    """Checks that the option ``name`` is an integer from ``minimum`` to ``maximum``.

    Raises:
        UsageError: the message names the value and the range.
    """
    if isinstance(number, bool) or not isinstance(number, int):
        raise UsageError(f"{name} must be an integer, got {number!r}")
    if not minimum <= number <= maximum:
        raise UsageError(f"{name} out of range: {number}: write {minimum} to {maximum}")


def max_concurrent_tasks(options: Options, memory: int) -> int:
    """Returns how many tasks may run at once, given the CPUs and memory that each task reserves.

    On a cluster no limit is imposed here, because each worker's own resources determine it.

    Raises:
        BudgetError: a single task needs more memory than the job has.
        UsageError: a single task needs more processors than there are.
    """
    task = options.task
    if options.cluster is not None:
        return WORKERS_MAX
    cores = resources.cores()
    if task.cpu > max(cores, options.workers or 0):
        raise UsageError(
            f"a task needs {task.cpu:g} CPUs, but this machine has {cores}: request fewer CPUs in resources"
        )
    limit = WORKERS_MAX if task.cpu == 1 else max(1, int(max(cores, options.workers or 0) / task.cpu))
    if task.memory is not None:
        if task.memory > memory:
            raise BudgetError(
                f"a task needs {config.show_size(task.memory)} and the job has {config.show_size(memory)}: "
                "raise --memory, or lower resources"
            )
        limit = min(limit, memory // task.memory)
    return limit


def parse_split(split: int | str | None) -> int | None:
    """Returns the split size in bytes: 0 for ``"file"``, and None for None.

    Raises:
        UsageError: it is not a size, or is less than one byte.
    """
    if split is None or split == "file":
        return None if split is None else 0
    size = config.parse_size(split) if isinstance(split, str) else split
    if not isinstance(size, int) or isinstance(size, bool) or size < 1:
        raise UsageError(f"split size out of range: {split}: write a size of at least 1 byte, or 'file'")
    return size
