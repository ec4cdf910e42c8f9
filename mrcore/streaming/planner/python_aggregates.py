"""Plans the stateful operators that read a source directly and produce a sink's lines themselves.

These are text counts and the cases that need Python: changes of pairs, changes of groups that need all their values,
and rows that are too late for their sessions.
"""

from __future__ import annotations

import functools
from typing import Any

from mrcore.engine.functions.row_functions import KeyOfRow, RowOfGroup, value_of_column, wide_names
from mrcore.engine.functions.window_functions import visible
from mrcore.engine.operators.row_spec import columns_used
from mrcore.engine.rows.group_layout import has_series
from mrcore.errors import UsageError
from mrcore.formats.row_form import PLAIN_TYPES, WIDE_TYPES, Columnar
from mrcore.plan import nodes
from mrcore.plan.clocks import is_window
from mrcore.plan.explain import show_chain
from mrcore.plan.physical.lower import decoded_keys
from mrcore.plan.properties import is_native
from mrcore.streaming.operators.late_sessions import LateFunctions
from mrcore.streaming.operators.python_groups import GroupFunctions
from mrcore.streaming.operators.running_pairs import PairFunctions
from mrcore.streaming.planner.python_steps import native_step, run_of, steps_above
from mrcore.streaming.planner.stream_outputs import check_end, element_output_of, line_for, output_of
from mrcore.streaming.planner.stream_reading import as_lines, reading_of
from mrcore.streaming.program import OF_OBJECTS, TYPED, Count, Input, Output, PythonAggregate
from mrcore.streaming.step_text import stateful_calls

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.streaming.planner.graph_builder import GraphBuilder


def add_python_aggregate(builder: GraphBuilder, end: nodes.Write) -> tuple[str, Output] | None:
    """Adds a text count or a Python aggregate if an output needs one. Returns its name and output format, or None.

    Raises:
        UsageError: the plan has a step that the operator does not support.
    """
    last = steps_above(end.input)[1]
    if not isinstance(last, nodes.Changes | nodes.LateForSessions):
        return None
    name = builder.names.of(last)
    # A second copy, for a sink with different lines.
    name = name if name not in builder.functions else f"{name} of {len(builder.functions)}"
    operator = PythonAggregate(name=name, kind="pairs", calls=stateful_calls(show_chain(last, is_whole=True)))
    if isinstance(last, nodes.LateForSessions):
        return _late_sessions(builder, check_end(end), last, operator)
    groups = last.input
    stored = builder.stored.get(builder.names.stored_name(name))
    was_in_python = isinstance(stored, PythonAggregate)
    if isinstance(groups, nodes.Group | nodes.Distinct):
        return (None if was_in_python else _counts(builder, end, last, name)) or _pairs(builder, end, last, operator)
    if not isinstance(groups, nodes.GroupBy):
        return None
    steps, base = steps_above(groups.input)
    has_ids = isinstance(base, nodes.Clocked) and not steps_above(base.input)[1].inputs
    if base.inputs and not has_ids and not is_window(groups):
        return None
    used = columns_used(groups.by, groups.aggregates)
    is_wide = any(column.type in WIDE_TYPES and column.name in used for column in groups.columns)
    is_native_input = not isinstance(base, nodes.Scan) and not is_window(groups) and all(map(native_step, steps))
    if is_native_input and not (was_in_python or is_wide or has_series(groups.aggregates)):
        return None
    return (_groups if has_ids else _pairs)(builder, check_end(end), last, operator)


def _counts(builder: GraphBuilder, end: nodes.Write, changes: nodes.Changes, name: str) -> tuple[str, Output] | None:
    """Adds a native count of the keys in text. Returns None if any part of the plan needs Python."""
    group = changes.input
    if (
        end.input is not changes
        or not isinstance(group, nodes.Group)
        or not isinstance(group.aggregate, nodes.Counting)
    ):
        return None
    scan = group.input.input if isinstance(group.input, nodes.Tokens) else group.input
    if not isinstance(scan, nodes.FollowedScan) or not is_native(group) or end.format not in ("tsv", "pairs"):
        return None
    keys = decoded_keys(group.input.keys if isinstance(group.input, nodes.Tokens) else nodes.LINES, scan.paths)
    edge = Input(builder.sources.attach(scan, (), None, is_whole=False))
    return builder.add(Count(name=name, inputs=(edge,), keys=keys, least=group.aggregate.least)), Output((), "tsv", b"")


