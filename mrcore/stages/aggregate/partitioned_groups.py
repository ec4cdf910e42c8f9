"""Runs an aggregation without a shuffle, if its rows come from files that are partitioned by its key.

Each task reads whole partitions, and computes their final groups. The driver falls back to a shuffle if the partitions
are too skewed to keep all workers busy, or if the groups of one partition do not fit in memory. A shuffle is better in
these cases, because its map tasks combine a frequent key in parallel, and can spill.

A shuffle is also used if the order of the groups affects the result, since part files are partitioned by a different
hash, and sorted.

Integer keys are assigned to partitions in ranges of 4,096. Dense keys thus stay dense enough for an array lookup, while
a million keys still fill all partitions.
"""

from __future__ import annotations

import bisect
import itertools

from msgspec.structs import replace

from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_spec import Lookup, Select, Where
from mrcore.engine.spec import GroupPartitions, TaskSpec
from mrcore.executors.base import Step
from mrcore.stages.aggregate.plan import grouping_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import RowSource, TaskResult
    from mrcore.runtime.stages.pipelines import Pipeline
    from mrcore.runtime.stages.stage_steps import StageSteps

FILES_MAX = 256  # maximum number of input files; each task keeps all of them open
SKEW_MAX = 1.5  # maximum rows of the largest task, as a multiple of an equal share


def run_in_place(steps: StageSteps, index: int, rows: Pipeline, reduce: TaskSpec) -> list[TaskResult] | None:
    """Aggregates ``rows`` without a shuffle, and returns the task results, or None if a shuffle is needed.

    Args:
        reduce: the spec of a reduce task of that shuffle. Its operators and target are applied to the groups.
    """
    grouping = grouping_of(steps.graph.stages[index])
    assert grouping is not None
    if rows.origin is None or steps.options.retries.skip_bad:
        return None
    # Each group lies within one partition only if the grouping keys include all partition columns.
    partition_by = steps.graph.stages[rows.origin].partition_by
    parts = steps.left.of(rows.origin)
    if (
        not partition_by
        or not _scanned_columns(rows.scan, grouping.by).issuperset(partition_by)
        or len(parts) > FILES_MAX
    ):
        return None
    partition_rows = [sum(counts) for counts in zip(*[part.sizes for part in parts], strict=True)]
    if (bounds := _balanced_bounds(partition_rows, steps.sizing.slots)) is None:
        return None
    steps.execution.record_plan_without_skips(index)
    source = replace(rows.scan, spans=tuple([span for spans in rows.splits for span in spans]))
    specs = [
        TaskSpec(
            task,
            source,
            (GroupPartitions(start, stop), *reduce.operators),
            reduce.target,
            steps.grant.memory,
            steps.grant.survives,
        )
        for task, (start, stop) in enumerate(itertools.pairwise(bounds))
    ]
    results, _ = steps.run(index, Step("map", specs, stays=True))
    if any(result.doubt for result in results):
        # A task's groups did not fit in memory. Discard the output of the other tasks.
        steps.left.drop(index, [result.output for result in results if not result.doubt])
        return None
    steps.counters.add_maps(results, native=True, reads_input=False)
    return results


def _scanned_columns(source: RowSource, names: Sequence[str]) -> set[str]:
    """Traces the output columns ``names`` back to the scanned columns that they copy unchanged.

    Returns the names of these scanned columns, with "" for a computed or joined column. Returns an empty set if the
    source has a step that cannot be traced.
    """
    origins = {column.name: column.name for column in source.columns}
    for step in source.steps:
        if isinstance(step, Select):
            selected = {
                name: origins.get(value.name, "") if isinstance(value, Col) else "" for name, value in step.columns
            }
            origins = origins | selected if step.keeps else selected
        elif isinstance(step, Lookup):
            origins |= {name: "" for name, _ in step.taken}
        elif not isinstance(step, Where):
            return set()
    return {origins.get(name, "") for name in names}


def _balanced_bounds(sizes: Sequence[int], slots: int) -> list[int] | None:
    """Divides the partitions into at most ``slots`` consecutive ranges with similar row counts.

    Returns the boundaries of the ranges, or None if there are no rows or the ranges are too skewed.
    """
    rows_before = [0, *itertools.accumulate(sizes)]
    share = rows_before[-1] / slots
    # Assign each partition to the task whose equal share of the rows contains the partition's midpoint.
    middles = [(start + stop) / 2 for start, stop in itertools.pairwise(rows_before)]
    bounds = sorted({0, *[bisect.bisect(middles, share * task) for task in range(1, slots)], len(sizes)})
    largest = max([rows_before[stop] - rows_before[start] for start, stop in itertools.pairwise(bounds)], default=0)
    return bounds if 0 < largest <= SKEW_MAX * share else None
