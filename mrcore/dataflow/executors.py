"""Executors: where a dataset runs, with how many workers, and within which budgets."""

from __future__ import annotations

import os
import sys
from typing import Any

from mrcore.base import config
from mrcore.base.tuples import NamedTuple
from mrcore.dataflow.arguments import explains_fields, path_of
from mrcore.errors import UsageError
from mrcore.plan.options import ClusterPlace, EnginePlace, Options, RetryPolicy, TaskResources

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.dataflow.arguments import Path
    from mrcore.storage.inputs.attachments import Attachments


@explains_fields
class Inline(NamedTuple):
    """Runs a job in this process, without workers, so that a debugger and ``print()`` work in your functions.

    Args:
        memory: the job's memory budget, in bytes or as a size such as ``"1GiB"``; by default half of what is
            available.
        tmp: the directory for intermediate files; by default ``$TMPDIR`` or ``/tmp``.
        tmp_limit: the maximum total size of the intermediate files; by default unlimited.
        env, files: see :class:`Local`. The variables are set in this process while the job's functions run.

    Example:
        >>> mr.from_items([1, 2]).map(print).size(mr.Inline())
        1
        2
        2
    """

    memory: int | str | None = None
    tmp: str | bytes | None = None
    tmp_limit: int | str | None = None
    env: Mapping[str, str] | Sequence[str] | None = None
    files: Sequence[Path] | None = None


@explains_fields
class Local(NamedTuple):
    """Runs a job on this machine, in worker processes. This is the default executor.

    Args:
        workers: the number of worker processes; by default one per core. A job that runs entirely in native code and
            reads at most about 32 MiB starts no workers by default. For Parquet, only the columns that the job reads
            count toward that size.
        memory: the memory budget of all the job's processes, in bytes or as a size such as ``"4GiB"``; by default half
            of what is available.
        tmp: the directory for intermediate files; by default ``$TMPDIR`` or ``/tmp``.
        tmp_limit: the maximum total size of the intermediate files; by default unlimited.
        max_attempts: the maximum number of attempts per task before the job fails.
        skip_bad: how many records the job may skip, as a number or a rate such as ``"1%"``. It covers malformed rows,
            records on which your functions failed twice, and rows that a sink rejects. Streams also accept this option
            and ``skipped``.
        speculation: ``"auto"`` starts a second attempt of an unusually slow task, and uses whichever finishes first.
            ``"off"`` disables this.
        timeout: seconds without read progress after which a task attempt is stopped and counts as failed. With None,
            there is no timeout.
        resources: what each task needs, such as ``{"memory": "2GiB", "cpu": 1}``. Only as many tasks run at a time as
            fit.
        skipped: the dead-letter file for skipped records, as JSON lines. They are always also in the result's
            ``skipped`` attribute, and for an output directory ``DIR`` in ``DIR.report/_skipped.jsonl``.
        env: environment variables for the job's functions: a dict, or a list of names whose values are taken from this
            process. Values may be secrets: mrcore never displays them.
        files: paths of data files that every worker gets, up to 50 MiB together; see :func:`mrcore.data_file`.

    Example:
        >>> executor = mr.Local(workers=2, memory="1GiB")
        >>> mr.read_text("book.txt").words().count().top(1).collect(executor)
        [(b'the', 6)]
    """

    workers: int | None = None
    memory: int | str | None = None
    tmp: str | bytes | None = None
    tmp_limit: int | str | None = None
    max_attempts: int = 4
    skip_bad: int | str = 0
    speculation: str = "auto"
    timeout: float | None = None
    resources: Mapping[str, Any] | None = None
    skipped: str | bytes | None = None
    env: Mapping[str, str] | Sequence[str] | None = None
    files: Sequence[Path] | None = None


