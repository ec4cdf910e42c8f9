"""Tells from its code whether a function may write to the row that it gets.

It is a guess, which only chooses between two ways to run a stream. The slower one takes values of any type, and the
faster one refuses a value that has changed its type.
"""

from __future__ import annotations

import contextlib
import dis
import functools
from types import CodeType, FunctionType, MethodType

_WRITERS = frozenset(("update", "setdefault", "setitem", "__setitem__"))
_FUNCTIONS_MAX = 100


def may_write(function: object) -> bool:
    """Whether a function assigns to an item of anything, or names a function that does."""
    left = [function]
    seen = list[object]()
    while left and len(seen) < _FUNCTIONS_MAX:
        one = left.pop()
        if isinstance(one, functools.partial | MethodType):
            left.append(one.func if isinstance(one, functools.partial) else one.__func__)
        elif not isinstance(one, FunctionType):
            left += [call for call in [vars(type(one)).get("__call__")] if isinstance(call, FunctionType)]
        elif one not in seen:
            seen.append(one)
            codes = _codes_in(one.__code__)
            if any(map(_writes, codes)):
                return True
            named = [one.__globals__.get(name) for code in codes for name in code.co_names]
            for cell in one.__closure__ or ():
                with contextlib.suppress(ValueError):  # it is empty
                    named.append(cell.cell_contents)
            left += [other for other in named if isinstance(other, FunctionType)]
    return False


def _codes_in(code: CodeType) -> list[CodeType]:
    return [code, *[one for inner in code.co_consts if isinstance(inner, CodeType) for one in _codes_in(inner)]]


def _writes(code: CodeType) -> bool:
    stores = (one.opname == "STORE_SUBSCR" or one.argrepr == "|=" for one in dis.get_instructions(code))
    return not _WRITERS.isdisjoint(code.co_names) or any(stores)
