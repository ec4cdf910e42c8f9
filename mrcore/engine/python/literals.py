"""Formats values that have no column type for the text output of a Python job, as literals or pickles."""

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
CANONICAL_DEPTH_MAX = 20  # nesting depth down to which sets are rebuilt in canonical order
_PLAIN = (bool, int, float, str, bytes, type(None))


def literal(value: Any, marked: bool) -> bytes:
    """Returns a value's text: a Python literal, after ``\\:`` if ``marked``; or ``\\!`` and base64 of its pickle."""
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
    """Returns a deterministic pickle for an output file: the bytes are the same in every process.

    The pickle refers to classes and functions by name. If one has no importable name, because it is a lambda or a local
    definition, this falls back to :func:`dumps`, which includes the code and random names. Sets are rebuilt in a fixed
    order, also inside lists, tuples and dicts, because a set's order depends on how it was built, and so on how the
    input was split.

    Raises:
        SerializationError: see :func:`dumps`.
    """
    out = io.BytesIO()
    try:
        _NamingPickler(out, 5).dump(_with_canonical_sets(value))
    except Exception:
        return dumps(value)
    return out.getvalue()


def _with_canonical_sets(value: Any, ancestors: tuple[Any, ...] = ()) -> Any:
    """Returns an equal value whose sets were filled in a fixed order; the value itself if it has no sets."""
    kind = type(value)
    if kind not in (set, frozenset, tuple, list, dict):
        return value
    # A value that contains itself stays as it is.
    if len(ancestors) == CANONICAL_DEPTH_MAX or any(value is ancestor for ancestor in ancestors):
        return value
    ancestors = (*ancestors, value)
    if kind is dict:
        parts = {key: _with_canonical_sets(part, ancestors) for key, part in value.items()}
        return parts if any(parts[key] is not part for key, part in value.items()) else value
    if kind in (set, frozenset):
        return kind(sorted((_with_canonical_sets(part, ancestors) for part in value), key=dump_by_name))
    items = [_with_canonical_sets(part, ancestors) for part in value]
    return kind(items) if any(new is not old for new, old in zip(items, value, strict=True)) else value


class _NamingPickler(pickle.Pickler):
    """Pickles classes and functions as calls of ``find_named()``, even if this process cannot import them."""

    def reducer_override(self, value: Any) -> Any:
        if not isinstance(value, type | types.FunctionType) or value is find_named:
            return NotImplemented
        if value.__module__.partition(".")[0] in sys.stdlib_module_names:
            return NotImplemented
        if "<" in value.__qualname__:
            raise pickle.PicklingError(
                f"cannot pickle {value.__qualname__} by name: it is a lambda or is defined inside a function"
            )
        return find_named, (value.__module__, value.__qualname__)
