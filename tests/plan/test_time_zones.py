"""A converted time zone lasts through later steps, and one that a file has stored gets a note where it is ignored."""

import re
from datetime import UTC, date, datetime, timedelta

import pytest

import mrcore as mr
from mrcore import col

pl = pytest.importorskip("polars")
pa = pytest.importorskip("pyarrow")
parquet = pytest.importorskip("pyarrow.parquet")

HERE = mr.Inline()
ZONE = "Europe/Berlin"
MOMENTS = [  # around midnight and both changes of the clocks
    datetime(2025, 12, 31, 23, 30),
    datetime(2026, 3, 28, 23, 10),
    datetime(2026, 3, 29, 12),
    datetime(2026, 10, 25, 0, 30),
    datetime(2026, 10, 25, 1, 30),
    datetime(2026, 10, 24, 22, 30),
    None,
]
USES = {
    "year": lambda ts: ts.dt.year(),
    "hour": lambda ts: ts.dt.hour(),
    "weekday": lambda ts: ts.dt.weekday(),
    "date": lambda ts: ts.dt.date(),
    "text": lambda ts: ts.dt.strftime("%F %T"),
    "day": lambda ts: ts.dt.truncate("1d").dt.epoch(),
    "month": lambda ts: ts.dt.truncate("1mo").dt.epoch(),
    "full hour": lambda ts: ts.dt.truncate("1h").dt.epoch(),
    "first": lambda ts: ts.dt.month_start().dt.epoch(),
    "next day": lambda ts: ts.dt.offset_by("1d").dt.epoch(),
    "clock": lambda ts: ts.dt.replace_time_zone(None),
    "later": lambda ts: (ts + timedelta(1)).dt.hour(),
    "filled": lambda ts: ts.fill_null(ts.max()).dt.day(),
}


def stored(folder, zone=ZONE):
    times = pa.array([moment and moment.replace(tzinfo=UTC) for moment in MOMENTS], pa.timestamp("us", zone))
    parquet.write_table(pa.table({"n": range(len(MOMENTS)), "ts": times}), folder / "a.parquet")
    return mr.read_parquet(folder / "a.parquet")


def values_of(rows, expression):
    return [row["y"] for row in rows.select(y=expression).collect(HERE)]


@pytest.mark.parametrize("use", USES)
def test_an_ignored_zone_gets_a_note_whose_remedies_work(tmp_path, capsys, use):
    rows = stored(tmp_path).rename({"ts": "at"})
    make = USES[use]
    frame = pl.read_parquet(tmp_path / "a.parquet")
    in_utc = frame.select(y=make(pl.col("ts").dt.convert_time_zone("UTC")))["y"].to_list()
    assert values_of(rows, make(col("at"))) == in_utc
    assert f"time zone {ZONE}: apply .dt.convert_time_zone('{ZONE}')" in capsys.readouterr().err
    local = rows.with_columns(col("at").dt.convert_time_zone(ZONE)).sort("n")
    assert values_of(local, make(col("at"))) == frame.select(y=make(pl.col("ts")))["y"].to_list()
    assert values_of(rows, make(col("at").dt.convert_time_zone("UTC"))) == in_utc
    assert not capsys.readouterr().err


def test_casts_read_the_clock_too(tmp_path, capsys):
    rows = stored(tmp_path)
    assert values_of(rows, col("ts").cast(mr.Date))[0] == date(2025, 12, 31)
    assert "to_date(ts) uses UTC" in capsys.readouterr().err
    assert values_of(rows, col("ts").dt.convert_time_zone(ZONE).cast(str))[0] == "2026-01-01T00:30:00"


def test_no_note_where_the_zone_does_not_matter(tmp_path, capsys):
    ts = col("ts")
    stored(tmp_path).select(a=ts.dt.epoch(), b=ts + timedelta(1), c=ts.dt.truncate("5m"), d=ts - ts, e=ts.dt.second())
    stored(tmp_path, "UTC").select(ts.dt.year())
    assert not capsys.readouterr().err


