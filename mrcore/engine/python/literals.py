"""The text of values that have no column type in the lines of a Python job."""

from __future__ import annotations

import binascii
from typing import Any

from mrcore.engine.python.value_pickles import dump_by_name
from mrcore.kernels.output import escape

DIGITS_MAX = 4000  # digits of an int in a literal: by default Python converts no more than 4,300
_PLAIN = (bool, int, float, str, bytes, type(None))


def literal(value: Any, marked: bool) -> bytes:
    """Returns a value's text: a Python literal, behind ``\\:`` if ``marked``; or ``\\!`` and base64 of its pickle."""
    if is_literal(value):
        return (rb"\:" if marked else b"") + escape(repr(value).encode("utf-8", "backslashreplace"))
    return rb"\!" + binascii.b2a_base64(dump_by_name(value), newline=False)


def is_literal(value: Any, depth: int = 0) -> bool:
    """Whether ``ast.literal_eval(repr(value))`` returns an equal value."""
    kind = type(value)
    if kind is float:
        return bool(value - value == 0)  # not an infinity, not NaN
    if kind is int:
        return bool(value.bit_length() < DIGITS_MAX * 3)
    if kind in _PLAIN:
        return True
    if depth > 20:
        return False
    if kind is dict:
        return all(is_literal(k, depth + 1) and is_literal(v, depth + 1) for k, v in value.items())
    if kind not in (tuple, list):
        return False
    return all(is_literal(part, depth + 1) for part in value)
