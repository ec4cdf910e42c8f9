"""``mr.run`` and ``mr.submit``, which run a class with ``map`` and ``reduce``, or several dataset sinks at once."""

from __future__ import annotations

from typing import Any, TypedDict, overload

from mrcore.dataflow.arguments import Path, explains_calls, paths_of
from mrcore.dataflow.executors import Cluster, Dask, Executor, Ray, local_of, options_of, with_limits
from mrcore.dataflow.mapreduce import MapReduce, check_job_reducers, job_instance_of, plan_of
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
    from typing import Unpack

    from mrcore.dataflow.starting import Job
    from mrcore.dataflow.streams import StreamOptions
    from mrcore.runtime.handle import JobHandle
    from mrcore.runtime.results import JobResult, JobResults
    from mrcore.streaming.runner.handle import StreamHandle

# Executor settings that run() can override.
_EXECUTOR_OVERRIDES = ("max_attempts", "skip_bad", "speculation", "timeout", "resources")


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
    escape_formulas: bool | None
    errors: str | None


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
    escape_formulas: bool | None = None,
    errors: str | None = None,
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
    escape_formulas: bool | None = None,
    all_files: bool = False,
    errors: str | None = None,
) -> Any:
    """Runs a job to completion: a class with ``map`` and ``reduce``, or several dataset sinks together.

    To write several outputs in one job, create each with ``run=False``, and pass them as a list. Shared work is
    computed once, and the outputs appear together or not at all. The exception is output to a terminal or a pipe, which
    cannot be taken back.

    With a list of sinks, the only other arguments allowed are ``executor``, ``workers``, ``memory`` and ``split``. To
    resume such a job, pass ``resume=True`` to each sink.

    If a list of sinks has both an ordered result, such as ``collect()``, and a directory of part files, your functions
    after the last shuffle run twice: once for each kind of output.

    Args:
        job: a subclass of :class:`MapReduce`, an instance of one, or a list of sinks created with ``run=False``.
        inputs: files, directories, glob patterns, or ``-`` for standard input.
        output: the output directory, which gets part files, ``_manifest.json`` and ``_SUCCESS``. The output is a single
            file instead if you pass ``single``, or a name such as ``out.tsv`` or ``out.jsonl``. With None, the pairs
            stay in memory, and ``result.read()`` returns them.
        reducers: the number of part files; by default one per 256 MiB of input, rounded to a power of two. With 0, only
            ``map`` runs, and each map task writes its own part file, in input order.
        executor: where the job runs, such as :class:`mrcore.Inline` or :class:`mrcore.Cluster`; by default
            ``mrcore.Local()``.
        workers, memory: as for :meth:`mrcore.Dataset.collect`.
        split: bytes per map task, as a number or as text such as ``"64MiB"``; or ``"file"`` for one task per file.
        single: write one file, sorted as a whole.
        overwrite: replace existing output.
        resume: continue an interrupted or failed job in ``output``. Only the missing work runs, plus any stages whose
            code has changed. If there is nothing to continue, the job starts from the beginning; if the output is
            complete, nothing runs. If an input, or an option that affects the result, has changed, a failed job starts
            over, and otherwise that is an error. It is also an error to change ``split`` for an interrupted job, or to
            change the code when the output is already complete.
        verify: test on the job's values that the combiner is associative, and that an aggregate has its declared
            properties.
        compression, all_files: as for :func:`mrcore.read_text`.
        max_attempts, skip_bad, speculation, timeout, resources: override the executor's settings; see
            :class:`mrcore.Local`. ``resources`` also overrides the attribute of the job's class.
        output_compression: how to compress the output, such as ``"gzip"``; see ``compression`` in
            :meth:`mrcore.Dataset.write_tsv`.
        escape_formulas: as for :meth:`mrcore.Dataset.write_tsv`.
        errors: how to handle bytes that are invalid in the class's ``encoding``, as for :func:`mrcore.read_text`. It
            overrides the class's attribute ``errors``.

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
    options = _with_executor(dict(locals()))
    if _unbounded_sinks([job] if isinstance(job, Sink) else job):
        raise UsageError("a dataset with follow=True is unbounded: run it with mr.submit([...], state=DIR)")
    results = run_now(_plan_job(options.pop("job"), options.pop("inputs"), options.pop("output"), options))
    return results[0] if _is_class_job(job) else results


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

    If the sinks' datasets are read with ``follow=True``, they run as one stream. Pass ``state=DIR`` and any other
    :class:`StreamOptions`. The call returns a :class:`StreamHandle`, with which you can stop the stream.

    The sinks of a stream share their sources and operators. However, a Python function that feeds two different
    datasets runs once for each, unless you declare its output columns with ``named()``.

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
    if isinstance(single_sink := resolved(job, options.get("state")), Sink) and not single_sink.end.is_bounded:
        job = [single_sink]
    if isinstance(job, list | tuple):
        job = [resolved(sink, options.get("state")) for sink in job]
    if sinks := _unbounded_sinks(job):
        from mrcore.dataflow.streams import check_option_names, note_unused, stream_of

        executor = options.pop("executor", None)
        check_option_names(submit, options)
        note_unused([name for name, value in (("inputs", inputs), ("output", output)) if value is not None])
        return stream_of(sinks, executor, options).start()
    if unknown := set(options) - set(RunOptions.__annotations__):
        from mrcore.dataflow.diagnostics.guesses import unknown_argument

        if "state" in unknown and not _is_class_job(job):
            raise UsageError("state= is only for streams: read with follow=True, or remove state=")
        raise unknown_argument(submit, min(unknown), RunOptions.__annotations__)
    return start(
        _plan_job, (job, inputs, output, options), lambda results: results[0] if _is_class_job(job) else results
    )


def _with_executor(options: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the options with ``workers`` and ``memory`` moved into the executor."""
    merged = dict(options)
    merged["executor"] = with_limits(merged.get("executor"), merged.pop("workers", None), merged.pop("memory", None))
    return merged


