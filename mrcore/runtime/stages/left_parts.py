"""Keeps what stages leave for later stages, and removes it when no stage needs it any more."""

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


class LeftPart(NamedTuple):
    """What a stage left in a file: text, a column file, or a run file.

    Attributes:
        payload: bytes of its elements; their sum over the parts of a stage is the same for any splits.
        partitions: how many a run file has.
        key_type: type of the keys in it, as in :mod:`mrcore.kernels.python.codec`, if they are shuffled pairs.
        pairs: how many of these it has.
        raw_bytes: of the pairs before they were compressed, or as
            :class:`mrcore.storage.intermediate.column_file.ColumnWriter` has.
        is_cached: the file is that of a cached dataset, and not in the job's folder.
        samples: of the keys in a run file, if it has indexes.
        rows: of a column file.
        sizes: the rows of each of its partitions, if it is partitioned.
        first_row: how many rows the parts before it have, if a stage numbers them; else -1.
        name: of an intermediate file, below the made-up folder in which its readers scan it.
        is_reversed: the rows of a column file count from its last to its first.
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


def left_part(result: TaskResult) -> LeftPart:
    """Returns the column file or the elements that a task left."""
    return LeftPart(
        result.output,
        result.bytes_out,
        result.payload,
        raw_bytes=result.raw_bytes,
        rows=result.records_out,
        sizes=result.sizes,
    )


def run_parts(results: Sequence[TaskResult], partitions: int = 1) -> list[LeftPart]:
    """Returns the run files that tasks wrote for the reduce tasks of later stages, without the empty ones."""
    return [
        LeftPart(run.output, run.bytes_out, 0, partitions, run.key_type, run.tokens, run.raw_bytes, samples=run.samples)
        for run in results
        if run.records_out
    ]


class LeftParts:
    """The output of all stages of a job, as long as a stage will read it.

    Args:
        is_resumable: whether a later run may resume the job. It looks for all files that tasks of a stage have written,
            also those that no stage reads.

    Attributes:
        executor: removes files.
        tables: of the planned broadcast joins, by stage and source.
    """

    def __init__(self, graph: StageGraph, *, is_resumable: bool = False) -> None:
        self._graph = graph
        self._is_resumable = is_resumable
        self.executor: Executor
        self._parts: dict[int, Sequence[LeftPart]] = {}
        self._merged: dict[int, LeftPart] = {}
        self._spare: dict[int, list[bytes]] = {}
        self._held: dict[int, list[bytes]] = {}
        self._deferred: dict[int, Pipeline] = {}
        self._finished: set[int] = set()
        self.tables: dict[tuple[int, int], Sequence[Table]] = {}

    def put(self, stage: int, parts: Sequence[LeftPart], merged: LeftPart | None = None) -> None:
        """Keeps the output of a stage that is done.

        Args:
            merged: the same elements in one file, in the order of their keys.
        """
        reads = [source.read for reader in self._graph.readers[stage] for source in self._graph.stages[reader].sources]
        if any(ROW_NUMBER in getattr(read, "columns", ())[-1:] for read in reads):
            firsts = itertools.accumulate([part.rows for part in parts], initial=0)
            parts = [part._replace(first_row=first) for part, first in zip(parts, firsts, strict=False)]
        self._parts[stage] = parts
        if merged is not None:
            self._merged[stage] = merged

    def defer(self, stage: int, rows: Pipeline) -> None:
        """Leaves the work of a stage to its readers. It needs its inputs until they are finished."""
        self._deferred[stage] = rows

    def deferred(self, stage: int) -> Pipeline | None:
        """Returns what the readers of a stage have to run to get its rows; None: it has left them in files."""
        return self._deferred.get(stage)

    def inputs_of(self, stage: int) -> list[int]:
        """Returns the stages whose files the tasks of a stage may read, also through those that are deferred."""
        inputs = [*self._graph.stages[stage].reads]
        for read in inputs:  # which grows
            inputs += self._graph.stages[read].reads if read in self._deferred else ()
        return inputs

    def hold(self, stage: int, paths: Sequence[bytes]) -> None:
        """Keeps files that a stage has written for its own later steps, until it is finished."""
        self._held.setdefault(stage, []).extend(paths)

    def sides(self, stage: int, source: int) -> tuple[RowSource, ...]:
        """Returns where the tasks of a source find the tables of its planned broadcast joins."""
        return tuple([table.source for table in self.tables.get((stage, source), ())])

    def has(self, stage: int) -> bool:
        """Whether a stage is done."""
        return stage in self._parts

    def drop(self, stage: int, paths: Sequence[bytes]) -> None:
        """Removes files that tasks of a stage have written and that nobody reads: now, or with what is read."""
        if self._is_resumable:
            self._spare.setdefault(stage, []).extend(paths)
        else:
            self.executor.remove(paths)

    def read_by(self, reader: int, stage: int) -> Sequence[LeftPart]:
        """Returns what the stage ``reader`` reads of an earlier stage."""
        if stage in self._merged and reader in self.readers_in_order(stage):
            return (self._merged[stage],)
        return self._parts[stage]

    def readers_in_order(self, stage: int) -> list[int]:
        """Returns the stages that read its elements in key order; all readers if it is cached, as later jobs do so."""
        stages = self._graph.stages
        if stages[stage].cell is not None:
            return self._graph.readers[stage]
        return [
            reader
            for reader in self._graph.readers[stage]
            if (stages[reader].ordered and stages[reader].exchange is None)
            or any(source.read == OrderedOutput(stage) for source in stages[reader].sources)
        ]

    def of(self, stage: int) -> Sequence[LeftPart]:
        """Returns the output of a stage: the merged file if there is one, else all parts."""
        return (self._merged[stage],) if stage in self._merged else self._parts[stage]

    def let_go(self, done: int) -> None:
        """Removes the output of a stage that is done, and of those that it read, if no later stage reads it."""
        finished = [] if done in self._deferred else [done]
        for index in finished:  # which grows
            self._finished.add(index)
            if held := self._held.pop(index, None):
                self.drop(index, held)
            for stage in dict.fromkeys((index, *self._graph.stages[index].reads)):
                if self._graph.stages[stage].kept or not self._finished.issuperset(self._graph.readers[stage]):
                    continue
                if self._deferred.pop(stage, None) is not None:
                    finished.append(stage)
                merged = self._merged.pop(stage, None)
                read = [part.path for part in (*self._parts.pop(stage, ()), *([merged] if merged else []))]
                self.executor.remove([*read, *self._spare.pop(stage, ())])


def spans_of(parts: Sequence[LeftPart]) -> tuple[Span, ...]:
    """Returns those of some column files that have rows."""
    return tuple([span_of(part) for part in parts if part.rows])


def span_of(part: LeftPart) -> Span:
    """Returns the file that a stage left, or that a cache has."""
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
    room = size - before
    for file in files:
        start = 0
        while start < file.size:
            stop = min(file.size, start + room)
            spans.append(replace(file, start=start, stop=stop))
            room = room - (stop - start)
            start = stop
            if not room:
                yield tuple(spans)
                spans = []
                room = size
    if spans:
        yield tuple(spans)
