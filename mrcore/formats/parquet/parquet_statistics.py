"""Interprets the statistics of Parquet's column chunks.

Even right ones say less than it seems: NaN is never counted, the largest string may be truncated, and writers omit what
they do not know. Those that may be wrong (:mod:`mrcore.formats.parquet.parquet_writers`) do not get here.
"""

from __future__ import annotations

import math
import struct
from decimal import Decimal
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.formats.parquet.parquet_schema import BOOLEAN, BYTE_ARRAY, DOUBLE, FIXED_LEN_BYTE_ARRAY, FLOAT, INT32, INT64
from mrcore.formats.schemas.column_ranges import Range
from mrcore.kernels.values.value import DECIMALS, value_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.parquet.parquet_schema import Leaf

_NANOSECONDS = {"ms": 1_000_000, "us": 1000, "ns": 1}
_INT_BYTES = {BOOLEAN: 1, INT32: 4, INT64: 8}
_FLOATS = {(FLOAT, 4): "<f", (DOUBLE, 8): "<d"}
FIRST_DAY = -719_162  # 0001-01-01
LAST_DAY = 2_932_896  # 9999-12-31
DAY_UNITS = {"": 1, "s": 86_400, "ms": 86_400 * 10**3, "us": 86_400 * 10**6, "ns": 86_400 * 10**9}
"""By the unit of a timestamp; a date has none."""


class Statistics(NamedTuple):
    """The statistics of a column chunk of Parquet, with None for what they lack.

    Attributes:
        values: how many the chunk has, including nulls.
        least, most: in the plain encoding.
    """

    values: int = 0
    nulls: int | None = None
    least: bytes | None = None
    most: bytes | None = None


def range_of(found: Statistics, leaf: Leaf, kind: str) -> Range:
    """Returns what a row group of Parquet says of a column.

    Args:
        kind: the type as which the column is read.
    """
    has_nulls = found.nulls != 0
    has_values = found.nulls != found.values
    has_nan = kind == "float"
    stored = leaf.type.kind if leaf.type else ""
    if stored == "string" and kind in ("int", "float"):  # markers such as NA, which are read as null
        return Range()
    is_number = stored == "int" or stored in DECIMALS
    is_same = kind == stored or (kind in DECIMALS and stored in DECIMALS) or {kind, stored} == {"string", "binary"}
    try:  # ints that are read as text, for one, have another order
        ends = _ends(found, leaf, stored) if is_same or (has_nan and is_number) else None
    except (ValueError, OverflowError):  # a time that Python does not have
        ends = None
    if ends is None or ends[0] > ends[1]:
        return Range(None, None, has_nulls, has_values, has_nan)
    least, most = map(float, ends) if has_nan else ends
    return Range(least, most, has_nulls, has_values, has_nan, type(least) is bytes)


def _ends(found: Statistics, leaf: Leaf, kind: str) -> tuple[Any, Any] | None:
    if found.least is None or found.most is None:
        return None
    if kind in ("string", "binary"):
        return found.least, found.most
    if kind == "float":
        if (code := _FLOATS.get((leaf.physical, len(found.least)))) is None or len(found.most) != len(found.least):
            return None
        (low,) = struct.unpack(code, found.least)
        (high,) = struct.unpack(code, found.most)
        return None if math.isnan(low) or math.isnan(high) else (low, high)
    if (counts := counts_of(found, leaf)) is None or kind == "int":
        return counts
    least, most = counts
    if kind == "bool":
        return bool(least), bool(most)
    if kind in DECIMALS:
        return Decimal(f"{least}e-{DECIMALS.index(kind)}"), Decimal(f"{most}e-{DECIMALS.index(kind)}")
    if kind == "timestamp":
        least, most = [count * _NANOSECONDS[leaf.unit] // 1000 for count in counts]
    return value_of(kind, least), value_of(kind, most)


def counts_of(found: Statistics, leaf: Leaf) -> tuple[int, int] | None:
    """Returns the least and the largest int in statistics, or such decimals in units of the last place, if known."""
    if not found.least or not found.most:
        return None
    if leaf.physical in (BYTE_ARRAY, FIXED_LEN_BYTE_ARRAY):
        is_cut = leaf.physical == FIXED_LEN_BYTE_ARRAY and not len(found.least) == len(found.most) == leaf.width
        if is_cut:
            return None
        least = int.from_bytes(found.least, signed=True)
        most = int.from_bytes(found.most, signed=True)
    elif len(found.least) == len(found.most) == _INT_BYTES.get(leaf.physical):
        least, most = [int.from_bytes(end, "little", signed=not leaf.is_unsigned) for end in (found.least, found.most)]
    else:
        return None
    return None if least > most else (least, most)
