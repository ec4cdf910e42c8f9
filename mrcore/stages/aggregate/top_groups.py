"""Pushes a sort and limit (top-N) into the preceding aggregation, so that its reduce tasks drop most groups.

The sort stage remains, but receives few rows. :mod:`mrcore.stages.aggregate.first_groups` does the filtering.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.operators.row_spec import Select, Where, columns_after, is_native_step
from mrcore.engine.spec import FirstRows
from mrcore.formats.row_form import PLAIN_TYPES, ROW_NUMBER
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.physical.partitions import decides_parts
from mrcore.plan.physical.scans import MaterializedRows
from mrcore.stages.aggregate.plan import HashAggregate

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.stages import Source, StageGraph


def limit_groups(graph: StageGraph) -> StageGraph:
    """Returns the graph with each top-N pushed into the aggregation of which it is the only consumer."""
    stages = list(graph.stages)
    for index, stage in enumerate(stages):
        reducer = stage.reducer
        if not isinstance(reducer, HashAggregate) or not reducer.grouping.by or reducer.grouping.is_of_pieces:
            continue
        is_temporary = not stage.kept and stage.cell is None and index not in graph.ends
        if (
            not is_temporary
            or type(stage.emit) is not Lines
            or stage.materialized_columns is None
            or stage.limit is not None
        ):
            continue
        sources = [source for reader in graph.readers[index] for source in stages[reader].sources]
        if len(sources) != 1 or decides_parts(graph, index):
            continue
        top_n = _first_rows(sources[0], reducer)
        if top_n is not None:
            stages[index] = msgspec.structs.replace(stage, reducer=msgspec.structs.replace(reducer, first=top_n))
    return msgspec.structs.replace(graph, stages=tuple(stages))


def _first_rows(source: Source, aggregation: HashAggregate) -> FirstRows | None:
    """Returns the sort order and limit that ``source`` applies to the groups, or None if it is not a native top-N."""
    key = source.key
    if (
        key is None
        or key.role != "sorted"
        or not key.limit
        or not key.by
        or not isinstance(source.read, MaterializedRows)
    ):
        return None
    if ROW_NUMBER in source.read.columns:  # dropping groups would change the row numbers of the remaining groups
        return None
    steps = source.leading_steps
    if len(steps) != len(source.operators) - 1:
        return None
    if not all(isinstance(step, Where | Select) and is_native_step(step) for step in steps):
        return None
    types = {column.name: column.type for column in columns_after(aggregation.results, steps)}
    if any(column.as_float or types.get(column.name) not in PLAIN_TYPES for column in key.by):
        return None
    return FirstRows(steps, tuple([(column.name, column.descends) for column in key.by]), key.limit)