def _unbounded_sinks(job: Any) -> list[Sink]:
    """Returns the sinks of unbounded datasets in ``job``, or an empty list if ``job`` is not a list or tuple.

    Raises:
        UsageError: they are mixed with sinks of bounded datasets.
    """
    sinks = [sink for sink in job if isinstance(sink, Sink)] if isinstance(job, list | tuple) else []
    unbounded = [sink for sink in sinks if not sink.end.is_bounded]
    if unbounded and len(unbounded) < len(sinks):
        raise UsageError("cannot mix streaming sinks and batch sinks: submit them separately")
    return unbounded


def _is_class_job(job: Any) -> bool:
    """Whether ``job`` is a class or a :class:`MapReduce` instance, as opposed to a list of sinks."""
    return isinstance(job, type | MapReduce)


def _plan_job(job: Any, inputs: Any, output: Path | None, options: Mapping[str, Any]) -> Job:
    """Plans a MapReduce class or a list of sinks. Returns the stage graph, the options and the output writers."""
    if _is_class_job(job):
        instance = job_instance_of(job)
        if inputs is None:
            raise UsageError("job has no inputs: give files, directories or patterns")
        if hasattr(type(inputs), "map_reduce"):
            name = type(instance).__name__
            raise UsageError(f"the inputs of {name} must be paths, got a dataset: write dataset.map_reduce({name})")
        return _plan_class_job(instance, inputs, output, options)
    sinks = _require_sinks(job)
    non_default_options = {name for name, value in options.items() if value not in (None, False, "auto")}
    if inputs is not None or output is not None or not non_default_options <= {"executor", "split"}:
        raise UsageError(
            "a list of sinks takes only executor= and split=, workers= and memory=: pass other options to each sink"
        )
    job_options = options_of(options.get("executor"), parse_split(options.get("split")))
    graph = job_graph(ends_of([sink.end for sink in sinks]), job_options)
    return graph, job_options, [sink.place() for sink in sinks]


def _require_sinks(job: Any) -> list[Sink]:
    """Returns ``job`` as a non-empty list of sinks, or raises a ``UsageError`` that says what to pass instead."""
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
        invalid = next((sink for sink in sinks if not isinstance(sink, Sink)), job)
        remedy = "pass a class derived from mr.MapReduce, or a list of sinks created with run=False"
        if isinstance(job, Dataset):
            remedy = "call its own run() or submit()"
        raise UsageError(f"not a job: {invalid!r}: {remedy}")
    return sinks


def _plan_class_job(
    job: MapReduce, inputs: Path | Iterable[Path], output: Path | None, run_options: Mapping[str, Any]
) -> Job:
    """Plans a :class:`MapReduce` job. Returns the stage graph, the options and the output writer."""
    single = run_options.get("single", False)
    resume = run_options.get("resume", False)
    reducers = run_options.get("reducers")
    if single and output is None:
        raise UsageError("single=True requires an output: pass the path of the file as output=")
    if resume and output is None:
        raise UsageError("resume=True requires an output: give the directory to resume")
    check_job_reducers(reducers)
    paths = text_paths(paths_of(inputs), all_files=run_options.get("all_files", False))
    raw = is_raw(run_options.get("compression", "auto"))
    plan = plan_of(job, paths, raw=raw, is_map_only=reducers == 0, errors=run_options.get("errors"))
    plan = Verify(plan) if run_options.get("verify") else plan
    sink = None
    end: Collect | Write = Collect(plan)
    if output is not None:
        spelling = PYTHON._replace(output="output=", compression="output_compression={!r}")
        compression = run_options.get("output_compression", "auto")
        target = target_of(output_path(output), spelling, single=single, resume=resume, compression=compression)
        form = "jsonl" if target.format == "jsonl" else "tsv"
        target.check_name(form, "write rows with a Dataset")
        text = target.text_options(form, escape_formulas=run_options.get("escape_formulas"))
        overwrite = run_options.get("overwrite", False)
        sink = sink_at(output, single=target.single, overwrite=overwrite, resume=target.resume, spelling=spelling)
        end = Write(plan, form, single=target.single, partitions=reducers or None, text=text)
    executor = run_options.get("executor")
    job_executor = executor if isinstance(executor, Cluster | Dask | Ray) else local_of(executor)
    overrides: dict[str, Any] = {"resources": job.resources}
    overrides |= {name: run_options.get(name) for name in _EXECUTOR_OVERRIDES if run_options.get(name) is not None}
    job_executor = job_executor._replace(**{name: value for name, value in overrides.items() if value is not None})
    options = options_of(job_executor, parse_split(run_options.get("split")))
    return job_graph(end, options, type(job).__name__), options, [sink]
