"""Plans the handling of extra keys in JSON lines: keys that schema inference did not see.

Most rows have no such keys, so the Python functions that handle them are imported only where a plan needs them.
"""

from __future__ import annotations

from mrcore.engine.expr.expressions import Call, Col
from mrcore.formats.row_form import Column, JsonLines
from mrcore.plan.nodes import (
    Apply,
    Explode,
    GroupBy,
    Join,
    Node,
    RowIndex,
    Select,
    Table,
    Union,
    Where,
    cached_in_nodes,
)
from mrcore.plan.properties import producer_of
from mrcore.plan.schemas import unused_name


def without_extra_keys(rows: Node, columns: tuple[Column, ...]) -> Node:
    """Returns a plan that drops the JSON keys outside ``columns``, which must list all known columns."""
    if not may_have_extra_keys(rows):
        return rows
    from mrcore.engine.functions.known_columns import KnownColumns

    if isinstance(rows, RowIndex):  # native code can number rows only if they have no extra keys
        projection = tuple([(column.name, Col(column.name)) for column in columns[1:]])
        return rows.with_inputs((Select(without_extra_keys(rows.input, columns[1:]), projection),))
    return Apply(rows, "map_record", KnownColumns(columns))


@cached_in_nodes()
def may_have_extra_keys(rows: Node) -> bool:
    """Whether the rows may have JSON keys that are not in their schema."""
    producer = producer_of(rows)
    if isinstance(producer, Table):
        return isinstance(producer.form, JsonLines) and not producer.form.is_closed and not producer.steps
    if isinstance(producer, Explode):
        return may_have_extra_keys(producer.input)
    if isinstance(producer, Select):
        return producer.keeps and may_have_extra_keys(producer.input)
    if isinstance(producer, Apply):
        from mrcore.engine.functions.function_columns import FunctionColumns
        from mrcore.engine.functions.other_keys import KeysOfText

        keeps = isinstance(producer.code, FunctionColumns) and producer.code.keeps
        return isinstance(producer.code, KeysOfText) or (keeps and may_have_extra_keys(producer.input))
    return isinstance(producer, Join | RowIndex | Union) and any(map(may_have_extra_keys, producer.inputs))


def distinct_rows(rows: Node, columns: tuple[Column, ...]) -> Node:
    """Returns a plan for the distinct rows. Rows with keys outside ``columns`` come last."""
    from mrcore.engine.functions.other_keys import KeysAsText, KeysOfText

    names = tuple([column.name for column in columns])
    name = unused_name("other keys", names)
    groups = GroupBy(Apply(rows, "map", KeysAsText((*columns, Column(name, "string")))), (*names, name), ())
    # Most rows have no extra keys. Give them their own branch, so that later steps can run natively on them.
    is_plain = Call("is_null", (Col(name),))
    plain_rows = Select(Where(groups, is_plain), tuple([(name, Col(name)) for name in names]))
    rows_with_extra_keys = Apply(Where(groups, Call("not", (is_plain,))), "map", KeysOfText(columns, name))
    return Union((plain_rows, rows_with_extra_keys))
