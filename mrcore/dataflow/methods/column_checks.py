"""Checks the columns by which rows are grouped, joined or sorted."""

from __future__ import annotations

from mrcore.dataflow.arguments import is_misread_flag
from mrcore.engine.column_names import HIDDEN
from mrcore.errors import UsageError, did_you_mean, missing_column, type_error
from mrcore.plan.properties import fields_of, schema_of
from mrcore.plan.schemas import NO_COLUMNS, TIMEDELTA

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node

# The pseudo-type of a column in which schema inference saw no value.
UNSEEN = "unseen"


def types_of(columns: Iterable[Column]) -> dict[str, str]:
    """Returns the types of columns by name; :data:`UNSEEN` where schema inference saw no value."""
    return {
        column.name: UNSEEN if column.unseen else column.type
        for column in columns
        if not column.name.startswith(HIDDEN)
    }


def key_types(plan: Node) -> dict[str, str] | None:
    """Returns the column types as grouping, joining and sorting see them, or None if they are unknown.

    They are the same as from :func:`types_of`, except that timedeltas are ints (microseconds).
    """
    columns = fields_of(plan)
    if columns is None:
        return None
    timedeltas = [column.name for column in columns if column.type == "json" and is_timedelta(plan, column.name)]
    return types_of(columns) | dict.fromkeys(timedeltas, "int")


def is_timedelta(plan: Node, name: str) -> bool:
    """Whether a column has ``datetime.timedelta`` objects."""
    return (schema_of(plan) or NO_COLUMNS).logical_type(name).unit == TIMEDELTA


def has_truth_values(plan: Node, name: str) -> bool:
    """Whether a column has bools, or the texts ``true`` and ``false``. Sums and means count them as 1 and 0."""
    column = (schema_of(plan) or NO_COLUMNS).get(name)
    if column is None or column.type not in ("bool", "string") or column.numbers:
        return False
    from mrcore.dataflow.expr.selection import is_bool
    from mrcore.engine.expr.expressions import Col

    return is_bool(plan, Col(name))


def check_scored(plan: Node, expression: Expression) -> None:
    """Checks that an expression's columns exist, for rows whose schema is unknown only because of ``score()``."""
    from mrcore.engine.expr.expressions import columns_in
    from mrcore.plan.untyped_scores import scored_columns

    names = scored_columns(plan)
    if names is None:
        return
    for name in columns_in(expression):
        if name.partition(".")[0] not in names:  # the fields of a score are known only at run time
            check_column(name, dict.fromkeys(names, UNSEEN))


def check_column(name: str, types: dict[str, str] | None, *, is_counted: bool = False, is_key: bool = False) -> None:
    """Checks that a column exists and is scalar. If ``types`` is None, it checks only that the name is a str.

    Args:
        is_counted: the values are only counted or passed through, so they need not be scalar.
        is_key: the values are only compared for equality, so they may have mixed types.

    Raises:
        UsageError: the column is not scalar, or is missing. In that case the error suggests existing columns.
    """
    if not isinstance(name, str):
        raise UsageError(f"a column name must be a str, got {name!r}")
    if types is None:
        return
    if name not in types:
        hint = f"the columns are {', '.join(types)}" if types else "the input has no rows: declare the column types"
        raise missing_column(f"no column {name!r}{did_you_mean(name, types, hint)}")
    if types[name] == "json" and not is_counted:
        field_hint = next(
            (f"use a field, such as {field!r}, or " for field in types if field.startswith(f"{name}.")), ""
        )
        if is_key and not field_hint:
            return
        raise _not_scalar(name, f"{field_hint}declare a type, such as string, if it is JSON")


def check_keys_of(plan: Node, names: Sequence[str]) -> None:
    """Checks that the named columns can be group or join keys. JSON columns may have mixed types.

    Raises:
        UsageError: a column does not exist, or cannot be a key.
    """
    types = key_types(plan)
    for name in names:
        refuse_arrow_value(plan, name)
        check_column(name, types, is_key=True)


# The values of Column.arrow that JSON can represent.
_KEY_ARROW_TYPES = ("", "list of string", "list of int", "list of float", "list of bool")


def refuse_arrow_value(plan: Node, name: str) -> None:
    """Raises if a Parquet or Arrow column holds values that cannot be keys, such as lists, maps or times of day."""
    schema = schema_of(plan) or NO_COLUMNS
    column = schema.get(name) if isinstance(name, str) else None
    if (
        column is not None
        and column.type == "json"
        and column.arrow not in _KEY_ARROW_TYPES
        and not is_timedelta(plan, name)
    ):
        field_hint = next(
            (f"use a field, such as {field!r}, or " for field in schema if field.startswith(f"{name}.")), ""
        )
        example = f"with_columns(key=key) after defining: def key(row) -> str: return str(row[{name!r}])"
        raise _not_scalar(name, f"{field_hint}convert it with a function, as in {example}")


def _not_scalar(name: str, remedy: str) -> UsageError:
    return type_error("", f"column {name!r} is not scalar: {remedy}", [name])


def order_of(
    name: str, plan: Node, columns: Sequence[str], descending: bool | Sequence[bool]
) -> tuple[tuple[str, bool], ...]:
    """Validates the sort columns of the method ``name``, and returns a ``(column, is descending)`` pair for each.

    Raises:
        UsageError: a column does not exist, or ``descending`` has the wrong length.
    """
    descends = [descending] * len(columns) if isinstance(descending, bool) else list(descending)
    if not columns or len(descends) != len(columns) or any(map(is_misread_flag, descends)):
        raise UsageError(
            f"{name}() needs at least one column, and either a single descending flag or one flag per column"
        )
    types = key_types(plan)
    if types is not None:
        types |= {field.name: field.numbers for field in fields_of(plan) or () if field.numbers}
    for column in columns:
        refuse_arrow_value(plan, column)
        check_column(column, types)
    return tuple(zip(columns, descends, strict=True))
