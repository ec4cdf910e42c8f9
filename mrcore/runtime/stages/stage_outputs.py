"""Tracks the materialized outputs of stages, and removes them when no later stage needs them."""

from __future__ import annotations

import contextlib
import itertools
import os

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.engine.spec import NO_DOCUMENT, Span
from mrcore.formats.row_form import ROW_NUMBER
from mrcore.plan.physical.scans import OrderedOutput

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.engine.spec import KeySample, RowSource, TaskResult
    from mrcore.executors.base import Executor
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.stages.pipelines import Pipeline
    from mrcore.runtime.stages.table_steps import Table
    from mrcore.storage.intermediate.budget import DiskBudget


class MaterializedPart(NamedTuple):
    """One file of a stage's materialized output: text, a column file or a run file.

    Attributes:
        payload: the size of its elements in bytes. The sum over a stage's parts does not depend on the splits.
        partitions: the number of partitions in a run file.
        key_type: the key type of shuffled pairs, in the notation of :mod:`mrcore.kernels.python.codec`.
        pairs: the number of shuffled pairs.
        raw_bytes: the uncompressed size of the pairs, or of the values as counted by
            :class:`mrcore.storage.intermediate.column_file.ColumnWriter`.
        is_cached: the file belongs to a cached dataset, and is outside the work directory.
        samples: the key samples of a run file that has indexes.
        rows: the number of rows in a column file.
        sizes: the number of rows in each partition of a partitioned column file.
        first_row: the number of rows in the preceding parts if a reader numbers the rows, and otherwise -1.
        name: the name of an intermediate file within the virtual directory that its readers scan.
        is_reversed: the rows of the column file are read from last to first.
    """

    path: bytes
    size: int
    payload: int
    partitions: int = 1
    key_type: str = ""
    pairs: int = 0
    raw_bytes: int = 0
    is_cached: bool = False
    samples: tuple[KeySample, ...] | None = None
    rows: int = 0
    sizes: tuple[int, ...] = ()
    first_row: int = -1
    name: str = ""
    is_reversed: bool = False


def materialized_part(result: TaskResult) -> MaterializedPart:
    """Describes the column file or element file that a task wrote, for the stages that read it."""
    return MaterializedPart(
        result.output,
        result.bytes_out,
        result.payload,
        raw_bytes=result.raw_bytes,
        rows=result.records_out,
        sizes=result.sizes,
    )


def run_parts(results: Sequence[TaskResult], partitions: int = 1) -> list[MaterializedPart]:
    """Returns the run files that tasks wrote for the reduce tasks of later stages, without the empty ones."""
    return [
        MaterializedPart(
            run.output, run.bytes_out, 0, partitions, run.key_type, run.tokens, run.raw_bytes, samples=run.samples
        )
        for run in results
        if run.records_out
    ]


