"""Parses the dates, times and Decimals in the lines of a Python job (:mod:`mrcore.formats.typed_text`).

Only the classes in :data:`_CLASSES` are called, so a line cannot run code.
"""

from __future__ import annotations

import ast
import datetime
from decimal import Decimal
from typing import Any

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

_PARSERS: dict[str, Callable[[str], Any]] = {
    "date": datetime.date.fromisoformat,
    "datetime": datetime.datetime.fromisoformat,
    "time": datetime.time.fromisoformat,
    "decimal": Decimal,
}
_CLASSES: dict[str, Callable[..., Any]] = {
    "datetime.date": datetime.date,
    "datetime.datetime": datetime.datetime,
    "datetime.time": datetime.time,
    "datetime.timedelta": datetime.timedelta,
    "datetime.timezone": datetime.timezone,
    "Decimal": Decimal,
}


def parse_plain(kind: str, text: str) -> Any:
    """Parses text as a date, datetime, time or Decimal, according to ``kind``. Raises ValueError if it is invalid."""
    try:
        return _PARSERS[kind](text)
    except ArithmeticError:
        raise ValueError(f"not a valid {kind}: {text[:100]!r}") from None


def parse_repr(text: str) -> Any:
    """Evaluates a literal that may contain datetime and Decimal constructor calls, at the top level or in tuples.

    Raises:
        SyntaxError, ValueError: the text is not such a literal.
    """
    try:
        return _value_of(ast.parse(text, mode="eval").body)
    except (ArithmeticError, TypeError) as error:
        raise ValueError(f"not a valid literal: {text[:100]!r}") from error


def _value_of(node: ast.expr) -> Any:
    """Evaluates an AST node like ``ast.literal_eval``, but also allows calls of the classes in ``_CLASSES``."""
    if isinstance(node, ast.Tuple):
        return tuple(map(_value_of, node.elts))
    if isinstance(node, ast.Call) and (constructor := _CLASSES.get(_name_of(node.func))):
        return constructor(
            *map(_value_of, node.args), **{str(keyword.arg): _value_of(keyword.value) for keyword in node.keywords}
        )
    return datetime.UTC if _name_of(node) == "datetime.timezone.utc" else ast.literal_eval(node)


def _name_of(node: ast.expr) -> str:
    """Returns the dotted name that an AST node spells, such as ``datetime.date``, or empty for other nodes."""
    if isinstance(node, ast.Attribute):
        return f"{_name_of(node.value)}.{node.attr}"
    return node.id if isinstance(node, ast.Name) else ""