def _pairs(
    builder: GraphBuilder, end: nodes.Write, changes: nodes.Changes, operator: PythonAggregate
) -> tuple[str, Output]:
    """Adds the operator that emits changes of elements or pairs by running a one-stage batch job in each epoch."""
    reading = reading_of(as_lines(end), reads_fields=builder.reads_fields, has_keys=True)
    functions = PairFunctions(
        reading, isinstance(changes.input, nodes.Distinct), TYPED if end.format in OF_OBJECTS else ()
    )
    edge = builder.read(end, reading, None, is_whole=True)
    return builder.add(_with_input(operator, "pairs", edge), functions), element_output_of(end)


def _groups(
    builder: GraphBuilder, end: nodes.Write, changes: nodes.Changes, operator: PythonAggregate
) -> tuple[str, Output]:
    """Adds the operator that aggregates groups in Python after ``distinct(within=)``."""
    groups = changes.input
    assert isinstance(groups, nodes.GroupBy)
    before, clocked = steps_above(groups.input)
    (flow,) = builder.base_flows(clocked, operator.name)
    if not isinstance(flow.origin, nodes.Table):
        raise UsageError(
            "distinct(within=...) cannot follow Python functions when it feeds this aggregation: move the functions "
            "after distinct()"
        )
    object_columns = [column.name for column in flow.origin.columns if column.type not in PLAIN_TYPES]
    if object_columns and isinstance(flow.origin.form, Columnar):  # functions would get them as text
        remedy = "leave it out with schema=, which names the columns that you need"
        raise UsageError(
            f"distinct(within=...) of a stream cannot pass column {object_columns[0]!r} to functions: {remedy}"
        )
    output = output_of(end)
    select_values = functools.partial(_values_of, tuple(columns_used(groups.by, groups.aggregates)))
    aggregate = RowOfGroup(groups.by, groups.aggregates, groups.shown, wide_names(groups.columns))
    after = run_of(steps_above(end.input)[0])
    functions = GroupFunctions(run_of(before), KeyOfRow(groups.by), select_values, aggregate, after, line_for(output))
    return builder.add(_with_input(operator, "groups", builder.input_of(flow, flow.names)), functions), output


def _late_sessions(
    builder: GraphBuilder, end: nodes.Write, late: nodes.LateForSessions, operator: PythonAggregate
) -> tuple[str, Output]:
    """Adds the operator that emits the rows which are too late for their sessions."""
    between, clocked = steps_above(late.input)
    if not isinstance(clocked, nodes.Clocked) or steps_above(clocked.input)[1].inputs:
        raise UsageError(
            "late() of session windows needs rows that come directly from a single source: call it before a join, a "
            "union or a window"
        )
    if clocked.step.ids:
        raise UsageError(
            "late() does not support sessions after distinct(within=...): remove late() or distinct(), or run a "
            "batch job"
        )
    reading = reading_of(clocked.input, reads_fields=builder.reads_fields)
    output = output_of(end)
    after = run_of(steps_above(end.input)[0], visible)
    functions = LateFunctions(
        reading,
        clocked.step,
        run_of(between),
        KeyOfRow(late.by),
        late.gap,
        late.grace + late.close_delay,
        after,
        line_for(output),
    )
    edge = builder.read(clocked.input, reading, clocked, is_whole=True)
    return builder.add(_with_input(operator, "late sessions", edge), functions), output


def _with_input(operator: PythonAggregate, kind: str, edge: Input) -> PythonAggregate:
    return PythonAggregate(name=operator.name, inputs=(edge,), kind=kind, calls=operator.calls)


def _values_of(names: tuple[str, ...], row: dict[str, Any]) -> dict[str, Any]:
    return {name: value_of_column(row, name) for name in names}
