"""The classic form of a job: a class with ``map``, ``combine`` and ``reduce``. :func:`mrcore.run` runs it."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.arguments import warn
from mrcore.dataflow.diagnostics.job_pitfalls import pitfalls
from mrcore.dataflow.diagnostics.uncalled_methods import uncalled_methods, warn_of_uncalled
from mrcore.dataflow.executors import parse_resources
from mrcore.engine.aggregates import check_aggregate
from mrcore.errors import UsageError
from mrcore.formats.text.encodings import check_encoding
from mrcore.plan.nodes import Apply, Batches, Group, Hooks, Node, Repartition, Scan

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from mrcore.engine.context import Context
    from mrcore.plan.options import TaskResources


class MapReduce:
    """Base class of MapReduce jobs: subclass it, define ``map``, and override other methods as needed.

    The job's object is pickled when the job starts, and each task works on its own copy. So what a method keeps in
    ``self`` lives as long as its task.

    Attributes:
        combine: an aggregate, such as ``mr.Sum()``; ``reduce`` then gets its result as the only value. Or a method
            ``combine(self, key, values, ctx)`` that yields pairs of the same key. It is called on parts of a key's
            values, any number of times, so it must be associative, and the class must have ``reduce``, too.
        encoding: of the text; records are then str. By default they are bytes.
        resources: what each task needs, such as ``{"memory": "2GiB", "cpu": 1}``; see :class:`mrcore.Local`.
    """

    combine: Any = None
    encoding: str | None = None
    resources: Mapping[str, Any] | None = None

    def map(self, record: Any, ctx: Context) -> Iterable[tuple[Any, Any]]:
        """Yields pairs ``(key, value)`` for a record, which is a line without its LF.

        Keys are bytes, str, int, float, or tuples of these; all keys of a job have the same type. Values are anything
        that can be pickled; int, float, str, bytes and tuples of these are the fastest.
        """
        raise NotImplementedError

    def reduce(self, key: Any, values: Iterable[Any], ctx: Context) -> Iterable[tuple[Any, Any]]:
        """Yields pairs for a key. ``values`` can be read once, in input order.

        Without ``reduce``, the output is the pairs of each key and its aggregate; without an aggregate, all pairs,
        sorted by key.
        """
        raise NotImplementedError

    def setup(self, ctx: Context) -> None:
        """Called before the first record or key of each task; ``ctx.phase`` is ``"map"`` or ``"reduce"``."""

    def teardown(self, ctx: Context) -> Any:
        """Called after the last record or key of each task; ``ctx.phase`` is ``"map"`` or ``"reduce"``.

        It may yield pairs. In a map task they are shuffled with the others; in a reduce task they are written last.
        """

    def partition(self, key: Any, reducers: int) -> int:
        """Returns the number of the reducer for a key, taken modulo ``reducers``. By default a hash decides."""
        raise NotImplementedError

    def map_batches(self, data: Any, offsets: Any) -> Any:
        """Yields pairs for many records at a time; define it instead of ``map``.

        It yields pairs ``(key, value)``, or pairs of two equally long arrays: keys and their values.

        Args:
            data: uint8 array with the bytes of the text as they were read. It is reused afterwards: copy what you keep.
            offsets: int64 array of shape (n, 2): record ``i`` is ``data[offsets[i, 0]:offsets[i, 1]]``.
        """
        raise NotImplementedError


def resources_of(job: MapReduce) -> TaskResources:
    """Returns what each task of a job takes, as its class says."""
    return parse_resources(job.resources)


def plan_of(job: MapReduce, paths: tuple[str | bytes, ...], *, raw: bool = False) -> Node:
    """Returns the plan of a job: its ``map``, a shuffle, and its ``reduce``.

    It warns of methods that have the names of mrjob or Hadoop, such as ``reducer``, if nothing calls them, and of
    :func:`mrcore.dataflow.diagnostics.job_pitfalls.pitfalls`.

    Raises:
        UsageError: a method is missing or cannot be called, or the encoding is invalid.
    """
    name = type(job).__name__
    _check_methods(job, name)
    batches = _own(job, "map_batches")
    uncalled = uncalled_methods(job)
    if not _own(job, "map") and not batches:
        remedy = "rename mapper() to" if "mapper" in uncalled else "define"
        raise UsageError(f"job has no map(): {name}: {remedy} map(self, record, ctx)")
    for method in uncalled:
        warn_of_uncalled(job, method)
    for text in pitfalls(job):
        warn(text)
    aggregate = combine = None
    if job.combine is not None:
        if hasattr(job.combine, "__func__"):
            combine = job.combine
        else:
            check_aggregate(job.combine)
            aggregate = job.combine
    reduce = job.reduce if _own(job, "reduce") else None
    if combine is not None and reduce is None:  # the output would depend on memory and splits
        raise UsageError(f"combine() without reduce(): {name}: define reduce(), or set reduce = combine")
    place = job.partition if _own(job, "partition") else None
    hooks = Hooks(job.setup if _own(job, "setup") else None, job.teardown if _own(job, "teardown") else None)
    lines = Scan(paths, job.encoding, raw)
    pairs = Batches(lines, job.map_batches, hooks) if batches else Apply(lines, "map_record", job.map, hooks)
    if reduce is None and aggregate is None:
        return Repartition(pairs, partitioner=place, hooks=hooks)
    return Group(pairs, aggregate, combine, reduce, place, hooks=hooks)


def object_of(job: MapReduce | type[MapReduce]) -> MapReduce:
    """Returns the job itself, or a new object if a class is given."""
    if isinstance(job, type):
        if not issubclass(job, MapReduce):
            raise UsageError(f"not a job: {job.__name__}: derive it from mr.MapReduce")
        return job()
    if not isinstance(job, MapReduce):
        raise UsageError(f"not a job: {job!r}: write a class derived from mr.MapReduce")
    return job


def _check_methods(job: MapReduce, name: str) -> None:
    for method in ("map", "reduce", "setup", "teardown", "partition", "map_batches"):
        found = getattr(job, method)
        if not callable(found):
            hint = f"pass an aggregate as combine = {found!r}" if hasattr(found, "fold") else "define a method"
            raise UsageError(f"{method} is not a method: {name}: {found!r}: {hint}")
    check_encoding(job.encoding)


def _own(job: MapReduce, name: str) -> bool:
    """Whether the job's class, or the job itself, defines the method."""
    return getattr(type(job), name) is not getattr(MapReduce, name) or name in vars(job)
