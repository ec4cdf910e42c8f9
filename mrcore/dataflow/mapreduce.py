"""The classic form of a job: a class with ``map``, ``combine`` and ``reduce``.

:func:`mrcore.run` runs it as a job, and :meth:`mrcore.Dataset.map_reduce` as a step of a dataset.
"""

from __future__ import annotations

import codecs
import inspect
import types
from typing import Any

import msgspec

from mrcore.base.callbacks import callback
from mrcore.dataflow.arguments import warn
from mrcore.dataflow.diagnostics.lost_results import warn_of_lost_result
from mrcore.dataflow.diagnostics.str_comparisons import check_function
from mrcore.dataflow.diagnostics.uncalled_methods import uncalled_methods, warn_of_uncalled
from mrcore.dataflow.executors import parse_resources
from mrcore.engine.aggregates import check_aggregate
from mrcore.engine.operators.pairs import KeyOrder
from mrcore.errors import UsageError
from mrcore.formats.discovery.paths import with_decoding
from mrcore.formats.text.encodings import ERROR_HANDLERS, scan_decoding
from mrcore.plan.nodes import Apply, Batches, Group, Hooks, Node, Repartition, Scan
from mrcore.plan.options import check_reducers

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.engine.context import Context
    from mrcore.plan.options import TaskResources

FIELDS_MAX = 1000  # bounds the indexes in descending_fields, because KeyOrder stores one flag per field
_UNSET = object()


class _MissingRun:
    """A descriptor that gives a helpful error for ``Job.run()``, which is how mrjob starts a job.

    A metaclass would conflict with users' metaclasses. A plain method would interfere with jobs that inherit ``run``
    from another base class, declare it as a dataclass field, or test for it as an attribute.
    """

    def __get__(self, job: MapReduce | None, kind: type[MapReduce]) -> Any:
        from mrcore.engine.udf.annotations import annotations_of

        message = f"{kind.__name__} has no run(): write mr.run({kind.__name__}, inputs, output), or use 'mrcore run'"

        def refuse(*arguments: object, **keywords: object) -> None:
            raise UsageError(message)

        run = getattr(super(MapReduce, kind if job is None else job), "run", refuse)
        if run is refuse and (job is not None or "run" in annotations_of(kind)):
            raise AttributeError(message)
        return run  # dir() of a class lists the name, so reading it from the class must not fail


