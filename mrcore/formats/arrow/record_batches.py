"""Converts the input and output of user batch functions: record batches, tables, or dicts of arrays."""

from __future__ import annotations

from typing import Any

from mrcore.errors import UsageError
from mrcore.formats.arrow.arrow_arrays import typed_array
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.arrow_types import DECIMAL_DIGITS, WIDE_DIGITS, name_of, schema_of, type_of_array
from mrcore.formats.arrow.stored_arrays import array_of
from mrcore.formats.json.json_text import json_of
from mrcore.formats.row_form import WIDE_DECIMALS, Column, check_type
from mrcore.formats.schemas.table_columns import WIDE_PLACES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.formats.arrow.arrow_arrays import Batch


def import_polars() -> Any:
    """Imports and returns Polars.

    Raises:
        UsageError: Polars is not installed.
    """
    try:
        import polars
    except ImportError as error:
        from mrcore.base.extras import install_command

        raise UsageError(f"Polars is not installed: {install_command('polars')} ({error})") from error
    return polars


def result_to_table(result: Any, columns: Sequence[Column] | None = None) -> Any:
    """Converts the result of a user function to a ``pyarrow.Table``, cast to ``columns`` if they are given.

    Raises:
        TypeError: the result is not a table, or has different columns.
        ValueError: a value does not fit the type of its column, or columns differ in length.
    """
    arrow = import_pyarrow()
    if isinstance(result, arrow.RecordBatch):
        result = arrow.Table.from_batches([result])
    elif not isinstance(result, arrow.Table):
        if result is None or isinstance(result, list | tuple | str | bytes):
            kind = type(result).__name__
            raise TypeError(f"map_batches() got {kind}: return a record batch, a table, or a dict of arrays")
        result = arrow.table(result)  # also accepts pandas, Polars and other Arrow-compatible frames
    if columns is None:
        return result
    names = result.column_names
    arrays = []
    if sorted(names) != sorted(column.name for column in columns):
        expected_names = ", ".join([column.name for column in columns])
        raise TypeError(
            f"map_batches() got the columns {', '.join(names)}, not {expected_names}: declare them with schema="
        )
    for column in columns:
        try:
            arrays.append(typed_array(result.column(column.name), column.type))
        except arrow.ArrowInvalid as error:
            problem = f"a value that does not fit type {column.type} of column {column.name!r}"
            raise ValueError(f"{problem}: {error}: declare the type with schema=") from None
    return arrow.table(arrays, [column.name for column in columns])


def trial_result(function: Callable[[Batch], Any], empty_batch: Batch) -> Any:
    """Calls a user function on an empty batch to infer its output schema, and returns the result as a table.

    Raises:
        UsageError: the function raises, or returns columns without types.
    """
    arrow = import_pyarrow()
    remedy = "declare what it returns, as in schema={'a': int}"
    try:
        table = result_to_table(function(empty_batch))
    except Exception as error:  # the user function does not handle empty batches
        problem = f"the function fails on an empty batch: {type(error).__name__}: {error}"
        raise UsageError(f"map_batches() cannot infer the output schema, because {problem}: {remedy}") from error
    for field in table.schema:
        if arrow.types.is_null(field.type):
            raise UsageError(f"map_batches(): cannot infer the type of column {field.name!r} without values: {remedy}")
    return table


def declared_columns(schema: Any) -> tuple[Column, ...]:
    """Returns the columns that the user declared, as a ``pyarrow.Schema`` or a dict of column names to types.

    Raises:
        UsageError: the schema or one of its types is invalid.
    """
    if isinstance(schema, dict):
        for kind in schema.values():
            check_type(kind, is_json=True)
        return tuple([Column(name, kind) for name, kind in schema.items()])
    if not isinstance(schema, import_pyarrow().Schema):
        raise UsageError(f"schema={schema!r}: write a dict of types, as {{'a': int}}, or a pyarrow.Schema")
    return columns_of(schema)


def columns_of(schema: Any) -> tuple[Column, ...]:
    """Converts a user function's ``pyarrow.Schema`` to columns. Raises UsageError if it is empty or repeats a name."""
    names = [field.name for field in schema]
    if len(set(names)) < len(names) or not names:
        raise UsageError(f"map_batches(): the function returns columns {names}: give each a unique name")
    return tuple(map(_column_of, schema))


def _column_of(field: Any) -> Column:
    """Converts a pyarrow field to a column, recording its exact Arrow type if that is fully known."""
    types = import_pyarrow().types
    data_type = field.type
    kind = type_of_array(types, data_type)
    if (
        types.is_decimal(data_type)
        and DECIMAL_DIGITS < data_type.precision <= WIDE_DIGITS
        and data_type.scale >= WIDE_PLACES
    ):
        kind = WIDE_DECIMALS[data_type.scale]
    is_incomplete = ": null" in str(data_type)  # the element type of an empty list is unknown
    return Column(field.name, kind, arrow="" if is_incomplete else name_of(data_type, kind))


def batch_of_rows(rows: list[dict[str, Any]], columns: Sequence[Column]) -> Batch:
    """Converts row dicts to a record batch. The values of ``json`` columns are serialized to JSON text."""
    json_names = [column.name for column in columns if column.type == "json"]
    if json_names:
        rows = [dict(row) for row in rows]
        for row in rows:
            for name in json_names:
                row[name] = json_of(row[name])
    schema = schema_of(columns)
    arrays = [array_of([row.get(field.name) for row in rows], field.type) for field in schema]
    return import_pyarrow().RecordBatch.from_arrays(arrays, schema=schema)
