"""Rewrites a comparison of ints or decimals with a float literal, so that the column need not be converted.

Rounding to the nearest float is monotonic. The numbers that round to less than the literal are therefore exactly those
below some bound, which is found once by binary search.
"""

from __future__ import annotations

import functools

from mrcore.engine.expr.expressions import Call, Expression, Lit
from mrcore.kernels.values.value import DECIMALS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_INT64_END = 1 << 63  # exclusive limit of the int64 in which ints and decimals are stored


def compared_exactly(
    operation: str, arguments: Sequence[Expression], argument_types: Sequence[str]
) -> Expression | None:
    """Returns an equivalent comparison with an int or decimal in place of the float literal, or None if impossible.

    Args:
        operation: ``less`` or ``equal``.
        argument_types: the types of the two arguments.
    """
    exact_indices = [index for index, kind in enumerate(argument_types) if kind != "float"]
    float_indices = [index for index, kind in enumerate(argument_types) if kind == "float"]
    if len(exact_indices) != 1 or argument_types[exact_indices[0]] not in ("int", *DECIMALS):
        return None
    literal = arguments[float_indices[0]]
    kind = argument_types[exact_indices[0]]
    if not isinstance(literal, Lit) or not isinstance(literal.value, float) or literal.value != literal.value:
        return None
    first_not_less, first_greater = _range_of(literal.value, kind)
    bound = first_greater - 1 if operation == "less" and exact_indices == [1] else first_not_less
    # The bound must fit in int64, and for equality exactly one number must round to the literal.
    if not -_INT64_END < bound < _INT64_END - 1 or (operation == "equal" and first_greater != first_not_less + 1):
        return None
    new_arguments = list(arguments)
    new_arguments[float_indices[0]] = Lit(bound) if kind == "int" else Lit(bound, kind)
    return Call(operation, tuple(new_arguments))


@functools.cache
def _range_of(value: float, kind: str) -> tuple[int, int]:
    """Returns the half-open range of ints, or of unscaled decimals, that round to the float ``value``."""

    def float_of(units: int) -> float:
        return float(units if kind == "int" else f"{units}e-{DECIMALS.index(kind)}")

    return _bisect_int64(lambda units: float_of(units) >= value), _bisect_int64(lambda units: float_of(units) > value)


def _bisect_int64(is_reached: Callable[[int], bool]) -> int:
    """Returns the smallest int64 that satisfies a monotonic predicate, or 2**63 if none does."""
    low = -_INT64_END
    high = _INT64_END
    while low < high:
        middle = (low + high) // 2
        if is_reached(middle):
            high = middle
        else:
            low = middle + 1
    return low
