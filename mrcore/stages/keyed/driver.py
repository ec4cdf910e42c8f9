"""Plans the steps of the stages that depend on event time; see :mod:`mrcore.stages.keyed.tasks`."""

from __future__ import annotations

import os

import msgspec

from mrcore.base import config
from mrcore.engine.spec import KeyedTask, PartWrite, RowSource, ShuffleWrite, TaskSpec, WriteRows
from mrcore.executors.base import Step
from mrcore.formats.row_form import ColumnFiles
from mrcore.plan.physical.scans import MaterializedRows
from mrcore.runtime.stages.runner import StageTasks
from mrcore.runtime.stages.scan_sources import row_sources
from mrcore.stages.keyed.plan import KeyedByTime, SerialKeyedByTime

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import Target, TaskResult

PARTITION_BYTES = 32 * config.MIB  # input bytes for each partition
ROW_BYTES = 64  # the assumed size of a row that an earlier stage has written
# Upper limit on the number of partitions, and thus of evaluate tasks.
PARTITIONS_MAX = 64


class KeyedTasks(StageTasks):
    """Shuffles rows by key, and runs the keyed step on each partition in time order.

    A stage that only assigns event times or windows to rows has no shuffle.
    """

    last_phase = "map"

    @property
    def target(self) -> Target:
        return PartWrite(columns=self.stage.materialized_columns)

    def run_without_shuffle(self) -> list[TaskResult]:
        reducer = self.stage.reducer
        return self._run_keyed(reducer) if isinstance(reducer, KeyedByTime) else self._write_rows()

    def count_maps(self, maps: Sequence[TaskResult]) -> None:
        if self.counts_input:
            self.steps.counters.add_row_maps(maps)
        else:
            super().count_maps(maps)

    def _write_rows(self) -> list[TaskResult]:
        """Runs map tasks that apply the sources' steps and write column files, and returns their results."""
        steps = self.steps
        grant = steps.grant
        sources = [source for number in range(len(self.sources)) for source in row_sources(steps, self.index, number)]
        specs = [
            TaskSpec(task, source, (WriteRows(),), self.target, grant.memory, grant.survives)
            for task, source in enumerate(sources)
        ]
        parts, _ = steps.run(self.index, Step("map", specs, reads_input=self.reads_input, stays=True))
        self.count_maps(parts)
        return parts

    def _run_keyed(self, reducer: KeyedByTime) -> list[TaskResult]:
        """Shuffles the events by key, runs the keyed step on each partition, and returns these tasks' results."""
        steps = self.steps
        steps.has_keyed_operators = True
        grant = steps.grant
        encoded_step = msgspec.msgpack.encode(reducer.step)
        partitions = 1 if isinstance(reducer, SerialKeyedByTime) else self._count_partitions()
        target = ShuffleWrite(partitions, compress=steps.sizing.compresses_buckets(steps.options))
        # Shuffle the events of every input by key.
        specs: list[TaskSpec] = []
        for number in range(len(self.sources)):
            work = KeyedTask("distribute", encoded_step, number, reducer.tracks_latest)
            for source in row_sources(steps, self.index, number):
                specs.append(TaskSpec(len(specs), source, (work,), target, grant.memory, grant.survives))
        runs, _ = steps.run(self.index, Step("map", specs, reads_input=self.reads_input, stays=True))
        steps.left.hold(self.index, [run.output for run in runs])
        self.count_maps(runs)
        # Evaluate each partition, passing its task the user function, if there is one.
        plan_files = self.runner.plan_files
        codes = []
        if plan_files is not None:
            codes = [plan_files.code_of(plan) for plan in reducer.task_plans(self.graph, self.index)]
        names = tuple([os.path.basename(run.output) for run in runs])
        work = KeyedTask("evaluate", encoded_step, runs=names, code=codes[0] if codes else None)
        no_rows = RowSource((), ColumnFiles(), (), skips=grant.skips)
        specs = [
            TaskSpec(task, no_rows, (work,), self.target, grant.memory, grant.survives) for task in range(partitions)
        ]
        parts, _ = steps.run(self.index, Step("map", specs, stays=True))
        steps.counters.add_reduces(parts, native=True)
        steps.counters.add_own({"records_skipped": sum([part.skipped for part in parts])})
        return parts

    def _count_partitions(self) -> int:
        """Returns the number of partitions. It depends only on the input, because it determines the result order."""
        input_bytes = 0
        for number, source in enumerate(self.sources):
            if isinstance(source.read, MaterializedRows):
                parts = self.steps.left.read_by(self.index, source.read.stage)
                input_bytes += ROW_BYTES * sum([part.rows for part in parts])
            else:
                input_bytes += self.steps.sizing.splits[self.index, number].size
        return min(PARTITIONS_MAX, 1 + input_bytes // PARTITION_BYTES)
