"""Rebases and clips the dates and timestamps that pyarrow reads, and builds the errors for unreadable ones.

``csrc/formats/mr_parquet_values.c`` does the same for the native scan.
"""

from __future__ import annotations

from typing import Any

from mrcore.errors import InputError
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.parquet.parquet_statistics import DAY_UNITS, FIRST_DAY, LAST_DAY
from mrcore.formats.parquet.spark_calendar import Calendar, first_unchanged_day, rebased_day

OUT_OF_RANGE = "a time outside the years 1 to 9999"
CLIP = (
    "add --clip-dates, in Python clip_dates=True, which reads infinity and other such times as 9999-12-31 or "
    "0001-01-01, or drop the column with select()"
)


def legacy_timestamp(place: str) -> InputError:
    """Returns the error for a timestamp that cannot be rebased exactly."""
    problem = (
        "cannot convert a timestamp before 1900 in Spark's Julian calendar, from a time zone that is unknown or not UTC"
    )
    return InputError(
        f"{problem}: {place}: rewrite the file with Spark in the rebase mode CORRECTED, or add --rebase-dates utc, in "
        "Python rebase_dates='utc', which is exact if Spark ran in UTC, and else up to a day off; with "
        "--rebase-dates off, times are read as they are stored"
    )


def is_time(kind: Any) -> bool:
    """Whether a pyarrow type is a date or a timestamp, or a dictionary of them."""
    types = import_pyarrow().types
    kind = kind.value_type if types.is_dictionary(kind) else kind
    return bool(types.is_date(kind) or types.is_timestamp(kind))


def corrected_times(array: Any, *, calendar: Calendar, is_clipped: bool, place: str) -> Any:
    """Rebases dates or timestamps to the Gregorian calendar, and with ``is_clipped`` clips to the years 1 to 9999.

    Raises:
        InputError: a timestamp cannot be rebased.
    """
    arrow = import_pyarrow(with_compute=True)
    if arrow.types.is_timestamp(array.type):
        day_units = DAY_UNITS[array.type.unit]
        maximum = (LAST_DAY + 1) * day_units - 1
    else:
        day_units = DAY_UNITS["ms"] if arrow.types.is_date64(array.type) else 1
        maximum = LAST_DAY * day_units
    minimum = FIRST_DAY * day_units
    first_unchanged = minimum if calendar is Calendar.GREGORIAN else first_unchanged_day(calendar) * day_units

    def corrected(time: int) -> int:
        if time < first_unchanged and calendar is Calendar.JULIAN_LOCAL:
            raise legacy_timestamp(place)
        if time < first_unchanged and calendar is Calendar.JULIAN:
            day, time_of_day = divmod(time, day_units)
            time = rebased_day(day) * day_units + time_of_day
        return min(max(time, minimum), maximum) if is_clipped else time

    raw_times = array.view(arrow.int32() if array.type.bit_width == 32 else arrow.int64())
    bounds = arrow.compute.min_max(raw_times).as_py()
    if bounds["min"] is None or (bounds["min"] >= first_unchanged and bounds["max"] <= maximum):
        return array
    encoded = raw_times.dictionary_encode()  # correct each distinct value once; most are a few placeholders
    values = arrow.array(map(corrected, encoded.dictionary.to_pylist()), raw_times.type)
    return values.take(encoded.indices).view(array.type)
