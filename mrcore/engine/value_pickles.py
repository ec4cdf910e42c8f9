"""Pickles the values that have no native encoding, for shuffles and spills."""

from __future__ import annotations

import pickle
from typing import Any

from mrcore.engine.flag_pickles import repair_flag_pickles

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
