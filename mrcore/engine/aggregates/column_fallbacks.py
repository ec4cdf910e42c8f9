"""Python aggregates that treat a column as the kernels do, where the public classes differ: in decimals and NaN."""

from __future__ import annotations

import heapq
from decimal import Context, Decimal, localcontext
from typing import Any

from mrcore.engine.aggregates import Max, Mean, Min, Several, Sum
from mrcore.engine.aggregates.value_aggregates import plain, rank

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.engine.aggregates.list_aggregates import TopK


class Total(Several):
    """The sum or mean of a column, whose values may be decimals. These are stored as their sum and their number.

    Args:
        numbers: does it for ints and floats.
    """

    def __init__(self, numbers: Sum | Mean) -> None:
        self._numbers = numbers

    def fold(self, values: Iterable[Any]) -> Iterable[Any]:
        """Returns the state of some values."""
        held = list(values)
        return [(_sum(held), len(held))] if type(held[0]) is Decimal else self._numbers.fold(held)

    def merge(self, state: list[Any], later: list[Any], /) -> list[Any]:
        """Returns the state of the values of both."""
        held = [*state, *later]
        if held and type(held[0]) is tuple:
            return [(_sum([one for one, _ in held]), sum(count for _, count in held))]
        return list(self._numbers.fold(held)) if held else held

    def result(self, states: Iterable[Any]) -> Any:
        """Returns the sum of decimals as a decimal, and their mean as the nearest float."""
        held = list(states)
        if type(held[0]) is not tuple:
            return self._numbers.result(held)
        total = _sum([one for one, _ in held])
        if isinstance(self._numbers, Sum):
            return total
        numerator, denominator = total.as_integer_ratio()
        return numerator / (denominator * sum(count for _, count in held))


def _sum(values: list[Decimal]) -> Decimal:
    with localcontext(Context(prec=60)):  # more digits than such a sum can have
        return sum(values[1:], values[0])


class Extreme(Several):
    """The least or the largest value of a column; NaN is above all others, as native code has it."""

    def __init__(self, extreme: Min | Max) -> None:
        self._choose: Callable[..., Any] = min if isinstance(extreme, Min) else max

    def fold(self, values: Iterable[Any]) -> list[Any]:
        """Returns one value."""
        return [self._choose(values, key=rank)]

    def merge(self, state: list[Any], later: list[Any], /) -> list[Any]:
        """Returns the value of both."""
        return self.fold([*state, *later])

    def result(self, states: Iterable[Any]) -> Any:
        """Returns the value of all states."""
        return plain(self.fold(states)[0])


class Largest(Several):
    """The largest values of a column; NaN is above all others."""

    def __init__(self, top: TopK) -> None:
        self._limit = top.k

    def fold(self, values: Iterable[Any]) -> list[Any]:
        """Returns them, largest first."""
        return [plain(value) for value in heapq.nlargest(self._limit, values, rank)]

    def merge(self, state: list[Any], later: list[Any], /) -> list[Any]:
        """Returns the largest values of both."""
        return self.fold([*state, *later])

    result = fold
