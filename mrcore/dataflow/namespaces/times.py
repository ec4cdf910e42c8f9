"""The ``.dt`` methods, and the ``.str`` methods that parse times.

The values of timestamps are in UTC. ``convert_time_zone`` and ``replace_time_zone`` give the operation ``dt.in_zone``,
which sets the zone of their logical type. :mod:`mrcore.plan.time_zones` applies it to the methods that follow.
"""

from __future__ import annotations

import datetime
from typing import Any

from mrcore.dataflow.expr.operands import Operand, call
from mrcore.dataflow.namespaces import Namespace
from mrcore.engine.operators.time_zones import check_zone
from mrcore.errors import UsageError
from mrcore.formats.schemas.polars_formats import has_offset, reading_format, writing_pattern
from mrcore.windowing.times import DAY, parse_period, show_period

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.dataflow.expr.expressions import Expr

_UNITS = ("ns", "us", "ms")


class TimeMethods(Namespace):
    """``col("ts").dt``: the methods of dates and timestamps. They also accept times as text in a common format.

    Example:
        >>> rows = mr.from_dict({"ts": ["2026-03-02T10:15:30"]})
        >>> rows.with_columns(weekday=mr.col("ts").dt.weekday(), hour=mr.col("ts").dt.truncate("1h")).show()
        ts                   weekday  hour
        string               int      timestamp
        2026-03-02T10:15:30  1        2026-03-02 10:00:00
    """

    __slots__ = ()

    def year(self) -> Expr:
        """The year.

        Example:
            >>> rows = mr.from_dict({"day": ["2026-03-02", "2028-12-31"]})
            >>> rows.with_columns(year=mr.col("day").dt.year()).show()
            day         year
            string      int
            2026-03-02  2026
            2028-12-31  2028
        """
        return self._call("year")

    def iso_year(self) -> Expr:
        """The year to which the week belongs in ISO 8601.

        Example:
            >>> rows = mr.from_dict({"day": ["2027-01-01", "2027-01-04"]})
            >>> rows.with_columns(iso_year=mr.col("day").dt.iso_year(), week=mr.col("day").dt.week()).show()
            day         iso_year  week
            string      int       int
            2027-01-01  2026      53
            2027-01-04  2027      1
        """
        return self._call("dt.iso_year")

    def is_leap_year(self) -> Expr:
        """Whether the year has 366 days.

        Example:
            >>> rows = mr.from_dict({"day": ["2026-03-02", "2028-12-31"]})
            >>> rows.with_columns(leap=mr.col("day").dt.is_leap_year()).show()
            day         leap
            string      bool
            2026-03-02  False
            2028-12-31  True
        """
        return self._call("dt.is_leap_year")

    def quarter(self) -> Expr:
        """The quarter of the year, from 1 to 4.

        Example:
            >>> rows = mr.from_dict({"day": ["2026-03-02", "2028-12-31"]})
            >>> rows.with_columns(quarter=mr.col("day").dt.quarter()).show()
            day         quarter
            string      int
            2026-03-02  1
            2028-12-31  4
        """
        return self._call("dt.quarter")

    def month(self) -> Expr:
        """The month, from 1 to 12.

        Example:
            >>> rows = mr.from_dict({"day": ["2026-03-02", "2028-12-31"]})
            >>> rows.with_columns(month=mr.col("day").dt.month()).show()
            day         month
            string      int
            2026-03-02  3
            2028-12-31  12
        """
        return self._call("month")

    def days_in_month(self) -> Expr:
        """The number of days of the month.

        Example:
            >>> rows = mr.from_dict({"day": ["2026-02-10", "2028-02-10"]})
            >>> rows.with_columns(days=mr.col("day").dt.days_in_month()).show()
            day         days
            string      int
            2026-02-10  28
            2028-02-10  29
        """
        return self._call("dt.days_in_month")

    def week(self) -> Expr:
        """The week of ISO 8601, from 1 to 53.

        Example:
            >>> rows = mr.from_dict({"day": ["2027-01-01", "2027-01-04"]})
            >>> rows.with_columns(week=mr.col("day").dt.week()).show()
            day         week
            string      int
            2027-01-01  53
            2027-01-04  1
        """
        return self._call("dt.week")

    def weekday(self) -> Expr:
        """The day of the week, from 1 for Monday to 7 for Sunday.

        Example:
            >>> rows = mr.from_dict({"day": ["2026-03-02", "2028-12-31"]})
            >>> rows.with_columns(weekday=mr.col("day").dt.weekday()).show()
            day         weekday
            string      int
            2026-03-02  1
            2028-12-31  7
        """
        return self._call("dt.weekday")

    def day(self) -> Expr:
        """The day of the month, from 1.

        Example:
            >>> rows = mr.from_dict({"day": ["2026-03-02", "2028-12-31"]})
            >>> rows.with_columns(of_month=mr.col("day").dt.day()).show()
            day         of_month
            string      int
            2026-03-02  2
            2028-12-31  31
        """
        return self._call("day")

    def ordinal_day(self) -> Expr:
        """The day of the year, from 1.

        Example:
            >>> rows = mr.from_dict({"day": ["2026-03-02", "2028-12-31"]})
            >>> rows.with_columns(of_year=mr.col("day").dt.ordinal_day()).show()
            day         of_year
            string      int
            2026-03-02  61
            2028-12-31  366
        """
        return self._call("dt.ordinal_day")

    def hour(self) -> Expr:
        """The hour; 0 for a date.

        Example:
            >>> rows = mr.from_dict({"ts": ["2026-03-02T10:15:30.250"]})
            >>> rows.with_columns(hour=mr.col("ts").dt.hour()).show()
            ts                       hour
            string                   int
            2026-03-02T10:15:30.250  10
        """
        return self._call("hour")

    def minute(self) -> Expr:
        """The minute; 0 for a date.

        Example:
            >>> rows = mr.from_dict({"ts": ["2026-03-02T10:15:30.250"]})
            >>> rows.with_columns(minute=mr.col("ts").dt.minute()).show()
            ts                       minute
            string                   int
            2026-03-02T10:15:30.250  15
        """
        return self._call("minute")

    def second(self, *, fractional: bool = False) -> Expr:
        """The second; with ``fractional``, as a float with its fraction.

        Example:
            >>> rows = mr.from_dict({"ts": ["2026-03-02T10:15:30.250"]})
            >>> rows.with_columns(whole=mr.col("ts").dt.second(), exact=mr.col("ts").dt.second(fractional=True)).show()
            ts                       whole  exact
            string                   int    float
            2026-03-02T10:15:30.250  30     30.25
        """
        return self._call("second") + self.microsecond() / 1e6 if fractional else self._call("second")

    def millisecond(self) -> Expr:
        """The milliseconds since the last whole second.

        Example:
            >>> rows = mr.from_dict({"ts": ["2026-03-02T10:15:30.250"]})
            >>> rows.with_columns(ms=mr.col("ts").dt.millisecond()).show()
            ts                       ms
            string                   int
            2026-03-02T10:15:30.250  250
        """
        return self._call("dt.millisecond")

    def microsecond(self) -> Expr:
        """The microseconds since the last whole second.

        Example:
            >>> rows = mr.from_dict({"ts": ["2026-03-02T10:15:30.250"]})
            >>> rows.with_columns(us=mr.col("ts").dt.microsecond()).show()
            ts                       us
            string                   int
            2026-03-02T10:15:30.250  250000
        """
        return self._call("dt.microsecond")

    def nanosecond(self) -> Expr:
        """The nanoseconds since the last whole second: a multiple of 1,000, as times have microsecond precision.

        Example:
            >>> rows = mr.from_dict({"ts": ["2026-03-02T10:15:30.250"]})
            >>> rows.with_columns(ns=mr.col("ts").dt.nanosecond()).show()
            ts                       ns
            string                   int
            2026-03-02T10:15:30.250  250000000
        """
        return self._call("dt.nanosecond")

    def date(self) -> Expr:
        """The date, without the time of day.

        Example:
            >>> rows = mr.from_dict({"ts": ["2026-03-02T10:15:30.250"]})
            >>> rows.with_columns(day=mr.col("ts").dt.date()).show()
            ts                       day
            string                   date
            2026-03-02T10:15:30.250  2026-03-02
        """
        return self._call("to_date")

    def truncate(self, every: str | datetime.timedelta) -> Expr:
        """Rounds the time down to the start of its period. Periods count from 1970, and weeks begin on Monday.

        Args:
            every: the length of a period, such as ``"15m"``, ``"1h"``, ``"1d"``, ``"1w"``, ``"1mo"``, ``"1q"`` or
                ``"1y"``.

        Example:
            >>> rows = mr.from_dict({"ts": ["2026-03-04T10:25:00"]})
            >>> rows.select(quarter_hour=mr.col("ts").dt.truncate("15m"), week=mr.col("ts").dt.truncate("1w")).show()
            quarter_hour         week
            timestamp            timestamp
            2026-03-04 10:15:00  2026-03-02 00:00:00
        """
        return self._call("dt.truncate", _rounding_period(every))

    def round(self, every: str | datetime.timedelta) -> Expr:
        """Like :meth:`truncate`, but a time in the second half of its period gives the start of the next one.

        Example:
            >>> rows = mr.from_dict({"ts": ["2026-03-04T10:25:00"]})
            >>> rows.select(quarter_hour=mr.col("ts").dt.round("15m"), hour=mr.col("ts").dt.round("1h")).show()
            quarter_hour         hour
            timestamp            timestamp
            2026-03-04 10:30:00  2026-03-04 10:00:00
        """
        return self._call("dt.round", _rounding_period(every))

    def offset_by(self, by: str | datetime.timedelta) -> Expr:
        """Adds a duration, such as ``"90m"`` or ``"-1mo"``.

        If the resulting month is too short, the result is its last day: March 31 plus ``"1mo"`` is April 30.

        For a timestamp with a time zone, adding months, weeks or days keeps the local time of day. Hours, shorter units
        and a ``timedelta`` have a fixed length, so ``"1d"`` and ``"24h"`` differ when the clocks change. In a mixed
        duration, the fixed-length units are added last.

        Example:
            >>> rows = mr.from_dict({"day": ["2026-01-15", "2026-01-31"]})
            >>> rows.with_columns(next_month=mr.col("day").dt.date().dt.offset_by("1mo")).show()
            day         next_month
            string      date
            2026-01-15  2026-02-15
            2026-01-31  2026-02-28
        """
        return self._call("dt.offset_by", show_period(parse_period(_require_constant(by, "by"), "by")))

    def month_start(self) -> Expr:
        """The first day of the month, at the same time of day.

        Example:
            >>> rows = mr.from_dict({"day": ["2026-02-10", "2028-02-10"]})
            >>> rows.with_columns(start=mr.col("day").dt.date().dt.month_start()).show()
            day         start
            string      date
            2026-02-10  2026-02-01
            2028-02-10  2028-02-01
        """
        return self._call("dt.month_start")

    def month_end(self) -> Expr:
        """The last day of the month, at the same time of day.

        Example:
            >>> rows = mr.from_dict({"day": ["2026-02-10", "2028-02-10"]})
            >>> rows.with_columns(end=mr.col("day").dt.date().dt.month_end()).show()
            day         end
            string      date
            2026-02-10  2026-02-28
            2028-02-10  2028-02-29
        """
        return self._call("dt.month_end")

    def to_string(self, format: str | None = None) -> Expr:  # noqa: A002
        """The time as text, in a format such as ``"%d %b %Y %H:%M"``; by default ``2026-01-31 12:30:00.000000``.

        Example:
            >>> rows = mr.from_dict({"ts": ["2026-03-02T10:15:30"]})
            >>> rows.select(text=mr.col("ts").dt.to_string("%d %b %Y, %H:%M")).collect()
            [{'text': '02 Mar 2026, 10:15'}]
        """
        form = "iso" if format is None else _require_constant(format, "format")
        writing_pattern(form)
        return self._call("dt.to_string", form)

    def strftime(self, format: str) -> Expr:  # noqa: A002
        """The same as :meth:`to_string`.

        Example:
            >>> rows = mr.from_dict({"ts": ["2026-03-02T10:15:30"]})
            >>> rows.select(month=mr.col("ts").dt.strftime("%Y-%m")).collect()
            [{'month': '2026-03'}]
        """
        return self.to_string(format)

    def epoch(self, time_unit: str = "us") -> Expr:
        """The Unix time: the number of whole ``ns``, ``us``, ``ms``, ``s`` or ``d`` since 1970-01-01T00:00 UTC.

        Example:
            >>> rows = mr.from_dict({"ts": ["2026-03-02T10:15:30"]})
            >>> rows.with_columns(seconds=mr.col("ts").dt.epoch("s"), days=mr.col("ts").dt.epoch("d")).show()
            ts                   seconds     days
            string               int         int
            2026-03-02T10:15:30  1772446530  20514
        """
        return self._call("dt.epoch", epoch_unit(time_unit))

    def timestamp(self, time_unit: str = "us") -> Expr:
        """The same as :meth:`epoch`.

        Example:
            >>> rows = mr.from_dict({"ts": ["2026-03-02T10:15:30"]})
            >>> rows.with_columns(ms=mr.col("ts").dt.timestamp("ms")).show()
            ts                   ms
            string               int
            2026-03-02T10:15:30  1772446530000
        """
        return self.epoch(time_unit)

    def total_days(self, *, fractional: bool = False) -> Expr:
        """The whole days in a duration: a difference of two dates or timestamps, or a ``timedelta``.

        Args:
            fractional: return a float that includes the fraction of a day.

        Example:
            >>> rows = mr.from_dict({"start": ["2026-03-02T06:00:00"], "end": ["2026-03-03T18:00:00"]})
            >>> duration = mr.col("end").timestamp() - mr.col("start").timestamp()
            >>> rows.select(whole=duration.dt.total_days(), exact=duration.dt.total_days(fractional=True)).show()
            whole  exact
            int    float
            1      1.5
        """
        return self._call("dt.total", "d", bool(fractional))

    def total_hours(self, *, fractional: bool = False) -> Expr:
        """The whole hours in a duration; see :meth:`total_days`.

        Example:
            >>> rows = mr.from_dict({"start": ["2026-03-02T06:00:00"], "end": ["2026-03-03T18:00:00"]})
            >>> duration = mr.col("end").timestamp() - mr.col("start").timestamp()
            >>> rows.select(hours=duration.dt.total_hours()).collect()
            [{'hours': 36}]
        """
        return self._call("dt.total", "h", bool(fractional))

    def total_minutes(self, *, fractional: bool = False) -> Expr:
        """The whole minutes in a duration; see :meth:`total_days`.

        Example:
            >>> rows = mr.from_dict({"start": ["2026-03-02T10:00:00"], "end": ["2026-03-02T10:02:30.5"]})
            >>> duration = mr.col("end").timestamp() - mr.col("start").timestamp()
            >>> rows.select(minutes=duration.dt.total_minutes()).collect()
            [{'minutes': 2}]
        """
        return self._call("dt.total", "m", bool(fractional))

    def total_seconds(self, *, fractional: bool = False) -> Expr:
        """The whole seconds in a duration; see :meth:`total_days`.

        Example:
            >>> rows = mr.from_dict({"start": ["2026-03-02T10:00:00"], "end": ["2026-03-02T10:02:30.5"]})
            >>> duration = mr.col("end").timestamp() - mr.col("start").timestamp()
            >>> rows.select(seconds=duration.dt.total_seconds()).collect()
            [{'seconds': 150}]
        """
        return self._call("dt.total", "s", bool(fractional))

    def total_milliseconds(self, *, fractional: bool = False) -> Expr:
        """The whole milliseconds in a duration; see :meth:`total_days`.

        Example:
            >>> rows = mr.from_dict({"start": ["2026-03-02T10:00:00"], "end": ["2026-03-02T10:02:30.5"]})
            >>> duration = mr.col("end").timestamp() - mr.col("start").timestamp()
            >>> rows.select(ms=duration.dt.total_milliseconds()).collect()
            [{'ms': 150500}]
        """
        return self._call("dt.total", "ms", bool(fractional))

    def total_microseconds(self, *, fractional: bool = False) -> Expr:
        """The microseconds in a duration; see :meth:`total_days`.

        Example:
            >>> rows = mr.from_dict({"start": ["2026-03-02T10:00:00"], "end": ["2026-03-02T10:02:30.5"]})
            >>> duration = mr.col("end").timestamp() - mr.col("start").timestamp()
            >>> rows.select(us=duration.dt.total_microseconds()).collect()
            [{'us': 150500000}]
        """
        return self._call("dt.total", "us", bool(fractional))

    def convert_time_zone(self, time_zone: str) -> Expr:
        """The same moment in a zone such as ``"Europe/Berlin"``.

        Later methods, such as ``hour()``, ``date()`` and ``truncate()``, use the zone, even in later steps. Parquet and
        Arrow output keeps the zone, but all other output is in UTC. To get the local wall-clock time instead, call
        ``replace_time_zone(None)``.

        Example:
            >>> rows = mr.from_dict({"utc": ["2026-01-15T12:00:00", "2026-07-15T12:00:00"]})
            >>> berlin = mr.col("utc").dt.convert_time_zone("Europe/Berlin")
            >>> rows.with_columns(hour=berlin.dt.hour(), clock=berlin.dt.replace_time_zone(None)).show()
            utc                  hour  clock
            string               int   timestamp
            2026-01-15T12:00:00  13    2026-01-15 13:00:00
            2026-07-15T12:00:00  14    2026-07-15 14:00:00
        """
        check_zone(time_zone)
        return self._call("dt.in_zone", time_zone)

    def replace_time_zone(
        self, time_zone: str | None, *, ambiguous: str = "raise", non_existent: str = "raise"
    ) -> Expr:
        """Interprets the time as the local time of a zone. The result has that zone; see :meth:`convert_time_zone`.

        Args:
            time_zone: the zone, or None to keep the wall-clock time and drop the zone.
            ambiguous: how to handle a local time that occurs twice: ``raise``, ``earliest``, ``latest`` or ``null``.
            non_existent: how to handle a local time that a clock change skips: ``raise`` or ``null``.

        Example:
            >>> rows = mr.from_dict({"berlin": ["2026-01-15T12:00:00", "2026-07-15T12:00:00"]})
            >>> rows.with_columns(utc=mr.col("berlin").dt.replace_time_zone("Europe/Berlin")).show()
            berlin               utc
            string               timestamp
            2026-01-15T12:00:00  2026-01-15 11:00:00
            2026-07-15T12:00:00  2026-07-15 10:00:00
        """
        on_ambiguous = _one_of(ambiguous, "ambiguous", ("raise", "earliest", "latest", "null"))
        on_non_existent = _one_of(non_existent, "non_existent", ("raise", "null"))
        if time_zone in (None, "UTC"):
            return self._call("dt.local_time")
        check_zone(time_zone)
        return call("dt.in_zone", self._call("dt.to_utc", time_zone, on_ambiguous, on_non_existent), time_zone)


