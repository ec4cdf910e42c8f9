"""The driver side of text stages, which output sorted lines, or sorted keys with their counts or postings.

The stage runner first calls ``try_run_alternative``, which handles the stages whose result is only a number. It then
calls ``run_own_shuffle``, and if that returns None, runs the default shuffle of ``map_specs`` and ``reduce_specs``.
A word count of files has its own shuffle, which is in :mod:`mrcore.stages.text.distribution`.
"""

from __future__ import annotations

import os

from mrcore.engine.shuffle.sampling import PLACES, plan_splitters
from mrcore.engine.spec import (
    CountKeys,
    IndexKeys,
    NumberOnly,
    PartWrite,
    RowSource,
    RunSource,
    ShuffleWrite,
    SketchWrite,
    SortLines,
    TaskSpec,
)
from mrcore.executors.base import Step
from mrcore.plan.physical.outputs import Number, Runs, Top
from mrcore.plan.physical.partitions import decides_parts
from mrcore.plan.physical.sizing import size_reduce
from mrcore.plan.physical.stages import Exchange
from mrcore.runtime.stages.reduce_ranges import run_reduce_step
from mrcore.runtime.stages.runner import StageTasks
from mrcore.runtime.stages.scan_sources import text_sources
from mrcore.runtime.stages.stage_outputs import run_parts
from mrcore.stages.text.distribution import run_distribution
from mrcore.stages.text.plan import Count, Distinct, Index, LineSort, TextReducer, text_of
from mrcore.storage.inputs.mapped import shown_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.engine.spec import Target, TaskKind, TaskResult
    from mrcore.formats.discovery.inputs import Input
    from mrcore.kernels.aggregates.hyperloglog import HyperLogLog
    from mrcore.runtime.stages.reduce_ranges import Reduced
    from mrcore.runtime.stages.runner import StageRunner
    from mrcore.runtime.stages.stage_outputs import MaterializedPart


