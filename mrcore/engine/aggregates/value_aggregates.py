"""Aggregates of all values of a key: quantiles, and how many different values there are.

In rows of files, native code sorts the values of each group on disk. Here, functions hold those of a key in memory.
"""

from __future__ import annotations

import bisect
import itertools
import math
from typing import Any

from xxhash import xxh3_64_intdigest

from mrcore.engine.aggregates import Several
from mrcore.engine.aggregates.delegation import ColumnAggregate
from mrcore.engine.aggregates.list_aggregates import refuse_nan
from mrcore.engine.aggregates.moments import nearest
from mrcore.errors import UsageError
from mrcore.kernels.python.chain import YieldError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable
    from fractions import Fraction

QUANTILE_DIGITS = 18
_MASK = (1 << 64) - 1


def fraction_of(quantile: float | str) -> Fraction:
    """Returns a quantile as the fraction that its decimal digits say, of which 18 behind the point count."""
    from fractions import Fraction

    whole = 10**QUANTILE_DIGITS
    return Fraction(round(Fraction(str(quantile)) * whole), whole)


def rank(value: Any) -> tuple[bool, Any]:
    """Returns what compares as the value does in a column: NaN equals itself, and is larger than all others."""
    if isinstance(value, tuple | list):
        from mrcore.kernels.python.fold import holds_nan

        if holds_nan(value):
            refuse_nan("a comparison")
    return (value != value, value)


def plain(value: Any) -> Any:
    """Returns the value, but 0.0 for -0.0, because equal values are one."""
    return value + 0.0 if type(value) is float else value


