"""Recognizes functions that only add, such as ``lambda a, b: a + b``, so that the kernels can add ints in their place.

A function is compared with the templates below, instruction by instruction, ignoring the names of its variables. The
running interpreter has compiled both, so nothing here depends on the bytecode of one version of Python. A function that
is not recognized is simply called, as is every function under a debugger or a profiler.
"""

from __future__ import annotations

import builtins
import dis
import functools
import inspect
import operator
import types
from collections.abc import Callable
from typing import Any

from mrcore.engine.tracers import is_traced

_ADDITIONS = (
    "return a + b",
    "return b + a",
    "a += b\n return a",
    "total = a + b\n return total",
    "return sum([a, b])",
    "return sum((a, b))",
)
# Pairs of statements and the expression that holds the sum after them.
_TOTALS = (
    ("", "sum(values)"),
    ("", "sum(list(values))"),
    ("total = sum(values)", "total"),
    ("total = 0\n for value in values:\n  total += value", "total"),
    ("total = 0\n for value in values:\n  total = total + value", "total"),
)
_RESULTS = ("yield key, {}", "return key, {}", "return [(key, {})]")
_GROUP_SUMS = tuple([f"{before}\n {result.format(total)}" for result in _RESULTS for before, total in _TOTALS])

_CALL_FLAGS = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_VARARGS | inspect.CO_VARKEYWORDS
_BUILTINS: dict[str, object] = {"sum": sum, "list": list}


def is_addition(function: Callable[..., Any]) -> bool:
    """Whether ``function(a, b)`` returns the sum of two ints, and does nothing else."""
    if function is operator.add or function is operator.iadd or function is int.__add__:
        return True
    return _matches(function, "a, b", _ADDITIONS)


def is_group_sum(method: object) -> bool:
    """Whether a method ``combine`` or ``reduce`` yields its key with the sum of its values, and does nothing else."""
    return type(method) is types.MethodType and _matches(method.__func__, "self, key, values, ctx", _GROUP_SUMS)


def _matches(function: object, parameters: str, bodies: tuple[str, ...]) -> bool:
    """Whether a function has the same bytecode as one of the template bodies, and uses only the real builtins."""
    if not isinstance(function, types.FunctionType) or is_traced():
        return False
    for name in function.__code__.co_names:
        resolved = function.__globals__.get(name, getattr(builtins, name, None))
        if name not in _BUILTINS or resolved is not _BUILTINS[name]:
            return False
    shape = _shape(function.__code__)
    return any(shape == _template_shape(parameters, body) for body in bodies)


@functools.cache
def _template_shape(parameters: str, body: str) -> list[object]:
    module = compile(f"def template({parameters}):\n {body}", "<template>", "exec")
    return _shape(next(constant for constant in module.co_consts if isinstance(constant, types.CodeType)))


def _shape(code: types.CodeType) -> list[object]:
    """Returns a comparable form of a code object's signature and instructions, without local variable names."""
    shape: list[object] = [code.co_argcount, code.co_kwonlyargcount, code.co_flags & _CALL_FLAGS, code.co_names]
    for instruction in dis.get_instructions(code):
        # Compare by type and value: a docstring shifts the indices, and 0 must differ from 0.0.
        if instruction.opcode in dis.hasconst:
            shape.append((instruction.opcode, type(instruction.argval), instruction.argval))
        else:
            shape.append((instruction.opcode, instruction.arg))
    return shape
