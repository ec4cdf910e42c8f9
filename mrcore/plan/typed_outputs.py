"""Converts numeric text such as ``9, NA, 100`` to numbers and nulls for typed outputs like Parquet and PostgreSQL.

See :mod:`mrcore.plan.text_numbers` for such columns. Text outputs keep the missing-value markers.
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
    """Returns the plan and columns for a typed output, with numeric text parsed. A note names the parsed columns.

    Args:
        keys: the columns that identify rows in the output. They stay text, because null cannot identify a row.
        is_delivered: the program receives rows while the job is still running.
    """
    schema = schema_of(rows) or NO_COLUMNS
    typed_columns = []
    parse_calls: dict[str, Call] = {}
    sparse = with_later_numbers(schema, [column.name for column in columns])
    output_types = {column.name: output_type_of(schema, column.name) for column in columns}
    numeric_names = [name for name, kind in output_types.items() if kind in NUMBERS and name not in keys]
    if numeric_names and (is_delivered or any(isinstance(node, Apply | RowBatches) for node in walk(rows))):
        # Such a job is not restarted after a value of the wrong type, so read ahead; see
        # mrcore.runtime.schema_mismatch.
        output_types |= output_types_of_all_rows(schema, numeric_names)
    for column in columns:
        if column.name in sparse:
            column = replace(sparse[column.name], arrow=column.arrow)
        kind = output_types[column.name]
        if kind in NUMBERS and column.name not in keys:
            parse_calls[column.name] = Call(f"strict_{kind}", (without_separators(column),))
            typed_columns.append(Column(column.name, kind, arrow=column.arrow))
        else:
            typed_columns.append(replace(column, output_type=kind if kind == "string" else ""))
    if not parse_calls:
        return rows, tuple(typed_columns)
    _note_parsed_columns(rows, [sparse.get(name) or schema[name] for name in parse_calls])
    return Select(rows, tuple(parse_calls.items()), keeps=True), tuple(typed_columns)


def writing_numbers(end: Write) -> Write:
    """Returns a Parquet or Arrow sink that writes numeric text as numbers. Partition columns stay text."""
    rows, columns = with_numbers(end.input, end.columns)
    return replace(end, input=rows, columns=columns)


def is_output_step(node: Node) -> bool:
    """Whether a node is the projection that parses text as numbers for a typed output; see :func:`with_numbers`."""
    return isinstance(node, Select) and any(
        isinstance(value, Call) and value.operation in STRICT_PARSES for _, value in node.columns
    )


def _note_parsed_columns(rows: Node, columns: Sequence[Column]) -> None:
    """Prints a note that these text columns are written as numbers."""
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
