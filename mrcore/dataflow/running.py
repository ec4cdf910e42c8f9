"""``mr.run`` and ``mr.submit``, which run a class with ``map`` and ``reduce``, or several ends of datasets at once."""

from __future__ import annotations

from typing import Any, TypedDict, overload

from mrcore.dataflow.arguments import Path, explains_calls, paths_of
from mrcore.dataflow.executors import Cluster, Dask, Executor, Ray, local_of, options_of, with_limits
from mrcore.dataflow.mapreduce import MapReduce, check_job_reducers, object_of, plan_of
from mrcore.dataflow.sink import Sink
from mrcore.dataflow.starting import run_now, start
from mrcore.dataflow.unbounded.deferred import resolved
from mrcore.errors import UsageError, short_tracebacks
from mrcore.formats.codecs.compressed import is_raw
from mrcore.formats.discovery.paths import text_paths
from mrcore.plan.nodes import Collect, Verify, Write, ends_of
from mrcore.plan.options import parse_split
from mrcore.plan.physical.lower import job_graph
from mrcore.runtime.sinks.names import target_of
from mrcore.runtime.sinks.places import output_path, sink_at
from mrcore.runtime.sinks.spelling import PYTHON

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from typing_extensions import Unpack

    from mrcore.dataflow.starting import Job
    from mrcore.dataflow.streams import StreamOptions
    from mrcore.runtime.handle import JobHandle
    from mrcore.runtime.results import JobResult, JobResults
    from mrcore.streaming.runner.handle import StreamHandle

_OF_EXECUTOR = ("max_attempts", "skip_bad", "speculation", "timeout", "resources")  # that run() can replace


class RunOptions(TypedDict, total=False):
    """The keyword arguments of :func:`run` and :func:`submit`, as a type for annotations."""

    reducers: int | None
    executor: Executor | None
    workers: int | None
    memory: int | str | None
    split: int | str | None
    single: bool
    overwrite: bool
    resume: bool
    verify: bool
    compression: str
    all_files: bool
    max_attempts: int | None
    skip_bad: int | str | None
    speculation: str | None
    timeout: float | None
    resources: Mapping[str, Any] | None
    output_compression: str


@overload
def run(
    job: Sequence[Sink],
    *,
    executor: Executor | None = None,
    workers: int | None = None,
    memory: int | str | None = None,
    split: int | str | None = None,
) -> JobResults: ...
@overload
def run(
    job: MapReduce | type[MapReduce],
    inputs: Path | Iterable[Path],
    output: Path | None = None,
    *,
    reducers: int | None = None,
    executor: Executor | None = None,
    workers: int | None = None,
    memory: int | str | None = None,
    split: int | str | None = None,
    single: bool = False,
    overwrite: bool = False,
    resume: bool = False,
    verify: bool = False,
    compression: str = "auto",
    all_files: bool = False,
    max_attempts: int | None = None,
    skip_bad: int | str | None = None,
    speculation: str | None = None,
    timeout: float | None = None,
    resources: Mapping[str, Any] | None = None,
    output_compression: str = "auto",
) -> JobResult: ...
@explains_calls()
def run(
    job: Any,
    inputs: Any = None,
    output: Path | None = None,
    *,
    reducers: int | None = None,
    executor: Executor | None = None,
    workers: int | None = None,
    memory: int | str | None = None,
    split: int | str | None = None,
    single: bool = False,
    overwrite: bool = False,
    resume: bool = False,
    verify: bool = False,
    compression: str = "auto",
    max_attempts: int | None = None,
    skip_bad: int | str | None = None,
    speculation: str | None = None,
    timeout: float | None = None,
    resources: Mapping[str, Any] | None = None,
    output_compression: str = "auto",
    all_files: bool = False,
) -> Any:
    """Runs a job to completion: a class with ``map`` and ``reduce``, or several dataset sinks together.

    Args:
        job: a class derived from :class:`MapReduce`, or an instance. Or a list of sinks created with ``run=False``:
            shared work is computed once, and their outputs appear together or not at all. A list takes no other
            arguments than ``executor``, ``workers``, ``memory`` and ``split``, so resuming needs ``resume=True`` on
            each sink. Output to a terminal or pipe cannot be taken back. Functions after the last shuffle run once for
            the ordered results, and again for part files.
        inputs: files, folders, glob patterns, or ``-`` for standard input.
        output: a directory for part files, with ``_manifest.json`` and ``_SUCCESS``; or a file, with ``single`` or with
            a name such as ``out.tsv``. None: the pairs stay in memory, and ``result.read()`` gives them.
        reducers: number of part files; by default one per 256 MiB of input, in powers of two. 0: run only
            ``map``, and keep its output in input order, with a part file for each split.
        executor: where the job runs, such as :class:`mrcore.Inline` or :class:`mrcore.Cluster`; by default
            ``mrcore.Local()``.
        workers, memory: as for :meth:`mrcore.Dataset.collect`.
        split: bytes per map task, as a number or as text such as ``"64MiB"``; or ``"file"`` for one task per file.
        single: write one file, sorted as a whole.
        overwrite: replace existing output.
        resume: continue an interrupted job in ``output``: only what is missing runs, and stages whose code has changed.
            If there is nothing to continue, the job starts from the beginning; if the output is complete, nothing runs.
            The job is refused if an input or an option that changes the answer is different now. An interrupted job
            also needs the same ``split``, and complete output the same code.
        verify: test on the job's values that the combiner is associative, and that an aggregate has its declared
            properties.
        compression, all_files: as for :func:`mrcore.read_text`.
        max_attempts, skip_bad, speculation, timeout, resources: used in place of the executor's; see
            :class:`mrcore.Local`. ``resources`` also replaces that of the job's class.
        output_compression: as ``compression`` of :meth:`mrcore.Dataset.write_tsv`.

    Returns:
        A :class:`mrcore.JobResult`; for a list of sinks, a tuple with one result per sink, in order.

    Raises:
        UserCodeError: a method failed, or yielded something invalid; its traceback is attached as a note.
        SerializationError: the job's object or a value cannot be pickled.
        UsageError, InputError, OutputExistsError, BudgetError, DiskFullError, MrcoreError: see :mod:`mrcore.errors`.

    Example:
        >>> class VisitsByUser(mr.MapReduce):
        ...     combine = mr.Sum()
        ...
        ...     def map(self, line, ctx):
        ...         yield line.split()[0], 1
        ...
        >>> list(mr.run(VisitsByUser, "visits.txt", "visits/").read())
        [(b'ann', 3), (b'bob', 2), (b'cid', 1)]

        Several sinks as one job:

        >>> counts = mr.read_text("book.txt").words().count()
        >>> written, top = mr.run([counts.write_tsv("counts.tsv", run=False), counts.top(1).collect(run=False)])
        >>> written.outputs, top.elements
        (('counts.tsv',), [(b'the', 6)])
    """
    how = _with_executor(dict(locals()))
    if _endless([job] if isinstance(job, Sink) else job):
        raise UsageError("a dataset with follow=True is unbounded: run it with mr.submit([...], state=DIR)")
    results = run_now(_planned(how.pop("job"), how.pop("inputs"), how.pop("output"), how))
    return results[0] if _is_class(job) else results


