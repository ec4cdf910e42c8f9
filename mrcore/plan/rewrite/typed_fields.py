"""Parses the times and decimals inside JSON objects for steps that the reader's conversion does not reach.

A scan converts a field such as ``user.born`` to its stated type for the steps that it runs itself. After a function or
a shuffle, expressions take the field out of the object, where it is as JSON has it.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.operators.row_spec import columns_used
from mrcore.formats.row_form import JsonLines
from mrcore.plan import nodes
from mrcore.plan.properties import schema_of
from mrcore.plan.rewrite.cell_expressions import with_columns_replaced
from mrcore.plan.schemas import NO_COLUMNS

_WINDOWS = nodes.InWindows | nodes.InSessions
_SCAN_STEPS = nodes.Where | nodes.Select | nodes.Sample | nodes.Clocked | _WINDOWS


def parse_typed_fields(plan: nodes.Node) -> nodes.Node:
    """Returns the plan with a conversion wherever such a step reads such a field."""
    return nodes.rebuild(plan, _with_parsed_fields)


def _with_parsed_fields(node: nodes.Node) -> nodes.Node:
    if not isinstance(node, nodes.Where | nodes.Select | nodes.GroupBy) or _is_scan(node.input):
        return node
    parsed = {}
    for field in (schema_of(node.input) or NO_COLUMNS).inner_fields:
        origin = field.lineage.first
        form = getattr(origin.source, "form", None)
        if isinstance(form, JsonLines) and field.column.type.startswith(("date", "timestamp", "decimal")):
            time_format = dict(form.formats).get(origin.column.name, "")
            parsed[field.name] = Call("cells.parsed", (Col(field.name), Lit(time_format), Lit(field.column.type)))
    if isinstance(node, nodes.Where):
        return replace(node, condition=with_columns_replaced(node.condition, parsed))
    if isinstance(node, nodes.Select):
        return replace(
            node, columns=tuple([(name, with_columns_replaced(value, parsed)) for name, value in node.columns])
        )
    used = tuple([(name, parsed[name]) for name in columns_used(node.by, node.aggregates) if name in parsed])
    if not used or isinstance(node.input, _WINDOWS):  # no projection may follow these
        return node
    return node.reading((nodes.Select(node.input, used, keeps=True),))


@nodes.cached_in_nodes()
def _is_scan(rows: nodes.Node) -> bool:
    return all(map(_is_scan, rows.inputs)) and isinstance(rows, nodes.Table | nodes.Union | _SCAN_STEPS)
