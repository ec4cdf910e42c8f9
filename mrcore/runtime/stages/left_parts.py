"""Keeps what stages leave for later stages, and removes it when no stage needs it any more."""

from __future__ import annotations

import contextlib
import os

from mrcore.engine.spec import NO_DOCUMENT, RowSource, Span
from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import KeySample, TaskResult
    from mrcore.executors.base import Executor
    from mrcore.plan.physical.stages import LeftRows, StageGraph
    from mrcore.storage.budget import DiskBudget


class LeftPart(NamedTuple):
    """What a stage left in a file: text, a column file, or a run file.

    Attributes:
        payload: bytes of its elements; their sum over the parts of a stage is the same for any splits.
        partitions: how many a run file has.
        key_type: type of the keys in it, as in :mod:`mrcore.kernels.codec`, if they are shuffled pairs.
        pairs: how many of these it has.
        raw_bytes: of the pairs before they were compressed, or as :class:`mrcore.storage.column_file.ColumnWriter` has.
        is_cached: the file is that of a cached dataset, and not in the job's folder.
        samples: of the keys in a run file, if it has indexes.
        rows: of a column file.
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


def left_part(result: TaskResult) -> LeftPart:
    """Returns the column file or the elements that a task left."""
    return LeftPart(
        result.output, result.bytes_out, result.payload, raw_bytes=result.raw_bytes, rows=result.records_out
    )


class LeftParts:
    """The output of all stages of a job, as long as a stage will read it.

    Args:
        is_resumable: whether a later run may resume the job. It looks for all files that tasks of a stage have written,
            also those that no stage reads.

    Attributes:
        executor: removes files.
    """

    def __init__(self, graph: StageGraph, *, is_resumable: bool = False) -> None:
        self._graph, self._is_resumable = graph, is_resumable
        self.executor: Executor
        self._parts: dict[int, Sequence[LeftPart]] = {}
        self._merged: dict[int, LeftPart] = {}
        self._spare: dict[int, list[bytes]] = {}

    def put(self, stage: int, parts: Sequence[LeftPart], merged: LeftPart | None = None) -> None:
        """Keeps the output of a stage that is done.

        Args:
            merged: the same elements in one file, in the order of their keys.
        """
        self._parts[stage] = parts
        if merged is not None:
            self._merged[stage] = merged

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
            reader for reader in self._graph.readers[stage]
            if stages[reader].ordered and stages[reader].exchange is None
        ]  # fmt: skip

    def of(self, stage: int) -> Sequence[LeftPart]:
        """Returns the output of a stage: the merged file if there is one, else all parts."""
        return (self._merged[stage],) if stage in self._merged else self._parts[stage]

    def let_go(self, done: int) -> None:
        """Removes the output of a stage that is done, and of those that it read, if no later stage reads it."""
        for stage in dict.fromkeys((done, *self._graph.stages[done].reads)):
            if self._graph.stages[stage].kept or any(reader > done for reader in self._graph.readers[stage]):
                continue
            merged = self._merged.pop(stage, None)
            read = [part.path for part in (*self._parts.pop(stage, ()), *([merged] if merged else []))]
            self.executor.remove([*read, *self._spare.pop(stage, ())])


def side_sources(left: LeftParts, reader: int, sides: Sequence[LeftRows]) -> tuple[RowSource, ...]:
    """Returns where the rows of earlier stages are that each process of a stage holds."""
    return tuple([
        RowSource(spans_of(left.read_by(reader, side.stage)), side.form, side.columns)
        for side in sides
    ])  # fmt: skip


def spans_of(parts: Sequence[LeftPart]) -> tuple[Span, ...]:
    """Returns those of some column files that have rows."""
    return tuple([span_of(part) for part in parts if part.rows])


def span_of(part: LeftPart) -> Span:
    """Returns the file that a stage left, or that a cache has."""
    name = part.path if part.is_cached else os.path.basename(part.path)
    return Span(name, 0, part.size, part.size, NO_DOCUMENT, raw=True)


def remove_file(path: bytes, disk: DiskBudget) -> None:
    """Removes an intermediate file, if it exists, and gives its bytes back to the budget."""
    with contextlib.suppress(FileNotFoundError):
        size = os.path.getsize(path)
        os.unlink(path)
        disk.give(size)
