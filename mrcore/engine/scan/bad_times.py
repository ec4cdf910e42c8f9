"""The error for a date or timestamp of a columnar file that is outside of the years that columns hold."""

from __future__ import annotations

from mrcore.engine.scan.bad_values import BadValue
from mrcore.errors import InputError, shown
from mrcore.formats.parquet.time_corrections import CLIP, OUT_OF_RANGE


def bad_time(path: bytes, row: int, name: str) -> InputError:
    """Returns the error for the time in a row of a file, counted from 0. Its cause is a :class:`BadValue`."""
    error = InputError(f"{OUT_OF_RANGE}: {shown(path)}, row {row + 1}, column {name}: {CLIP}")
    error.__cause__ = BadValue(row, name, OUT_OF_RANGE)
    return error
