"""Rebases the dates and timestamps of Parquet files that Spark has written in its legacy calendar.

Parquet counts days in the proleptic Gregorian calendar. Spark 2, and later versions in the rebase mode ``LEGACY``, use
the Julian calendar before 1582-10-15, so 1001-01-01 is stored as the day number of 1001-01-07. *Rebasing* restores the
date that Spark meant (SPARK-26651).

For timestamps, Spark converts the local time of its session, and Java's old and new time classes disagree on the
offsets of zones before 1900. Reversing that takes the writer's copy of the time zone database, so timestamps before
1900 are rebased only if the zone is UTC, and refused otherwise. ``csrc/formats/mr_parquet_values.c`` does the same
natively.
"""

from __future__ import annotations

import enum
import re

from mrcore.base.tuples import NamedTuple
from mrcore.formats.parquet.parquet_schema import INT96

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.formats.parquet.parquet_schema import Leaf

GREGORIAN_START_DAY = -141_427  # 1582-10-15
YEAR_1900_DAY = -25_567
_JULIAN_MARCH_OF_YEAR_0 = -719_470

_VERSION = b"org.apache.spark.version"
_SCHEMA = b"org.apache.spark.sql.parquet.row.metadata"
_LEGACY = b"org.apache.spark.legacyDateTime"
_LEGACY_INT96 = b"org.apache.spark.legacyINT96"
_ZONE = b"org.apache.spark.timeZone"
_UTC = rb"(Etc/)?(UTC|UCT|UT|GMT0?|Universal|Zulu|Greenwich)?([+-]0+(:00)?)?|Z"


class Calendar(enum.IntEnum):
    """The calendar in which a column's times are stored. The values match ``mr_parquet_calendar``."""

    GREGORIAN = 0
    JULIAN = 1
    JULIAN_LOCAL = 2  # in a time zone that is unknown, or not UTC


class LegacyMarks(NamedTuple):
    """The indicators of Spark's legacy calendar in a file's metadata.

    Attributes:
        is_legacy: dates and timestamps of type INT64 are Julian.
        is_int96_legacy: timestamps of type INT96 are Julian.
        has_local_timestamps: Spark's schema has ``timestamp_ntz``, which it never rebases.
    """

    is_legacy: bool
    is_int96_legacy: bool
    is_utc: bool
    has_local_timestamps: bool

    def calendar_of(self, leaf: Leaf) -> Calendar:
        """Returns the calendar of a column."""
        kind = leaf.annotation[0]
        if kind == "date":
            return Calendar.JULIAN if self.is_legacy else Calendar.GREGORIAN
        if kind == "timestamp":
            is_adjusted_to_utc = leaf.annotation[1]
            is_julian = self.is_legacy and (is_adjusted_to_utc or not self.has_local_timestamps)
        else:
            is_julian = leaf.physical == INT96 and self.is_int96_legacy
        if not is_julian:
            return Calendar.GREGORIAN
        return Calendar.JULIAN if self.is_utc else Calendar.JULIAN_LOCAL


def legacy_marks(metadata: Mapping[bytes, bytes], program: str, mode: str) -> LegacyMarks | None:
    """Detects Spark's legacy calendar from a file's metadata. Returns None if nothing needs rebasing.

    Args:
        program: the writer of the file, from :func:`mrcore.formats.parquet.parquet_writers.writer_of`.
        mode: the argument ``rebase_dates`` of :func:`mrcore.read_parquet`.
    """
    version = _spark_version(metadata, program)
    is_legacy = _LEGACY in metadata or (version is not None and version < (3, 0))
    is_int96_legacy = _LEGACY_INT96 in metadata or (version is not None and version < (3, 1))
    if mode == "off" or not (is_legacy or is_int96_legacy):
        return None
    zone = metadata.get(_ZONE)
    is_utc = mode == "utc" or bool(zone and re.fullmatch(_UTC, zone))
    return LegacyMarks(is_legacy, is_int96_legacy, is_utc, b'"timestamp_ntz"' in metadata.get(_SCHEMA, b""))


def _spark_version(metadata: Mapping[bytes, bytes], program: str) -> tuple[int, int] | None:
    """Returns the major and minor version of the Spark that wrote a file, or None if it is unknown or not Spark."""
    if _VERSION in metadata:
        match = re.match(rb"(\d{1,9})\.(\d{1,9})", metadata[_VERSION])
        return None if match is None else (int(match[1]), int(match[2]))
    # Only Spark 1 and 2 store their schema without their version. Other programs may have copied it.
    return (2, 0) if _SCHEMA in metadata and program == "parquet-mr" else None


def without_marks(metadata: Mapping[bytes, bytes]) -> dict[bytes, bytes]:
    """Returns the metadata without Spark's legacy calendar keys, so that a rebased copy is not rebased again."""
    marks = [_LEGACY, _LEGACY_INT96, _ZONE]
    if (_spark_version(metadata, "") or (0, 0)) < (3, 1):
        marks.append(_VERSION)
    return {key: value for key, value in metadata.items() if key not in marks}


def first_unchanged_day(calendar: Calendar) -> int:
    """Returns the first day, counted from 1970, whose times need no rebasing in a legacy calendar."""
    return GREGORIAN_START_DAY if calendar is Calendar.JULIAN else YEAR_1900_DAY


def rebased_day(day: int) -> int:
    """Converts a day number in Spark's legacy calendar to the Gregorian day number with the same date.

    February 29 of a year such as 1000, which is not a Gregorian leap year, becomes March 1, as it does in Spark.
    """
    if day >= GREGORIAN_START_DAY:
        return day
    year = max(0, (4 * (day - _JULIAN_MARCH_OF_YEAR_0) + 3) // 1461)
    return day + 2 - year // 100 + year // 400  # the calendars differ by the leap days of centuries
