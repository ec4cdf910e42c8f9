"""The cases of dates and timestamps; see bench_tables.py."""

from __future__ import annotations

import datetime
from typing import Any

import polars as pl

NGINX = "%d/%b/%Y:%H:%M:%S %z"


def columns(rows: int, rng: Any) -> pl.DataFrame:
    """Times of thirty years in no order, of which 2% are null, and their texts; and the times of a log, in order."""
    is_kept = pl.Series(rng.random(rows) > 0.02)
    drawn = {name: pl.when(is_kept).then(pl.Series(rng.integers(8 * 10**14, 18 * 10**14, rows))) for name in "tu"}
    made = pl.select(**{name: one.cast(pl.Datetime("us")) for name, one in drawn.items()})
    t = pl.col("t")
    log = pl.from_epoch(pl.int_range(rows) // 20 + 17 * 10**8)
    return made.with_columns(
        d=t.dt.date(),
        n=t.dt.epoch("s"),
        iso=t.dt.to_string("%F %T%.6f"),
        day=t.dt.to_string("%d/%m/%Y"),
        nginx=t.dt.to_string(NGINX.replace("%z", "-0700")),
        log=log.dt.to_string(NGINX.replace("%z", "+0100")),
    )


def method(name: str, *arguments: Any, column: str = "t") -> Any:
    return lambda m: getattr(m.col(column).dt, name)(*arguments)


def parsed(column: str, form: str | None) -> Any:
    return lambda m: m.col(column).str.to_datetime(form).dt.replace_time_zone(None)


CASES = {
    "to_datetime": parsed("iso", None),
    "to_datetime-format": parsed("iso", "%F %T%.f"),
    "to_datetime-nginx": parsed("nginx", NGINX),
    "to_datetime-log": parsed("log", NGINX),
    "to_date": lambda m: m.col("day").str.to_date("%d/%m/%Y"),
    **{f"truncate-{every}": method("truncate", every) for every in ("1m", "1d", "1w", "1mo", "1q")},
    "truncate-date": method("truncate", "1w", column="d"),
    "round": method("round", "1h"),
    **{name: method(name) for name in ("year", "quarter", "week", "weekday", "ordinal_day", "hour", "millisecond")},
    **{name: method(name) for name in ("date", "is_leap_year", "month_start", "month_end")},
    "weekday-date": method("weekday", column="d"),
    "offset_by-1mo": method("offset_by", "1mo"),
    "plus-timedelta": lambda m: m.col("t") + datetime.timedelta(hours=5),
    "epoch": method("epoch", "s"),
    "from_epoch": lambda m: m.from_epoch("n"),
    "total_hours": lambda m: (m.col("t") - m.col("u")).dt.total_hours(),
    "strftime": method("strftime", "%Y-%m-%d %H:%M:%S"),
    "strftime-names": method("strftime", "%A, %d %B %Y", column="d"),
    "convert_time_zone": lambda m: m.col("t").dt.convert_time_zone("Europe/Berlin").dt.replace_time_zone(None),
    "date-of-parts": lambda m: m.date(2026, m.col("n") % 12 + 1, m.col("n") % 28 + 1),
}
