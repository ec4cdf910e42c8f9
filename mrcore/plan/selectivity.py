"""Estimates the fraction of rows for which a condition is true.

Values are assumed to be uniform within the bounds of their column, and columns to be independent. Without bounds, the
defaults come from Selinger et al., "Access Path Selection in a Relational Database Management System", SIGMOD 1979,
table 1.
"""

from __future__ import annotations

import math

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import IS_IN, Call, Col, Lit, entries_of, fold

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.table_statistics import Bounds

EQUAL = 0.1
LESS = 1 / 3
UNKNOWN = 0.5
EQUAL_MIN = 0.001  # a wide range may hold few values, as with dates written as 20260131
_WHOLE = (0.0, 1.0)


class _Selectivity(NamedTuple):
    """The estimated fraction of rows that satisfy a condition.

    Attributes:
        intervals: for each column that is compared with constants, the matching part of its range, scaled to 0..1.
            These are tracked separately because the two bounds of ``between`` are not independent.
        rest: the fraction of rows that satisfy the other terms.
    """

    rest: float
    intervals: dict[str, tuple[float, float]]

    @property
    def fraction(self) -> float:
        return self.rest * math.prod(max(0.0, stop - start) for start, stop in self.intervals.values())


def selectivity(condition: Expression, bounds_of: Callable[[str], Bounds | None] = lambda name: None) -> float:
    """Returns the estimated fraction of rows that satisfy a typed condition, given the bounds of columns by name."""

    def of_leaf(leaf: Col | Lit) -> _Selectivity:
        return _Selectivity(UNKNOWN if isinstance(leaf, Col) else float(bool(leaf.value)), {})

    def of_call(call: Call, arguments: list[_Selectivity]) -> _Selectivity:
        if call.operation == "and":
            return _both(*arguments)
        if call.operation == "not":
            return _opposite(arguments[0])
        if call.operation == "or":
            first, second = [argument.fraction for argument in arguments]
            return _Selectivity(first + second - first * second, {})
        if call.operation == "less":
            return _less(call.arguments, bounds_of)
        if call.operation == IS_IN:
            return _Selectivity(1 - (1 - _equal(call.arguments, bounds_of)) ** len(entries_of(call.arguments[1])), {})
        if call.operation == "equal":
            return _Selectivity(_equal(call.arguments, bounds_of), {})
        return _Selectivity(UNKNOWN if call.operation == "choose" else EQUAL, {})

    return fold(condition, of_leaf, of_call).fraction


def _both(first: _Selectivity, second: _Selectivity) -> _Selectivity:
    """Returns the selectivity of ``first AND second``."""
    intervals = dict(first.intervals)
    for name, (start, stop) in second.intervals.items():
        other_start, other_stop = intervals.get(name, _WHOLE)
        intervals[name] = max(start, other_start), min(stop, other_stop)
    return _Selectivity(first.rest * second.rest, intervals)


def _opposite(share: _Selectivity) -> _Selectivity:
    """Returns the selectivity of the negated condition."""
    if share.rest == 1 and len(share.intervals) == 1:
        ((name, (start, stop)),) = share.intervals.items()
        if start == 0 or stop == 1:
            return _Selectivity(1.0, {name: (stop, 1.0) if start == 0 else (0.0, start)})
    return _Selectivity(1 - share.fraction, {})


def _less(operands: Sequence[Expression], bounds_of: Callable[[str], Bounds | None]) -> _Selectivity:
    """Returns the selectivity of a ``<`` comparison."""
    is_upper_limit = isinstance(operands[0], Col)
    column, limit = operands if is_upper_limit else operands[::-1]
    if not isinstance(column, Col) or not isinstance(limit, Lit) or type(limit.value) is not int:
        return _Selectivity(LESS, {})
    if (bounds := bounds_of(column.name)) is None:
        return _Selectivity(LESS, {})
    minimum, maximum = bounds
    values_below = limit.value - minimum + (not is_upper_limit)
    position = min(1.0, max(0.0, values_below / (maximum - minimum + 1)))
    return _Selectivity(1.0, {column.name: (0.0, position) if is_upper_limit else (position, 1.0)})


def _equal(operands: Sequence[Expression], bounds_of: Callable[[str], Bounds | None]) -> float:
    """Returns the selectivity of an equality comparison."""
    columns = [operand for operand in operands if not isinstance(operand, Lit)]
    bounds = bounds_of(columns[0].name) if len(columns) == 1 and isinstance(columns[0], Col) else None
    return EQUAL if bounds is None else max(EQUAL_MIN, 1 / (bounds[1] - bounds[0] + 1))