class ParsingMethods(Namespace):
    """The ``.str`` methods that parse dates and timestamps."""

    __slots__ = ()

    def to_datetime(
        self,
        format: str | None = None,  # noqa: A002
        *,
        time_unit: str | None = None,
        time_zone: str | None = None,
        strict: bool = True,
        exact: bool = True,
        cache: bool = True,
        ambiguous: str = "raise",
    ) -> Expr:
        """Parses timestamps. Text with an offset is converted to UTC. Dates and timestamps are kept as they are.

        Args:
            format: a format such as ``"%d/%b/%Y:%H:%M:%S %z"`` or ``"%F %T%.f"``; or ``"DMY"`` or ``"MDY"`` for the
                order of day and month. By default, common formats are recognized, and that order is inferred from the
                column's first values.
            time_unit: ``ms`` truncates to milliseconds. Timestamps have at most microsecond precision.
            time_zone: the zone of the local times in the text; see :meth:`TimeMethods.replace_time_zone`.
            strict: if true, text that does not parse fails the job; otherwise it becomes null.
            exact: accepted for compatibility with Polars, and must be true.
            cache: accepted for compatibility with Polars, and has no effect.
            ambiguous: as for :meth:`TimeMethods.replace_time_zone`.

        Example:
            >>> rows = mr.from_dict({"text": ["02/Mar/2026:10:15:30 +0100"]})
            >>> rows.with_columns(utc=mr.col("text").str.to_datetime("%d/%b/%Y:%H:%M:%S %z")).show()
            text                        utc
            string                      timestamp
            02/Mar/2026:10:15:30 +0100  2026-03-02 09:15:30
        """
        parsed = self._parsed("dt.to_datetime", "timestamp", format, strict, exact)
        if time_unit is not None and _one_of(time_unit, "time_unit", _UNITS) == "ms":
            parsed = parsed.dt.truncate("1ms")
        if time_zone in (None, "UTC"):
            return parsed
        if format is None or "%" not in format:
            raise UsageError(f"time_zone={time_zone!r} needs a format, such as '%Y-%m-%d %H:%M:%S'")
        if has_offset(format):
            return parsed.dt.convert_time_zone(time_zone)
        return parsed.dt.replace_time_zone(time_zone, ambiguous=ambiguous)

    def to_date(
        self,
        format: str | None = None,  # noqa: A002
        *,
        strict: bool = True,
        exact: bool = True,
        cache: bool = True,
    ) -> Expr:
        """Parses dates; the arguments are those of :meth:`to_datetime`.

        Example:
            >>> rows = mr.from_dict({"text": ["02.03.2026", "unknown"]})
            >>> rows.select(day=mr.col("text").str.to_date("%d.%m.%Y", strict=False)).collect()
            [{'day': datetime.date(2026, 3, 2)}, {'day': None}]
        """
        return self._parsed("dt.to_date", "date", format, strict, exact)

    def strptime(
        self,
        dtype: Any,
        format: str | None = None,  # noqa: A002
        *,
        strict: bool = True,
        exact: bool = True,
        cache: bool = True,
        ambiguous: str = "raise",
    ) -> Expr:
        """Parses dates as :meth:`to_date` does, or timestamps as :meth:`to_datetime` does.

        Args:
            dtype: ``"date"`` or ``"timestamp"``, or the corresponding type from :mod:`datetime` or Polars.

        Example:
            >>> rows = mr.from_dict({"text": ["03/02/2026"]})
            >>> rows.with_columns(day=mr.col("text").str.strptime(mr.Date, "%m/%d/%Y")).show()
            text        day
            string      date
            03/02/2026  2026-03-02
        """
        name = (dtype if isinstance(dtype, str) else getattr(dtype, "__name__", type(dtype).__name__)).lower()
        if name == "date":
            return self.to_date(format, strict=strict, exact=exact)
        if name not in ("datetime", "timestamp"):
            raise UsageError(
                f"str.strptime({dtype!r}): the type must be a date or a datetime: write str.to_datetime(format) or "
                "str.to_date(format)"
            )
        unit = getattr(dtype, "time_unit", None)
        zone = getattr(dtype, "time_zone", None)
        return self.to_datetime(format, time_unit=unit, time_zone=zone, strict=strict, exact=exact, ambiguous=ambiguous)

    def _parsed(self, operation: str, kind: str, form: str | None, strict: bool, exact: bool) -> Expr:
        """Validates the format ``form``, and returns the expression that parses text as a date or a timestamp."""
        if not exact:
            raise UsageError(
                "exact=False is not supported: extract the time from the text first, with str.extract(pattern)"
            )
        if form is not None:
            reading_format(_require_constant(form, "format"), kind)
        return self._call(operation, form or "", bool(strict))


