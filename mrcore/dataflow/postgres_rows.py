"""Plans ``write_postgres()``, and converts the columns whose CSV text PostgreSQL would misread."""

from __future__ import annotations

from typing import Any

from mrcore.base.notes import note
from mrcore.connectors.postgres.address import Address
from mrcore.connectors.postgres.column_types import RowColumn
from mrcore.connectors.postgres.sink import PostgresSink
from mrcore.connectors.postgres.statements import RowLayout
from mrcore.connectors.postgres.tables import TableName
from mrcore.dataflow.expr.deletions import with_delete_flag
from mrcore.engine.column_names import BOUNDS
from mrcore.errors import UsageError
from mrcore.formats.json.json_text import row_text
from mrcore.formats.row_form import JsonLines, logical_column
from mrcore.plan.nodes import Apply, Table
from mrcore.plan.properties import columns_of, has_all_columns, schema_of
from mrcore.plan.rewrite.stream_order import for_upsert
from mrcore.plan.schemas import DAYS, NO_COLUMNS, SECONDS, TIMEDELTA
from mrcore.plan.typed_outputs import with_numbers

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.dataflow.dataset import Dataset
    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node
    from mrcore.plan.schemas import LogicalType


def postgres_sink(
    rows: Dataset[Any], dsn: str, table: object, key: Any, *, create: bool, invalid_text: str, delete: object = None
) -> tuple[PostgresSink, Node]:
    """Returns the PostgreSQL sink, and the plan that produces the rows to write to it.

    Raises:
        UsageError: an argument is invalid, or the columns are not known.
    """
    if invalid_text not in ("fail", "replace"):
        raise UsageError(f"invalid_text={invalid_text!r}: use 'fail' or 'replace'")
    key_names: tuple[Any, ...]
    if isinstance(key, str):
        key_names = (key,)
    elif isinstance(key, list | tuple):
        key_names = tuple(key)
    else:
        key_names = (key,) if key else ()
    if not all(isinstance(name, str) for name in key_names):
        raise UsageError(f"key= needs the names of columns, got {key!r}")
    columns = columns_of(rows._plan)
    if not columns:
        from mrcore.dataflow.expr.selection import unknown_schema_error

        raise unknown_schema_error("write_postgres", rows._plan)
    if not rows._plan.is_bounded:
        _check_stream(rows._plan, columns)
    _note_overwritten_groups(rows._plan, columns, key_names)
    if delete is not None and not key_names:
        raise UsageError("write_postgres(delete=...) needs key=: name the columns that identify a row")
    rows, delete_flag = with_delete_flag("write_postgres", rows, delete, key_names)
    columns = columns_of(rows._plan) or ()
    original_types = {column.name: column.type for column in columns}
    plan, columns = with_numbers(rows._plan, columns, keys=key_names)
    rows = type(rows)(plan)
    schema = schema_of(rows._plan) or NO_COLUMNS
    row_columns = tuple([_row_column(logical_column(column), schema.logical_type(column.name)) for column in columns])
    retyped_names = {column.name for column in columns if column.type != original_types[column.name]}
    row_columns = tuple([column._replace(has_markers=column.name in retyped_names) for column in row_columns])
    sink = PostgresSink(
        Address(dsn),
        TableName.parse(table),
        RowLayout(row_columns, key_names, delete=delete_flag),
        creates=create,
        replaces_invalid_text=invalid_text == "replace",
    )
    encoders = {row_column.name: _as_hex(row_column.name) for row_column in row_columns if row_column.type == "binary"}
    # CSV output already encodes lists and objects as JSON, but does not distinguish the string "1" from the number.
    encoders |= {
        row_column.name: _as_json(row_column.name)
        for row_column, column in zip(row_columns, columns, strict=True)
        if row_column.type == "json" and not _is_nested(column)
    }
    plan = rows._select((), encoders, keeps=True)._plan if encoders else rows._plan
    return sink, for_upsert(plan) if key_names and plan.is_bounded else plan


def _check_stream(plan: Node, columns: Sequence[Column]) -> None:
    """Raises if a stream writes whole JSON rows with inferred columns, which could differ after a restart."""
    from mrcore.streaming.planner.stream_code import unknown_columns

    while len(plan.inputs) == 1 and not has_all_columns(plan) and not isinstance(plan, Apply):
        plan = plan.inputs[0]
    if isinstance(plan, Table) and isinstance(plan.form, JsonLines) and not plan.form.is_closed:
        raise unknown_columns(columns)


def _note_overwritten_groups(plan: Node, columns: Sequence[Column], key: Sequence[str]) -> None:
    """Prints a note if the upsert key omits a ``group_by()`` column, so that groups may overwrite each other.

    This is not an error, because the key may determine the omitted columns.
    """
    from mrcore.streaming.planner.view_forms import key_of

    group_keys = key_of(plan) if key else ()
    missing = [column.name for column in columns if column.name in group_keys and column.name not in (*key, *BOUNDS)]
    if missing:
        note(
            f"key= lacks {', '.join(map(repr, missing))} of group_by(): groups with the same key overwrite each other "
            "in the table. To keep them all, add these columns to key="
        )


def _row_column(column: Column, logical: LogicalType) -> RowColumn:
    """Returns the description of a column that the PostgreSQL sink needs, identifying durations and times of day."""
    kind = column.type
    if kind == "json" and logical.unit == TIMEDELTA and not _is_nested(column):
        kind = "duration"
    elif kind == "json" and column.arrow.startswith(("time32", "time64")):
        kind = "time"
    is_duration = kind in ("int", "float") and logical.unit in (DAYS, SECONDS) and not logical.is_rescaled
    return RowColumn(column.name, kind, logical.unit if is_duration else "", column.is_empty and not column.is_sampled)


def _is_nested(column: Column) -> bool:
    """Whether the column's Parquet or Arrow type guarantees that all values are lists or objects."""
    from mrcore.formats.arrow.arrow_types import has_own_type, output_type

    return has_own_type(column) and output_type(column).num_fields > 0


def _as_hex(name: str) -> Callable[[dict[str, Any]], str | None]:
    """Returns a row function that formats the column ``name`` in PostgreSQL's hex format for ``bytea``."""

    def bytea_text(row: dict[str, Any]) -> str | None:
        return None if row[name] is None else "\\x" + row[name].hex()

    return bytea_text


def _as_json(name: str) -> Callable[[dict[str, Any]], str | None]:
    """Returns a row function that formats the column ``name`` as JSON text."""

    def json_text(row: dict[str, Any]) -> str | None:
        return None if row.get(name) is None else row_text(row[name])

    return json_text
