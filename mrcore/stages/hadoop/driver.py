"""The driver side of a Hadoop Streaming job: builds the specs of its map and reduce tasks."""

from __future__ import annotations

import os

import msgspec

from mrcore.base.urls import is_url, without_secrets
from mrcore.engine.spec import PartWrite, RunSource, ShuffleWrite, StreamingTask, TaskResult, TaskSpec, TextSource
from mrcore.executors.base import Merge, Step
from mrcore.runtime.stages.runner import StageRunner, StageTasks
from mrcore.stages.hadoop.plan import StreamingStage
from mrcore.stages.hadoop.splits import extents_of
from mrcore.storage.inputs.remote_files import split_host_path


class StreamingTasks(StageTasks):
    """Runs the map tasks and the reduce tasks as one step."""

    def __init__(self, runner: StageRunner, index: int) -> None:
        super().__init__(runner, index)
        assert isinstance(self.stage.reducer, StreamingStage) and self.delivery is not None
        self._job = self.stage.reducer.job
        self._spans = [span for (span,) in self.steps.sizing.splits[index, 0].tasks]
        output = url_of((self.delivery.sink and self.delivery.sink.path) or b"")
        self._task = StreamingTask(msgspec.msgpack.encode(self._job), 0, len(self._spans), output)

    @property
    def target(self) -> PartWrite:
        return PartWrite(is_result=True, text=self.stage.part_options)

    def max_concurrent_tasks(self) -> int:
        return max(1, len(self._spans), self._job.reducers)

    def run_without_shuffle(self) -> list[TaskResult]:
        """Runs the map and reduce tasks, and returns the results of the tasks that wrote part files.

        The runner calls this method because the stage has no ``Exchange``: the job defines its own partitioning.
        """
        steps = self.steps
        specs = self.reduce_specs(())
        merge = Merge("reduce", len(specs), lambda maps: specs, is_known=True) if specs else None
        maps, parts = steps.run(self.index, Step("map", self.map_specs(), merge, reads_input=True), self.joiner.take)
        steps.counters.add_maps(maps, native=False, reads_input=True)
        steps.counters.add_reduces(parts, native=False)  # so that the programs' counters of both phases add up
        return parts if specs else maps

    def map_specs(self) -> list[TaskSpec]:
        """Returns the specs of the map tasks.

        Hadoop numbers its splits by descending size. These numbers appear in environment variables and in the part file
        names of a map-only job. If a shuffle follows, the tasks stay in input order, which determines the order of each
        key's values.
        """
        steps = self.steps
        extents = extents_of(self._spans, is_by_lines=self._job.lines_per_map > 0)
        by_size = sorted(range(len(extents)), key=lambda position: -extents[position][1])
        hadoop_numbers = {position: number for number, position in enumerate(by_size)}
        target: PartWrite | ShuffleWrite = self.target
        sync = True
        if self._job.reducers:
            target = ShuffleWrite(self._job.reducers, compress=steps.sizing.compresses_buckets(steps.options))
            sync = steps.grant.survives
        specs: list[TaskSpec] = []
        for position in range(len(extents)) if self._job.reducers else by_size:
            span = self._spans[position]
            start, length = extents[position]
            task = msgspec.structs.replace(
                self._task, number=hadoop_numbers[position], input=url_of(span.path), start=start, length=length
            )
            specs.append(TaskSpec(len(specs), TextSource((span,)), (task,), target, self._memory, sync))
        return specs

    def reduce_specs(self, runs: object) -> list[TaskSpec]:
        tasks = [msgspec.structs.replace(self._task, number=number) for number in range(self._job.reducers)]
        return [TaskSpec(task.number, RunSource(), (task,), self.target, self._memory) for task in tasks]

    @property
    def _memory(self) -> int:
        return self.steps.grant.memory - self.stage.writer_bytes


def url_of(path: bytes) -> bytes:
    """Returns a path in the form that Hadoop passes to programs: ``file:/data/a b.txt``, without escapes."""
    if is_url(path):
        return os.fsencode(without_secrets(os.fsdecode(path)))
    return path if split_host_path(path) is not None else b"file:" + os.path.abspath(path)
