"""Makes the specs of a native stage's tasks from the stage and its sizing."""

from __future__ import annotations

import contextlib
import os

from mrcore.engine.spec import (
    CountKeys,
    IndexKeys,
    NumberOnly,
    PartWrite,
    RowSource,
    RunSource,
    SortLines,
    TaskSpec,
    TextSource,
)
from mrcore.plan.nodes import Counting, Postings
from mrcore.plan.physical.stages import Number, Top
from mrcore.storage.mapped import shown_name
from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import Operator, Span, Target
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.stages import Stage, Text
    from mrcore.runtime.stages.left_parts import LeftPart
    from mrcore.storage.workdir import WorkDir


class Grant(NamedTuple):
    """What the tasks of a job may use.

    Attributes:
        memory: bytes that a task may hold.
        survives: whether a run after a crash may need what map tasks write, so that they must sync it.
        skips: how many faulty rows a task may leave out.
    """

    memory: int
    survives: bool
    skips: int = 0


class NativeTasks:
    """Makes the specs of one stage.

    Args:
        splits: the splits of its text.
        files: whether its reduce tasks write the job's part files.

    Attributes:
        measures_text: as of :class:`mrcore.engine.spec.PartWrite`, if the stage leaves rows.
    """

    def __init__(self, stage: Stage, splits: Splits, grant: Grant, work: WorkDir, *, files: bool) -> None:
        self._stage, self._splits, self._grant, self._work, self._files = stage, splits, grant, work, files
        self.keys, self.measures_text = stage.text.keys, False

    def grant_memory(self, memory: int) -> None:
        """Sets the bytes that a task may hold, for specs that are made from now on."""
        self._grant = self._grant._replace(memory=memory)

    def map_specs(self, target: Target) -> list[TaskSpec]:
        """Returns the specs of the map tasks, one for each split."""
        aggregate = None if self._stage.fold is None else self._stage.fold.aggregate
        operator: Operator = IndexKeys() if isinstance(aggregate, Postings) else CountKeys()
        if self._stage.line_order is not None:
            operator = SortLines(self._stage.line_order)
        grant = self._grant
        return [
            TaskSpec(task, source, (operator,), target, grant.memory, grant.survives)
            for task, source in enumerate(text_sources(self._splits.tasks, self._stage.text, grant.skips))
        ]

    def reduce_specs(self, partitions: int, runs: Sequence[LeftPart] = (), *, is_whole: bool = False) -> list[TaskSpec]:
        """Returns the specs of the reduce tasks, one for each partition.

        Args:
            runs: the files that they merge, if an earlier step wrote them; else they merge those of their own step.
            is_whole: the only task merges all partitions of these files.
        """
        stage = self._stage
        assert stage.fold is not None
        aggregate = stage.fold.aggregate
        operator: Operator = CountKeys(aggregate.least if isinstance(aggregate, Counting) else 1)
        if isinstance(aggregate, Postings):
            operator = IndexKeys(aggregate.counts, self._write_documents())
        elif stage.line_order is not None:
            operator = SortLines(stage.line_order)
        names = tuple(os.path.basename(run.path) for run in runs)
        source = RunSource(names=names, whole=runs[0].partitions if is_whole and runs else 0)
        memory = self._grant.memory - stage.writer_bytes
        return [TaskSpec(task, source, (operator,), self.target, memory, self._files) for task in range(partitions)]

    @property
    def target(self) -> Target:
        """What the reduce tasks write."""
        stage = self._stage
        if isinstance(stage.emit, Number):
            return NumberOnly()
        if stage.left_columns is not None:
            return PartWrite(columns=stage.left_columns, measures_text=self.measures_text)
        top = stage.emit.limit if isinstance(stage.emit, Top) else None
        form = "records" if stage.lines is not None and stage.lines.format == "records" else "lines"
        return PartWrite(form, self._files, top, text=stage.part_options)

    def _write_documents(self) -> bytes:
        """Writes the names of the input files, which an index needs, into a file; returns its name."""
        from mrcore.storage.documents import write_documents

        path = self._work.file("documents")
        with contextlib.suppress(FileNotFoundError):  # left by the run that this one resumes
            os.unlink(path)
        write_documents(path, (shown_name(source.path) for source in self._splits.inputs))
        return os.path.basename(path)


def text_sources(tasks: Sequence[tuple[Span, ...]], read: Text, skips: int) -> list[TextSource]:
    """Returns the text that each task reads: of files, or of a column in their rows."""
    if read.column is None:
        return [TextSource(spans, read.keys) for spans in tasks]
    assert read.form is not None
    form, columns = read.form, (read.column,)
    return [TextSource(spans, read.keys, RowSource(spans[:1], form, columns, skips=skips)) for spans in tasks]
