"""Plans the two steps of a stage of ``process()`` or of a join by time; see :mod:`mrcore.stages.keyed.tasks`."""

from __future__ import annotations

import os

import msgspec

from mrcore.base import config
from mrcore.engine.spec import KeyedTask, PartWrite, RowSource, ShuffleWrite, TaskSpec
from mrcore.executors.base import Step
from mrcore.formats.row_form import ColumnFiles
from mrcore.plan.physical.reducers import KeyedByTime
from mrcore.plan.physical.scans import LeftRows
from mrcore.runtime.stages.runner import StageTasks
from mrcore.runtime.stages.scan_sources import row_sources

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import Target, TaskResult

PARTITION_BYTES = 32 * config.MIB  # of input
ROW_BYTES = 64  # for which a row of an earlier stage counts
PARTITIONS_MAX = 64


class KeyedTasks(StageTasks):
    """Shuffles rows by key, and runs the keyed step on each partition in time order."""

    last_phase = "map"

    @property
    def target(self) -> Target:
        return PartWrite(columns=self.stage.left_columns)

    def run_without_shuffle(self) -> list[TaskResult]:
        steps = self.steps
        grant = steps.grant
        reducer = self.stage.reducer
        assert isinstance(reducer, KeyedByTime)
        encoded = msgspec.msgpack.encode(reducer.step)
        partitions = self._count_partitions()
        target = ShuffleWrite(partitions, compress=steps.sizing.compresses_buckets(steps.options))
        specs: list[TaskSpec] = []
        for number in range(len(self.sources)):
            work = KeyedTask("distribute", encoded, number, reducer.tracks_latest)
            for source in row_sources(steps, self.index, number):
                specs.append(TaskSpec(len(specs), source, (work,), target, grant.memory, grant.survives))
        runs, _ = steps.run(self.index, Step("map", specs, reads_input=self.reads_input, stays=True))
        steps.left.hold(self.index, [run.output for run in runs])
        if self.counts_input:
            steps.counters.add_row_maps(runs)
        else:
            self.count_maps(runs)
        files = self.runner.plan_files
        codes = [files.code_of(plan) for plan in reducer.task_plans()] if files is not None else []
        names = tuple([os.path.basename(run.output) for run in runs])
        work = KeyedTask("evaluate", encoded, runs=names, code=codes[0] if codes else None)
        nothing = RowSource((), ColumnFiles(), (), skips=grant.skips)
        specs = [
            TaskSpec(task, nothing, (work,), self.target, grant.memory, grant.survives) for task in range(partitions)
        ]
        parts, _ = steps.run(self.index, Step("map", specs, stays=True))
        steps.counters.add_reduces(parts, native=True)
        steps.counters.add_own({"records_skipped": sum([part.skipped for part in parts])})
        return parts

    def _count_partitions(self) -> int:
        """Returns a number that depends on the input alone, because it decides the order of the results."""
        size = 0
        for number, source in enumerate(self.sources):
            if isinstance(source.read, LeftRows):
                size += ROW_BYTES * sum([part.rows for part in self.steps.left.read_by(self.index, source.read.stage)])
            else:
                size += self.steps.sizing.splits[self.index, number].size
        return min(PARTITIONS_MAX, 1 + size // PARTITION_BYTES)
