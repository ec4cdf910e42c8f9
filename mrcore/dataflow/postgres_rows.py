"""Plans ``write_postgres()``: converts the columns whose text in CSV PostgreSQL would misread."""

from __future__ import annotations

from typing import Any

from mrcore.connectors.postgres.address import Address
from mrcore.connectors.postgres.column_types import RowColumn
from mrcore.connectors.postgres.sink import PostgresSink
from mrcore.connectors.postgres.statements import RowLayout
from mrcore.connectors.postgres.tables import TableName
from mrcore.errors import UsageError
from mrcore.formats.json.json_text import row_text
from mrcore.formats.row_form import logical_column
from mrcore.plan.properties import columns_of, schema_of
from mrcore.plan.schemas import DAYS, NO_COLUMNS, SECONDS, TIMEDELTA

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.dataflow.dataset import Dataset
    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node
    from mrcore.plan.schemas import LogicalType


def postgres_sink(
    rows: Dataset[Any], dsn: str, table: object, key: Any, *, create: bool, invalid_text: str
) -> tuple[PostgresSink, Node]:
    """Returns the sink, and the plan of the rows that it gets.

    Raises:
        UsageError: an argument is invalid, or the columns are not known.
    """
    if invalid_text not in ("fail", "replace"):
        raise UsageError(f"invalid_text={invalid_text!r}: use 'fail' or 'replace'")
    names = (key,) if isinstance(key, str) else tuple(key) if isinstance(key, list | tuple) else (key,) * bool(key)
    if not all(isinstance(name, str) for name in names):
        raise UsageError(f"key= needs the names of columns, got {key!r}")
    columns = columns_of(rows._plan)
    if not columns:
        from mrcore.dataflow.expr.selection import no_columns

        raise no_columns("write_postgres", rows._plan)
    schema = schema_of(rows._plan) or NO_COLUMNS
    typed = tuple([_row_column(logical_column(column), schema.logical_type(column.name)) for column in columns])
    sink = PostgresSink(
        Address(dsn), TableName.parse(table), RowLayout(typed, names), creates=create,
        replaces_invalid_text=invalid_text == "replace",
    )  # fmt: skip
    encoders = {one.name: _as_hex(one.name) for one in typed if one.type == "binary"}
    # CSV has lists and objects as JSON already, but it does not tell the string "1" from the number.
    encoders |= {
        one.name: _as_json(one.name)
        for one, column in zip(typed, columns, strict=True)
        if one.type == "json" and not _is_nested(column)
    }
    return sink, rows._select((), encoders, keeps=True)._plan if encoders else rows._plan


def _row_column(column: Column, logical: LogicalType) -> RowColumn:
    kind = column.type
    if kind == "json" and logical.unit == TIMEDELTA and not _is_nested(column):
        kind = "duration"
    elif kind == "json" and column.arrow.startswith(("time32", "time64")):
        kind = "time"
    is_duration = kind in ("int", "float") and logical.unit in (DAYS, SECONDS) and not logical.is_rescaled
    return RowColumn(column.name, kind, logical.unit if is_duration else "", column.is_empty and not column.is_sampled)


def _is_nested(column: Column) -> bool:
    """Whether Parquet or Arrow input says that all values are lists or objects."""
    from mrcore.formats.arrow.arrow_types import has_own_type, output_type

    return has_own_type(column) and output_type(column).num_fields > 0


def _as_hex(name: str) -> Callable[[dict[str, Any]], str | None]:
    def bytea_text(row: dict[str, Any]) -> str | None:
        return None if row[name] is None else "\\x" + row[name].hex()

    return bytea_text


def _as_json(name: str) -> Callable[[dict[str, Any]], str | None]:
    def json_text(row: dict[str, Any]) -> str | None:
        return None if row.get(name) is None else row_text(row[name])

    return json_text
