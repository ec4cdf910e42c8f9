"""Expression operations on ``json`` columns, whose values may differ in type from row to row.

They are implemented only in Python. Users do not call them: :mod:`mrcore.plan.rewrite.json_columns` inserts them into
plans.
"""

from __future__ import annotations

from decimal import Decimal
from typing import Any

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

_INVERTED = str.maketrans("0123456789", "9876543210")


def key_of(value: Any) -> str:
    """Returns a string key that compares and sorts as the JSON value does.

    Booleans come first, then numbers, strings, and last arrays and objects. ``1`` and ``1.0`` are equal, but neither
    equals ``true`` or ``"1"``. The order of an object's keys does not matter.

    Raises:
        TypeError: the value cannot be represented in JSON.
    """
    if type(value) is str:
        return f"s{value}"
    if type(value) is bool:
        return "b true" if value else "b false"
    import json

    if type(value) is float and value.is_integer() and abs(value) <= 2.0**64:
        value = int(value)
    if type(value) is int or type(value) is float:
        return f"n{_sortable_digits(Decimal(value))} {json.dumps(value)}"
    return f"v {json.dumps(value, sort_keys=True)}"


def _sortable_digits(number: Decimal) -> str:
    """Returns a string that sorts in numeric order, with NaN last.

    The first digit is the class: -infinity, negative, zero, positive, +infinity or NaN. The biased exponent and the
    significant digits follow. For a negative number they are inverted and end in ``~``, which reverses their order.
    """
    if number.is_nan():
        return "5"
    if not number:
        return "2"
    if not number.is_finite():
        return "4" if number > 0 else "0"
    digits = f"{number.adjusted() + 50_000:05}{''.join(map(str, number.as_tuple().digits)).rstrip('0')}"
    return f"3{digits}" if number > 0 else f"1{digits.translate(_INVERTED)}~"


def value_of_key(key: str) -> Any:
    """Decodes a key from :func:`key_of` back to its JSON value."""
    import json

    return key[1:] if key[0] == "s" else json.loads(key.partition(" ")[2])


def text_of(value: Any) -> str:
    """Returns a string as it is, and any other value as JSON."""
    import json

    return value if type(value) is str else json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def _exact_converter(kind: type) -> Callable[[Any], Any]:
    """Returns a function that converts a JSON value to the equal value of type ``kind``, or else to None."""

    def find(value: Any) -> Any:
        if {kind, type(value)} == {int, float} and abs(value) < 1 << 63 and kind(value) == value:
            return kind(value)
        is_huge = type(value) is int and not -(1 << 63) <= value < 1 << 63
        return value if type(value) is kind and not is_huge else None

    return find


OPERATIONS: dict[str, tuple[tuple[str, ...], str, Callable[..., Any]]] = {
    "json_key": (("any",), "string", key_of),
    "json_text": (("any",), "string", text_of),
    "json_of_key": (("string",), "json", value_of_key),
    **{
        f"json_if_{name}": (("any",), name, _exact_converter(kind))
        for name, kind in (("int", int), ("float", float), ("string", str), ("bool", bool))
    },
}
"""The argument types, result type and function of each :class:`mrcore.engine.expr.expressions.Operation`."""
