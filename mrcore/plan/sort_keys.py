"""Builds sorts whose keys must be converted first, such as numbers or times in a text column."""

from __future__ import annotations

from mrcore.engine.expr.expressions import Call, Col
from mrcore.formats.row_form import Columnar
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
    new_order: list[tuple[str, bool]] = []
    for name, descends in order:
        key = sort_key_of(rows, name)
        if len(new_order) == len(order) - 1 and not key_columns and _fits_in_place(rows, name, key):
            keyed = Select(rows, ((name, Call("add_time_key", (Col(name),))),), keeps=True)
            return Select(create_sort(keyed, order), ((name, Call("drop_time_key", (Col(name),))),), keeps=True)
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


def _fits_in_place(rows: Node, name: str, key: Expression) -> bool:
    """Whether a column of dates can carry its own sort key, which is faster than a second column.

    Equal dates in two spellings are then no ties, so this suits only the last key. A column of Parquet or Arrow would
    lose its stored type.
    """
    if not isinstance(key, Call) or key.arguments[0] != Call("add_time_key", (Col(name),)):
        return False
    schema = schema_of(rows) or NO_COLUMNS
    text = schema.logical_type(name).text
    is_of_text_files = text is not None and not any(isinstance(table.form, Columnar) for table, _ in text.file_columns)
    return is_of_text_files and schema[name] in schema.columns
