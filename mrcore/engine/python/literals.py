"""The text of values that have no column type in the lines of a Python job."""

from __future__ import annotations

import binascii
import io
import pickle
import sys
import types
from typing import Any

from mrcore.engine.value_pickles import dumps
from mrcore.formats.typed_text import find_named
from mrcore.kernels.python.output import escape

DIGITS_MAX = 4000  # digits of an int in a literal: by default Python converts no more than 4,300
SETTLED_DEPTH = 20  # levels of nested containers whose sets are filled anew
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


def dump_by_name(value: object) -> bytes:
    """Returns the pickle of a value for an output file: the same bytes in whatever process it is made.

    The pickle refers to classes and functions by name. If one has no name, because it is a lambda or was defined in a
    function, the result is that of :func:`dumps`, with all of the code and with names drawn at random. Sets are filled
    anew, in lists, tuples and dicts too, because the order inside a set depends on how it was built, and that on how
    the input was split.

    Raises:
        SerializationError: see :func:`dumps`.
    """
    out = io.BytesIO()
    try:
        _NamingPickler(out, 5).dump(_settled(value))
    except Exception:
        return dumps(value)
    return out.getvalue()


def _settled(value: Any, above: tuple[Any, ...] = ()) -> Any:
    """Returns an equal value whose sets were filled in a fixed order; the value itself if it has no sets."""
    kind = type(value)
    if kind not in (set, frozenset, tuple, list, dict):
        return value
    if len(above) == SETTLED_DEPTH or any(value is one for one in above):  # a value that contains itself stays as it is
        return value
    above = (*above, value)
    if kind is dict:
        parts = {key: _settled(part, above) for key, part in value.items()}
        return parts if any(parts[key] is not part for key, part in value.items()) else value
    if kind in (set, frozenset):
        return kind(sorted((_settled(part, above) for part in value), key=dump_by_name))
    several = [_settled(part, above) for part in value]
    return kind(several) if any(new is not old for new, old in zip(several, value, strict=True)) else value


class _NamingPickler(pickle.Pickler):
    """Writes classes and functions as calls of find_named(), whether this process finds them or not."""

    def reducer_override(self, value: Any) -> Any:
        if not isinstance(value, type | types.FunctionType) or value is find_named:
            return NotImplemented
        if value.__module__.partition(".")[0] in sys.stdlib_module_names:
            return NotImplemented
        if "<" in value.__qualname__:
            raise pickle.PicklingError("it has no name")
        return find_named, (value.__module__, value.__qualname__)