class MapReduce:
    """Base class of MapReduce jobs: subclass it, define ``map``, and override other methods as needed.

    The job object is pickled when the job starts, and each task works on its own copy. State that a method stores in
    ``self`` therefore lives only as long as its task.

    A method yields pairs, returns an iterable of them, or returns one pair, as in ``return key, total``. If a returned
    tuple could be either one pair or a sequence of several results, mrcore treats it as a sequence and prints a note.
    A list of two items can stand for a pair that is shuffled or written, but a returned list is always a sequence of
    results. If the class has a ``teardown``, ``map`` and ``reduce`` may return None, which gives no pairs.

    Attributes:
        combine: the combiner, which partly aggregates the output of ``map`` before the shuffle. It has two forms:
            - An aggregate, such as ``mr.Sum()``. ``reduce`` then receives the aggregate's result as the key's only
              value.
            - A method ``combine(self, key, values, ctx)`` that yields pairs with the same key. It may be called any
              number of times on parts of a key's values, so it must be associative. The class must also define
              ``reduce``.
        encoding: the encoding of the input text. If it is set, records are str, and invalid lines are errors. By
            default records are bytes. UTF-16, EBCDIC, UTF-7 and ISO-2022 are not supported.
        errors: with ``encoding``, how to handle invalid bytes, as for :func:`mrcore.read_text`: ``"replace"`` reads
            U+FFFD, and ``"ignore"`` drops them. Any other value, such as a counter, and any method or property of this
            name belongs to your code, and leaves invalid lines errors. It does not apply to ``map_batches``.
        resources: what each task needs, such as ``{"memory": "2GiB", "cpu": 1}``; see :class:`mrcore.Local`.
        grouping_fields: for a secondary sort, the number of leading fields of a tuple key that form the group key. For
            example, with ``(user, time)`` keys and ``grouping_fields = 1``, ``reduce`` is called once per user.
            ``reduce`` and ``partition`` receive the group key, which is a tuple if it has several fields. The values
            arrive sorted by their full keys, and ``values.items()`` yields ``(full key, value)`` pairs. ``combine``
            still applies to each full key.
        descending_fields: the indexes of the fields of a tuple key that sort from largest to smallest. In these fields,
            None sorts first.
        map_only: if true, there is no shuffle, and the output is what ``map`` yields, in input order. ``reducers=0``
            does the same for one run, and leaves out ``combine`` and ``reduce``.

    Example:
        >>> class SecondsByPage(mr.MapReduce):
        ...     encoding = "utf-8"
        ...     combine = mr.Sum()
        ...
        ...     def map(self, line, ctx):
        ...         user, page, seconds = line.split()
        ...         yield page, int(seconds)
        ...
        >>> list(mr.run(SecondsByPage, "visits.txt").read())
        [('/about', 125), ('/home', 495)]

        A secondary sort gives ``reduce`` each user's visits with the longest first:

        >>> class LongestVisit(mr.MapReduce):
        ...     encoding = "utf-8"
        ...     grouping_fields = 1
        ...     descending_fields = [1]
        ...
        ...     def map(self, line, ctx):
        ...         user, page, seconds = line.split()
        ...         yield (user, int(seconds)), page
        ...
        ...     def reduce(self, user, pages, ctx):
        ...         yield user, next(iter(pages))
        ...
        >>> list(mr.run(LongestVisit, "visits.txt").read())
        [('ann', '/home'), ('bob', '/about'), ('cid', '/home')]
    """

    combine: Any = None
    encoding: str | None = None
    resources: Mapping[str, Any] | None = None
    grouping_fields: int = 0
    descending_fields: Sequence[int] = ()
    map_only: bool = False

    if not TYPE_CHECKING:
        run = _MissingRun()

        def __dir__(self):
            return [name for name in super().__dir__() if name != "run" or hasattr(self, name)]

    @callback
    def map(self, record: Any, ctx: Context) -> Iterable[Any] | None:
        """Yields pairs ``(key, value)`` for a record, which is a line without its LF, or the element of a dataset.

        Keys are bytes, str, numbers, bool, dates, times, or tuples of these. All keys of a job have the same type, but
        None is allowed anywhere, and sorts last. NaN, lone surrogates, times of day with a zone, and subclasses such as
        named tuples are rejected as keys.

        Values are anything that can be pickled; int, float, str, bytes, and tuples, lists and dicts of these are the
        fastest.

        Example:
            >>> class WordCount(mr.MapReduce):
            ...     combine = mr.Sum()
            ...
            ...     def map(self, line, ctx):
            ...         for word in line.split():
            ...             yield word, 1
            ...
            >>> dict(mr.run(WordCount, "book.txt").read())[b"river"]
            2
        """
        raise NotImplementedError

    @callback
    def reduce(self, key: Any, values: Any, ctx: Context) -> Iterable[Any]:
        """Yields pairs for a key. ``values`` can be read once, in input order.

        If the class does not define ``reduce``, but its ``combine`` is an aggregate such as ``mr.Sum()``, the output is
        one ``(key, result)`` pair per key. With neither, the output is all pairs from ``map``, sorted by key.

        Example:
            >>> class PagesByUser(mr.MapReduce):
            ...     encoding = "utf-8"
            ...
            ...     def map(self, line, ctx):
            ...         user, page, seconds = line.split()
            ...         yield user, page
            ...
            ...     def reduce(self, user, pages, ctx):
            ...         yield user, len(set(pages))
            ...
            >>> list(mr.run(PagesByUser, "visits.txt").read())
            [('ann', 2), ('bob', 2), ('cid', 1)]
        """
        raise NotImplementedError

    @callback
    def setup(self, ctx: Context) -> None:
        r"""Called before the first record or key of each task; ``ctx.phase`` is ``"map"`` or ``"reduce"``.

        Example:
            >>> import re
            >>> class Seconds(mr.MapReduce):
            ...     combine = mr.Sum()
            ...
            ...     def setup(self, ctx):
            ...         self.number = re.compile(rb"\d+")
            ...
            ...     def map(self, line, ctx):
            ...         yield "seconds", int(self.number.findall(line)[0])
            ...
            >>> list(mr.run(Seconds, "visits.txt").read())
            [('seconds', 620)]
        """

    @callback
    def teardown(self, ctx: Context) -> Any:
        """Called after the last record or key of each task; ``ctx.phase`` is ``"map"`` or ``"reduce"``.

        It may yield pairs. In a map task they are shuffled with the other pairs; in a reduce task they are written
        last.

        If ``teardown`` yields pairs, or if the task fails, a new worker process takes the next task. Counts in global
        variables, class attributes and modules are therefore emitted only once.

        Example:
            >>> class LongestLine(mr.MapReduce):
            ...     combine = mr.Max()
            ...     longest = 0
            ...
            ...     def map(self, line, ctx):
            ...         self.longest = max(self.longest, len(line))
            ...
            ...     def teardown(self, ctx):
            ...         if ctx.phase == "map":
            ...             yield "longest", self.longest
            ...
            >>> list(mr.run(LongestLine, "book.txt").read())
            [('longest', 56)]
        """

    @callback
    def partition(self, key: Any, reducers: int) -> int:
        r"""Returns the index of the reducer for a key, taken modulo ``reducers``. By default keys are hashed.

        Output to a single file has one partition.

        Example:
            >>> from pathlib import Path
            >>> class AnnApart(mr.MapReduce):
            ...     encoding = "utf-8"
            ...     combine = mr.Sum()
            ...
            ...     def map(self, line, ctx):
            ...         yield line.split()[0], 1
            ...
            ...     def partition(self, user, reducers):
            ...         return 0 if user == "ann" else 1
            ...
            >>> result = mr.run(AnnApart, "visits.txt", "visits/", reducers=2)
            >>> [Path(path).read_text() for path in result.outputs]
            ['ann\t3\n', 'bob\t2\ncid\t1\n']
        """
        raise NotImplementedError

    @callback
    def map_batches(self, data: Any, offsets: Any) -> Any:
        """Yields pairs for many records at a time; define it instead of ``map``.

        It yields pairs ``(key, value)``, or pairs of two equally long arrays: keys and their values.

        Args:
            data: uint8 array with the bytes of the text as they were read. It is reused afterwards: copy what you keep.
            offsets: int64 array of shape (n, 2): record ``i`` is ``data[offsets[i, 0]:offsets[i, 1]]``.

        Example:
            >>> class Bytes(mr.MapReduce):
            ...     combine = mr.Sum()
            ...
            ...     def map_batches(self, data, offsets):
            ...         lengths = offsets[:, 1] - offsets[:, 0]
            ...         yield "bytes in lines", int(lengths.sum())
            ...
            >>> list(mr.run(Bytes, "visits.txt").read())
            [('bytes in lines', 76)]
        """
        raise NotImplementedError


