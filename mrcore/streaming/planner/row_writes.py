"""Determines from its bytecode whether a function may modify the row that it receives.

This is a heuristic, which only chooses between two ways to run a stream. The slower accepts values of any type, and the
faster rejects a value whose type has changed.
"""

from __future__ import annotations

import dis
import functools
from types import CodeType, FunctionType, MethodType

from mrcore.engine.udf.function_parts import closure_of, with_nested_code

_WRITERS = frozenset(("update", "setdefault", "setitem", "__setitem__"))
_FUNCTIONS_MAX = 100


def may_write(function: object) -> bool:
    """Whether a function assigns to an item of any object, or refers to a function that does."""
    pending = [function]
    seen = list[object]()
    while pending and len(seen) < _FUNCTIONS_MAX:
        candidate = pending.pop()
        if isinstance(candidate, functools.partial | MethodType):
            pending.append(candidate.func if isinstance(candidate, functools.partial) else candidate.__func__)
        elif not isinstance(candidate, FunctionType):
            pending += [call for call in [vars(type(candidate)).get("__call__")] if isinstance(call, FunctionType)]
        elif candidate not in seen:
            seen.append(candidate)
            codes = with_nested_code(candidate.__code__)
            if any(map(_writes, codes)):
                return True
            referenced = [candidate.__globals__.get(name) for code in codes for name in code.co_names]
            referenced += closure_of(candidate).values()
            pending += [value for value in referenced if isinstance(value, FunctionType)]
    return False


def _writes(code: CodeType) -> bool:
    """Whether a code object assigns to an item, uses ``|=``, or names a method such as ``update``."""
    stores = (
        instruction.opname == "STORE_SUBSCR" or instruction.argrepr == "|="
        for instruction in dis.get_instructions(code)
    )
    return not _WRITERS.isdisjoint(code.co_names) or any(stores)