@explains_fields
class Cluster(NamedTuple):
    """Runs a job on a cluster started with ``mrcore coordinator`` and ``mrcore worker``.

    This process plans the job and collects its results, within its own memory budget.

    Args:
        coordinator: ``"host"`` or ``"host:port"``, or a comma-separated list, of which the first to answer is used; by
            default ``$MRCORE_COORDINATOR``.
        token_file: the file with the cluster's submit token; by default one of the locations that
            ``mrcore token --help`` lists.
        certificate: the certificate fingerprint that the coordinator prints, to pin it; by default the token
            authenticates the coordinator.
        replicas: the replication factor of intermediate files, up to 3. Copies are made in the background.
        hedge: whether to use hedged reads, in which a worker whose fetch is unusually slow also asks another replica.
        verify_tasks: the number of extra workers that run each task, up to 5. A result is accepted only when all of
            them agree, which protects against this many faulty workers. Each extra worker costs the job's CPU time
            again.

    The other arguments are the same as for :class:`Local`, except that ``memory``, ``tmp`` and ``tmp_limit`` apply to
    your program's process, not to the workers. Results that your program fetches from workers do not count toward
    ``tmp_limit``.

    Example:
        This needs a cluster whose workers can read ``/data/corpus``.

        >>> cluster = mr.Cluster("head.example.com", token_file="submit.token")  # doctest: +SKIP
        >>> cluster.wait_for_workers(4, timeout=60)  # doctest: +SKIP
        >>> mr.read_text("/data/corpus/").words().count().top(10).collect(cluster)  # doctest: +SKIP
    """

    coordinator: str = ""
    token_file: str | bytes | None = None
    certificate: str = ""
    memory: int | str | None = None
    tmp: str | bytes | None = None
    tmp_limit: int | str | None = None
    max_attempts: int = 4
    skip_bad: int | str = 0
    speculation: str = "auto"
    timeout: float | None = None
    resources: Mapping[str, Any] | None = None
    skipped: str | bytes | None = None
    replicas: int = 1
    hedge: bool = True
    verify_tasks: int = 0
    env: Mapping[str, str] | Sequence[str] | None = None
    files: Sequence[Path] | None = None

    def wait_for_workers(self, count: int, timeout: float | None = None) -> int:
        """Waits until ``count`` workers are ready, and returns the number of ready workers.

        A worker is counted only if its software versions match your program's. A job is planned for the workers that
        are present when it starts. The coordinator need not be up yet.

        Args:
            count: the number of workers, not the number of task slots.
            timeout: seconds after which :class:`WorkerLostError` is raised; by default it waits indefinitely.
        """
        from mrcore.distributed.driver.worker_wait import wait_for_workers

        place = _cluster_settings_of(self)
        assert isinstance(place, ClusterPlace)
        return wait_for_workers(place, count, timeout)


@explains_fields
class Dask(NamedTuple):
    """Runs a job on the workers of a Dask cluster. The client and the workers need the ``dask`` extra.

    Args:
        address: the address of the Dask scheduler, such as ``"tcp://host:8786"``, or an open ``distributed.Client``.
            The job opens its own connection, with the TLS settings of that client or of the program's current client.

    The other arguments are those of :class:`Cluster`.

    Example:
        This needs a Dask cluster whose workers can read ``/data/corpus``.

        >>> mr.read_text("/data/corpus/").words().count().top(10).collect(  # doctest: +SKIP
        ...     mr.Dask("tcp://127.0.0.1:8786"),
        ... )
    """

    address: str | Any
    memory: int | str | None = None
    tmp: str | bytes | None = None
    tmp_limit: int | str | None = None
    max_attempts: int = 4
    skip_bad: int | str = 0
    speculation: str = "auto"
    timeout: float | None = None
    resources: Mapping[str, Any] | None = None
    skipped: str | bytes | None = None
    env: Mapping[str, str] | Sequence[str] | None = None
    files: Sequence[Path] | None = None


@explains_fields
class Ray(NamedTuple):
    """Runs a job on the nodes of a Ray cluster. The client and the nodes need the ``ray`` extra.

    Args:
        address: as for ``ray.init``; by default the cluster to which this machine belongs. A program that has called
            ``ray.init`` keeps its connection.

    The other arguments are those of :class:`Cluster`.

    Example:
        This needs a Ray cluster whose nodes can read ``/data/corpus``.

        >>> mr.read_text("/data/corpus/").words().count().top(10).collect(mr.Ray())  # doctest: +SKIP
    """

    address: str = "auto"
    memory: int | str | None = None
    tmp: str | bytes | None = None
    tmp_limit: int | str | None = None
    max_attempts: int = 4
    skip_bad: int | str = 0
    speculation: str = "auto"
    timeout: float | None = None
    resources: Mapping[str, Any] | None = None
    skipped: str | bytes | None = None
    env: Mapping[str, str] | Sequence[str] | None = None
    files: Sequence[Path] | None = None


class _DefaultLocal(Local):
    """The default executor with a call's limits. Unlike one that a program passes, it may count in threads."""

    __slots__ = ()


Executor = Inline | Local | Cluster | Dask | Ray


def with_limits(
    executor: Executor | None, workers: int | None, memory: int | str | None, *, run: bool = True
) -> Executor | None:
    """Returns the executor with its settings overridden by a call's ``workers=`` and ``memory=`` arguments.

    Raises:
        UsageError: a limit is combined with ``run=False``, or ``workers`` with an executor other than ``Local``.
    """
    if workers is None and memory is None:
        return executor
    if not run:
        raise UsageError("workers= and memory= cannot be combined with run=False: pass them to mr.run() or mr.submit()")
    local_of(executor)  # raises if it is not an executor
    limited = executor or _DefaultLocal()
    if workers is not None:
        if not isinstance(limited, Local):
            name = type(limited).__name__
            raise UsageError(
                f"workers={workers!r} starts local processes, so it cannot be combined with mr.{name}(): remove one "
                "of the two"
            )
        limited = limited._replace(workers=workers)
    return limited if memory is None else limited._replace(memory=memory)


