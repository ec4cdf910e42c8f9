"""Warns about a user's generator that also returns a value, which iteration silently discards.

The check reads bytecode when the plan is built. It does not follow calls, so it misses a generator behind a decorator.
It also warns about a harmless ``return []`` if cleanup code follows that value, as in a ``with`` block.
"""

from __future__ import annotations

import dis
import functools
import inspect
import types

from mrcore.dataflow.arguments import warn

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

# These instructions leave loops and exception handlers, between a value and its return.
_BLOCK_EXITS = ("SWAP", "POP_TOP", "POP_ITER", "POP_EXCEPT")


def warn_of_lost_result(name: str, function: object) -> None:
    """Warns if ``function`` is a generator with a ``return`` of anything but None, ``()`` or ``[]``.

    Args:
        name: how the warning refers to the function.
    """
    code = _code_of(function)
    # A lambda has no return statement, but its code returns the value of its yield expression.
    if code is None or not code.co_flags & inspect.CO_GENERATOR or code.co_name == "<lambda>":
        return
    for line, value in _returns(code):
        if value not in _empty_values():
            warn(
                f"{name} yields, so the value that it returns in line {line} is lost: write yield, or yield from for "
                "several results, and then a bare return"
            )
            return


def _code_of(function: object) -> types.CodeType | None:
    """Returns the code that a call of a function, method, partial or callable object runs; None if it is native."""
    while isinstance(function, functools.partial | types.MethodType):
        function = function.func if isinstance(function, functools.partial) else function.__func__
    if not isinstance(function, types.FunctionType):
        function = inspect.getattr_static(type(function), "__call__", None)
    return function.__code__ if isinstance(function, types.FunctionType) else None


def _returns(code: types.CodeType) -> Iterator[tuple[int | None, str]]:
    """Yields the line of each return, and the instruction that computes its value, or "" if there are several."""
    jump_targets = dis.findlabels(code.co_code)  # type: ignore[arg-type]  # its stub lacks bytes
    value = ""
    for instruction in dis.get_instructions(code):
        if instruction.offset in jump_targets:
            value = ""
        if instruction.opname != "RETURN_VALUE" and instruction.opname not in _BLOCK_EXITS:
            # A constant is identified by its value, because its index differs between functions.
            value = f"{instruction.opname} {instruction.argrepr or instruction.arg}"
        if instruction.opname in ("RETURN_VALUE", "RETURN_CONST"):
            yield instruction.positions and instruction.positions.lineno, value


@functools.cache
def _empty_values() -> frozenset[str]:
    """Returns what :func:`_returns` gives for results without elements. It differs between versions of Python."""

    def example(choice: int) -> Iterator[None]:
        yield
        if choice == 1:
            return ()  # type: ignore[return-value]
        if choice == 2:
            return []  # type: ignore[return-value]
        return None

    return frozenset([value for _, value in _returns(example.__code__)])
