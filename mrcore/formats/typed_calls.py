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
    """Returns the value of a column of dates, datetimes, times or Decimals. Raises ValueError if the text is none."""
    try:
        return _PARSERS[kind](text)
    except ArithmeticError:
        raise ValueError(f"no {kind}: {text[:100]!r}") from None


def parse_repr(text: str) -> Any:
    """Returns the value of a literal that may have calls, alone or in tuples.

    Raises:
        SyntaxError, ValueError: the text is none.
    """
    try:
        return _value_of(ast.parse(text, mode="eval").body)
    except (ArithmeticError, TypeError) as error:
        raise ValueError(f"no value: {text[:100]!r}") from error


def _value_of(node: ast.expr) -> Any:
    if isinstance(node, ast.Tuple):
        return tuple(map(_value_of, node.elts))
    if isinstance(node, ast.Call) and (make := _CLASSES.get(_name_of(node.func))):
        return make(*map(_value_of, node.args), **{str(word.arg): _value_of(word.value) for word in node.keywords})
    return datetime.UTC if _name_of(node) == "datetime.timezone.utc" else ast.literal_eval(node)


def _name_of(node: ast.expr) -> str:
    if isinstance(node, ast.Attribute):
        return f"{_name_of(node.value)}.{node.attr}"
    return node.id if isinstance(node, ast.Name) else ""
