"""Variance, deviation and correlation, computed in whole numbers and rounded once.

A float or decimal is a whole number divided by another, and numbers of a column have few such divisors. So their sums,
and those of their products, are kept as whole numbers, too. The results do not depend on order or grouping, and values
that are large and close to each other lose no digits.
"""

from __future__ import annotations

import itertools
import math
from operator import mul
from typing import Any

from mrcore.engine.aggregates import Folded
from mrcore.engine.aggregates.delegation import ColumnAggregate
from mrcore.errors import UsageError
from mrcore.kernels.python.chain import YieldError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    State = tuple[int, int, tuple[int, ...], tuple[int, ...], bool]

_AT_ONCE = 4096  # values that are held as ints
_ROOT_BITS = 128  # of a square root before it is rounded


def nearest(top: int, bottom: int) -> float:
    """Returns the float nearest to ``top / bottom``, which is an infinity beyond the largest float."""
    try:
        return top / bottom
    except OverflowError:
        return math.inf if top > 0 else -math.inf


def nearest_root(top: int, bottom: int) -> float:
    """Returns the float nearest to the square root of ``top / bottom``."""
    shift = max(0, _ROOT_BITS - (top.bit_length() - bottom.bit_length()) // 2)
    scaled = top << 2 * shift
    root = math.isqrt(scaled // bottom)
    # One more bit says whether there is a rest, because the root may lie halfway between two floats.
    return nearest(2 * root + (root * root * bottom != scaled), 1 << shift + 1)


class Moments(Folded, ColumnAggregate):
    """What the aggregates of this module have in common.

    The state of n values is n, a unit, their sums, the sums of their products, and whether all are finite. Sums are
    counted in ``unit``ths, and products in parts of its square.
    """

    _title = ""
    columns = 1  # numbers in a value
    column: str | None = None

    def zero(self) -> State:
        """Returns the state of no values."""
        return (0, 1, (0,) * self.columns, (0,) * (self.columns * (self.columns + 1) // 2), True)

    def add(self, state: State, value: Any, /) -> State:
        """Returns the state with one more value."""
        return self.merge(state, self._state_of([value]))

    def merge(self, state: State, later: State, /) -> State:
        """Returns the state of both."""
        unit = math.lcm(state[1], later[1])
        a = unit // state[1]
        b = unit // later[1]
        sums = tuple([x * a + y * b for x, y in zip(state[2], later[2], strict=True)])
        products = tuple([x * a * a + y * b * b for x, y in zip(state[3], later[3], strict=True)])
        return (state[0] + later[0], unit, sums, products, state[4] and later[4])

    def fold(self, values: Iterable[Any], /) -> list[State]:
        """Returns the state of all values."""
        state = self.zero()
        left = iter(values)
        while some := list(itertools.islice(left, _AT_ONCE)):
            state = self.merge(state, self._state_of(some))
        return [state]

    def _state_of(self, values: Sequence[Any]) -> State:
        columns = [values] if self.columns == 1 else list(zip(*values, strict=True))
        ratios = [[self._ratio(value) for value in column] for column in columns]
        unit = math.lcm(*dict.fromkeys([abs(bottom) for column in ratios for _, bottom in column]))
        whole = [[top * (unit // bottom) for top, bottom in column] for column in ratios]
        products = [sum(map(mul, a, b)) for a, b in itertools.combinations_with_replacement(whole, 2)]
        is_finite = all(bottom > 0 for column in ratios for _, bottom in column)
        return (len(values), unit, tuple(map(sum, whole)), tuple(products), is_finite)

    def _ratio(self, value: Any) -> tuple[int, int]:
        """Returns a number as the quotient of two whole ones; of an infinity or NaN the second one is -1."""
        try:
            ratio: tuple[int, int] = value.as_integer_ratio()
        except (OverflowError, ValueError):
            return (0, -1)
        except AttributeError:
            raise YieldError(f"{self._title} needs numbers, got {type(value).__name__}") from None
        return ratio

    def __repr__(self) -> str:
        return f"mr.{self._title}({'' if self.column is None else repr(self.column)})"


def spread(count: int, sums: Sequence[int], product: int) -> int:
    """Returns ``n Sxy - Sx Sy``, which is ``n**2`` times the covariance."""
    return count * product - sums[0] * sums[-1]


class Var(Moments):
    """The sample variance: squared distances from the mean, divided by n - 1. None for fewer than two values.

    The result is the float nearest to the exact one. With an infinity or NaN among the values, it is NaN.

    Example:
        >>> mr.from_dict({"x": [1, 3, 5]}).agg(variance=mr.var("x")).collect()
        [{'variance': 4.0}]
    """

    _title = "Var"

    def __init__(self, column: str | None = None) -> None:
        self.column = column

    def finish(self, state: State, /) -> float | None:
        """Returns the result."""
        count, unit, sums, (squares,), is_finite = state
        if count < 2:
            return None
        return self._rounded(spread(count, sums, squares), count * (count - 1) * unit**2) if is_finite else math.nan

    _rounded = staticmethod(nearest)


class Std(Var):
    """The sample standard deviation: the square root of :class:`Var`, also rounded once.

    Example:
        >>> mr.from_dict({"x": [1, 3, 5]}).agg(deviation=mr.std("x")).collect()
        [{'deviation': 2.0}]
    """

    _title = "Std"
    _rounded = staticmethod(nearest_root)


class Corr(Moments):
    """Pearson's correlation of two columns, or of values that are pairs of numbers.

    The result is the float nearest to the exact one, from -1 to 1. It is None if either side is constant, and NaN if
    there is an infinity or NaN. The only ``method`` is ``pearson``.

    Example:
        >>> mr.from_dict({"x": [1, 2, 3], "y": [10, 30, 20]}).agg(r=mr.corr("x", "y")).collect()
        [{'r': 0.5}]
    """

    _title = "Corr"
    columns = 2

    def __init__(self, column: str | None = None, other: str | None = None, *, method: str = "pearson") -> None:
        if method != "pearson":
            remedy = "for Spearman's, drop nulls and write mr.corr(mr.col('x').rank(), mr.col('y').rank())"
            raise UsageError(f"corr(method={method!r}): only 'pearson' is supported: {remedy}")
        if (column is None) != (other is None):
            raise UsageError(f"Corr needs two columns: write mr.corr({column or other!r}, 'another')")
        self.column = column
        self.other = other

    def finish(self, state: State, /) -> float | None:
        """Returns the result."""
        count, _, (x, y), (xx, xy, yy), is_finite = state
        if count >= 2 and not is_finite:
            return math.nan
        both = spread(count, (x,), xx) * spread(count, (y,), yy)
        if not both:
            return None
        together = spread(count, (x, y), xy)
        size = nearest_root(together * together, both)
        return -size if together < 0 else size

    def __repr__(self) -> str:
        return f"mr.Corr({'' if self.column is None else f'{self.column!r}, {self.other!r}'})"
