"""The ends of datasets, which run a plan, at once or beside the program, and say where its elements go.

An end that is called with ``run=False`` runs nothing. It returns an :class:`mrcore.Sink`, and :func:`mrcore.run` runs
several of these as one job.
"""

from __future__ import annotations

import functools
import os
import sys
from typing import Any, Generic, Literal, NamedTuple, TypeVar, overload

from mrcore.dataflow.arguments import Path
from mrcore.dataflow.executors import Executor, options_of
from mrcore.dataflow.sink import Sink, explain_end, in_memory
from mrcore.errors import UsageError
from mrcore.plan import nodes
from mrcore.plan.options import parse_split
from mrcore.plan.properties import columns_of, element_type
from mrcore.terminal import discard_output

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from typing import TypedDict

    from typing_extensions import Unpack

    from mrcore.dataflow.results import Result
    from mrcore.dataflow.starting import Job
    from mrcore.dataflow.stream_ends import ForEachEpoch, View
    from mrcore.dataflow.streams import StreamOptions
    from mrcore.runtime.handle import JobHandle
    from mrcore.runtime.results import JobResult
    from mrcore.runtime.sinks.base import Sink as Place
    from mrcore.streaming.runner.handle import StreamHandle
    from mrcore.streaming.runner.run import StreamResult

    class Written(TypedDict, total=False):
        """The arguments of an end that writes, if it is called with ``run=False``."""

        reducers: int | None
        single: bool
        overwrite: bool
        resume: bool
        compression: str

    class WrittenRows(Written, StreamOptions, total=False):
        """The same for an end that a stream can have."""

    class WrittenCells(WrittenRows, total=False):
        """The same for CSV and TSV."""

        escape_formulas: bool


T_co = TypeVar("T_co", covariant=True)


class Writing(NamedTuple):
    """The arguments of the methods that write, which :meth:`Ends.write_tsv` and its like describe."""

    reducers: int | None
    single: bool
    overwrite: bool
    resume: bool
    compression: str = "auto"
    escape_formulas: bool = False
    partition_by: str | Sequence[str] = ()
    plain_types: bool = False


def _check_bounded(plan: nodes.Node) -> None:
    if not plan.is_bounded:
        raise UsageError(
            "a dataset that follows files never ends: write it with write_csv(PATH, state=DIR) or write_jsonl(), or "
            "read what is there now, without follow=True"
        )


def _checked(method: str, count: int) -> int:
    if not isinstance(count, int) or isinstance(count, bool) or count < 0:
        raise UsageError(f"{method} of {count!r} elements: write a number, 0 or more")
    return min(count, sys.maxsize)  # no dataset has more


