"""Pickles the values that have no native encoding, for shuffles, spills and output files."""

from __future__ import annotations

import io
import pickle
import sys
import types
from typing import Any

from mrcore.engine.python.flag_pickles import repair_flag_pickles
from mrcore.formats.typed_text import find_named

SETTLED_DEPTH = 20  # levels of nested containers whose sets are filled anew

repair_flag_pickles()  # here, because every process that pickles users' values imports this module first


def dumps(value: object) -> bytes:
    """Returns the pickle of a value that a user's function made.

    Raises:
        SerializationError: a part cannot be pickled; the error names it.
    """
    try:
        return pickle.dumps(value, 5)
    except Exception:  # a lambda, or a class that a function defined
        from mrcore.engine.udf.pickling import dump_with_code

        return dump_with_code(value, f"a value of type {type(value).__name__}")


def loads(data: bytes) -> Any:
    """Returns a pickle's value. Raises what its class raises, but no StopIteration: that would silently end a group."""
    try:
        return pickle.loads(data)
    except StopIteration as error:
        raise RuntimeError("a value raised StopIteration when it was loaded") from error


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
