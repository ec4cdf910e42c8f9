"""Runs native stages, which read text and make sorted lines, or sorted keys with their counts or postings."""

from __future__ import annotations

from mrcore.engine.shuffle.sampling import plan_splitters
from mrcore.engine.spec import RowSource, ShuffleWrite, SketchWrite
from mrcore.executors.base import Merge, Step
from mrcore.plan.physical.partitions import decides_parts
from mrcore.plan.physical.sizing import size_reduce
from mrcore.plan.physical.stages import Exchange, Lines, Runs
from mrcore.runtime.stages.distribution import is_distributed, run_distribution
from mrcore.runtime.stages.joiner import PartJoiner
from mrcore.runtime.stages.left_parts import LeftPart
from mrcore.runtime.stages.native_tasks import NativeTasks

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.engine.spec import TaskResult
    from mrcore.plan.physical.stages import Stage
    from mrcore.runtime.stages.stage_steps import StageSteps

    Take = Callable[[TaskResult], None]
    Merged = tuple[list[TaskResult], list[TaskResult]]  # the results of the reduce tasks, and the stage's parts


class NativeStages:
    """Runs the native stages of a job, one after the other."""

    def __init__(self, steps: StageSteps) -> None:
        self._steps, self._graph = steps, steps.graph

    def run(self, index: int) -> int:
        """Runs a stage; returns how many parts it made."""
        steps, stage = self._steps, self._graph.stages[index]
        delivery, maps = steps.deliveries.get(index), self._graph.maps_of(index)
        splits = steps.sizing.splits[maps, 0]
        files = delivery is not None and isinstance(stage.emit, Lines) and not stage.ordered
        tasks = NativeTasks(stage, splits, steps.grant, steps.execution.work, files=files)
        tasks.measures_text = stage.left_columns is not None and decides_parts(self._graph, index)
        if stage.is_sketched:
            self._sketch(index, tasks)
            return 1
        joiner = PartJoiner(steps, index, tasks.target)
        take = joiner.take
        if maps != index:  # an earlier stage has shuffled the text for several stages
            reduces, parts = self._merge(index, tasks, steps.left.read_by(index, maps), take)
        elif isinstance(stage.emit, Runs):
            steps.left.put(index, self._shuffle(index, tasks))
            return 0
        elif is_distributed(steps, index):
            reduces, parts = run_distribution(steps, index, tasks, take)
        elif index in steps.sizing.samples_splitters:  # the map task chooses the number of partitions
            runs = self._shuffle(index, tasks)
            reduces, parts = self._merge(index, tasks, runs, take)
            steps.executor.remove([run.path for run in runs])
        else:
            reduces, parts = self._shuffle_and_merge(index, tasks, take)
        steps.counters.add_reduces(reduces, native=True)
        return joiner.finish(parts)

    def _sketch(self, index: int, tasks: NativeTasks) -> None:
        """Computes the number of a stage by map tasks alone, unless those of an earlier stage have found it already."""
        if (found := self._steps.tokens.get(self._graph.maps_of(index))) is not None:
            self._steps.run(index, Step("map", []))  # tells a resumed job that the stage needs its input no more
            self._steps.deliveries[index].take_number(found)
            return
        target = SketchWrite(counts_all=self._graph.stages[index].exchange is None)
        maps, _ = self._steps.run(index, Step("map", tasks.map_specs(target), reads_input=True))
        self._steps.counters.add_maps(maps, native=True, reads_input=True)
        self._steps.counters.add_reduces((), native=True)
        self._steps.deliveries[index].take_number(_counted(self._graph.stages[index], maps))

    def _shuffle_and_merge(self, index: int, tasks: NativeTasks, take: Take | None) -> Merged:
        from mrcore.runtime.stages.reduce_ranges import run_reduce_step

        partitions, splitters = self._partitions(index, tasks)
        specs = tasks.reduce_specs(partitions)
        merge = Merge("reduce", partitions, lambda maps: specs, is_known=True)
        step = Step("map", tasks.map_specs(ShuffleWrite(partitions, splitters)), merge, reads_input=True)
        maps, reduces, parts = run_reduce_step(self._steps, index, step, specs[0].target, take)
        self._steps.counters.add_maps(maps, native=True, reads_input=True)
        return reduces, parts

    def _partitions(self, index: int, tasks: NativeTasks) -> tuple[int, tuple[bytes, ...] | None]:
        """Returns the number of partitions, and the keys at which they begin if they are ranges, else None."""
        sizing, exchange = self._steps.sizing, self._graph.stages[index].exchange
        partitions = sizing.partitions[index]
        if exchange is None or exchange.by != "range":
            return partitions, None
        inputs, text = sizing.splits[index, 0].inputs, self._graph.stages[index].text
        if text.column is None:
            splitters = plan_splitters(inputs, partitions, tasks.keys)
        else:
            from mrcore.engine.shuffle.row_sampling import RowKeys, SampledFile
            from mrcore.executors.local.asking import find_splitters

            assert text.form is not None
            rows = RowSource((), text.form, (text.column,), skips=1 << 30)
            files = tuple([SampledFile(*source) for source in inputs])
            splitters = find_splitters(RowKeys(files, partitions, rows, text=tasks.keys))
        return len(splitters) + 1, splitters

    def _shuffle(self, index: int, tasks: NativeTasks) -> list[LeftPart]:
        """Runs map tasks alone; returns their run files. If they read a long stream, the job then gets workers."""
        from mrcore.runtime.stages.reduce_ranges import with_samples

        steps, samples = self._steps, index in self._steps.sizing.samples_splitters
        partitions, splitters = steps.sizing.partitions[index], None
        if not samples:
            partitions, splitters = self._partitions(index, tasks)
        specs = with_samples(steps, tasks.map_specs(ShuffleWrite(partitions, splitters, samples)))
        maps, _ = steps.run(index, Step("map", specs, reads_input=True, stays=True))
        steps.counters.add_maps(maps, native=True, reads_input=True)
        steps.tokens[index] = sum(result.tokens for result in maps)
        if samples:
            partitions = len(maps[0].splitters or ()) + 1
        steps.sizing = sizing = size_reduce(
            self._graph, steps.options, steps.sizing, index, partitions, sum(result.bytes_in for result in maps)
        )
        if sizing.workers and not steps.executor.workers:
            steps.enter(steps.execution.executor(sizing.workers, partitions, streams=True))
        steps.executor.grow(min(sizing.workers, partitions))
        steps.grant = steps.grant._replace(memory=sizing.share)
        tasks.grant_memory(sizing.share)
        return [
            LeftPart(one.output, one.bytes_out, 0, partitions, samples=one.samples) for one in maps if one.records_out
        ]

    def _merge(self, index: int, tasks: NativeTasks, runs: Sequence[LeftPart], take: Take | None) -> Merged:
        """Runs reduce tasks on run files that an earlier step wrote."""
        from mrcore.runtime.stages.reduce_ranges import run_reduce_step

        by = [self._graph.stages[each].exchange for each in (index, self._graph.maps_of(index))]
        is_whole = by[0] != by[1] and by[0] == Exchange("range")  # a hash has parted what is wanted in order
        specs = tasks.reduce_specs(self._steps.sizing.partitions[index], runs, is_whole=is_whole)
        _, reduces, parts = run_reduce_step(self._steps, index, Step("reduce", specs), specs[0].target, take, runs=runs)
        return reduces, parts


def _counted(stage: Stage, maps: Sequence[TaskResult]) -> int:
    """Returns how many keys map tasks have counted, or about how many different ones."""
    if stage.exchange is None:
        return sum(result.tokens for result in maps)
    from mrcore.engine.text.sketch import merge_sketches

    return round(merge_sketches(maps).estimate())
