"""Parses the times and decimals inside JSON objects, for steps that do not run in the scan.

A scan converts a field such as ``user.born`` to its declared type for the steps that it runs itself. After a user
function or a shuffle, expressions extract the field from the object, where it still has its JSON representation.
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
    """Returns a plan that parses nested JSON times and decimals wherever a step outside the scan reads them."""
    return nodes.rebuild(plan, _with_parsed_fields)


def _with_parsed_fields(node: nodes.Node) -> nodes.Node:
    """Returns a filter, projection or aggregation that parses the nested JSON times and decimals that it reads."""
    if not isinstance(node, nodes.Where | nodes.Select | nodes.GroupBy) or _is_scan(node.input):
        return node
    parse_calls = {}
    for field in (schema_of(node.input) or NO_COLUMNS).inner_fields:
        origin = field.lineage.first
        form = getattr(origin.source, "form", None)
        if isinstance(form, JsonLines) and field.column.type.startswith(("date", "timestamp", "decimal")):
            time_format = dict(form.formats).get(origin.column.name, "")
            parse_calls[field.name] = Call("cells.parsed", (Col(field.name), Lit(time_format), Lit(field.column.type)))
    if isinstance(node, nodes.Where):
        return replace(node, condition=with_columns_replaced(node.condition, parse_calls))
    if isinstance(node, nodes.Select):
        return replace(
            node, columns=tuple([(name, with_columns_replaced(value, parse_calls)) for name, value in node.columns])
        )
    parsed_columns = tuple(
        [(name, parse_calls[name]) for name in columns_used(node.by, node.aggregates) if name in parse_calls]
    )
    # No projection may separate a window from its aggregation.
    if not parsed_columns or isinstance(node.input, _WINDOWS):
        return node
    return node.with_inputs((nodes.Select(node.input, parsed_columns, keeps=True),))


@nodes.cached_in_nodes()
def _is_scan(rows: nodes.Node) -> bool:
    """Whether the plan consists only of tables, unions and steps that run in the scan."""
    return all(map(_is_scan, rows.inputs)) and isinstance(rows, nodes.Table | nodes.Union | _SCAN_STEPS)
