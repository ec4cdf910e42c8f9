"""Aggregates of all rows together: one group, whose key is the same in all rows and is left out of the result."""

from __future__ import annotations

from mrcore.engine.expr.expressions import Col, Lit
from mrcore.engine.functions.row_makers import Named
from mrcore.plan.nodes import Apply, GroupBy, Items, Limit, Node, Select, Union
from mrcore.plan.properties import columns_of, fields_of
from mrcore.plan.schemas import unused_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.row_spec import RowAggregate


def aggregate_all(rows: Node, aggregates: tuple[RowAggregate, ...]) -> Node:
    """Returns one row of aggregates, also if there are no rows, as in SQL."""
    names = tuple([one.name for one in aggregates])
    key = unused_name("all rows", (*names, *[column.name for column in fields_of(rows) or ()]))
    group = GroupBy(Select(rows, ((key, Lit(1)),), True), (key,), aggregates)
    found = Select(group, tuple([(name, Col(name)) for name in names]))
    # No rows make no group. Then the row that stands behind it is the first one.
    nothing: Node = Items(({one.name: one.definition.empty_result() for one in aggregates},))
    if (columns := columns_of(found)) is not None:
        nothing = Apply(nothing, "map", Named(columns))
    return Limit(Union((found, nothing)), 1)
