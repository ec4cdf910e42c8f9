"""Materializes rows between event-time steps and a join, union or other operator.

The kernels run event-time steps only directly after a scan. Without these column files, the whole stage would run in
Python.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.column_names import TIMES
from mrcore.engine.operators import row_spec
from mrcore.plan import nodes
from mrcore.plan.clocks import is_window, select_known_columns
from mrcore.plan.properties import (
    below_native_steps,
    can_group_materialized_rows,
    can_materialize,
    columns_of,
    has_all_columns,
    schema_of,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.nodes import Node


def materialize_around_times(plan: Node) -> Node:
    """Returns a plan that materializes rows with event times before a join, and joined rows before a window."""

    def change(node: Node) -> Node:
        if isinstance(node, nodes.Join) and isinstance(below_native_steps(node.left), nodes.Clocked):
            return node.with_inputs((_materialized(node.left), node.right))
        if not isinstance(node, nodes.GroupBy) or not is_window(node):
            return node
        return _sessions_of_files(node) if isinstance(node.input, nodes.InSessions) else _windows_of_files(node)

    return nodes.rebuild(plan, change)


def _windows_of_files(groups: nodes.GroupBy) -> Node:
    """Returns a windowed aggregation whose input, if a union or shuffled join, is materialized where possible."""
    steps: list[Node] = [groups.input]
    below = groups.input.inputs[0]
    while below_native_steps(below) not in (None, below) or isinstance(below, nodes.Clocked):
        steps.append(below)
        below = below.inputs[0]
    schema = schema_of(below)
    if schema is not None and not all(field.optional for field in schema.inner):
        return groups  # only Python can look up nested JSON fields by name, and column files have none
    has_times = TIMES[0] in (schema or ())
    is_shuffled = isinstance(below, nodes.Join) and not below.held
    if (has_times and isinstance(below, nodes.Union)) or (is_shuffled and (has_times or not _shows_order(groups))):
        return groups.with_inputs((nodes.on_top_of(_materialized(_without_other_keys(below)), steps),))
    return groups


def _sessions_of_files(groups: nodes.GroupBy) -> Node:
    """Returns a session aggregation that runs natively on materialized input, or the node itself if it cannot."""
    sessions = groups.input
    assert isinstance(sessions, nodes.InSessions)
    rows = _materialized(sessions.input)
    has_operator = isinstance(
        below_native_steps(sessions.input), nodes.Keyed | nodes.GroupBy | nodes.Join | nodes.Union
    )
    if rows is sessions.input or not has_operator or _shows_order(groups) or not can_group_materialized_rows(groups):
        return groups
    step = row_spec.Sessions(sessions.by, sessions.gap, sessions.grace, sessions.close_delay)
    return groups.with_inputs((nodes.Operate(rows, step),))


def _without_other_keys(rows: Node) -> Node:
    """Returns a join with extra JSON keys dropped from its inputs, since an aggregation cannot read them."""
    if not isinstance(rows, nodes.Join):
        return rows
    join = rows.with_inputs(tuple(map(select_known_columns, rows.inputs)))
    return replace(join, whole=(True, True)) if has_all_columns(join) else rows


def _shows_order(groups: nodes.GroupBy) -> bool:
    """Whether any aggregate depends on the order of its input."""
    return any(aggregate.definition.is_order_sensitive for aggregate in groups.aggregates)


def _materialized(rows: Node) -> Node:
    """Returns the plan materialized in column files, or unchanged if they cannot hold its rows."""
    columns = columns_of(rows)
    is_storable = columns is not None and has_all_columns(rows) and can_materialize(columns)
    return nodes.Materialized(rows, columns) if is_storable and columns is not None else rows