@overload
def submit(
    job: Sequence[Sink],
    *,
    executor: Executor | None = None,
    workers: int | None = None,
    memory: int | str | None = None,
    split: int | str | None = None,
) -> JobHandle[JobResults]: ...
@overload
def submit(
    job: Sink | Sequence[Sink],
    *,
    state: Path,
    executor: Executor | None = None,
    workers: int | None = None,
    memory: int | str | None = None,
    **stream: Unpack[StreamOptions],
) -> StreamHandle: ...
@overload
def submit(
    job: MapReduce | type[MapReduce],
    inputs: Path | Iterable[Path],
    output: Path | None = None,
    **options: Unpack[RunOptions],
) -> JobHandle[JobResult]: ...
@short_tracebacks
def submit(job: Any, inputs: Any = None, output: Path | None = None, **options: Any) -> Any:
    """Starts a job and returns at once; ``handle.wait()`` returns the result. The arguments are those of :func:`run`.

    Jobs that a program runs at the same time share one memory budget.

    Sinks of an unbounded dataset run as a stream. They take ``state=DIR`` and the other options of
    :class:`StreamOptions`, and their handle is a :class:`StreamHandle`, which can stop them. They share sources and
    operators, but a Python function before two different datasets runs once for each, unless ``named()`` declares its
    columns.

    Raises:
        UsageError: an argument is invalid. ``handle.wait()`` raises all other errors.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> handle = mr.submit([sales.size(run=False), sales.write_parquet("sales.parquet", run=False)])
        >>> size, written = handle.wait()
        >>> size.number, written.outputs
        (4, ('sales.parquet',))

        A stream with two sinks:

        >>> clicks = mr.read_csv("clicks/", follow=True).with_time("ts")
        >>> minutes = clicks.window(mr.Tumbling("1m"))
        >>> sinks = [minutes.len().write_csv("counts/", run=False), minutes.late().write_csv("late/", run=False)]
        >>> mr.submit(sinks, state="state/").drain().rows
        3
    """
    options = _with_executor(options)
    if isinstance(lone := resolved(job, options.get("state")), Sink) and not lone.end.is_bounded:
        job = [lone]
    if isinstance(job, list | tuple):
        job = [resolved(one, options.get("state")) for one in job]
    if sinks := _endless(job):
        from mrcore.dataflow.streams import check_option_names, note_unused, stream_of

        executor = options.pop("executor", None)
        check_option_names(submit, options)
        note_unused([name for name, value in (("inputs", inputs), ("output", output)) if value is not None])
        return stream_of(sinks, executor, options).start()
    if unknown := set(options) - set(RunOptions.__annotations__):
        from mrcore.dataflow.diagnostics.guesses import unknown_argument

        if "state" in unknown and not _is_class(job):
            raise UsageError("state= is only for streams: read with follow=True, or remove state=")
        raise unknown_argument(submit, min(unknown), RunOptions.__annotations__)
    return start(_planned, (job, inputs, output, options), lambda results: results[0] if _is_class(job) else results)