def test_the_remedy_for_a_fixed_offset_works(tmp_path, capsys):
    rows = stored(tmp_path, "-05:30")
    rows.select(col("ts").dt.hour())
    remedy = re.search(r"apply (\S+) first", capsys.readouterr().err)[1]
    assert values_of(rows, eval(f"col('ts'){remedy}.dt.hour()"))[0] == 18


def test_a_converted_zone_passes_steps_and_reaches_parquet(tmp_path):
    rows = stored(tmp_path, None).with_columns(col("ts").dt.convert_time_zone("Asia/Tokyo"))
    later = rows.join(rows, on="n").group_by("n").agg(ts=col("ts_right").max()).with_columns(col("ts").shift())
    assert values_of(later, col("ts").dt.hour())[:2] == [None, 8]
    assert values_of(later, col("ts"))[1] == MOMENTS[0]
    later.write_parquet(tmp_path / "out.parquet", executor=HERE)
    assert pl.read_parquet(tmp_path / "out.parquet")["ts"].dt.hour().to_list()[:2] == [None, 8]


def test_text_output_has_utc_and_says_so(tmp_path, capsys):
    rows = stored(tmp_path).head(1).select(col("ts").dt.convert_time_zone(ZONE))
    rows.write_csv(tmp_path / "utc.csv", executor=HERE)
    assert "'ts' is written in UTC" in capsys.readouterr().err
    rows.select(col("ts").dt.replace_time_zone(None)).write_csv(tmp_path / "local.csv", executor=HERE)
    assert not capsys.readouterr().err
    assert (tmp_path / "utc.csv").read_text() == "ts\n2025-12-31T23:30:00\n"
    assert (tmp_path / "local.csv").read_text() == "ts\n2026-01-01T00:30:00\n"


def test_calendar_windows_use_utc_with_a_note_unless_given_a_zone(tmp_path, capsys):
    def first_start(rows, windows):
        return rows.where(col("n") == 0).with_time("ts").window(windows).len().collect(HERE)[0]["window_start"]

    rows = stored(tmp_path)
    local_midnight = datetime(2025, 12, 31, 23)
    assert first_start(rows, mr.Tumbling("1d")) == datetime(2025, 12, 31)
    assert f"write zone='{ZONE}'" in capsys.readouterr().err
    assert first_start(rows, mr.Tumbling("1d", zone=ZONE)) == first_start(rows, mr.Tumbling("1h")) == local_midnight
    assert first_start(rows.with_columns(col("ts").dt.convert_time_zone(ZONE)), mr.Tumbling("1mo")) == local_midnight
    assert not capsys.readouterr().err
    first_start(rows, mr.Sliding("2d", every="1d"))
    assert ".dt.replace_time_zone(None) before with_time()" in capsys.readouterr().err


@pytest.mark.parametrize("day", [date(2026, 1, 1), "2026-01-01"])
def test_a_comparison_with_a_date_gets_a_note_whose_remedies_work(tmp_path, capsys, day):
    rows = stored(tmp_path).head(1)
    assert values_of(rows, col("ts") >= day) == [False]
    assert f"apply .dt.convert_time_zone('{ZONE}').dt.replace_time_zone(None)" in capsys.readouterr().err
    rows = stored(tmp_path).head(1)
    assert values_of(rows, col("ts").dt.convert_time_zone(ZONE).dt.replace_time_zone(None) >= day) == [True]
    assert values_of(rows, col("ts").dt.convert_time_zone("UTC") >= day) == [False]
    assert capsys.readouterr().err == ""


def test_times_of_two_zones_are_not_read_in_one_of_them(tmp_path, capsys):
    rows = stored(tmp_path).head(1)
    both = mr.concat([rows.select(col("ts").dt.convert_time_zone(zone)) for zone in (ZONE, "America/New_York")])
    assert values_of(both, col("ts").dt.hour()) == [23, 23]
    assert "uses UTC" in capsys.readouterr().err
