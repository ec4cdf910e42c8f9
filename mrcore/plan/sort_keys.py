"""Builds sorts whose keys must be converted first, such as numbers or times in a text column."""

from __future__ import annotations

from mrcore.engine.expr.expressions import Col
from mrcore.plan.nodes import Select, SelectRemaining
from mrcore.plan.properties import columns_of, schema_of
from mrcore.plan.schemas import NO_COLUMNS, unused_name
from mrcore.plan.text_keys import sort_key_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import Node

    Order = tuple[tuple[str, bool], ...]


def fit_order(rows: Node, order: Order, create_sort: Callable[[Node, Order], Node]) -> Node:
    """Returns ``create_sort(rows, order)``, sorting by temporary columns where a key must be converted first.

    For example, a text column of numbers is sorted by the parsed numbers.
    """
    schema = schema_of(rows) or NO_COLUMNS
    key_columns: dict[str, Expression] = {}
    new_order = []
    for name, descends in order:
        key = sort_key_of(rows, name)
        if key != Col(name):
            is_time = schema[name].type == "string" and not schema[name].numbers
            name = unused_name(f"{name} as {'time' if is_time else 'number'}", schema)
            key_columns[name] = key
        new_order.append((name, descends))
    if not key_columns:
        return create_sort(rows, order)
    from mrcore.plan.json_keys import without_extra_keys

    original_columns = tuple([(column.name, Col(column.name)) for column in columns_of(rows) or ()])
    rows = Select(rows, tuple(key_columns.items()), True)
    return SelectRemaining(
        create_sort(without_extra_keys(rows, columns_of(rows) or ()), tuple(new_order)), original_columns
    )
