"""Plans for the keys of JSON lines that no column has, because schema inference did not see them.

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
from mrcore.plan.properties import maker_of
from mrcore.plan.schemas import unused_name


def without_others(rows: Node, columns: tuple[Column, ...]) -> Node:
    """Returns rows without keys that no column has. These are all columns that are known."""
    if not may_have_more(rows):
        return rows
    from mrcore.engine.functions.known_columns import KnownColumns

    if isinstance(rows, RowIndex):  # native code numbers only rows without other keys
        known = tuple([(column.name, Col(column.name)) for column in columns[1:]])
        return rows.reading((Select(without_others(rows.input, columns[1:]), known),))
    return Apply(rows, "map_record", KnownColumns(columns))


@cached_in_nodes()
def may_have_more(rows: Node) -> bool:
    """Whether rows may have keys of JSON that no column has."""
    maker = maker_of(rows)
    if isinstance(maker, Table):
        return isinstance(maker.form, JsonLines) and not maker.form.is_closed and not maker.steps
    if isinstance(maker, Explode):
        return may_have_more(maker.input)
    if isinstance(maker, Select):
        return maker.keeps and may_have_more(maker.input)
    if isinstance(maker, Apply):
        from mrcore.engine.functions.function_columns import FunctionColumns
        from mrcore.engine.functions.other_keys import KeysOfText

        keeps = isinstance(maker.code, FunctionColumns) and maker.code.keeps
        return isinstance(maker.code, KeysOfText) or (keeps and may_have_more(maker.input))
    return isinstance(maker, Join | RowIndex | Union) and any(map(may_have_more, maker.inputs))


def distinct_rows(rows: Node, columns: tuple[Column, ...]) -> Node:
    """Returns each distinct row once; those with other keys than the known columns come last."""
    from mrcore.engine.functions.other_keys import KeysAsText, KeysOfText

    names = tuple([column.name for column in columns])
    name = unused_name("other keys", names)
    groups = GroupBy(Apply(rows, "map", KeysAsText((*columns, Column(name, "string")))), (*names, name), ())
    # Most rows have no other keys. They get a branch of their own, so that native code goes on with them.
    is_plain = Call("is_null", (Col(name),))
    plain = Select(Where(groups, is_plain), tuple([(name, Col(name)) for name in names]))
    others = Apply(Where(groups, Call("not", (is_plain,))), "map", KeysOfText(columns, name))
    return Union((plain, others))
