"""Converts numeric text such as ``9, NA, 100`` to numbers and nulls for typed outputs like Parquet and PostgreSQL.

See :mod:`mrcore.plan.text_numbers` for such columns. Text outputs keep the missing-value markers.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.expr.expressions import STRICT_PARSES, Call
from mrcore.formats.row_form import NUMBERS, Column
from mrcore.plan.nodes import Apply, RowBatches, Select, walk
from mrcore.plan.text_numbers import column_value, note_once, numbers_in, without_separators

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from mrcore.plan.nodes import Node, Write

_NAMES_SHOWN = 5


def with_numbers(
    rows: Node, columns: Sequence[Column], keys: Container[str] = (), *, is_delivered: bool = False
) -> tuple[Node, tuple[Column, ...]]:
    """Returns the plan and columns for a typed output, with numeric text parsed. A note names the parsed columns.

    Args:
        keys: the columns that identify rows in the output. They stay text, because null cannot identify a row.
        is_delivered: the program receives rows while the job is still running.
    """
    values = {column.name: column_value(rows, column.name) for column in columns}
    numbers = numbers_in(rows, values)
    parsed = {name: text for name, text in numbers.items() if text.output_type in NUMBERS and name not in keys}
    if parsed and not _may_restart(rows, is_delivered=is_delivered):
        numbers = {name: text for name, text in numbers.items() if name not in parsed}
        numbers |= numbers_in(rows, {name: values[name] for name in parsed}, reads_all=True)
    typed_columns = []
    parse_calls: dict[str, Call] = {}
    for column in columns:
        text = numbers.get(column.name)
        if text is None or text.keeps_text:
            typed_columns.append(replace(column, output_type=""))
        elif text.output_type in NUMBERS and column.name not in keys:
            plain_text = without_separators(values[column.name], text).expression
            parse_calls[column.name] = Call(f"strict_{text.output_type}", (plain_text,))
            typed_columns.append(Column(column.name, text.output_type, arrow=column.arrow))
        else:
            output_type = "string" if text.output_type == "string" else ""
            typed_columns.append(replace(text.describe(column), output_type=output_type))
    if not parse_calls:
        return rows, tuple(typed_columns)
    _note_parsed_columns(rows, list(parse_calls), numbers[next(iter(parse_calls))].markers)
    return Select(rows, tuple(parse_calls.items()), keeps=True), tuple(typed_columns)


def _may_restart(rows: Node, *, is_delivered: bool) -> bool:
    """Whether a job runs again after a value of the wrong type; see :mod:`mrcore.runtime.schema_mismatch`.

    If it does not, the planner must read ahead. For that it copies a pipe, unless the program waits for early rows.
    """
    from mrcore.plan.piped_tables import copy_pipes

    return not (is_delivered or copy_pipes(rows) or any(isinstance(node, Apply | RowBatches) for node in walk(rows)))


def writing_numbers(end: Write) -> Write:
    """Returns a Parquet or Arrow sink that writes numeric text as numbers. Partition columns stay text."""
    rows, columns = with_numbers(end.input, end.columns)
    return replace(end, input=rows, columns=columns)


def is_output_step(node: Node) -> bool:
    """Whether a node is the projection that parses text as numbers for a typed output; see :func:`with_numbers`."""
    return isinstance(node, Select) and any(
        isinstance(value, Call) and value.operation in STRICT_PARSES for _, value in node.columns
    )


def _note_parsed_columns(rows: Node, parsed_names: Sequence[str], markers: Sequence[str]) -> None:
    """Prints a note that these text columns are written as numbers. ``markers`` are those of the first."""
    from mrcore.formats.schemas.time_formats import type_option

    first, *others = parsed_names
    names = ", ".join(others[:_NAMES_SHOWN])
    if len(others) > _NAMES_SHOWN:
        names += ", ..."
    likewise = f" (likewise {names})" if others else ""
    nulls = f", with null for {markers[0]!r}" if markers else ""
    note_once(
        rows,
        f"column {first!r} is written as numbers{nulls}{likewise}: {type_option(first, 'string', '')} keeps the text",
    )
