"""What files say of the values of a column, so that a reader can leave out what it does not need."""

from __future__ import annotations

from typing import Any

from mrcore.base.tuples import NamedTuple


class Range(NamedTuple):
    """What is known of a column's values.

    Attributes:
        least, most: all values lie between them, except NaN; None: they are not known. Strings are bytes.
        has_nulls, has_values: whether there may be nulls, and other values.
        has_nan: whether there may be NaN.
        is_cut: ``most`` may be only the beginning of the largest value.
    """

    least: Any = None
    most: Any = None
    has_nulls: bool = True
    has_values: bool = True
    has_nan: bool = False
    is_cut: bool = False