def epoch_unit(time_unit: str) -> str:
    """Validates and returns the unit of a Unix time: ``ns``, ``us``, ``ms``, ``s`` or ``d``."""
    return _one_of(time_unit, "time_unit", (*_UNITS, "s", "d"))


def compared_with_timedelta(operation: str, arguments: Sequence[Any]) -> Expr:
    """Returns a comparison or a quotient of a duration and a ``datetime.timedelta``, both in microseconds."""
    microseconds = [
        parse_period(argument, "by").microseconds
        if isinstance(argument, datetime.timedelta)
        else argument.dt.total_microseconds()
        for argument in arguments
    ]
    return call(operation, *microseconds)


def _require_constant(value: Any, name: str) -> Any:
    """Returns the argument ``name`` unchanged, or raises ``UsageError`` if it is an expression."""
    if isinstance(value, Operand):
        raise UsageError(f"{name}= must be the same for all rows: pass a str, and choose among several with mr.when()")
    return value


def _rounding_period(every: str | datetime.timedelta) -> str:
    """Validates the ``every`` argument of ``truncate()`` or ``round()``, and returns it as canonical text."""
    period = parse_period(_require_constant(every, "every"), "every")
    if max(period.months, period.length) <= 0:
        raise UsageError(f"every={every!r}: the interval must be more than 0")
    if (period.months and period.length) or (isinstance(every, str) and "w" in every and not period.are_weeks):
        remedy = f"write {period.months}mo" if period.months else f"write {period.length // DAY}d"
        raise UsageError(f"every={every!r}: months and weeks do not mix with other units: {remedy}")
    return show_period(period.with_whole_days())


def _one_of(value: str, name: str, choices: Sequence[str]) -> str:
    """Returns the argument ``name`` unchanged, or raises ``UsageError`` if it is not one of ``choices``."""
    if not isinstance(value, str) or value not in choices:
        raise UsageError(f"{name}={value!r}: use one of {', '.join(map(repr, choices))}")
    return value
