"""Keys, conversions and arithmetic of wide values as Python objects: numbers of more than 64 bits, and UUIDs."""

from __future__ import annotations

import operator
from decimal import ROUND_FLOOR, Context, Decimal, Inexact, InvalidOperation, localcontext
from typing import Any

from mrcore.formats.row_form import WIDE_DECIMALS
from mrcore.kernels.values.columns import encode_key

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

# as in csrc/values/mr_ordered.h, whose ints have 8 bytes at most
ZERO = 0x18
BYTES_MAX = 16
WIDEN = "widen"  # the operation of :func:`widen`
_DIGITS = Context(prec=38, traps=[Inexact, InvalidOperation])
_EXACT = Context(prec=80)  # more digits than an operation on two wide decimals can make


def widen(value: Any, kind: str) -> Any:
    """Returns a number, a UUID or a text as a value of a type.

    Raises:
        ValueError: a text spells no such value.
        OverflowError: a number does not fit.
    """
    if kind == "string":
        return format(value, "f") if type(value) is Decimal else str(value)
    if kind == "uuid":
        from uuid import UUID

        return UUID(str(value))
    if kind == "float":
        return float(value)
    if kind == "int":
        if not -(1 << 63) <= int(value) < 1 << 63:
            raise OverflowError
        return int(value)
    places = 0 if kind == "uint64" else WIDE_DECIMALS.index(kind)
    try:
        number = Decimal(value)
    except InvalidOperation:
        raise ValueError(value) from None
    try:
        number = _DIGITS.plus(_DIGITS.quantize(number, Decimal((0, (1,), -places))))  # there is one zero
    except ArithmeticError:
        raise OverflowError from None
    return int(number) if kind == "uint64" else number


def _ranged(compute: Callable[..., Any]) -> Callable[..., Any]:
    def ranged(*values: Any) -> Any:
        with localcontext(_EXACT):
            made = compute(*map(Decimal, values))
            if made is not None and len(made.as_tuple().digits) > _DIGITS.prec:
                raise OverflowError
            return abs(made) if made == 0 else made  # there is one zero

    return ranged


def _floor(a: Decimal, b: Decimal) -> Decimal | None:
    return Decimal(int((a / b).to_integral_value(ROUND_FLOOR))) if b else None


def _round(value: Decimal, places: Decimal) -> Decimal:
    if places >= -int(value.as_tuple().exponent):
        return value
    return round(value, max(int(places), -_DIGITS.prec - 1)).quantize(value)


ARITHMETIC: dict[str, Callable[..., Any]] = {
    "add": _ranged(operator.add),
    "subtract": _ranged(operator.sub),
    "multiply": _ranged(operator.mul),
    "absolute": _ranged(abs),
    "floor": _ranged(_floor),
    "round": _ranged(_round),
    "remainder": _ranged(lambda a, b: a - b * _floor(a, b) if b else None),
}
"""What these operations do if a value is wide."""


def key_of(values: list[Any]) -> bytes:
    """Returns what :func:`mrcore.kernels.values.columns.encode_key` does, also of wide values, which sort among the
    others.

    Raises:
        TypeError, OverflowError: as there.
    """
    try:
        return encode_key(values)
    except (TypeError, OverflowError):
        *first, last = values  # a null behind a text ends it
        parts = [_wide(one) or encode_key([one, None])[:-1] for one in first]
        return b"".join([*parts, _wide(last) or encode_key([last])])


def _wide(value: Any) -> bytes:
    """Returns the key of a number or a UUID; of other values, and of numbers that no column has, nothing."""
    if type(value) is Decimal and value.is_finite():
        sign, digits, exponent = value.as_tuple()
        if int(exponent) > 0:
            return b""
        value = int(Decimal((sign, digits, 0)))  # the values of a column have the same places
    elif type(value).__name__ == "UUID":
        value = value.int
    if type(value) is not int or (size := (abs(value).bit_length() + 7) // 8) > BYTES_MAX:
        return b""
    if value < 0:
        return bytes([ZERO - size]) + (~-value % (1 << 8 * size)).to_bytes(size)
    return bytes([ZERO + size]) + value.to_bytes(size)
