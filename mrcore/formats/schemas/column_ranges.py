"""The value range of a column according to file statistics, which lets a reader skip data that it does not need."""

from __future__ import annotations

from typing import Any

from mrcore.base.tuples import NamedTuple


class Range(NamedTuple):
    """The known bounds of a column's values.

    Attributes:
        least, most: inclusive bounds on all values except NaN, or None if unknown. Strings are given as bytes.
        has_nulls, has_values: whether there may be nulls, and whether there may be non-null values.
        has_nan: whether there may be NaN.
        is_cut: ``most`` may be only a prefix of the largest value.
    """

    least: Any = None
    most: Any = None
    has_nulls: bool = True
    has_values: bool = True
    has_nan: bool = False
    is_cut: bool = False
