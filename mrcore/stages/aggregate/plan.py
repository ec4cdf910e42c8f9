"""The reducer of stages that group rows."""

from __future__ import annotations

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.minimum_memory import MERGE_LEAST, grouper_least, session_merge_least
from mrcore.engine.operators.row_spec import Grouping, Select, columns_after
from mrcore.engine.operators.text import ParseLines
from mrcore.plan.physical.input_splits import native_work_bytes, split_inputs
from mrcore.plan.physical.outputs import Number, Runs, show_grouping
from mrcore.plan.physical.partitions import RANGE_BYTES, exchange_partitions, partitions_in_memory, work_of
from mrcore.plan.physical.scans import Files, Shuffled
from mrcore.stages.kind import DiskUse, DryRun, Partitioning, StageIdentity, StageKind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import FirstRows
    from mrcore.formats.row_form import Column
    from mrcore.plan.physical.explain import StageText
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.sizing import Sizing
    from mrcore.plan.physical.stages import Source, Stage, StageGraph

SUMS_SPEEDUP = 3  # an aggregate without keys needs no hash lookups, so it counts as this many times faster


class HashAggregate(StageKind, frozen=True):
    """Groups rows, and outputs one row per group with its key and aggregates, sorted by key.

    Attributes:
        projections: the projections that the reduce task applies to the single row of a scalar aggregate.
        first: the top N groups that a later stage selects. Reduce tasks drop most of the other groups.
    """

    grouping: Grouping
    projections: tuple[Select, ...] = ()
    first: FirstRows | None = None
    folder = "aggregate"

    @property
    def results(self) -> tuple[Column, ...]:
        """The columns of the stage's output."""
        return columns_after(self.grouping.results, self.projections)

    @property
    def method(self) -> str:
        return "group_by"

    def describe(self) -> str:
        return show_grouping(self.grouping)

    def split_input(
        self, graph: StageGraph, index: int, source: Source, inputs: Splits, split_bytes: int | None, slots: int | None
    ) -> Splits:
        assert isinstance(source.read, Files)
        return split_inputs(
            inputs, source.read, split_bytes, slots, is_native=True, in_order=source.is_in_order, is_grouped=True
        )

    def work_bytes(self, stage: Stage, source: Source, splits: Splits) -> int:
        """Estimates the cost of a source mainly from its scan, because the stage writes only groups."""
        has_series = any(aggregate.needs_series for aggregate in self.grouping.aggregates)
        speedup = 1 if self.grouping.by or has_series else SUMS_SPEEDUP
        return native_work_bytes(splits, splits.size, margin=1, speedup=speedup)

    def partitioning(
        self, graph: StageGraph, index: int, splits: Splits, slots: int, *, in_process: bool
    ) -> Partitioning:
        stage = graph.stages[index]
        assert stage.exchange is not None
        if not self.grouping.by:
            return Partitioning(1)
        is_small = work_of(splits) < 2 * slots * RANGE_BYTES
        if stage.exchange.by == "range" and is_small and _is_only_concatenated(graph, index):
            # The map tasks' samples divide the one partition evenly among the slots, so the driver need not sample.
            return Partitioning(1)
        return Partitioning(exchange_partitions(graph, index, splits, in_process=in_process))

    def least_memory(self, graph: StageGraph, index: int, splits: Splits, sizing: Sizing) -> int:
        stage = graph.stages[index]
        least_bytes = max(grouper_least(partitions_in_memory(stage, sizing.partitions[index])), MERGE_LEAST)
        if stage.lines is not None and stage.lines.grouped is not None:  # the stage builds sessions for the next stage
            (reader,) = graph.readers[index]
            least_bytes = max(least_bytes, session_merge_least(sizing.partitions[reader]))
        return least_bytes

    def disk_use(self, stage: Stage, splits: Splits) -> DiskUse:
        record_bytes = 2 * splits.size  # a short number takes less space in a row than its sum in a state
        return DiskUse(record_bytes, record_bytes)

    def phases(self, stage: Stage) -> int:
        return 1 if isinstance(stage.sources[0].read, Shuffled) else super().phases(stage)

    def parser(self, stage: Stage) -> ParseLines:
        grouping = self.grouping
        types = {column.name: column.type for column in self.results}
        for aggregate in grouping.aggregates:
            if types.get(aggregate.name) == "json":
                types[aggregate.name] = f"list of {grouping.type_of(aggregate.column)}"
        return ParseLines("row", tuple(types.items()))

    def identity(self, graph: StageGraph, index: int) -> StageIdentity:
        identity = super().identity(graph, index)
        exchange = graph.stages[index].exchange
        choices = ["optional shuffle"] if exchange is not None and exchange.is_optional else []
        return StageIdentity(True, choices + identity.choices, identity.work)

    def manifest(self, graph: StageGraph) -> dict[str, object] | None:
        if len(graph.stages) > 1:
            return None
        aggregates = []
        for aggregate in self.grouping.aggregates:
            # An aggregate may read a hidden column with the parsed values of the user's column. Report the user's name.
            column, argument = [name.rpartition(HIDDEN)[2] for name in (aggregate.column, aggregate.argument)]
            text = f"{aggregate.name}={aggregate.function}:{column}"
            aggregates.append(f"{text}:{argument}" if argument else text)
        return {"verb": "aggregate", "by": list(self.grouping.by), "agg": aggregates}

    def explain(self, graph: StageGraph, index: int, sources_max: int | None = None) -> StageText:
        from mrcore.plan.physical.explain import fused_text, join_operator_texts

        stage = graph.stages[index]
        assert stage.exchange is not None
        steps = [operator.describe() for operator in (stage.exchange, self, *self.projections)]
        if self.first is not None:
            steps.append(f"candidates for the first {self.first.limit}")
        reduce = None if isinstance(stage.emit, Runs) else join_operator_texts(steps)
        text = fused_text(stage, sources_max, combiner=self.describe(), reduce=reduce)
        if stage.exchange.is_optional:
            remark = ("or", "no shuffle after a broadcast join, because its input is partitioned by the key")
            return text._replace(remarks=(remark,))
        return text

    def dry_run(self, graph: StageGraph, index: int, sizing: Sizing) -> DryRun:
        from mrcore.plan.physical.estimate import show_exchange, show_tasks

        stage = graph.stages[index]
        partitions = sizing.partitions[index]
        tasks = show_tasks(partitions)
        if sizing.slots > partitions:  # large partitions are divided into key ranges
            tasks = f"{partitions:,} to {show_tasks(partitions * -(-sizing.slots // partitions))}"
        if self._has_buckets(graph, stage):
            return DryRun(", grouped", show_exchange(stage, partitions, "buckets", tasks, "sort buckets, fold states"))
        if isinstance(stage.emit, Number):
            work = "merge, count keys"
        elif self.grouping.is_of_pieces:
            work = "merge, find sessions"
        else:
            work = "merge, fold states"
        return DryRun(", grouped", show_exchange(stage, partitions, "sorted runs", tasks, work))

    def _has_buckets(self, graph: StageGraph, stage: Stage) -> bool:
        """Returns whether the stage's reduce tasks read unsorted buckets rather than sorted runs."""
        from mrcore.engine.rows.group_layout import is_distributed, overlap_of

        read = stage.sources[0].read
        steps = stage.sources[0].leading_steps
        if isinstance(read, Shuffled):  # the reduce tasks of an earlier stage write the runs
            writer = graph.stages[read.stage]
            if grouping_of(writer) is not None:  # a session stage, which writes sorted runs
                return False
            assert writer.lines is not None and writer.lines.grouped is not None
            steps = writer.lines.grouped.steps
        return is_distributed(self.grouping, overlap_of(steps, self.grouping))


def grouping_of(stage: Stage) -> Grouping | None:
    """Returns the keys and aggregates of an aggregation stage, or None for any other kind of stage."""
    return stage.reducer.grouping if isinstance(stage.reducer, HashAggregate) else None


def _is_only_concatenated(graph: StageGraph, index: int) -> bool:
    """Whether a stage's output is only concatenated, so that any number of reduce tasks may write it."""
    stage = graph.stages[index]
    is_text = stage.lines is None or (stage.lines.table is None and not stage.lines.is_compressed)
    return is_text and stage.part_options is None and stage.cell is None and not graph.readers[index]
