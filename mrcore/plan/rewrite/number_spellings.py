"""Lets a copy from CSV to CSV keep numbers as the input spells them, such as ``10.50``, or ``1200`` among floats.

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
    """Returns rows whose unchanged numbers from CSV files are the texts of these files.

    Args:
        checks_values: the job skips malformed rows, so a value that is no number must still be a fault.
        folders: the columns that name folders of the output, which stay numbers.
    """
    carried = carry_columns(rows, functools.partial(_read, checks_values=checks_values), folders)
    spelled = {name: column.name for name, column in carried.stored.items() if name not in folders}
    if not spelled:
        return rows
    columns: dict[str, Expression] = {column.name: Col(column.name) for column in columns_of(rows) or ()}
    are_checked = any(_checks_numbers(node, checks_values) for node in walk(rows) if isinstance(node, Table))
    for name, hidden in spelled.items():
        text = Call("strip", (Col(hidden or name),))
        is_null = Call("is_null", (Col(name),)) if hidden and are_checked else Call("equal", (text, Lit("")))
        columns[name] = Call("choose", (is_null, Lit(None), text))
    return Select(carried.node, tuple(columns.items()))


def _checks_numbers(table: Table, checks_values: bool) -> bool:
    """Whether the numbers decide which values are null. The user's markers are null there even in quotes or blanks."""
    return checks_values or (isinstance(table.form, Csv) and bool(table.form.nulls))


def _read(table: Table, named: Mapping[str, bool], *, checks_values: bool) -> Carried:
    form = table.form
    if not isinstance(form, Csv):
        return Carried(table, {})
    names = [column.name for column in table.columns]
    texts = {}
    for column, separators in zip(table.columns, form.separators_of(names), strict=True):
        if column.type in NUMBERS and column.guessed and not column.in_path and separators == ".":
            needs_numbers = named.get(column.name) or _checks_numbers(table, checks_values)
            name = f"{HIDDEN}spelled {column.name}" if needs_numbers else ""
            texts[column.name] = Column(name, "string", path=(column.name,), optional=column.optional)
    in_place = {name: replace(text, name=name, path=()) for name, text in texts.items() if not text.name}
    columns = [in_place.get(column.name, column) for column in table.columns]
    return Carried(replace(table, columns=(*columns, *[text for text in texts.values() if text.name])), texts)
