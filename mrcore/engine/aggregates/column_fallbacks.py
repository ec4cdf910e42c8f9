"""Python aggregates that match the kernels' handling of decimals and NaN, where the public classes differ."""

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
    """The sum or mean of a column that may contain decimals, whose state is then a (sum, count) pair.

    Args:
        numbers: the aggregate to use for ints and floats.
    """

    def __init__(self, numbers: Sum | Mean) -> None:
        self._numbers = numbers

    def fold(self, values: Iterable[Any]) -> Iterable[Any]:
        """Returns the aggregate state of a non-empty sequence of values."""
        items = list(values)
        return [(_sum(items), len(items))] if type(items[0]) is Decimal else self._numbers.fold(items)

    def merge(self, state: list[Any], later: list[Any], /) -> list[Any]:
        """Merges two aggregate states, and returns the result."""
        partials = [*state, *later]
        if partials and type(partials[0]) is tuple:
            return [(_sum([subtotal for subtotal, _ in partials]), sum(count for _, count in partials))]
        return list(self._numbers.fold(partials)) if partials else partials

    def result(self, states: Iterable[Any]) -> Any:
        """Returns the final value. For decimals, the sum is a decimal and the mean is the nearest float."""
        partials = list(states)
        if type(partials[0]) is not tuple:
            return self._numbers.result(partials)
        total = _sum([subtotal for subtotal, _ in partials])
        if isinstance(self._numbers, Sum):
            return total
        numerator, denominator = total.as_integer_ratio()
        return numerator / (denominator * sum(count for _, count in partials))


def _sum(values: list[Decimal]) -> Decimal:
    with localcontext(Context(prec=60)):  # more digits than such a sum can have
        return sum(values[1:], values[0])


class Extreme(Several):
    """The minimum or maximum of a column. As in native code, NaN is greater than every other value."""

    def __init__(self, extreme: Min | Max) -> None:
        self._choose: Callable[..., Any] = min if isinstance(extreme, Min) else max

    def fold(self, values: Iterable[Any]) -> list[Any]:
        """Returns a list that contains only the minimum or maximum of the values."""
        return [self._choose(values, key=rank)]

    def merge(self, state: list[Any], later: list[Any], /) -> list[Any]:
        """Returns the state with the minimum or maximum of both states."""
        return self.fold([*state, *later])

    def result(self, states: Iterable[Any]) -> Any:
        """Returns the minimum or maximum over all states."""
        return plain(self.fold(states)[0])


class Largest(Several):
    """The ``k`` largest values of a column. NaN is greater than every other value."""

    def __init__(self, top: TopK) -> None:
        self._limit = top.k

    def fold(self, values: Iterable[Any]) -> list[Any]:
        """Returns the ``k`` largest values, largest first."""
        return [plain(value) for value in heapq.nlargest(self._limit, values, rank)]

    def merge(self, state: list[Any], later: list[Any], /) -> list[Any]:
        """Returns the ``k`` largest values of both states."""
        return self.fold([*state, *later])

    result = fold
