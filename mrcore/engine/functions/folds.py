"""Aggregates that reduce all elements of a dataset to a single value."""

from __future__ import annotations

import functools
import itertools
import math
from typing import Any

from mrcore.engine.aggregates import Several
from mrcore.engine.aggregates.moments import Std, Var, scaled_covariance
from mrcore.engine.operators.user_functions import UserObject

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.engine.aggregates.moments import State


class Fold(Several):
    """Calls ``functools.reduce`` with a function of two elements, or ``min`` or ``max`` with a key function."""

    def __init__(self, method: str, function: Callable[..., Any]) -> None:
        self.method = method
        self.function = function

    def fold(self, elements: Iterable[Any], /) -> list[Any]:
        """Returns a list with the single result, or an empty list if there are no elements."""
        rest = iter(elements)
        return [self.result(itertools.chain([first], rest)) for first in itertools.islice(rest, 1)]

    __call__ = fold  # so that it can be passed to map_partitions()

    def result(self, elements: Iterable[Any], /) -> Any:
        """Reduces the elements, of which there must be at least one, to a single value."""
        if self.method == "reduce":
            return functools.reduce(self.function, elements)
        return (min if self.method == "min" else max)(elements, key=self.function)

    def __repr__(self) -> str:
        return f"{self.method}({'' if self.method == 'reduce' else 'key='}{UserObject(self.function)})"


class PopulationVar(Var):
    """The variance with the divisor n."""

    def finish(self, state: State, /) -> float | None:
        """Returns the population variance (in the subclass, its square root), or None if there are no values."""
        count, denominator, sums, (squares,), is_finite = state
        if not count:
            return None
        return (
            self._rounded(scaled_covariance(count, sums, squares), (count * denominator) ** 2)
            if is_finite
            else math.nan
        )


class PopulationStd(PopulationVar, Std):
    """The population standard deviation: the square root of :class:`PopulationVar`."""
