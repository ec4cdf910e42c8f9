"""The elements of lists as values of a column's type, in Python. ``csrc/expr/mr_elements.h`` has the same rules."""

from __future__ import annotations

import contextlib
import datetime
from decimal import Decimal
from typing import Any

from mrcore.base.findings import Kind, report
from mrcore.engine.expr.expressions import INT_MAX
from mrcore.engine.expr.json_values import text_of
from mrcore.kernels.expr.list_functions import NO_LIST, OTHER_ELEMENT, OTHER_LENGTH, list_error
from mrcore.kernels.values.number import parse_float, parse_int

ANY = ("", "json")
"""Types of elements that may be anything: of rows whose columns are not known, and of a column."""

_CLASSES: dict[str, type] = {"string": str, "bool": bool, "date": datetime.date, "binary": bytes}


def shown(value: Any) -> str:
    """Returns a value as an error has it."""
    try:
        return text_of([value])[1:-1]
    except (TypeError, ValueError):
        return repr(value)


def checked(values: Any) -> list[Any] | tuple[Any, ...]:
    """Returns a list as it is.

    Raises:
        OverflowError: it is none.
    """
    if not isinstance(values, list | tuple):
        raise list_error(NO_LIST, shown(values))
    return values


def element(value: Any, kind: str, *, converts: bool = False, of: str = "") -> Any:
    """Returns an element as a value of a type.

    Args:
        converts: a string may have a number, and an int may become a string.
        of: the operation that takes it, which decides what an error advises.

    Raises:
        OverflowError: it does not fit.
    """
    found = type(value)
    if value is None or kind in ANY or found is _CLASSES.get(kind):
        return value
    with contextlib.suppress(ValueError, OverflowError):
        if found is int and (kind == "int" or (converts and kind == "string")) and -INT_MAX - 1 <= value <= INT_MAX:
            return value if kind == "int" else str(value)
        if kind == "float" and found in (float, int, Decimal):
            return float(value)
        if converts and found is str and kind in ("int", "float"):
            return (parse_int if kind == "int" else parse_float)(value.encode())
    if kind == "timestamp" and isinstance(value, datetime.datetime):  # a column has it in UTC, without nanoseconds
        if getattr(value, "nanosecond", 0):  # of pandas
            report(Kind("times_cut", "nanoseconds of times in lists and structs are truncated"), 0, str(value))
        value = value if value.tzinfo is None else value.astimezone(datetime.UTC)
        return datetime.datetime.combine(value.date(), value.time())
    if (kind.startswith("decimal") and found is Decimal) or kind in ("uint64", "uuid"):
        return value
    raise list_error(OTHER_ELEMENT, shown(value), kind, of=of)


def elements(values: Any, kind: str) -> list[Any]:
    """Returns all elements of a list; see :func:`element`."""
    return [element(value, kind) for value in checked(values)]


def exploded(values: Any, kind: str, length: int | None) -> list[Any]:
    """Returns the elements of a list, or none of a null. Another list of the row may have set their number."""
    found = [] if values is None else elements(values, kind)
    if length not in (None, len(found)):
        raise list_error(OTHER_LENGTH, shown(values))
    return found