class Ends(Generic[T_co]):
    """The methods of a dataset that run jobs."""

    __slots__ = ("_plan",)

    def __init__(self, plan: nodes.Node) -> None:
        self._plan = plan

    @property
    def plan(self) -> nodes.Node:
        """The last node of the plan that makes the elements."""
        return self._plan

    @overload
    def collect(self, executor: Executor | None = None, *, run: Literal[True] = True) -> list[T_co]: ...
    @overload
    def collect(self, *, run: Literal[False]) -> Sink: ...
    def collect(self, executor: Executor | None = None, *, run: bool = True) -> list[T_co] | Sink:
        """Runs the job and returns all elements as a list.

        After a shuffle the elements are sorted by key, after :meth:`top` by number; otherwise they are in input order.
        The list is held in memory, which does not count towards the job's budget.

        Args:
            executor: :class:`mrcore.Local` or :class:`mrcore.Inline`; by default ``mrcore.Local()``.
            run: with False, nothing runs. The method returns a :class:`mrcore.Sink` for :func:`mrcore.run`, whose
                result has the elements as ``elements``.

        Raises:
            UserCodeError: a function of yours failed; its traceback is attached as a note.
            SerializationError: a function or a value cannot be pickled.
            UsageError, InputError, BudgetError, DiskFullError, MrcoreError: see :mod:`mrcore.errors`.
        """
        return self._collect(None, executor, run=run)

    @overload
    def take(self, count: int, executor: Executor | None = None, *, run: Literal[True] = True) -> list[T_co]: ...
    @overload
    def take(self, count: int, *, run: Literal[False]) -> Sink: ...
    def take(self, count: int, executor: Executor | None = None, *, run: bool = True) -> list[T_co] | Sink:
        """Runs the job and returns the first ``count`` elements of :meth:`collect`.

        Other arguments and errors are those of :meth:`collect`. Without a shuffle, the job reads little more than these
        elements need.
        """
        return self._collect(_checked("take", count), executor, run=run)

    def show(self, count: int = 20, executor: Executor | None = None) -> None:
        """Runs the job and prints the first ``count`` elements: rows as a table, others a line each.

        >>> mr.read_csv("sales.csv").group_by("country").agg(total=mr.sum("amount")).show()
        country  total
        string   float
        DE       60.5
        FR       7.25

        Long texts are cut, and ``...`` stands for further elements. Errors are those of :meth:`take`.
        """
        from mrcore.dataflow.preview import show_elements

        found = self.take(_checked("show", count) + 1, executor)
        try:
            print(show_elements(self._plan, found[:count]), *["..."] * (len(found) > count), sep="\n", flush=True)
        except BrokenPipeError:  # the reader has had enough, as `head` does
            discard_output(sys.stdout.fileno())

    @overload
    def size(self, executor: Executor | None = None, *, run: Literal[True] = True) -> int: ...
    @overload
    def size(self, *, run: Literal[False]) -> Sink: ...
    def size(self, executor: Executor | None = None, *, run: bool = True) -> int | Sink:
        """Runs the job and returns the number of elements; after ``distinct(approx=True)`` it is an estimate.

        Arguments and errors are those of :meth:`collect`. With ``run=False``, the result of the job has it as
        ``number``.
        """
        found = self._finish(nodes.Size(self._plan), executor, run=run)
        if isinstance(found, Sink):
            return found
        assert found.number is not None
        return found.number

    @overload
    def write_text(
        self, path: Path, *, reducers: int | None = None, split: int | str | None = None, single: bool = False,
        overwrite: bool = False, resume: bool = False, executor: Executor | None = None, run: Literal[True] = True,
        compression: str = "auto",
    ) -> Result[T_co]: ...  # fmt: skip
    @overload
    def write_text(self, path: Path, *, run: Literal[False], **how: Unpack[Written]) -> Sink: ...
    def write_text(
        self, path: Path, *, reducers: int | None = None, split: int | str | None = None, single: bool = False,
        overwrite: bool = False, resume: bool = False, executor: Executor | None = None, run: bool = True,
        compression: str = "auto",
    ) -> Result[T_co] | Sink:  # fmt: skip
        """Writes each element as a line. Arguments, result and errors are those of :meth:`write_tsv`."""
        sink = self._sink("write_text", "text", path, Writing(reducers, single, overwrite, resume, compression))
        return self._finish(sink.end, executor, split, sink.place, run=run)

    @overload
    def write_tsv(
        self, path: Path, *, reducers: int | None = None, split: int | str | None = None, single: bool = False,
        overwrite: bool = False, resume: bool = False, executor: Executor | None = None, run: Literal[True] = True,
        compression: str = "auto", escape_formulas: bool = False,
    ) -> Result[T_co]: ...  # fmt: skip
    @overload
    def write_tsv(self, path: Path, *, run: Literal[False], **how: Unpack[WrittenCells]) -> Sink: ...
    @overload
    def write_tsv(
        self, path: Path, *, state: Path, executor: Executor | None = None, compression: str = "auto",
        escape_formulas: bool = False, **stream: Unpack[StreamOptions],
    ) -> StreamResult: ...  # fmt: skip
    def write_tsv(
        self, path: Path, *, reducers: int | None = None, split: int | str | None = None, single: bool = False,
        overwrite: bool = False, resume: bool = False, executor: Executor | None = None, run: bool = True,
        compression: str = "auto", escape_formulas: bool = False, **stream: Any,
    ) -> Result[T_co] | Sink | StreamResult:  # fmt: skip
        """Writes pairs as lines ``key TAB value``, or rows with TAB between their values, as :meth:`write_csv` does.

        ``read()`` of the result gives the pairs or rows back.

        Args:
            path: a directory for part files, with ``_manifest.json`` and ``_SUCCESS``; or a file, with ``single`` or
                with a name such as ``out.tsv`` or ``out.gz``.
            reducers: number of part files after a shuffle; by default one per 256 MiB of input, in powers of two.
            split: bytes per map task, as a number or as text such as ``"64MiB"``; or ``"file"`` for one task per file.
            single: write one file, in the order of :meth:`collect`.
            overwrite: replace existing output.
            resume: continue an interrupted job in ``path``, if there is one; see :func:`mrcore.run`.
            executor: as for :meth:`collect`.
            run: as for :meth:`collect`. With False, give ``split`` and ``executor`` to :func:`mrcore.run` instead.
            compression: ``"gzip"``, ``"zstd"``, ``"bzip2"``, ``"xz"``, ``"lz4"`` or ``"none"``. With ``"auto"``, a file
                has what its name says, and part files are plain.
            escape_formulas: put ``'`` before text that a spreadsheet would run as a formula, which begins with ``=``,
                ``+``, ``-``, ``@``, TAB or CR. Negative numbers stay as they are.
            stream: as for :meth:`write_csv`.

        Raises:
            OutputExistsError: the output exists already, or the place cannot be written.
            UserCodeError: as for :meth:`collect`, or an element is not a pair.
            SerializationError: as for :meth:`collect`.
        """
        how = Writing(reducers, single, overwrite, resume, compression, escape_formulas)
        return self._write(self._sink("write_tsv", "tsv", path, how), executor, split, stream, run=run)

    def run(
        self, path: Path | None = None, *, reducers: int | None = None, split: int | str | None = None,
        single: bool = False, overwrite: bool = False, resume: bool = False, executor: Executor | None = None,
        compression: str = "auto",
    ) -> JobResult:  # fmt: skip
        """Runs the job to its end. The arguments are those of :meth:`submit`.

        Raises:
            UsageError, UserCodeError, OutputExistsError: as for :meth:`write_tsv`.
        """
        from mrcore.dataflow.starting import run_now

        how = Writing(reducers, single, overwrite, resume, compression)
        return run_now(self._job("run", path, how, split, executor))[0]

    @overload
    def submit(
        self, path: Path | None = None, *, reducers: int | None = None, split: int | str | None = None,
        single: bool = False, overwrite: bool = False, resume: bool = False, executor: Executor | None = None,
        compression: str = "auto",
    ) -> JobHandle[JobResult]: ...  # fmt: skip
    @overload
    def submit(
        self, path: Path | View | ForEachEpoch, *, state: Path, executor: Executor | None = None,
        **stream: Unpack[StreamOptions],
    ) -> StreamHandle: ...
    @overload
    def submit(self, path: View | ForEachEpoch, *, run: Literal[False], **stream: Unpack[StreamOptions]) -> Sink: ...
    def submit(
        self, path: Path | View | ForEachEpoch | None = None, *, reducers: int | None = None,
        split: int | str | None = None, single: bool = False, overwrite: bool = False, resume: bool = False,
        executor: Executor | None = None, run: bool = True, compression: str = "auto", **stream: Any,
    ) -> JobHandle[JobResult] | StreamHandle | Sink:  # fmt: skip
        """Starts the job and returns at once; ``handle.wait()`` returns its result.

        Args:
            path: where to write pairs or rows, as :meth:`write_tsv` does with the same arguments; a file of rows
                has the format that its name says. None: the elements stay in memory, and ``handle.wait().read()`` gives
                them. A dataset that never ends goes to a folder, a :class:`mrcore.View` or a
                :class:`mrcore.ForEachEpoch`.
            run: as for :meth:`collect`, for ends of datasets that never end.
            stream: as for :meth:`write_csv`.

        Raises:
            UsageError: as for :meth:`write_tsv`. ``handle.wait()`` raises all other errors.
        """
        from mrcore.dataflow.starting import start

        how = Writing(reducers, single, overwrite, resume, compression)
        if path is not None and not isinstance(path, str | bytes | os.PathLike):
            from mrcore.dataflow.stream_ends import submit_to
            from mrcore.dataflow.streams import note_unused

            plain = Writing(None, single=False, overwrite=False, resume=False)
            unused = [name for name in how._fields if getattr(how, name) != getattr(plain, name)]
            unused += ["split"] * (split is not None) + ["executor"] * (executor is not None and not run)
            note_unused(unused, "this end")
            return submit_to(path, self._plan, executor, stream, run=run)
        if path is not None and run and not self._plan.is_bounded:
            from mrcore.dataflow.streams import note_unused, stream_to

            note_unused([] if split is None else ["split"])
            handle = stream_to(self._sink("submit", "", path, how), executor, stream)
            handle.start()
            return handle
        if stream or not run:
            raise TypeError(f"submit() got an unexpected keyword argument {min(stream, default='run')!r}")
        return start(self._job("submit", path, how, split, executor), lambda results: results[0])

    def _job(
        self, name: str, path: Path | None, how: Writing, split: int | str | None, executor: Executor | None
    ) -> Job:
        """Returns the job that the method ``name`` runs."""
        from mrcore.plan.physical.lower import graph_of

        _check_bounded(self._plan)
        options, end, place = options_of(executor, parse_split(split)), self._end(nodes.Collect, None), None
        if path is not None:
            sink = self._sink(name, "", path, how)
            end, place = sink.end, sink.place()
        return graph_of(end, "", options.memory, options.workers, options.attachments), options, [place]

    def explain(self, executor: Executor | None = None) -> str:
        """Returns the plan of :meth:`collect` as text: steps, stages, workers and budgets.

        It reads no input, only the names and sizes of files. For the plan of another end, call that with ``run=False``,
        and :meth:`mrcore.Sink.explain` of what it returns.
        """
        is_size = isinstance(self._plan, nodes.Distinct) and self._plan.approx
        return explain_end(nodes.Size(self._plan) if is_size else nodes.Collect(self._plan), executor)

    # ---- what the ends share ------------------------------------------------------------------

    def _end(self, kind: Callable[..., nodes.End], *fields: object) -> nodes.End:
        self._refuse_estimate()
        return kind(self._plan, *fields)

    def _sink(self, name: str, form: str, path: Path, how: Writing) -> Sink:
        """Returns the end of the method ``name``, with its place.

        Args:
            form: as of :class:`mrcore.plan.nodes.Write`; ``tsv`` is for rows, too. Empty: the name of the file says it.
        """
        from mrcore.plan.writes import write_of
        from mrcore.runtime.sinks.names import target_of
        from mrcore.runtime.sinks.places import output_path
        from mrcore.runtime.sinks.spelling import PYTHON

        self._refuse_estimate()
        by = (how.partition_by,) if isinstance(how.partition_by, str) and how.partition_by else tuple(how.partition_by)
        columns = None if form == "text" else columns_of(self._plan)
        if form in ("", "tsv"):
            self._need_pairs(name)
        elif columns is None and (by or form not in ("text", "jsonl")):
            raise self._no_columns(name)
        if by and how.single:
            raise UsageError("partition_by with single=True: name a directory, which then has several files")
        target = target_of(
            output_path(path), PYTHON, single=how.single, resume=how.resume, compression=how.compression,
            is_partitioned=bool(by), is_stream=not self._plan.is_bounded,
        )  # fmt: skip
        if not form and columns is None:
            target.check_pairs("call named() for rows, or write_tsv() for such lines")
        if form in ("", "tsv"):
            form = "tsv" if columns is None else "tabs" if form else target.format or "tabs"
        end = write_of(
            self._plan, form, columns or (), single=target.single, reducers=how.reducers, by=by,
            text=target.text_options(form, escape_formulas=how.escape_formulas), plain_types=how.plain_types,
        )  # fmt: skip
        if not self._plan.is_bounded:
            from mrcore.dataflow.streams import note_unused

            note_unused([name for name in ("overwrite", "resume") if getattr(how, name)])
        return Sink(end, place_at(path, single=target.single, overwrite=how.overwrite, resume=target.resume))

    def _write(
        self, sink: Sink, executor: Executor | None, split: int | str | None, stream: Mapping[str, Any], *, run: bool
    ) -> JobResult | Sink | StreamResult:
        if sink.end.is_bounded and not stream:
            return self._finish(sink.end, executor, split, sink.place, run=run)
        from mrcore.dataflow.streams import note_unused, stream_to, with_options

        if not run:
            self._finish(sink.end, executor, split, sink.place, run=False)  # checks the arguments
            return with_options(sink, stream)
        note_unused([] if split is None else ["split"])
        return stream_to(sink, executor, stream).wait()

    def _no_columns(self, name: str) -> UsageError:
        from mrcore.plan.unions import difference

        if reason := difference(self._plan):
            return UsageError(f"{name}() of rows with several sorts of columns: {reason}")
        return UsageError(
            f"{name}() of what has no columns, or came out of map(): call it on rows as they were read or grouped"
        )

    def _refuse_estimate(self) -> None:
        if isinstance(self._plan, nodes.Distinct) and self._plan.approx:
            raise UsageError("distinct(approx=True) has no keys, only their number: call size()")

    def _need_pairs(self, name: str) -> None:
        if (kind := element_type(self._plan)) in ("bytes", "str"):
            raise UsageError(f"{name}() of {kind}: it takes pairs (key, value): call key_by() or map() before it")

    def _collect(self, limit: int | None, executor: Executor | None, *, run: bool) -> list[Any] | Sink:
        found = self._finish(self._end(nodes.Collect, limit), executor, run=run)
        if isinstance(found, Sink):
            return found
        assert found.elements is not None
        return found.elements

    def _finish(
        self, end: nodes.End, executor: Executor | None, split: int | str | None = None,
        place: Callable[[], Place | None] = in_memory, *, run: bool,
    ) -> JobResult | Sink:  # fmt: skip
        """Returns the result of an end; or, without ``run``, what :func:`mrcore.run` takes."""
        from mrcore.dataflow.starting import run_now
        from mrcore.plan.physical.lower import graph_of

        if run:
            _check_bounded(end)
            options = options_of(executor, parse_split(split))
            graph = graph_of(end, "", options.memory, options.workers, options.attachments)
            return run_now((graph, options, [place()]))[0]
        if executor is not None or split is not None:
            raise UsageError("executor= or split= of an end with run=False: give it to mr.run(), it is for all ends")
        return Sink(end, place)


def place_at(path: Path, *, single: bool, overwrite: bool, resume: bool) -> Callable[[], Place]:
    """Returns a function that makes the sink of a place anew for each run. An impossible place is refused at once."""
    from mrcore.runtime.sinks.places import sink_at

    make = functools.partial(sink_at, path, single=single, overwrite=overwrite, resume=resume)
    make()
    return make
