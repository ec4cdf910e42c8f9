"""Gives typed outputs, such as Parquet and PostgreSQL, numbers and nulls in place of text like ``9, NA, 100``.

See :mod:`mrcore.plan.text_numbers` for such columns. Outputs of text keep the markers.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.expr.expressions import STRICT_PARSES, Call
from mrcore.formats.row_form import NUMBERS, Column
from mrcore.plan.nodes import Apply, RowBatches, Select, walk
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import NO_COLUMNS
from mrcore.plan.sparse_columns import output_types_of_all_rows, with_later_numbers
from mrcore.plan.text_numbers import note_once, output_type_of, without_separators

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from mrcore.plan.nodes import Node, Write

_NAMES_SHOWN = 5


def with_numbers(
    rows: Node, columns: Sequence[Column], keys: Container[str] = (), *, is_delivered: bool = False
) -> tuple[Node, tuple[Column, ...]]:
    """Returns the rows and the columns that a typed output gets. A note names the columns that become numbers.

    Args:
        keys: columns that identify rows in the output. They keep their text, because null identifies nothing.
        is_delivered: the program gets rows while the job runs.
    """
    schema = schema_of(rows) or NO_COLUMNS
    typed_columns = []
    parsed: dict[str, Call] = {}
    sparse = with_later_numbers(schema, [column.name for column in columns])
    kinds = {column.name: output_type_of(schema, column.name) for column in columns}
    numeric = [name for name, kind in kinds.items() if kind in NUMBERS and name not in keys]
    if numeric and (is_delivered or any(isinstance(node, Apply | RowBatches) for node in walk(rows))):
        # Such a job is not started again after a value that does not fit; see mrcore.runtime.misfits.
        kinds |= output_types_of_all_rows(schema, numeric)
    for column in columns:
        if column.name in sparse:
            column = replace(sparse[column.name], arrow=column.arrow)
        kind = kinds[column.name]
        if kind in NUMBERS and column.name not in keys:
            parsed[column.name] = Call(f"strict_{kind}", (without_separators(column),))
            typed_columns.append(Column(column.name, kind, arrow=column.arrow))
        else:
            typed_columns.append(replace(column, output_type=kind if kind == "string" else ""))
    if not parsed:
        return rows, tuple(typed_columns)
    _tell_of_numbers(rows, [sparse.get(name) or schema[name] for name in parsed])
    return Select(rows, tuple(parsed.items()), keeps=True), tuple(typed_columns)


def writing_numbers(end: Write) -> Write:
    """Does the same for the end that writes Parquet or Arrow. The names of its folders keep their text."""
    rows, columns = with_numbers(end.input, end.columns)
    return replace(end, input=rows, columns=columns)


def is_output_step(node: Node) -> bool:
    """Whether :func:`with_numbers` has added a step."""
    return isinstance(node, Select) and any(
        isinstance(value, Call) and value.operation in STRICT_PARSES for _, value in node.columns
    )


def _tell_of_numbers(rows: Node, columns: Sequence[Column]) -> None:
    from mrcore.formats.schemas.time_formats import type_option

    first, *others = columns
    names = ", ".join([column.name for column in others[:_NAMES_SHOWN]])
    if len(others) > _NAMES_SHOWN:
        names += ", ..."
    likewise = f" (likewise {names})" if others else ""
    nulls = f", with null for {first.markers[0]!r}" if first.markers else ""
    note_once(
        rows,
        f"column {first.name!r} is written as numbers{nulls}{likewise}: "
        f"{type_option(first.name, 'string', '')} keeps the text",
    )