def resources_of(job: MapReduce) -> TaskResources:
    """Returns the per-task resources that a job declares."""
    return parse_resources(job.resources)


def plan_of(
    job: MapReduce,
    paths: tuple[str | bytes, ...],
    *,
    raw: bool = False,
    is_map_only: bool = False,
    errors: str | None = None,
    errors_remedy: str = "pass errors='replace' to mr.run()",
) -> Node:
    """Returns the plan that runs a job on the lines of the given files; see :func:`decoded_scan`, :func:`steps_of`."""
    lines = decoded_scan(job, Scan(paths, None, raw), errors, errors_remedy)
    return steps_of(job, lines, is_map_only=is_map_only)


def decoded_scan(job: MapReduce, lines: Scan, errors: str | None, errors_remedy: str) -> Scan:
    """Returns a scan that decodes lines of bytes as a job specifies.

    Args:
        errors: the error handler that the caller has chosen in place of the job's, if any.
        errors_remedy: how to choose ``replace`` in that way. The error for an invalid byte gives this advice unless the
            job can set its own ``errors``.

    Raises:
        UsageError: the encoding or ``errors`` is invalid, or the job does not decode its lines.
    """
    name = type(job).__name__
    if errors is not None and _overrides_method(job, "map_batches"):
        raise UsageError(
            f"errors={errors!r} has no effect on map_batches(), which receives bytes: {name}: remove the option, and "
            "pass errors to decode() in that method"
        )
    if job.encoding is None:
        if errors is not None:
            raise UsageError(
                f"errors={errors!r} needs an encoding, but {name} receives bytes: set encoding = 'utf-8' in the class, "
                "or remove the option"
            )
        return lines
    own_errors = _errors_attribute(job)
    if errors is None and (own_errors is _UNSET or _is_error_handler(own_errors)):
        errors_remedy = f"set errors = 'replace' in the class {name}"
    encoding, decoding = scan_decoding(job.encoding, errors_of(job) if errors is None else errors)
    return msgspec.structs.replace(lines, paths=with_decoding(lines.paths, decoding, errors_remedy), encoding=encoding)


