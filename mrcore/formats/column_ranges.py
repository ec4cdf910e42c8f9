"""What files say of the values of a column, so that a reader can leave out what it does not need.

Statistics of Parquet are taken only as far as they bind: NaN is never counted, the largest string may be cut, writers
leave out what they do not know, and types that mrcore compares in another way have none. pyarrow itself drops those of
strings and unsigned ints that old writers compared with a sign.
"""

from __future__ import annotations

import datetime
import math
import re
from decimal import Decimal
from typing import Any, NamedTuple

from mrcore.kernels.value import DECIMALS, value_of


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


def range_of(chunk: Any, stored: str, kind: str = "", writer: str | None = None) -> Range:
    """Returns what a row group of Parquet says of a column.

    Args:
        chunk: the ``ColumnChunkMetaData`` of pyarrow.
        stored, kind: the type of the column in the file, and as which it is read, if that is another.
        writer: what the file says of the program that wrote it.
    """
    kind = kind or stored
    found, has_nan = chunk.statistics, kind == "float"
    if found is None:
        return Range(has_nan=has_nan)
    nulls = found.null_count if found.has_null_count else None
    known = Range(has_nulls=nulls != 0, has_values=nulls is None or nulls < chunk.num_values, has_nan=has_nan)
    wanted = Decimal if stored in DECIMALS else _TYPES.get(stored)
    is_widened = kind == "float" and wanted in (int, Decimal)
    if not found.has_min_max or wanted is None or not (is_widened or wanted is _TYPES.get(kind, Decimal)):
        return known  # ints that are read as text, for one, have another order
    if wanted is Decimal and chunk.physical_type.endswith("BYTE_ARRAY") and not sorts_decimals(writer):
        return known
    try:
        least, most = _ends(found, stored)
    except (ValueError, OverflowError):  # a time that Python does not have
        return known
    if type(least) is not wanted or type(most) is not wanted or (wanted is float and math.isnan(least + most)):
        return known
    if is_widened:
        least, most = float(least), float(most)
    return known if least > most else known._replace(least=least, most=most, is_cut=wanted is bytes)


def sorts_decimals(writer: str | None) -> bool:
    """Whether a program has compared decimals that are stored as bytes by their values.

    parquet-mr before 1.10 (PARQUET-686) and parquet-cpp before 4.0 (PARQUET-1655) compared the bytes, with a sign.
    """
    found = re.match(r"parquet-(mr|cpp)(?:\S* version (\d+)\.(\d+))?", writer or "parquet-mr")
    return found is None or (int(found[2] or 0), int(found[3] or 0)) >= ((1, 10) if found[1] == "mr" else (4, 0))


def counts_of(found: Any, *, is_signed: bool = True) -> tuple[int, int] | None:
    """Returns the least and the largest int in statistics, or such decimals in units of the last place, if known."""
    if found is None or not found.has_min_max:
        return None
    ends = found.min_raw, found.max_raw
    least, most = [int.from_bytes(end, signed=True) if isinstance(end, bytes) else end for end in ends]
    if not is_signed:
        least, most = least % (1 << 64), most % (1 << 64)
    return None if least > most else (least, most)


def _ends(found: Any, kind: str) -> tuple[Any, Any]:
    if kind in DECIMALS:
        least, most = [Decimal(f"{end}e-{DECIMALS.index(kind)}") for end in counts_of(found) or (1, 0)]
        return least, most
    if kind in ("string", "binary"):
        return found.min_raw, found.max_raw
    if kind != "timestamp":
        return found.min, found.max
    unit = next((per for name, per in _NANOSECONDS.items() if name in str(found.logical_type)), 0)
    if not unit:
        return None, None
    return value_of(kind, found.min_raw * unit // 1000), value_of(kind, found.max_raw * unit // 1000)


_NANOSECONDS = {"milliseconds": 1_000_000, "microseconds": 1000, "nanoseconds": 1}
_TYPES: dict[str, Any] = {
    "int": int, "float": float, "string": bytes, "binary": bytes, "bool": bool, "date": datetime.date,
    "timestamp": datetime.datetime,
}  # fmt: skip
