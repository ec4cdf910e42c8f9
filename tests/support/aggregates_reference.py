"""What aggregates of a column are: plain Python over a list of its values, as slow and as exact as can be."""

from __future__ import annotations

import decimal
import math
from fractions import Fraction
from typing import Any

from rows_reference import nearest


def aggregated(function: str, values: list[Any], argument: Any = None) -> Any:
    """What an aggregate gives for the values of a group; of ``corr`` these are pairs. Nulls are left out."""
    if function == "corr":
        return correlation([pair for pair in values if None not in pair])
    values = [value for value in values if value is not None]
    ordered = sorted(values, key=_order)
    if function in ("var", "std"):
        return variance(values, root=function == "std")
    if function == "distinct":
        return len({_order(value) for value in values})
    if function == "top":
        return [_plain(value) for value in ordered[::-1][:argument]]
    if function == "collect":
        return values
    if not values:
        return None
    if function == "quantile":  # the first one that has so many values at it or before it
        at = Fraction(str(argument))
        return next(_plain(value) for many, value in enumerate(ordered, 1) if Fraction(many, len(values)) >= at)
    place = Fraction(str(0.5 if function == "median" else argument)) * (len(values) - 1)
    before = ordered[math.floor(place)]
    part = place % 1
    behind = ordered[math.ceil(place)]
    if any(isinstance(one, float) and one - one != 0 for one in (before, behind)):
        return float(before + behind) if part else float(before)
    return nearest(Fraction(before) + (Fraction(behind) - Fraction(before)) * part)


def variance(values: list[float], *, root: bool = False) -> float | None:
    """The variance of a sample, or its root."""
    if len(values) < 2 or any(value - value != 0 for value in values):
        return None if len(values) < 2 else math.nan
    exact = [Fraction(value) for value in values]
    mean = _total(exact) / len(exact)
    found = _total([(value - mean) ** 2 for value in exact]) / (len(exact) - 1)
    return _root(found) if root else nearest(found)


def correlation(pairs: list[tuple[float, float]]) -> float | None:
    """Pearson's correlation."""
    if len(pairs) < 2 or any(value - value != 0 for pair in pairs for value in pair):
        return None if len(pairs) < 2 else math.nan
    x, y = ([Fraction(pair[side]) for pair in pairs] for side in (0, 1))
    if len(set(x)) < 2 or len(set(y)) < 2:
        return None
    a = _total(x) / len(x)
    b = _total(y) / len(y)
    together = _total([(p - a) * (q - b) for p, q in zip(x, y, strict=True)])
    both = _total([(p - a) ** 2 for p in x]) * _total([(q - b) ** 2 for q in y])
    return _root(together**2 / both) * (-1 if together < 0 else 1)


def _total(numbers: list[Fraction]) -> Fraction:
    return sum(numbers, Fraction(0))


def _root(number: Fraction) -> float:
    """The float nearest to a square root, by way of so many digits that the second rounding changes nothing."""
    with decimal.localcontext(prec=1500, Emax=decimal.MAX_EMAX, Emin=decimal.MIN_EMIN):
        return float((decimal.Decimal(number.numerator) / number.denominator).sqrt())


def _order(value: Any) -> tuple[bool, Any]:
    """NaN is the largest value, and equals itself."""
    return (True, 0) if value != value else (False, value)


def _plain(value: Any) -> Any:
    return 0.0 if isinstance(value, float) and value == 0 else value