def errors_of(job: MapReduce) -> str:
    """Returns the error handler for a job's ``encoding``.

    Classes also use the name ``errors`` for counters, lists and methods. So :class:`MapReduce` does not define it, and
    it counts only if it names an error handler. A ``map_batches`` decodes the bytes itself, perhaps with this handler.
    """
    errors = _errors_attribute(job)
    if not _is_error_handler(errors) or _overrides_method(job, "map_batches"):
        return "strict"
    if errors not in ERROR_HANDLERS:  # not an error, because the job's own code may use the handler
        warn(f"{type(job).__name__}.errors = {errors!r} does not apply to the input: only 'replace' and 'ignore' do")
        return "strict"
    return str(errors)


def steps_of(job: MapReduce, records: Node, *, is_map_only: bool = False, partitions: int | None = None) -> Node:
    """Returns the plan that applies a job to ``records``: its ``map``, a shuffle, and its ``reduce``.

    It warns about methods with mrjob or Hadoop names, such as ``reducer``, that nothing calls, and about generators
    that return a value.

    Args:
        is_map_only: omit the shuffle, regardless of what the class defines.
        partitions: the number of shuffle partitions, or None to let the engine choose.

    Raises:
        UsageError: a method is missing or cannot be called, or an attribute is invalid.
    """
    name = type(job).__name__
    _check_methods(job, name)
    has_map_batches = _overrides_method(job, "map_batches")
    uncalled = uncalled_methods(job)
    if not _overrides_method(job, "map") and not has_map_batches:
        remedy = "rename mapper() to" if "mapper" in uncalled else "define"
        raise UsageError(f"job has no map(): {name}: {remedy} map(self, record, ctx)")
    for method in uncalled:
        warn_of_uncalled(job, method)
    for method in ("map", "map_batches", "combine", "reduce", "teardown"):
        warn_of_lost_result(f"{name}.{method}", getattr(job, method))
    check_function(f"{name}.map", records, job.map)
    hooks = Hooks(
        job.setup if _overrides_method(job, "setup") else None,
        job.teardown if _overrides_method(job, "teardown") else None,
    )
    if has_map_batches and type(records) is not Scan:
        raise UsageError(f"map_batches() takes the lines of files: {name}: apply this job directly after read_text()")
    pairs = (
        Batches(records, job.map_batches, hooks) if has_map_batches else Apply(records, "map_record", job.map, hooks)
    )
    order = _key_order(job, name)
    if job.map_only:
        _check_map_only(job, name, partitions)
    if is_map_only or job.map_only:
        return pairs
    aggregate = None
    combine = None
    if job.combine is not None:
        if hasattr(job.combine, "__func__"):
            combine = job.combine
        else:
            check_aggregate(job.combine)
            aggregate = job.combine
    reduce = job.reduce if _overrides_method(job, "reduce") else None
    if combine is not None and reduce is None:  # the output would depend on memory and splits
        raise UsageError(f"job defines combine() without reduce(): {name}: define reduce(), or set reduce = combine")
    partitioner = job.partition if _overrides_method(job, "partition") else None
    if reduce is None and aggregate is None:
        return Repartition(pairs, partitions, partitioner, hooks, order)
    return Group(pairs, aggregate, combine, reduce, partitioner, partitions, hooks=hooks, order=order)


