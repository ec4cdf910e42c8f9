"""Pickles the values that have no native encoding, for shuffles, spills and the state of streams."""

from __future__ import annotations

import contextlib
import io
import pickle
from typing import Any

from mrcore.engine.flag_pickles import repair_flag_pickles
from mrcore.engine.running_code import RUNNING, CopyUnpickler

repair_flag_pickles()  # here, because every process that pickles users' values imports this module first


def dumps(value: object) -> bytes:
    """Returns the pickle of a value that a user's function made.

    Raises:
        SerializationError: a part cannot be pickled; the error names it.
    """
    try:
        return pickle.dumps(value, 5)
    except Exception:  # a lambda, or a class that a function defined
        from mrcore.engine.udf.by_value import dump_state
        from mrcore.engine.udf.pickling import dump_with_code

        if RUNNING.code is not None:
            with contextlib.suppress(Exception):  # the next attempt names the part to blame
                return dump_state(value, RUNNING.code)
        return dump_with_code(value, f"a value of type {type(value).__name__}")


def dumps_by_name(value: object) -> bytes:
    """Does what ``pickle.dumps`` does, with its errors, but knows the stored copies of classes in a replay."""
    try:
        return pickle.dumps(value, 5)
    except pickle.PicklingError:
        if not RUNNING.copies:
            raise
    return dumps(value)


def loads(data: bytes) -> Any:
    """Returns a pickle's value. Raises what its class raises, but no StopIteration: that would silently end a group."""
    try:
        return CopyUnpickler(io.BytesIO(data)).load() if RUNNING.copies else pickle.loads(data)
    except StopIteration as error:
        raise RuntimeError("a value raised StopIteration when it was loaded") from error