def _with_executor(options: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the options with ``workers`` and ``memory`` moved into the executor."""
    others = dict(options)
    others["executor"] = with_limits(others.get("executor"), others.pop("workers", None), others.pop("memory", None))
    return others


def _endless(job: Any) -> list[Sink]:
    """Returns the ends of a list whose datasets never end.

    Raises:
        UsageError: there are others beside them.
    """
    sinks = [one for one in job if isinstance(one, Sink)] if isinstance(job, list | tuple) else []
    endless = [one for one in sinks if not one.end.is_bounded]
    if endless and len(endless) < len(sinks):
        raise UsageError("cannot mix streaming sinks and batch sinks: submit them separately")
    return endless


def _is_class(job: Any) -> bool:
    """Whether the job is a class with ``map``, or an object of one; anything else must be ends of datasets."""
    return isinstance(job, type | MapReduce)


def _planned(job: Any, inputs: Any, output: Path | None, options: Mapping[str, Any]) -> Job:
    """Returns the stages to run, the options, and where the results go."""
    if _is_class(job):
        instance = object_of(job)
        if inputs is None:
            raise UsageError("job has no inputs: give files, directories or patterns")
        if hasattr(type(inputs), "map_reduce"):
            name = type(instance).__name__
            raise UsageError(f"the inputs of {name} must be paths, got a dataset: write dataset.map_reduce({name})")
        return _of_class(instance, inputs, output, options)
    sinks = _ends_in(job)
    said = {name for name, value in options.items() if value not in (None, False, "auto")}
    if inputs is not None or output is not None or not said <= {"executor", "split"}:
        raise UsageError(
            "a list of sinks takes only executor= and split=, workers= and memory=: pass other options to each sink"
        )
    how = options_of(options.get("executor"), parse_split(options.get("split")))
    graph = job_graph(ends_of([sink.end for sink in sinks]), how)
    return graph, how, [one.place() for one in sinks]


def _ends_in(job: Any) -> list[Sink]:
    if isinstance(job, Sink):
        raise UsageError(f"expected a list of sinks: {job!r}: write mr.run([sink]), or remove run=False")
    try:
        sinks = list(job)
    except TypeError:
        sinks = [job]
    if not sinks or not all(isinstance(sink, Sink) for sink in sinks):
        from mrcore.dataflow.dataset import Dataset
        from mrcore.dataflow.diagnostics.foreign_jobs import refuse_foreign_class

        refuse_foreign_class(job)
        wrong = next((sink for sink in sinks if not isinstance(sink, Sink)), job)
        remedy = "pass a class derived from mr.MapReduce, or a list of sinks created with run=False"
        if isinstance(job, Dataset):
            remedy = "call its own run() or submit()"
        raise UsageError(f"not a job: {wrong!r}: {remedy}")
    return sinks


def _of_class(made: MapReduce, inputs: Path | Iterable[Path], output: Path | None, how: Mapping[str, Any]) -> Job:
    single = how.get("single", False)
    resume = how.get("resume", False)
    reducers = how.get("reducers")
    if single and output is None:
        raise UsageError("single=True requires an output: give the file")
    if resume and output is None:
        raise UsageError("resume=True requires an output: give the directory to resume")
    check_job_reducers(reducers)
    paths = text_paths(paths_of(inputs), all_files=how.get("all_files", False))
    plan = plan_of(made, paths, raw=is_raw(how.get("compression", "auto")), is_map_only=reducers == 0)
    plan = Verify(plan) if how.get("verify") else plan
    sink = None
    end: Collect | Write = Collect(plan)
    if output is not None:
        spelling = PYTHON._replace(output="output=", compression="output_compression={!r}")
        compression = how.get("output_compression", "auto")
        target = target_of(output_path(output), spelling, single=single, resume=resume, compression=compression)
        target.check_pairs("name it *.tsv, or write rows with a Dataset", may_refuse=not single)
        overwrite = how.get("overwrite", False)
        sink = sink_at(output, single=target.single, overwrite=overwrite, resume=target.resume, spelling=spelling)
        end = Write(plan, single=target.single, partitions=reducers or None, text=target.text_options("tsv"))
    executor = how.get("executor")
    where = executor if isinstance(executor, Cluster | Dask | Ray) else local_of(executor)
    own: dict[str, Any] = {"resources": made.resources}
    own |= {name: how.get(name) for name in _OF_EXECUTOR if how.get(name) is not None}
    where = where._replace(**{name: value for name, value in own.items() if value is not None})
    options = options_of(where, parse_split(how.get("split")))
    return job_graph(end, options, type(made).__name__), options, [sink]