class TextTasks(StageTasks):
    """Creates a map task for each split of the text, and the reduce tasks for the partitions of its keys.

    Attributes:
        splits: the splits of the text. If the stage shares an earlier stage's shuffle, that stage reads them.
    """

    has_plain_pieces = True

    def __init__(self, runner: StageRunner, index: int) -> None:
        super().__init__(runner, index)
        assert isinstance(self.stage.reducer, TextReducer)
        self.reducer = self.stage.reducer
        self.text = text_of(self.stage)
        self._mapping_stage = self.graph.maps_of(index)
        self.splits = self.steps.sizing.splits[self._mapping_stage, 0]
        self._splitters: tuple[bytes, ...] | None = None
        self._partitions: int | None = None  # None until the keys have been sampled

    # ---- map tasks

    def map_specs(self) -> list[TaskSpec]:
        sizing = self.steps.sizing
        if self.index in sizing.samples_splitters:
            target = ShuffleWrite(sizing.partitions[self.index], sample_splitters_online=True)
        else:
            # A stream may be of any length, so its runs may not stay in the page cache.
            compress = sizing.has_streams or sizing.compresses_buckets(self.steps.options)
            target = ShuffleWrite(self._count_partitions(), self._splitters, compress=compress)
        return self.specs_writing(target)

    def specs_writing(self, target: Target) -> list[TaskSpec]:
        """Returns the specs of map tasks with this target, one for each split."""
        operator: TaskKind = IndexKeys() if isinstance(self.reducer, Index) else CountKeys()
        if isinstance(self.reducer, LineSort):
            operator = SortLines(self.reducer.order)
        grant = self.steps.grant
        sources = text_sources(self.splits.tasks, self.text, grant.skips)
        return [
            TaskSpec(task, source, (operator,), target, grant.memory, grant.survives)
            for task, source in enumerate(sources)
        ]

    def _count_partitions(self) -> int:
        """Returns the number of partitions. If they are key ranges, the first call samples the input for them."""
        if self._partitions is None:
            self._partitions = self.steps.sizing.partitions[self.index]
            if self.stage.exchange is not None and self.stage.exchange.by == "range":
                self._splitters = self._sample_splitters(self._partitions)
                self._partitions = len(self._splitters) + 1
        return self._partitions

    def _sample_splitters(self, partitions: int) -> tuple[bytes, ...]:
        """Samples the input, and returns the splitter keys of up to ``partitions`` key ranges."""
        text = self.text
        if partitions == 1:
            return ()
        if text.column is None:
            return plan_splitters(self.splits.inputs, partitions, text.keys)
        return self.sample_column(self.splits.inputs, partitions)

    def sample_column(
        self, inputs: Sequence[Input], partitions: int, places: int = PLACES, *, refuses_sorted: bool = False
    ) -> tuple[bytes, ...]:
        """Samples the text column, and returns the splitters of up to ``partitions`` ranges; see ``RowKeys``."""
        from mrcore.engine.rows.row_sampling import RowKeys, SampledFile
        from mrcore.executors.local.file_inspection import find_splitters

        text = self.text
        assert text.form is not None and text.column is not None
        rows = RowSource((), text.form, (text.column,), skips=1 << 30)
        files = tuple([SampledFile(*source) for source in inputs])
        values = self.steps.execution.sample_of(self.splits.inputs)
        return find_splitters(
            RowKeys(
                files, partitions, rows, text=text.keys, values=values, places=places, refuses_sorted=refuses_sorted
            )
        )

    def run_maps_alone(self) -> list[TaskResult]:
        """Runs the map tasks as a step of their own, and returns their results.

        Then sizes the reduce phase from the bytes that they read, and starts more workers if it needs them.
        """
        steps = self.steps
        maps = super().run_maps_alone()
        steps.tokens[self.index] = sum(result.tokens for result in maps)
        if self.index in steps.sizing.samples_splitters:
            self._partitions = len(maps[0].splitters or ()) + 1
        partitions = self._count_partitions()
        # Only now is the size of a stream known, so recompute the workers and the memory for the reduce phase.
        read_bytes = sum(result.bytes_in for result in maps)
        sizing = size_reduce(self.graph, steps.options, steps.sizing, self.index, partitions, read_bytes)
        steps.sizing = sizing
        if sizing.workers and not steps.executor.workers:
            steps.enter(steps.execution.executor(sizing.workers, partitions, streams=True))
        steps.executor.grow(min(sizing.workers, partitions))
        steps.grant = steps.grant._replace(memory=sizing.share)
        return maps

    # ---- reduce tasks

    def reduce_specs(self, runs: Sequence[MaterializedPart]) -> list[TaskSpec]:
        partitions = self._count_partitions() if self.has_map_tasks else self.steps.sizing.partitions[self.index]
        # If a shared shuffle is partitioned by hash but this stage needs sorted keys, one task merges all partitions.
        merges_all = Exchange("range") == self.stage.exchange != self.graph.stages[self._mapping_stage].exchange
        names = tuple([os.path.basename(run.path) for run in runs])
        source = RunSource(names=names, whole=runs[0].partitions if merges_all and runs else 0)
        return self.specs_reading(source, partitions)

    def specs_reading(self, source: RunSource, count: int) -> list[TaskSpec]:
        """Returns the specs of ``count`` reduce tasks that read this source."""
        operators = (self._reduce_operator(),)
        target = self.target
        memory = self.steps.grant.memory - self.stage.writer_bytes
        return [TaskSpec(task, source, operators, target, memory, self.writes_files) for task in range(count)]

    def _reduce_operator(self) -> TaskKind:
        match self.reducer:
            case Index(counts):
                return IndexKeys(counts, self._write_documents())
            case LineSort(order):
                return SortLines(order)
            case Count(least):
                return CountKeys(least)
        return CountKeys()

    @property
    def target(self) -> Target:
        stage = self.stage
        if isinstance(stage.emit, Runs):
            return ShuffleWrite(self._count_partitions())
        if isinstance(stage.emit, Number):
            return NumberOnly()
        if stage.materialized_columns is not None:
            return PartWrite(columns=stage.materialized_columns, measures_text=decides_parts(self.graph, self.index))
        form = "records" if stage.lines is not None and stage.lines.format == "records" else "lines"
        if isinstance(self.reducer, Distinct) and stage.lines is not None and stage.lines.format == "text":
            form = "keys"
            self.steps.counters.add_own({"records_skipped": 0})  # every release reports it for this job
        top = stage.emit.limit if isinstance(stage.emit, Top) else None
        return PartWrite(form, self.writes_files, top, text=stage.part_options)

    def _write_documents(self) -> bytes:
        """Writes the names of the input files, which an index needs, into a file; returns its name."""
        from mrcore.storage.outputs.documents import write_documents

        path = self.steps.fresh_file("documents")
        write_documents(path, (shown_name(source.path) for source in self.splits.inputs))
        return os.path.basename(path)

    # ---- other ways to run

    def run_in_threads(self) -> int | None:
        from mrcore.stages.text.threads import ThreadedStage

        return ThreadedStage(self).run()

    def try_run_alternative(self) -> int | None:
        """Computes a key count or a distinct-count estimate without a shuffle.

        Reuses the count of an earlier stage's map tasks, if there is one. Returns 1 (the number of parts), or None if
        the stage needs a shuffle.
        """
        if not self.reducer.is_sketch:
            return None
        steps = self.steps
        assert self.delivery is not None
        if (key_count := steps.tokens.get(self._mapping_stage)) is not None:
            # The empty step records, for a resumed job, that this stage no longer needs its input.
            steps.run(self.index, Step("map", []))
            self.delivery.take_number(key_count)
            return 1
        counts_all = self.stage.exchange is None
        specs = self.specs_writing(SketchWrite(counts_all))
        maps, _ = steps.run(self.index, Step("map", specs, reads_input=self.reads_input))
        self.count_maps(maps)
        steps.counters.add_reduces((), native=True)
        if counts_all:
            self.delivery.take_number(sum(result.tokens for result in maps))
        else:
            self.delivery.take_number(round(merge_sketches(maps).estimate()))
        return 1

    def run_own_shuffle(self) -> Reduced | None:
        """Runs the bucket shuffle of files, or the two-step shuffle of a stream. Returns None if neither applies."""
        if not self.has_map_tasks:
            return None
        has_buckets = self.reducer.shuffles_buckets(self.graph, self.index, self.steps.sizing)
        if has_buckets and (reduced := run_distribution(self)) is not None:
            return reduced
        if self.index not in self.steps.sizing.samples_splitters:
            return None
        # The map task of a stream chooses the partitions, so the reduce tasks are a step of their own.
        maps = self.run_maps_alone()
        runs = run_parts(maps, self._count_partitions())
        step = Step("reduce", self.reduce_specs(runs))
        reduced = run_reduce_step(self, step, self.target, self.joiner.take, runs=runs)
        self.steps.executor.remove([run.path for run in runs])
        return reduced._replace(maps=maps)


def merge_sketches(results: Iterable[TaskResult]) -> HyperLogLog:
    """Merges the HyperLogLog sketches that the tasks wrote, and returns the sketch of all keys.

    Raises:
        CorruptionError: a file is corrupt.
    """
    from mrcore.engine.text.sketch import PRECISION
    from mrcore.kernels.aggregates.hyperloglog import HyperLogLog
    from mrcore.storage.outputs.partfile import read_part

    merged = HyperLogLog(PRECISION)
    for result in results:
        merged.merge(read_part(result.output, 1 << PRECISION, result.check))
    return merged
