"""Compares ints and decimals with a float that is written in an expression, without making floats of them.

The nearest float of a larger number is never smaller. So the numbers whose floats are less than a given one are those
below a certain number, which is found once.
"""

from __future__ import annotations

import functools

from mrcore.engine.expr.expressions import Call, Expression, Lit
from mrcore.kernels.values.value import DECIMALS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_END = 1 << 63  # of the units, as which decimals and ints are kept


def compared_exactly(operation: str, arguments: Sequence[Expression], given: Sequence[str]) -> Expression | None:
    """Returns a comparison of a number with a float in which both are ints or decimals; None: there is none.

    Args:
        operation: ``less`` or ``equal``.
        given: types of the two arguments.
    """
    numbers = [index for index, kind in enumerate(given) if kind != "float"]
    floats = [index for index, kind in enumerate(given) if kind == "float"]
    if len(numbers) != 1 or given[numbers[0]] not in ("int", *DECIMALS):
        return None
    literal = arguments[floats[0]]
    kind = given[numbers[0]]
    if not isinstance(literal, Lit) or not isinstance(literal.value, float) or literal.value != literal.value:
        return None
    least, above = _range_of(literal.value, kind)
    bound = above - 1 if operation == "less" and numbers == [1] else least
    if not -_END < bound < _END - 1 or (operation == "equal" and above != least + 1):
        return None
    made = list(arguments)
    made[floats[0]] = Lit(bound) if kind == "int" else Lit(bound, kind)
    return Call(operation, tuple(made))


@functools.cache
def _range_of(value: float, kind: str) -> tuple[int, int]:
    """Returns the first number whose float is not less than a value, and the first whose float is larger."""

    def float_of(units: int) -> float:
        return float(units if kind == "int" else f"{units}e-{DECIMALS.index(kind)}")

    return _first(lambda units: float_of(units) >= value), _first(lambda units: float_of(units) > value)


def _first(is_reached: Callable[[int], bool]) -> int:
    """Returns the first int64 for which a condition is true that stays true from there on; else one more than all."""
    low = -_END
    high = _END
    while low < high:
        middle = (low + high) // 2
        if is_reached(middle):
            high = middle
        else:
            low = middle + 1
    return low
