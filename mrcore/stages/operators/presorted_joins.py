"""Skips the sort that restores the order of a join's input, if the join has kept that order after all.

Whether a large input of ``join(maintain_order=)`` fits in a hash table is known only at run time, so the plan numbers
the rows and sorts the joined rows by these numbers. But a broadcast join that probes with the numbered rows already
outputs them in order. It is then deferred to the sort stage, which only has to write the rows.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_shuffles import RowSort
from mrcore.engine.operators.row_spec import Lookup, Select, Where, selection_of
from mrcore.engine.spec import PartWrite, TaskSpec, WriteRows
from mrcore.executors.base import Step
from mrcore.formats.row_form import ROW_NUMBER
from mrcore.plan.physical.fusion import native_map, native_reduce, scanned
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.physical.partitions import has_visible_parts
from mrcore.plan.physical.scans import MaterializedRows
from mrcore.runtime.stages.stage_outputs import materialized_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.stages.pipelines import Pipeline
    from mrcore.runtime.stages.stage_steps import StageSteps


def is_presorted(graph: StageGraph, index: int, joined: Pipeline) -> bool:
    """Returns whether a join's only consumer sorts by row number, and the broadcast join has kept that order."""
    if len(graph.readers[index]) != 1 or index in graph.ends:
        return False
    return _pipeline_without_sort(graph, graph.readers[index][0], joined) is not None


def write_presorted(steps: StageSteps, index: int, joined: Pipeline) -> int:
    """Writes the output of a sort stage without sorting, and returns its number of parts.

    :func:`is_presorted` must have returned True for the join.
    """
    rows = _pipeline_without_sort(steps.graph, index, joined)
    assert rows is not None
    sources = rows.sources(steps.sizing.slots)
    if has_visible_parts(steps.graph, index):  # the sort would have written a single file
        sources = [replace(sources[0], spans=tuple([span for source in sources for span in source.spans]))]
    target = PartWrite(columns=steps.graph.stages[index].materialized_columns)
    grant = steps.grant
    specs = [
        TaskSpec(task, source, (WriteRows(),), target, grant.memory, grant.survives)
        for task, source in enumerate(sources)
    ]
    maps, _ = steps.run(index, Step("map", specs, stays=True))
    steps.counters.add_maps(maps, native=False, reads_input=False)
    steps.left.put(index, [materialized_part(result) for result in maps])
    return len(maps)


def _pipeline_without_sort(graph: StageGraph, index: int, joined: Pipeline) -> Pipeline | None:
    """Returns a pipeline that produces a sort stage's output directly from ``joined``, or None if it must sort."""
    stage = graph.stages[index]
    sort = stage.merge
    if not isinstance(sort, RowSort) or not sort.is_by_position or len(stage.sources) > 1:
        return None
    (source,) = stage.sources
    is_plain_output = type(stage.emit) is Lines and stage.materialized_columns is not None and stage.limit is None
    if not is_plain_output or not stage.ordered or not isinstance(source.read, MaterializedRows) or source.sides:
        return None
    map_side = native_map(stage, source)
    reduce_side = native_reduce(stage)
    if map_side is None or reduce_side is None:
        return None
    rows_with_keys = joined.then((selection_of(scanned(source).columns), *map_side.steps))
    # Only the first sort key needs checking. The second is the build-side position, and matches come in that order.
    if not _is_scanned_position(rows_with_keys, sort.key.by[0].name) or not all(
        map(_only_selects, reduce_side[1].steps)
    ):
        return None
    return rows_with_keys.then(reduce_side[1].steps)


def _is_scanned_position(rows: Pipeline, name: str) -> bool:
    """Returns whether column ``name`` holds the row numbers that the scan assigns, and no step reorders the rows."""
    for step in reversed(rows.scan.steps):
        if isinstance(step, Select):
            value = dict(step.columns).get(name, Col(name))
            if not isinstance(value, Col):
                return False
            name = value.name
        elif not isinstance(step, Where | Lookup) or (isinstance(step, Lookup) and name in dict(step.taken)):
            return False
    return name == ROW_NUMBER.name and rows.reads_columns


def _only_selects(step: object) -> bool:
    """Returns whether a step only selects or renames columns."""
    return isinstance(step, Select) and all(isinstance(value, Col) for _, value in step.columns)
