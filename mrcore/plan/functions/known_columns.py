"""Takes the columns of rows that are known before a job runs, and says so if there are more.

Files of JSON lines may have keys that no row has in the beginnings of the files, by which their columns are chosen.
"""

from __future__ import annotations

from typing import Any

from mrcore.engine.expr.expressions import Col
from mrcore.formats.row_form import Column, JsonLines
from mrcore.plan.functions.function_columns import FunctionColumns
from mrcore.plan.functions.other_keys import KeysOfText
from mrcore.plan.functions.row_makers import RowMaker
from mrcore.plan.nodes import Apply, Explode, Join, Node, RowIndex, Select, Table, Union, cached_in_nodes
from mrcore.plan.properties import maker_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.context import Context


class KnownColumns(RowMaker):
    """Yields rows of these columns alone. The task notes the first key that it leaves out, and where that is."""

    columns: tuple[Column, ...]

    def __init__(self, columns: tuple[Column, ...]) -> None:
        self.columns = columns
        self.names = tuple([column.name for column in columns])

    def __reduce__(self) -> tuple[type[KnownColumns], tuple[Any, ...]]:
        return KnownColumns, (self.columns,)

    def __repr__(self) -> str:
        return f"select({', '.join(self.names)})"

    def __call__(self, row: dict[str, Any], ctx: Context | None = None) -> tuple[dict[str, Any]]:
        if len(row) == len(self.names):
            return (row,)
        made = {name: row[name] for name in self.names}
        if ctx is not None and not ctx.other_key:
            key = next(name for name in row if name not in made)
            ctx.leave_out_key(f"{key!r}" if ctx.input.file is None else f"{key!r} in {ctx.input}")
        return (made,)


def without_others(rows: Node, columns: tuple[Column, ...]) -> Node:
    """Returns rows without keys that no column has. These are all columns that are known."""
    if isinstance(rows, RowIndex) and may_have_more(rows):  # native code numbers only rows without other keys
        known = tuple([(column.name, Col(column.name)) for column in columns[1:]])
        return rows.reading((Select(without_others(rows.input, columns[1:]), known),))
    return Apply(rows, "map_record", KnownColumns(columns)) if may_have_more(rows) else rows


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
        keeps = isinstance(maker.code, FunctionColumns) and maker.code.keeps
        return isinstance(maker.code, KeysOfText) or (keeps and may_have_more(maker.input))
    return isinstance(maker, Join | RowIndex | Union) and any(map(may_have_more, maker.inputs))
