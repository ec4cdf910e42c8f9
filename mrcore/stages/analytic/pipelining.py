"""Decides whether the row steps after a window run in the window's own tasks, which saves the column file between them.

The window's stage then defers its last phase, and each map task of the next stage computes the rows that it would
otherwise have read. The choice is made at run time, because it depends on the workers and the memory. It never affects
the result.

Because the choice is made so late, ``explain()`` still shows two stages.
"""

from __future__ import annotations

from mrcore.base import config
from mrcore.engine.expr.expressions import Call, columns_in
from mrcore.engine.operators.program import RowWriting
from mrcore.engine.operators.row_spec import Select, Where, columns_after
from mrcore.formats.registry import ARROW_MEMORY
from mrcore.formats.row_form import ROW_NUMBER
from mrcore.plan.physical.fusion import native_map
from mrcore.plan.physical.outputs import Lines
from mrcore.plan.physical.partitions import has_visible_parts
from mrcore.plan.physical.scans import MaterializedRows
from mrcore.stages.analytic.counted_rows import is_text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.runtime.stages.stage_steps import StageSteps


def is_pipelined(steps: StageSteps, index: int, ranges: int, raw_bytes: int) -> bool:
    """Returns whether the next stage should consume the rows of window stage ``index`` without an intermediate file.

    Args:
        ranges: the number of row ranges, and thus of tasks, in the window's last phase.
        raw_bytes: the size of the window's input.
    """
    graph = steps.graph
    # A resumed job must repeat the steps of its first run, and skipping a row requires its position in a file.
    if steps.execution.is_resumable or steps.grant.skips or steps.options.task.memory is not None:
        return False
    # The next stage must be the only consumer, and must only filter, project and write rows in native code.
    if graph.readers[index] != [index + 1] or graph.stages[index].kept or has_visible_parts(graph, index):
        return False
    reader = graph.stages[index + 1]
    source = reader.sources[0]
    if reader.reducer is not None or len(reader.sources) > 1 or type(reader.emit) is not Lines or reader.partition_by:
        return False
    if type(source.read) is not MaterializedRows or ROW_NUMBER in source.read.columns or reader.calls_user:
        return False
    writing = native_map(reader, source)
    if not isinstance(writing, RowWriting) or not all(isinstance(step, Where | Select) for step in writing.steps):
        return False
    if reader.table is not None and steps.grant.memory < 4 * ARROW_MEMORY:  # the writer would make the window spill
        return False
    slots = steps.sizing.slots
    if ranges >= min(slots, config.split_count(raw_bytes, slots)):
        return True
    # The row steps would run in fewer tasks, which is worthwhile only if they cost less than the column file.
    writes_text = reader.table is None and reader.materialized_columns is None
    return not writes_text and not _computes_text(writing)


def _computes_text(writing: RowWriting) -> bool:
    """Returns whether an expression reads or produces strings or nested values, which is far slower than arithmetic."""
    columns = writing.columns
    for step in writing.steps:
        results = columns_after(columns, (step,))
        text_columns = {column.name for column in (*columns, *results) if is_text(column)}
        if isinstance(step, Select):
            columns_per_expression = [
                (name, *columns_in(value)) for name, value in step.columns if isinstance(value, Call)
            ]
        else:
            columns_per_expression = [tuple(step.columns_read or ())]
        if not all(map(text_columns.isdisjoint, columns_per_expression)):
            return True
        columns = results
    return False
