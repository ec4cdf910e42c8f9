"""Makes a CSV-to-CSV copy keep the input's spelling of numbers, such as ``10.50``, or ``1200`` among floats.

Such a column is read as text. If a step filters or sorts by it, the scan reads its field a second time, as numbers.
Declared columns, and numbers with a decimal comma or with separators of thousands, are written in their plain form.
"""

from __future__ import annotations

import functools

from msgspec.structs import replace

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.formats.row_form import NUMBERS, Column, Csv
from mrcore.plan.nodes import Select, Table, walk
from mrcore.plan.properties import columns_of
from mrcore.plan.rewrite.carried_columns import Carried, carry_columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import Node


def with_spellings(rows: Node, *, checks_values: bool, folders: Collection[str] = ()) -> Node:
    """Returns a plan in which unmodified numeric CSV columns hold their original text.

    Args:
        checks_values: the job skips malformed rows, so a non-numeric value must still be detected.
        folders: the partition columns of the output, which stay numeric.
    """
    carried = carry_columns(rows, functools.partial(_read, checks_values=checks_values), folders)
    hidden_names = {name: column.name for name, column in carried.stored.items() if name not in folders}
    if not hidden_names:
        return rows
    columns: dict[str, Expression] = {column.name: Col(column.name) for column in columns_of(rows) or ()}
    are_checked = any(_checks_numbers(node, checks_values) for node in walk(rows) if isinstance(node, Table))
    for name, hidden in hidden_names.items():
        text = Call("strip", (Col(hidden or name),))
        is_null = Call("is_null", (Col(name),)) if hidden and are_checked else Call("equal", (text, Lit("")))
        columns[name] = Call("choose", (is_null, Lit(None), text))
    return Select(carried.node, tuple(columns.items()))


def _checks_numbers(table: Table, checks_values: bool) -> bool:
    """Whether the scan must also parse the numbers, which then determine which values are null.

    Parsing recognizes the user's null markers even if they are quoted or padded with blanks.
    """
    return checks_values or (isinstance(table.form, Csv) and bool(table.form.nulls))


def _read(table: Table, is_inspected: Mapping[str, bool], *, checks_values: bool) -> Carried:
    """Returns a CSV scan that reads inferred numeric columns as text, and also as numbers where those are needed."""
    form = table.form
    if not isinstance(form, Csv):
        return Carried(table, {})
    names = [column.name for column in table.columns]
    texts = {}
    for column, separators in zip(table.columns, form.separators_of(names), strict=True):
        if column.type in NUMBERS and column.guessed and not column.in_path and separators == ".":
            needs_numbers = is_inspected.get(column.name) or _checks_numbers(table, checks_values)
            name = f"{HIDDEN}spelled {column.name}" if needs_numbers else ""
            texts[column.name] = Column(name, "string", path=(column.name,), optional=column.optional)
    in_place = {name: replace(text, name=name, path=()) for name, text in texts.items() if not text.name}
    columns = [in_place.get(column.name, column) for column in table.columns]
    return Carried(replace(table, columns=(*columns, *[text for text in texts.values() if text.name])), texts)