class Quantile(Several, ColumnAggregate):
    """A quantile: the first value, in sorted order, at or below which a given fraction of the values lie.

    With ``interpolate``, the result is linearly interpolated between the two nearest values and rounded once. The
    interpolated 0.5 quantile is the median.

    Args:
        column: the column to aggregate; omit it for the values of pairs.
        quantile: from 0 (the minimum) to 1 (the maximum).
        approx: estimate the quantile of numbers, as a float with a relative error of at most 1/128. Each key then keeps
            only a histogram: values are rounded to seven significant bits and counted, as in DDSketch (Masson, Rim and
            Lee, VLDB 2019), so the relative error is the same at every quantile. Ints up to 128 and numbers beyond
            1e290 are exact.
        nearest: instead of interpolating between two numbers, take the nearer one as a float; of equals, the larger.

    Raises:
        UsageError: ``quantile`` is out of range, or both ``approx`` and ``interpolate`` are set.

    Example:
        >>> rows = mr.from_dict({"ms": [10, 20, 30, 40]})
        >>> rows.agg(p75=mr.quantile("ms", 0.75), linear=mr.quantile("ms", 0.75, interpolate=True)).collect()
        [{'p75': 30, 'linear': 32.5}]
    """

    column: str | None = None
    quantile: float  # type: ignore[assignment]  # stored pickles have this name, which hides Expr.quantile
    nearest = False

    def __init__(
        self,
        column: Any = None,
        quantile: float | None = None,
        *,
        interpolate: bool = False,
        approx: bool = False,
        nearest: bool = False,
    ) -> None:
        if quantile is None and not isinstance(column, str):
            quantile = column
            column = None
        if isinstance(quantile, bool) or not isinstance(quantile, int | float) or not 0 <= quantile <= 1:
            raise UsageError(f"Quantile at {quantile!r}: write a number from 0 to 1, such as 0.95")
        if interpolate and approx:
            raise UsageError("Quantile(interpolate=True, approx=True): an estimate cannot be interpolated: remove one")
        if nearest and (interpolate or approx):
            raise UsageError("Quantile(nearest=True) cannot be combined with interpolate or approx: remove one")
        if nearest:  # other objects pickle as they always did, by which a stream knows its steps
            self.nearest = True
        self.column = column
        self.quantile = quantile
        self.interpolate = interpolate
        self.approx = approx

    def fold(self, values: Iterable[Any], /) -> list[Any]:
        """Returns all values, or each bucket with the number of its values."""
        return _counted((bucket_of(value), 1) for value in values) if self.approx else list(values)

    def merge(self, state: list[Any], later: list[Any], /) -> list[Any]:
        """Returns the state of both."""
        return _counted([*state, *later]) if self.approx else [*state, *later]

    def result(self, stored: Iterable[Any], /) -> Any:
        """Returns the result of all stored values; None if there is none."""
        part = fraction_of(self.quantile)
        if self.approx:
            return _value_at(part, _counted(stored))
        values = sorted(stored, key=rank)
        if not values:
            return None
        if self.nearest:
            return float(values[(2 * part * (len(values) - 1) + 1) // 2])
        if not self.interpolate:
            return plain(values[max(0, math.ceil(part * len(values)) - 1)])
        place = part * (len(values) - 1)
        before = math.floor(place)
        return between(values[before], values[min(before + 1, len(values) - 1)], place - before)

    def __repr__(self) -> str:
        column = "" if self.column is None else f"{self.column!r}, "
        how = (
            (", interpolate=True" if self.interpolate else "")
            + (", approx=True" if self.approx else "")
            + (", nearest=True" if self.nearest else "")
        )
        return f"mr.Quantile({column}{self.quantile}{how})"


def between(a: Any, b: Any, part: Fraction) -> float:
    """Returns the float nearest to ``a + (b - a) * part``.

    If one of them is no finite number, it is their sum, in which an infinity outweighs any number.
    """
    if not part:
        b = a
    if a - a != 0 or b - b != 0:
        return float(a) + float(b) if part else float(a)
    from fractions import Fraction

    exact = Fraction(a) * (1 - part) + Fraction(b) * part
    return nearest(exact.numerator, exact.denominator)


# ---- buckets of numbers, in which an approximate quantile counts values ----

BUCKET_FACTOR = float((1 << 46) + 1)  # leaves 53 - 46 = 7 binary digits of a float
BUCKETS_END = 1e290  # the factor would make infinities of numbers that are much larger


def bucket_of(value: Any) -> float:
    """Returns the number that stands for a value: the nearest one with 7 binary digits.

    So it differs from the value by at most 1/128 of it. The numbers from 1 to 2 have 64 buckets, and so have those from
    2 to 4. As in DDSketch (Masson, Rim, Lee, VLDB 2019, section 2), the values alone decide the buckets and their
    counts, whichever came first or were counted together. Here a bucket is found without a logarithm, whose last digit
    differs between machines: by Veltkamp's way to split a float (Dekker 1971). Rounding keeps the order of values, so
    the quantile of the buckets is the bucket of the quantile.

    Zeros, infinities, NaN, and numbers beyond 1e290 on both sides stand for themselves.

    Raises:
        YieldError: it is no number.
    """
    if not hasattr(value, "as_integer_ratio"):
        raise YieldError(f"Quantile(approx=True) needs numbers, got {type(value).__name__}")
    try:
        number = float(value)
    except OverflowError:
        number = math.inf if value > 0 else -math.inf
    if not abs(number) < BUCKETS_END:
        return number
    larger = number * BUCKET_FACTOR
    return larger - (larger - number) + 0.0  # there is one zero


def _counted(buckets: Iterable[tuple[float, int]]) -> list[tuple[float, int]]:
    """Returns each bucket once with the sum of its counts, in their order."""
    counts: dict[float, int] = {}
    for bucket, count in buckets:
        one = bucket if bucket == bucket else math.nan  # the one object that a dict finds again
        counts[one] = counts.get(one, 0) + count
    return [(bucket, counts[bucket]) for bucket in sorted(counts, key=rank)]


def _value_at(part: Fraction, buckets: list[tuple[float, int]]) -> float | None:
    """Returns the first bucket with a given part of all values in it or before it; None if there are no values."""
    ends = list(itertools.accumulate([count for _, count in buckets]))
    return buckets[bisect.bisect_left(ends, part * ends[-1])][0] if buckets else None


class Distinct(Several, ColumnAggregate):
    """The number of distinct values. NaN equals itself.

    Args:
        column: the column to aggregate; omit it for the values of pairs.
        approx: estimate the number with a HyperLogLog, whose standard error is 0.81 %. A key then keeps at most 16 KiB.
            Equal numbers of different types may be counted separately.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales.group_by("country").agg(years=mr.distinct("year")).collect()
        [{'country': 'DE', 'years': 2}, {'country': 'FR', 'years': 1}]
    """

    def __init__(self, column: str | None = None, *, approx: bool = False) -> None:
        self.column = column
        self.approx = approx

    def fold(self, values: Iterable[Any], /) -> list[Any]:
        """Returns each value once, or the registers of a sketch."""
        if self.approx:
            return [_packed(_ranks_of(values))]
        return list(dict.fromkeys([value if value == value else math.nan for value in values]))

    def merge(self, state: list[Any], later: list[Any], /) -> list[Any]:
        """Returns the state of both."""
        if self.approx:
            return [_packed(_merged([*state, *later]))] if state or later else []
        return self.fold([*state, *later])

    def result(self, stored: Iterable[Any], /) -> int:
        """Returns the number."""
        return _estimate(_merged(stored)) if self.approx else len(self.fold(stored))

    def __repr__(self) -> str:
        arguments = [] if self.column is None else [repr(self.column)]
        return f"mr.Distinct({', '.join(arguments + (['approx=True'] if self.approx else []))})"


# ---- the sketch of csrc/aggregates/mr_hyperloglog.h, of which a key keeps only the registers that are not 0 ----


def _ranks_of(values: Iterable[Any]) -> dict[int, int]:
    """Returns the largest rank of each register. Values of columns have the same bytes as in native code."""
    from mrcore.engine.text.sketch import PRECISION
    from mrcore.engine.value_pickles import dumps
    from mrcore.kernels.python.codec import encode_values
    from mrcore.kernels.values.columns import encode_key

    ranks: dict[int, int] = {}
    for value in values:
        try:
            data = encode_key([value])
        except (TypeError, OverflowError, ValueError):
            data = encode_values([value], dumps)
        digest = xxh3_64_intdigest(data)
        place = digest >> 64 - PRECISION
        found = 65 - (digest << PRECISION & _MASK | 1 << PRECISION - 1).bit_length()
        if found > ranks.get(place, 0):
            ranks[place] = found
    return ranks


def _packed(ranks: dict[int, int]) -> bytes:
    return b"".join([place.to_bytes(2, "big") + bytes((ranks[place],)) for place in sorted(ranks)])


def _merged(stored: Iterable[bytes]) -> dict[int, int]:
    ranks: dict[int, int] = {}
    for state in stored:
        for at in range(0, len(state), 3):
            place = int.from_bytes(state[at : at + 2], "big")
            ranks[place] = max(ranks.get(place, 0), state[at + 2])
    return ranks


def _estimate(ranks: dict[int, int]) -> int:
    from mrcore.engine.text.sketch import PRECISION
    from mrcore.kernels.aggregates.hyperloglog import HyperLogLog

    registers = bytearray(1 << PRECISION)
    sketch = HyperLogLog(PRECISION)
    for place, found in ranks.items():
        registers[place] = found
    sketch.merge(bytes(registers))
    return round(sketch.estimate())