def check_job_reducers(reducers: int | None) -> None:
    """Validates the ``reducers`` argument for a MapReduce class. 0 is allowed and requests a map-only job."""
    if type(reducers) is not int or reducers:
        check_reducers(reducers)


def job_instance_of(job: object) -> MapReduce:
    """Returns a :class:`MapReduce` instance, given an instance or a subclass. Raises ``UsageError`` otherwise."""
    if isinstance(job, MapReduce):
        return job
    if isinstance(job, type) and issubclass(job, MapReduce):
        return job()
    from mrcore.dataflow.diagnostics.foreign_jobs import refuse_foreign_class

    refuse_foreign_class(job)
    if isinstance(job, type):
        raise UsageError(f"not a job: {job.__name__}: derive it from mr.MapReduce")
    raise UsageError(f"not a job: {job!r}: write a class derived from mr.MapReduce")


def _errors_attribute(job: MapReduce) -> object:
    """Returns a job's attribute ``errors``, or ``_UNSET``. It calls neither a property nor ``__getattr__``."""
    errors = inspect.getattr_static(job, "errors", _UNSET)
    is_slot = isinstance(errors, types.MemberDescriptorType)
    return getattr(job, "errors", _UNSET) if is_slot else errors


def _is_error_handler(value: object) -> bool:
    """Whether a value is the name of an error handler of Python's codecs."""
    try:
        return type(value) is str and callable(codecs.lookup_error(value))
    except LookupError, ValueError:  # ValueError: the name has a NUL or a lone surrogate
        return False


def _key_order(job: MapReduce, name: str) -> KeyOrder | None:
    """Validates a job's secondary-sort attributes and returns their key order, or None if it sets neither."""
    grouping: Any = job.grouping_fields
    descending: Any = job.descending_fields
    if type(grouping) is not int or grouping < 0:
        raise UsageError(f"grouping_fields is not a count: {name}: {grouping!r}: write 1 to group by the first field")
    is_list = isinstance(descending, tuple | list | range | set)
    if not is_list or not all(type(field) is int and 0 <= field < FIELDS_MAX for field in descending):
        raise UsageError(
            f"descending_fields is not a list of indexes: {name}: {descending!r}: write [1] for the second field"
        )
    if not grouping and not descending:
        return None
    return KeyOrder(grouping, tuple([field in descending for field in range(max(descending, default=-1) + 1)]))


def _check_map_only(job: MapReduce, name: str, partitions: int | None) -> None:
    """Raises ``UsageError`` if a map-only job has a method or an option that needs a shuffle."""
    unused = [method for method in ("reduce", "partition") if _overrides_method(job, method)]
    unused += [option for option in ("combine", "grouping_fields", "descending_fields") if getattr(job, option)]
    if unused:
        raise UsageError(f"map_only = True, but {unused[0]} needs a shuffle: {name}: remove one of them")
    if partitions is not None:
        raise UsageError(f"map_only = True, but reducers={partitions} needs a shuffle: {name}: remove one of them")


def _check_methods(job: MapReduce, name: str) -> None:
    """Raises ``UsageError`` if a job overrides one of the standard methods with a value that is not callable."""
    for method in ("map", "reduce", "setup", "teardown", "partition", "map_batches"):
        attribute = getattr(job, method)
        if not callable(attribute):
            hint = f"pass an aggregate as combine = {attribute!r}" if hasattr(attribute, "fold") else "define a method"
            raise UsageError(f"{method} is not a method: {name}: {attribute!r}: {hint}")


def _overrides_method(job: MapReduce, name: str) -> bool:
    """Whether the job's class, or the job instance, overrides the method ``name``."""
    return getattr(type(job), name) is not getattr(MapReduce, name) or name in vars(job)
