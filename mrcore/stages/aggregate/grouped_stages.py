"""Pushes a partial aggregation into the reduce tasks of the stage that produces its input.

This applies if the aggregation is the only consumer of these rows. Its stage then only merges the partial groups, so
the rows need not be written as text, read back and shuffled.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.operators.row_spec import Pieces
from mrcore.engine.spec import GroupRows
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.physical.scans import MaterializedRows, Shuffled
from mrcore.plan.physical.stages import Source
from mrcore.stages.aggregate.plan import grouping_of
from mrcore.stages.aggregate.top_groups import limit_groups

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.stages import Stage, StageGraph


def push_down_aggregations(graph: StageGraph) -> StageGraph:
    """Returns the graph with partial aggregations pushed into their producers, and top-N limits into aggregations."""
    stages = list(graph.stages)
    for index, stage in enumerate(stages):
        read = stage.sources[0].read
        grouping = grouping_of(stage)
        if grouping is None or not isinstance(read, MaterializedRows) or stage.sources[0].sides:
            continue
        # The Pieces step builds partial sessions. It must stay in this stage, whose reduce tasks need its gap.
        if any(isinstance(step, Pieces) for step in stage.sources[0].operators):
            continue
        producer = stages[read.stage]
        if graph.readers[read.stage] != [index] or read.stage in graph.ends or not _can_group(producer):
            continue
        assert isinstance(producer.emit, Lines)
        # The producer now writes partial groups into the shuffle, so this stage needs no map tasks.
        groups = GroupRows(grouping, read.columns, stage.sources[0].leading_steps)
        emit = msgspec.structs.replace(producer.emit, grouped=groups)
        stages[read.stage] = msgspec.structs.replace(producer, emit=emit)
        stages[index] = msgspec.structs.replace(stage, sources=(Source(Shuffled(read.stage)),))
    return limit_groups(msgspec.structs.replace(graph, stages=tuple(stages)))


def _can_group(stage: Stage) -> bool:
    """Returns whether the stage's reduce tasks can pre-aggregate their output, which native code must produce."""
    if stage.merge is None or stage.ordered or stage.kept:
        return False
    if not isinstance(stage.emit, Lines) or stage.emit.grouped is not None:
        return False
    from mrcore.plan.physical.fusion import native_reduce

    return native_reduce(stage) is not None