class StageOutputs:
    """The materialized outputs of a job's stages, each kept until its last reader has finished.

    Args:
        is_resumable: whether a later run may resume the job. That run expects all files that a stage's tasks wrote,
            including those that no stage reads.

    Attributes:
        executor: used to remove files.
        tables: the hash tables of the planned broadcast joins, by stage and source index.
    """

    def __init__(self, graph: StageGraph, *, is_resumable: bool = False) -> None:
        self._graph = graph
        self._is_resumable = is_resumable
        self.executor: Executor
        self._parts: dict[int, Sequence[MaterializedPart]] = {}
        self._merged: dict[int, MaterializedPart] = {}
        self._unread_paths: dict[int, list[bytes]] = {}
        self._scratch_paths: dict[int, list[bytes]] = {}
        self._deferred: dict[int, Pipeline] = {}
        self._finished: set[int] = set()
        self.tables: dict[tuple[int, int], Sequence[Table]] = {}

    def put(self, stage: int, parts: Sequence[MaterializedPart], merged: MaterializedPart | None = None) -> None:
        """Registers the output of a finished stage.

        Args:
            merged: a single file with the same elements in key order, if there is one.
        """
        reads = [source.read for reader in self._graph.readers[stage] for source in self._graph.stages[reader].sources]
        if any(ROW_NUMBER in getattr(read, "columns", ())[-1:] for read in reads):
            first_rows = itertools.accumulate([part.rows for part in parts], initial=0)
            parts = [part._replace(first_row=first_row) for part, first_row in zip(parts, first_rows, strict=False)]
        self._parts[stage] = parts
        if merged is not None:
            self._merged[stage] = merged

    def defer(self, stage: int, rows: Pipeline) -> None:
        """Registers a stage as a pipeline that its readers will run. Its inputs are kept until they finish."""
        self._deferred[stage] = rows

    def deferred(self, stage: int) -> Pipeline | None:
        """Returns the pipeline that computes a deferred stage's rows, or None if the rows are materialized."""
        return self._deferred.get(stage)

    def inputs_of(self, stage: int) -> list[int]:
        """Returns the stages whose files a stage's tasks may read, directly or through deferred stages."""
        inputs = [*self._graph.stages[stage].reads]
        for read in inputs:  # the list grows during the loop
            if read in self._deferred:
                inputs += self._graph.stages[read].reads
        return inputs

    def hold(self, stage: int, paths: Sequence[bytes]) -> None:
        """Keeps files that a stage has written for its own later steps, until it is finished."""
        self._scratch_paths.setdefault(stage, []).extend(paths)

    def sides(self, stage: int, source: int) -> tuple[RowSource, ...]:
        """Returns the row sources of the broadcast join tables used by input number ``source`` of a stage."""
        return tuple([table.source for table in self.tables.get((stage, source), ())])

    def has(self, stage: int) -> bool:
        """Whether a stage's materialized output is available."""
        return stage in self._parts

    def drop(self, stage: int, paths: Sequence[bytes]) -> None:
        """Removes task outputs that no stage reads: now, or in a resumable job together with the stage's output."""
        if self._is_resumable:
            self._unread_paths.setdefault(stage, []).extend(paths)
        else:
            self.executor.remove(paths)

    def read_by(self, reader: int, stage: int) -> Sequence[MaterializedPart]:
        """Returns the files of the earlier ``stage`` that the stage ``reader`` should read."""
        if stage in self._merged and reader in self.readers_in_order(stage):
            return (self._merged[stage],)
        return self._parts[stage]

    def readers_in_order(self, stage: int) -> list[int]:
        """Returns the readers that need a stage's output in key order.

        For a cached stage these are all readers, because later jobs read the cache in key order too.
        """
        stages = self._graph.stages
        if stages[stage].cell is not None:
            return self._graph.readers[stage]
        return [
            reader
            for reader in self._graph.readers[stage]
            if (stages[reader].ordered and stages[reader].exchange is None)
            or any(source.read == OrderedOutput(stage) for source in stages[reader].sources)
        ]

    def of(self, stage: int) -> Sequence[MaterializedPart]:
        """Returns the output of a stage: the merged file if there is one, else all parts."""
        return (self._merged[stage],) if stage in self._merged else self._parts[stage]

    def release_finished(self, finished_stage: int) -> None:
        """Marks a stage as finished, and removes its output and its inputs unless an unfinished stage reads them.

        A deferred stage, whose work runs inside its readers' tasks, counts as finished only when all of its readers
        are. That may release its inputs in turn.
        """
        finished = [] if finished_stage in self._deferred else [finished_stage]
        for index in finished:  # the list grows during the loop
            self._finished.add(index)
            if scratch_paths := self._scratch_paths.pop(index, None):
                self.drop(index, scratch_paths)
            for stage in dict.fromkeys((index, *self._graph.stages[index].reads)):
                if self._graph.stages[stage].kept or not self._finished.issuperset(self._graph.readers[stage]):
                    continue
                if self._deferred.pop(stage, None) is not None:
                    finished.append(stage)
                merged = self._merged.pop(stage, None)
                paths = [part.path for part in self._parts.pop(stage, ())]
                if merged:
                    paths.append(merged.path)
                self.executor.remove([*paths, *self._unread_paths.pop(stage, ())])


def spans_of(parts: Sequence[MaterializedPart]) -> tuple[Span, ...]:
    """Returns a whole-file span for each column file that has rows."""
    return tuple([span_of(part) for part in parts if part.rows])


def span_of(part: MaterializedPart) -> Span:
    """Returns a span that covers a whole materialized or cached file."""
    name = part.path if part.is_cached else os.path.basename(part.path)
    return Span(name, 0, part.size, part.size, NO_DOCUMENT, raw=True, rows=part.first_row, backward=part.is_reversed)


def remove_file(path: bytes, disk: DiskBudget) -> None:
    """Removes an intermediate file, if it exists, and gives its bytes back to the budget."""
    with contextlib.suppress(FileNotFoundError):
        size = os.path.getsize(path)
        os.unlink(path)
        disk.give(size)


def ranges_of(files: Iterable[Span], size: int, before: int = 0) -> Iterator[tuple[Span, ...]]:
    """Divides the concatenated files into ranges of ``size`` bytes; the first is ``before`` bytes shorter."""
    spans: list[Span] = []
    remaining = size - before
    for file in files:
        start = 0
        while start < file.size:
            stop = min(file.size, start + remaining)
            spans.append(replace(file, start=start, stop=stop))
            remaining = remaining - (stop - start)
            start = stop
            if not remaining:
                yield tuple(spans)
                spans = []
                remaining = size
    if spans:
        yield tuple(spans)
