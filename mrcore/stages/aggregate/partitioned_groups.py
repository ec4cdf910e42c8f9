"""Runs an aggregation without a shuffle, if its rows come from files that are partitioned by its key.

Each task takes whole partitions, and finishes their groups. The driver abandons that if the partitions are too unequal
to keep all workers busy, or if the groups of one do not fit the memory.

The shuffle is better then, because map tasks combine a frequent key in parallel, and can spill. It is also used if the
order of the groups is visible, since part files are partitioned by another hash, and sorted. A partition has ranges of
4,096 ints, so that dense keys stay dense and are found in an array, while a million of them fill all partitions.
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

FILES_MAX = 256  # a task has all of them open
SKEW_MAX = 1.5  # how many times an equal share of the rows the largest task may have


def run_in_place(steps: StageSteps, index: int, rows: Pipeline, reduce: TaskSpec) -> list[TaskResult] | None:
    """Returns the parts of an aggregation of some rows; None if it needs a shuffle.

    Args:
        reduce: a reduce task of that shuffle, whose operators and target say what becomes of the groups.
    """
    grouping = grouping_of(steps.graph.stages[index])
    assert grouping is not None
    if rows.origin is None or steps.options.retries.skip_bad:
        return None
    by = steps.graph.stages[rows.origin].partition_by
    parts = steps.left.of(rows.origin)
    if not by or not _scanned_columns(rows.scan, grouping.by).issuperset(by) or len(parts) > FILES_MAX:
        return None
    sizes = [sum(counts) for counts in zip(*[part.sizes for part in parts], strict=True)]
    if (bounds := _balanced_bounds(sizes, steps.sizing.slots)) is None:
        return None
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
        steps.left.drop(index, [result.output for result in results if not result.doubt])
        return None
    steps.counters.add_maps(results, native=True, reads_input=False)
    return results


def _scanned_columns(source: RowSource, names: Sequence[str]) -> set[str]:
    """Returns the columns of the scan whose values the named ones have after all steps."""
    scanned = {column.name: column.name for column in source.columns}
    for step in source.steps:
        if isinstance(step, Select):
            selected = {
                name: scanned.get(value.name, "") if isinstance(value, Col) else "" for name, value in step.columns
            }
            scanned = scanned | selected if step.keeps else selected
        elif isinstance(step, Lookup):
            scanned |= {name: "" for name, _ in step.taken}
        elif not isinstance(step, Where):
            return set()
    return {scanned.get(name, "") for name in names}


def _balanced_bounds(sizes: Sequence[int], slots: int) -> list[int] | None:
    """Returns the bounds of partition ranges with about equally many rows; None if they are empty or too skewed."""
    rows_before = [0, *itertools.accumulate(sizes)]
    share = rows_before[-1] / slots
    middles = [(start + stop) / 2 for start, stop in itertools.pairwise(rows_before)]
    bounds = sorted({0, *[bisect.bisect(middles, share * task) for task in range(1, slots)], len(sizes)})
    largest = max([rows_before[stop] - rows_before[start] for start, stop in itertools.pairwise(bounds)], default=0)
    return bounds if 0 < largest <= SKEW_MAX * share else None
