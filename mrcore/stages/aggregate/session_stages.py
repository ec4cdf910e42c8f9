"""Inserts a stage that finds sessions before each stage that groups rows by their sessions.

The new stage's map tasks group rows, in any order, into partial sessions ("pieces"), and its reduce tasks merge these
into whole sessions. The original stage then merges the sessions in order of their end times. See
``csrc/streaming/mr_sessions.h``.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.column_names import PIECE_KEY
from mrcore.engine.operators.row_spec import Grouping, Pieces, Sessions, columns_after
from mrcore.engine.spec import GroupRows
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.physical.scans import MaterializedRows, Rows, Shuffled
from mrcore.plan.physical.stages import Exchange, Source, Stage
from mrcore.stages.aggregate.plan import HashAggregate, grouping_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.stages import StageGraph


def find_sessions(graph: StageGraph) -> StageGraph:
    """Returns the graph with a session-building stage inserted before each stage that groups by session."""
    if not any(map(_has_sessions, graph.stages)):
        return graph
    stages: list[Stage] = []
    new_indexes: list[int] = []  # maps each stage's old index to its new index
    for stage in graph.stages:
        sources = tuple([source.renumbered(new_indexes) for source in stage.sources])
        stage = msgspec.structs.replace(stage, sources=sources)
        if _has_sessions(stage):
            stages.append(_session_stage(stage))
            stage = msgspec.structs.replace(stage, sources=(Source(Shuffled(len(stages) - 1)),))
        new_indexes.append(len(stages))
        stages.append(stage)
    return msgspec.structs.replace(graph, stages=tuple(stages), ends=tuple([new_indexes[end] for end in graph.ends]))


def _has_sessions(stage: Stage) -> bool:
    operators = stage.sources[0].operators
    return bool(operators) and isinstance(operators[-1], Sessions)


def _session_stage(stage: Stage) -> Stage:
    """Returns a new stage that builds the sessions by which ``stage`` groups its rows."""
    (source,) = stage.sources
    *earlier_steps, sessions = source.leading_steps
    grouping = grouping_of(stage)
    assert isinstance(source.read, Rows | MaterializedRows) and isinstance(sessions, Sessions) and grouping is not None
    steps = (*earlier_steps, Pieces(sessions.gap, sessions.grace, sessions.close_delay))
    pieces = Grouping(columns_after(source.read.columns, steps), (*sessions.by, *PIECE_KEY), grouping.aggregates)
    emit = Lines("rows", grouped=GroupRows(grouping))
    return Stage((Source(source.read, steps, source.sides),), Exchange(), HashAggregate(pieces), emit=emit)
