"""Interprets the statistics of Parquet's column chunks.

They are used only as far as they are reliable: NaN is never counted, the largest string may be truncated, writers omit
what they do not know, and old writers compared strings and unsigned ints with a sign.
"""

from __future__ import annotations

import functools
import math
import re
import struct
from decimal import Decimal
from typing import Any, NamedTuple

from mrcore.formats.column_ranges import Range
from mrcore.formats.parquet_schema import BOOLEAN, BYTE_ARRAY, DOUBLE, FIXED_LEN_BYTE_ARRAY, FLOAT, INT32, INT64
from mrcore.kernels.value import DECIMALS, value_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.parquet_schema import Leaf

_NANOSECONDS = {"ms": 1_000_000, "us": 1000, "ns": 1}
_INT_BYTES = {BOOLEAN: 1, INT32: 4, INT64: 8}
_FLOATS = {(FLOAT, 4): "<f", (DOUBLE, 8): "<d"}
_NEWEST = (1 << 31, 0, 0)


class Statistics(NamedTuple):
    """The statistics of a column chunk of Parquet, with None for what they lack.

    Attributes:
        values: how many the chunk has, including nulls.
        least, most: in the plain encoding.
        is_signed_order: these are the deprecated fields ``min`` and ``max``, which compare all types with a sign.
    """

    values: int = 0
    nulls: int | None = None
    least: bytes | None = None
    most: bytes | None = None
    is_signed_order: bool = False


def range_of(found: Statistics, leaf: Leaf, kind: str, writer: str | None = None) -> Range:
    """Returns what a row group of Parquet says of a column.

    Args:
        kind: the type as which the column is read.
        writer: what the file says of the program that wrote it.
    """
    has_nulls, has_values, has_nan = found.nulls != 0, found.nulls != found.values, kind == "float"
    stored = leaf.type.kind if leaf.type else ""
    is_number = stored == "int" or stored in DECIMALS
    is_same = kind == stored or (kind in DECIMALS and stored in DECIMALS) or {kind, stored} == {"string", "binary"}
    try:  # ints that are read as text, for one, have another order
        ends = _ends(found, leaf, stored, writer) if is_same or (has_nan and is_number) else None
    except (ValueError, OverflowError):  # a time that Python does not have
        ends = None
    if ends is None or ends[0] > ends[1]:
        return Range(None, None, has_nulls, has_values, has_nan)
    least, most = map(float, ends) if has_nan else ends
    return Range(least, most, has_nulls, has_values, has_nan, type(least) is bytes)


def _ends(found: Statistics, leaf: Leaf, kind: str, writer: str | None) -> tuple[Any, Any] | None:
    if found.least is None or found.most is None:
        return None
    if kind in ("string", "binary"):
        return None if found.is_signed_order else (found.least, found.most)
    if kind == "float":
        if (code := _FLOATS.get((leaf.physical, len(found.least)))) is None or len(found.most) != len(found.least):
            return None
        (low,), (high,) = struct.unpack(code, found.least), struct.unpack(code, found.most)
        return None if math.isnan(low) or math.isnan(high) else (low, high)
    if (counts := counts_of(found, leaf, writer)) is None or kind == "int":
        return counts
    least, most = counts
    if kind == "bool":
        return bool(least), bool(most)
    if kind in DECIMALS:
        return Decimal(f"{least}e-{DECIMALS.index(kind)}"), Decimal(f"{most}e-{DECIMALS.index(kind)}")
    if kind == "timestamp":
        least, most = [count * _NANOSECONDS[leaf.unit] // 1000 for count in counts]
    return value_of(kind, least), value_of(kind, most)


def counts_of(found: Statistics, leaf: Leaf, writer: str | None) -> tuple[int, int] | None:
    """Returns the least and the largest int in statistics, or such decimals in units of the last place, if known."""
    if not found.least or not found.most:
        return None
    if leaf.physical in (BYTE_ARRAY, FIXED_LEN_BYTE_ARRAY):
        is_cut = leaf.physical == FIXED_LEN_BYTE_ARRAY and not len(found.least) == len(found.most) == leaf.width
        if found.is_signed_order or is_cut or not sorts_decimals(writer):
            return None
        least, most = int.from_bytes(found.least, signed=True), int.from_bytes(found.most, signed=True)
    elif len(found.least) == len(found.most) == _INT_BYTES.get(leaf.physical):
        if found.is_signed_order and leaf.is_unsigned:
            return None
        least, most = [int.from_bytes(end, "little", signed=not leaf.is_unsigned) for end in (found.least, found.most)]
    else:
        return None
    return None if least > most else (least, most)


def sorts_decimals(writer: str | None) -> bool:
    """Whether a program has compared decimals that are stored as bytes by their values.

    parquet-mr before 1.10 (PARQUET-686) and parquet-cpp before 4.0 (PARQUET-1655) compared the bytes, with a sign.
    """
    return writer_version(writer, "mr") >= (1, 10, 0) and writer_version(writer, "cpp") >= (4, 0, 0)


@functools.lru_cache(8)
def writer_version(writer: str | None, program: str) -> tuple[int, ...]:
    """Returns the version of parquet-``program`` that wrote a file; one above all others if another program did."""
    if not (writer or "parquet-mr").startswith(f"parquet-{program}"):
        return _NEWEST
    numbers = re.findall(r"\d{1,9}", (writer or "").partition(" version ")[2])
    return (*map(int, numbers), 0, 0, 0)[:3]
