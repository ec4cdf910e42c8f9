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
COUNT_MAX = (1 << 63) - 1  # of a minimum count or a top: the kernels count in int64


class RetryPolicy(NamedTuple):
    """What a job does about failures.

    Attributes:
        attempts_max: attempts of a task before the job fails.
        skip_bad: how many records the job may leave out, each after it has failed twice; the answer is without them.
        speculate: start second attempts of slow tasks.
        timeout_s: seconds without a byte read after which an attempt is ended; 0: never.
        skip_rate: which share of its records a stage may leave out, if the user has named a rate.
    """

    attempts_max: int = 4
    skip_bad: int = 0
    speculate: bool = True
    timeout_s: float = 0.0
    skip_rate: SkipLimit = SkipLimit()

    def skipping(self, skip_bad: object) -> RetryPolicy:
        """Returns the policy with a number or a rate of bad records, as the user has written it.

        Raises:
            UsageError: it is neither.
        """
        limit = parse_skip_bad(skip_bad)
        if limit.per_million:
            return self._replace(skip_bad=SKIPS_MAX, skip_rate=limit)
        return self._replace(skip_bad=limit.rows)


class TaskResources(NamedTuple):
    """What each running task takes of the machine.

    Attributes:
        memory: bytes of the job's budget; None: each worker has an equal share.
        cpu: processors.
    """

    memory: int | None = None
    cpu: float = 1.0


class ClusterPlace(NamedTuple):
    """The cluster that runs a job.

    Attributes:
        coordinator: its addresses, with commas between them.
        token_file: has a token for drivers; None: it is in one of the usual places.
        pin: the certificate that the coordinator must have, as it prints it; empty: any.
        detaches: whether the driver leaves as soon as the cluster has a step that is not done yet.
        replicas: how many workers are to have each output that others read.
        hedge: whether readers ask others for outputs that are late.
        verify_tasks: how many further workers run each task, and have to agree.
    """

    coordinator: str
    token_file: bytes | None = None
    pin: str = ""
    detaches: bool = False
    replicas: int = 1
    hedge: bool = True
    verify_tasks: int = 0


class EnginePlace(NamedTuple):
    """Another engine whose workers run a job.

    Attributes:
        engine: ``dask`` or ``ray``.
        address: of its scheduler.
        client: the program's Dask client, which has the TLS keys. Unlike these, it cannot be pickled.
    """

    engine: str
    address: str
    client: object = None


class Options(NamedTuple):
    """How a job is to be run; see the module."""

    workers: int | None = None  # None: one per core, or none for a small native job; 0: run in this process
    split: int | None = None  # bytes; 0: one task per file
    tmp: bytes | None = None
    memory: int | None = None  # bytes; None: half of what is available
    tmp_limit: int | None = None  # bytes of intermediate files
    retries: RetryPolicy = RetryPolicy()
    task: TaskResources = TaskResources()
    skipped: bytes | None = None  # a file that lists what the job left out
    cluster: ClusterPlace | EnginePlace | None = None  # None: this machine runs the job
    attachments: Attachments | None = None  # variables and data files
    uploads: bool = False  # tasks upload parts to a store; the driver sets it


def check_options(options: Options) -> None:
    """Refuses options that make no sense.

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
            why = "a worker's claim that a record is bad cannot be verified"
            raise UsageError(f"result verification cannot be combined with skipping records: {why}: remove one")
    if not 0 < task.cpu <= WORKERS_MAX:
        raise UsageError(f"CPUs out of range: {task.cpu}: write more than 0, up to {WORKERS_MAX}")
    if task.memory is not None and task.memory < 1:
        raise UsageError(f"memory out of range: {task.memory}: write a size, such as 2GiB")


def check_reducers(reducers: object) -> None:
    """Refuses an invalid number of part files; None leaves the number to the engine.

    Raises:
        UsageError: the message names the number.
    """
    if reducers is not None:
        check_number("reducers", reducers, 1, config.PARTITIONS_LIMIT)


def check_number(name: str, number: object, least: int, most: int) -> None:
    """Refuses a value that is not a whole number from ``least`` to ``most``.

    Raises:
        UsageError: the message names the value and the range.
    """
    if isinstance(number, bool) or not isinstance(number, int):
        raise UsageError(f"{name} must be an integer, got {number!r}")
    if not least <= number <= most:
        raise UsageError(f"{name} out of range: {number}: write {least} to {most}")


def most_workers(options: Options, memory: int) -> int:
    """Returns how many tasks may run at the same time, given what each of them takes.

    On a cluster, what a worker has decides that.

    Raises:
        BudgetError: a single task needs more memory than the job has.
        UsageError: a single task needs more processors than there are.
    """
    task = options.task
    if options.cluster is not None:
        return WORKERS_MAX
    cores = resources.cores()
    if task.cpu > max(cores, options.workers or 0):
        raise UsageError(f"a task needs {task.cpu:g} CPUs, but this machine has {cores}: lower resources")
    most = WORKERS_MAX if task.cpu == 1 else max(1, int(max(cores, options.workers or 0) / task.cpu))
    if task.memory is not None:
        if task.memory > memory:
            raise BudgetError(
                f"a task needs {config.show_size(task.memory)} and the job has {config.show_size(memory)}: "
                "raise --memory, or lower resources"
            )
        most = min(most, memory // task.memory)
    return most


def parse_split(split: int | str | None) -> int | None:
    """Returns the bytes of a split; 0 for ``"file"``.

    Raises:
        UsageError: it is not a size, or is less than one byte.
    """
    if split is None or split == "file":
        return None if split is None else 0
    size = config.parse_size(split) if isinstance(split, str) else split
    if not isinstance(size, int) or isinstance(size, bool) or size < 1:
        raise UsageError(f"split size out of range: {split}: write a size from 1 byte, or 'file'")
    return size
