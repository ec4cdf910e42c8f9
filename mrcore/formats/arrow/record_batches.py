"""What users' functions get and return in batches: record batches, tables, or arrays by the names of columns."""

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
    """Returns Polars.

    Raises:
        UsageError: it is missing.
    """
    try:
        import polars
    except ImportError as error:
        raise UsageError(f"Polars is not installed: pip install polars ({error})") from error
    return polars


def table_made(found: Any, columns: Sequence[Column] | None = None) -> Any:
    """Returns what a function made as a ``pyarrow.Table``, with columns of these types if they are given.

    Raises:
        TypeError: it is no table, or has other columns.
        ValueError: a value does not fit the type of its column, or columns differ in length.
    """
    arrow = import_pyarrow()
    if isinstance(found, arrow.RecordBatch):
        found = arrow.Table.from_batches([found])
    elif not isinstance(found, arrow.Table):
        if found is None or isinstance(found, list | tuple | str | bytes):
            kind = type(found).__name__
            raise TypeError(f"map_batches() got {kind}: return a record batch, a table, or a dict of arrays")
        found = arrow.table(found)  # also of pandas, Polars and others that share Arrow's memory
    if columns is None:
        return found
    names = found.column_names
    made = []
    if sorted(names) != sorted(column.name for column in columns):
        wanted = ", ".join([column.name for column in columns])
        raise TypeError(f"map_batches() got the columns {', '.join(names)}, not {wanted}: declare them with schema=")
    for column in columns:
        try:
            made.append(typed_array(found.column(column.name), column.type))
        except arrow.ArrowInvalid as error:
            what = f"a value that does not fit type {column.type} of column {column.name!r}"
            raise ValueError(f"{what}: {error}: declare the type with schema=") from None
    return arrow.table(made, [column.name for column in columns])


def trial_result(function: Callable[[Batch], Any], nothing: Batch) -> Any:
    """Returns the table that a function makes of a batch without rows.

    Raises:
        UsageError: it raises, or returns columns without types.
    """
    arrow = import_pyarrow()
    remedy = "declare what it returns, as in schema={'a': int}"
    try:
        found = table_made(function(nothing))
    except Exception as error:  # the user's function is not made for this
        what = f"a function that fails on an empty batch: {type(error).__name__}: {error}"
        raise UsageError(f"map_batches() of {what}: {remedy}") from error
    for field in found.schema:
        if arrow.types.is_null(field.type):
            raise UsageError(f"map_batches(): cannot infer the type of column {field.name!r} without values: {remedy}")
    return found


def columns_stated(schema: Any) -> tuple[Column, ...]:
    """Returns the columns that a user states: a ``pyarrow.Schema``, or types by the names of columns.

    Raises:
        UsageError: there is no such type.
    """
    if isinstance(schema, dict):
        for kind in schema.values():
            check_type(kind, is_json=True)
        return tuple([Column(name, kind) for name, kind in schema.items()])
    if not isinstance(schema, import_pyarrow().Schema):
        raise UsageError(f"schema={schema!r}: write a dict of types, as {{'a': int}}, or a pyarrow.Schema")
    return columns_of(schema)


def columns_of(schema: Any) -> tuple[Column, ...]:
    """Returns the columns of a ``pyarrow.Schema`` that a function returns; raises a UsageError if two have one name."""
    names = [field.name for field in schema]
    if len(set(names)) < len(names) or not names:
        raise UsageError(f"map_batches(): the function returns columns {names}: give each a unique name")
    return tuple(map(_column_of, schema))


def _column_of(field: Any) -> Column:
    types = import_pyarrow().types
    found = field.type
    kind = type_of_array(types, found)
    if types.is_decimal(found) and DECIMAL_DIGITS < found.precision <= WIDE_DIGITS and found.scale >= WIDE_PLACES:
        kind = WIDE_DECIMALS[found.scale]
    is_vague = ": null" in str(found)  # a list without values says nothing of them
    return Column(field.name, kind, arrow="" if is_vague else name_of(found, kind))


def batch_of_rows(rows: list[dict[str, Any]], columns: Sequence[Column]) -> Batch:
    """Returns rows as a record batch. Values that may be anything are text of JSON."""
    anything = [column.name for column in columns if column.type == "json"]
    if anything:
        rows = [dict(row) for row in rows]
        for row in rows:
            for name in anything:
                row[name] = json_of(row[name])
    schema = schema_of(columns)
    arrays = [array_of([row.get(field.name) for row in rows], field.type) for field in schema]
    return import_pyarrow().RecordBatch.from_arrays(arrays, schema=schema)