def options_of(executor: Executor | None, split: int | None = None) -> Options:
    """Converts an executor's settings to job options.

    Raises:
        UsageError: the value is not an executor, or one of its settings is invalid.
    """
    local = local_of(executor)
    if local.speculation not in ("auto", "off"):
        raise UsageError(f"speculation must be 'auto' or 'off', got {local.speculation!r}")
    retries = RetryPolicy(local.max_attempts, 0, local.speculation == "auto", local.timeout or 0.0)
    return Options(
        local.workers,
        split,
        None if local.tmp is None else os.fsencode(path_of(local.tmp)),
        parse_bytes(local.memory),
        parse_bytes(local.tmp_limit),
        retries.skipping(local.skip_bad),
        parse_resources(local.resources),
        None if local.skipped is None else os.fsencode(path_of(local.skipped, may_be_url=True)),
        _cluster_settings_of(executor),
        attachments=_attachments_of(local),
        needs_workers="" if isinstance(executor, _DefaultLocal | None) else "the program names an executor",
    )


def _attachments_of(local: Local) -> Attachments | None:
    """Returns the executor's environment variables and data files, or None if it sets neither."""
    if local.env is None and local.files is None:
        return None
    from mrcore.storage.inputs.attachments import attachments_of

    return attachments_of(local.env, local.files)


def _cluster_settings_of(cluster: Executor | None) -> ClusterPlace | EnginePlace | None:
    """Returns the connection settings of a Cluster, Dask or Ray executor, or None for a local executor."""
    if isinstance(cluster, Dask) and isinstance(cluster.address, getattr(sys.modules.get("distributed"), "Client", ())):
        client: Any = cluster.address
        if client.scheduler is None:
            raise UsageError("the Dask client is not connected: pass an open client, or the scheduler's address")
        return EnginePlace("dask", client.scheduler.address, client)
    if isinstance(cluster, Dask | Ray):
        engine = type(cluster).__name__
        if not isinstance(cluster.address, str) or not cluster.address:
            raise UsageError(f"invalid {engine} address: {cluster.address!r}: pass a str")
        return EnginePlace(engine.lower(), cluster.address)
    if not isinstance(cluster, Cluster):
        return None
    coordinator = os.environ.get("MRCORE_COORDINATOR", "") if cluster.coordinator == "" else cluster.coordinator
    if not isinstance(coordinator, str) or not coordinator:
        remedy = "give its host, such as mr.Cluster('node1'), or set MRCORE_COORDINATOR"
        raise UsageError(f"not a coordinator: {cluster.coordinator!r}: {remedy}")
    token_file = None if cluster.token_file is None else os.fsencode(path_of(cluster.token_file))
    place = ClusterPlace(
        coordinator,
        token_file,
        cluster.certificate,
        replicas=cluster.replicas,
        hedge=cluster.hedge,
        verify_tasks=cluster.verify_tasks,
    )
    from mrcore.distributed.driver.input_finder import use_cluster_inputs

    use_cluster_inputs(place)  # input files may be on the disks of this cluster's workers
    return place


def local_of(executor: Executor | None) -> Local:
    """Returns a :class:`Local` with the settings that it shares with ``executor``.

    Raises:
        UsageError: the value is not an executor.
    """
    if executor is None:
        return Local()
    if not isinstance(executor, Executor):
        raise UsageError(f"not an executor: {executor!r}: write mr.Inline() or mr.Local(workers=2)")
    if isinstance(executor, Local):
        return executor
    workers = 0 if isinstance(executor, Inline) else 1  # on a cluster, even small jobs use worker processes
    shared = {name: getattr(executor, name) for name in Local._fields if name in executor._fields}
    return Local(workers, **shared)


def parse_resources(resources: Mapping[str, Any] | None) -> TaskResources:
    """Parses the resources that each task needs from a mapping such as ``{"memory": "2GiB", "cpu": 1}``.

    Raises:
        UsageError: a name is unknown, or a value is invalid.
    """
    if not resources:
        return TaskResources()
    unknown = sorted(set(resources) - {"memory", "cpu"})
    cpu = resources.get("cpu", 1)
    if unknown or isinstance(cpu, bool) or not isinstance(cpu, int | float):
        raise UsageError(
            f"invalid resources {dict(resources)!r}: write {{'memory': '2GiB', 'cpu': 1}}; either key may be omitted"
        )
    return TaskResources(parse_bytes(resources.get("memory")), float(cpu))


def parse_bytes(size: int | str | None) -> int | None:
    """Returns a size in bytes, given an int or text such as ``"1GiB"``. None is returned unchanged.

    Raises:
        UsageError: the value is not a size.
    """
    if size is not None and (isinstance(size, bool) or not isinstance(size, int | str)):
        raise UsageError(f"not a size: {size!r}: write bytes as an int, or text such as '1GiB'")
    return config.parse_size(size) if isinstance(size, str) else size and min(size, sys.maxsize)
