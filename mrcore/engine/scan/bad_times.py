"""The error for a date or timestamp in a columnar file that is outside the supported range of years."""

from __future__ import annotations

from mrcore.engine.scan.bad_values import BadValue
from mrcore.errors import InputError, shown
from mrcore.formats.parquet.time_corrections import CLIP, OUT_OF_RANGE


def bad_time(path: bytes, row: int, name: str) -> InputError:
    """Returns the error for an out-of-range time in the zero-based ``row``. Its cause is a :class:`BadValue`."""
    error = InputError(f"{OUT_OF_RANGE}: {shown(path)}, row {row + 1}, column {name}: {CLIP}")
    error.__cause__ = BadValue(row, name, OUT_OF_RANGE)
    return error
