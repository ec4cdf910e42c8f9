"""Each operation on periods, around both changes of the clocks in several zones, against Polars."""

import bisect
import functools
import pickle
from collections import Counter
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

import mrcore as mr
from mrcore import col
from mrcore.engine.expr.expressions import function_of, is_native

pl = pytest.importorskip("polars", minversion="2")  # whose rules for skipped times these are

HERE = mr.Inline()
BERLIN = "Europe/Berlin"
CHATHAM = "Pacific/Chatham"
HAVANA = "America/Havana"
CHANGES = {  # the moments at which clocks go forward, and back
    BERLIN: (datetime(2024, 3, 31, 1), datetime(2024, 10, 27, 1)),
    HAVANA: (datetime(2020, 3, 8, 5), datetime(2020, 11, 1, 5)),  # midnight is skipped, and repeated
    "America/Santiago": (datetime(2024, 9, 8, 4), datetime(2024, 4, 7, 3)),  # back into the day before
    "Australia/Lord_Howe": (datetime(2024, 10, 5, 15, 30), datetime(2024, 4, 6, 15)),  # by half an hour
    CHATHAM: (datetime(2024, 9, 28, 14), datetime(2024, 4, 6, 14)),  # 12:45 ahead of UTC
    "Asia/Jerusalem": (datetime(2024, 3, 29), datetime(2024, 10, 26, 23)),  # at midnight of UTC
}
OFFSETS = ("0d", "90m", "24h", "36h", "1440m", "168h", "1d", "1w", "1mo", "1d1h", "1d24h", "1mo12h", "1y")
LENGTHS = ("15m", "30m", "45m", "1h", "2h", "6h", "24h", "1d", "2d", "1w", "1mo", "1q")
in_each_zone = pytest.mark.parametrize("zone", CHANGES)


@functools.cache
def moments_in(zone):
    """Returns moments near each change, and those from which a period or half a period reaches it."""
    days = (-31, -30, -7, -3.5, -1, -0.5, 0, 1, 1.5, 7, 30, 31)
    minutes = (-80, -60, -35, -20, -1e-7, 0, 10, 30, 50, 70)
    return sorted(
        change + timedelta(day, minutes=minute) for change in CHANGES[zone] for day in days for minute in minutes
    )


def table(lib, zone, moments):
    rows = lib.from_dict({"ts": moments, "n": list(range(len(moments)))})
    return rows.with_columns(lib.col("ts").dt.convert_time_zone(zone))


def stored(folder, moments):
    """Returns times in Berlin for a job that fails, whose traceback would keep the temporary file of a table."""
    pl.DataFrame({"ts": moments}).write_parquet(folder / "a.parquet")
    return mr.read_parquet(folder / "a.parquet").select(col("ts").dt.convert_time_zone(BERLIN))


def computed(zone, moments, expressions):
    """Returns the values of each expression, on which native code and Python agree."""
    rows = table(mr, zone, [*moments, None]).select(**expressions)
    *results, of_null = rows.collect(HERE)
    assert set(of_null.values()) == {None}
    columns = {name: [row[name] for row in results] for name in expressions}
    for name, expression in rows.plan.columns:
        assert is_native(expression)
        assert list(map(function_of(expression, lambda moment, _: moment), moments)) == columns[name]
    return columns


def in_polars(zone, moments, expression):
    in_utc = expression.dt.convert_time_zone("UTC").dt.replace_time_zone(None)
    return table(pl, zone, moments).select(in_utc).to_series().to_list()


def clock(zone, moment):
    return moment.replace(tzinfo=UTC).astimezone(ZoneInfo(zone))


@in_each_zone
def test_offset_by_agrees_with_polars(zone):
    moments = moments_in(zone)
    offsets = [sign + offset for offset in OFFSETS for sign in ("", "-")]
    for offset, values in computed(zone, moments, {by: col("ts").dt.offset_by(by) for by in offsets}).items():
        assert values == in_polars(zone, moments, pl.col("ts").dt.offset_by(offset)), offset


def test_a_timedelta_has_a_fixed_length():
    moments = moments_in(BERLIN)
    day = timedelta(1)
    results = computed(BERLIN, moments, {"offset": col("ts").dt.offset_by(day), "sum": col("ts") + day})
    assert results["offset"] == results["sum"] == [moment + day for moment in moments]


def test_an_offset_into_the_repeated_hour_takes_the_nearer_moment():
    """Polars takes the one with the UTC offset of the start, which is another only across a second change."""
    results = computed(BERLIN, [datetime(2024, 1, 27, 1, 30)], {"later": col("ts").dt.offset_by("9mo")})
    assert results["later"] == [datetime(2024, 10, 27, 0, 30)]


@in_each_zone
@pytest.mark.parametrize("method", ["truncate", "round"])
def test_truncate_and_round_agree_with_polars(zone, method):
    moments = moments_in(zone)
    gap_end = CHANGES[zone][0]
    results = computed(zone, moments, {every: getattr(col("ts").dt, method)(every) for every in LENGTHS})
    for every, values in results.items():
        expected = in_polars(zone, moments, getattr(pl.col("ts").dt, method)(every))
        for moment, value, of_polars in zip(moments, values, expected, strict=True):
            # Polars moves a start inside the gap by the gap's length, and so may truncate a time to a later one.
            is_in_gap = value == gap_end and timedelta() < of_polars - gap_end < timedelta(hours=1)
            assert value == of_polars or (is_in_gap and (zone == CHATHAM or every == "45m")), (every, moment)
            assert method == "round" or value <= moment


def test_a_period_whose_start_is_skipped_begins_with_the_change():
    change = CHANGES[CHATHAM][0]  # from 02:45 to 03:45
    assert computed(CHATHAM, [change + timedelta(minutes=5)], {"hour": col("ts").dt.truncate("1h")})["hour"] == [change]


@in_each_zone
@pytest.mark.parametrize("method", ["month_start", "month_end"])
def test_month_start_and_end_agree_with_polars(zone, method):
    # Polars fails if the result is a local time that occurs twice or not at all, so those hours are left out.
    moments = [moment for moment in moments_in(zone) if clock(zone, moment).hour != {BERLIN: 2, HAVANA: 0}.get(zone)]
    values = computed(zone, moments, {method: getattr(col("ts").dt, method)()})[method]
    assert values == in_polars(zone, moments, getattr(pl.col("ts").dt, method)())


def test_month_start_and_end_resolve_repeated_times():
    repeated = computed(HAVANA, [datetime(2020, 11, 5, 5, 30)], {"start": col("ts").dt.month_start()})
    assert repeated["start"] == [datetime(2020, 11, 1, 5, 30)]


@pytest.mark.parametrize(
    ("zone", "method", "before", "after"),
    [
        (BERLIN, "month_end", datetime(2024, 3, 5, 2, 30), datetime(2024, 3, 31, 3, 30)),
        ("America/Asuncion", "month_start", datetime(2023, 10, 20), datetime(2023, 10, 1, 1)),
        (BERLIN, "month_end", datetime(1916, 4, 5, 23, 30), datetime(1916, 4, 30, 22, 30)),  # until midnight
        ("Pacific/Kiritimati", "month_end", datetime(1994, 12, 5, 9), datetime(1994, 12, 30, 9)),  # a whole day
    ],
)
def test_month_start_and_end_move_a_skipped_time_within_the_month(zone, method, before, after):
    moment = before.replace(tzinfo=ZoneInfo(zone)).astimezone(UTC).replace(tzinfo=None)
    (moved,) = computed(zone, [moment], {method: getattr(col("ts").dt, method)()})[method]
    assert moved == after.replace(tzinfo=ZoneInfo(zone)).astimezone(UTC).replace(tzinfo=None)


def test_a_result_out_of_range_names_its_row(tmp_path):
    rows = stored(tmp_path, [None, datetime(2024, 1, 1), datetime(9999, 12, 5)])
    with pytest.raises(mr.MrcoreError, match="9999-12-05 00:00:00 is out of range"):
        rows.select(col("ts").dt.offset_by("1mo")).collect(HERE)


@in_each_zone
def test_rolling_frames_begin_at_the_offsets_that_polars_computes(zone):
    """Frames begin where offset_by() of Polars says. Its rolling_sum_by() misses rows where that goes backwards."""
    # In Polars, a frame never begins before that of the previous row. Its rolling functions also take the days of a
    # timedelta for calendar days, whereas a timedelta has a fixed length here.
    moments = moments_in(zone)
    sizes = ("2h", "24h", "1d", "1d12h", "1w", "1mo", "1mo1h")
    sums = {size: col("n").rolling_sum_by("ts", size) for size in sizes}
    rows = table(mr, zone, moments).select(**sums).collect(HERE)
    for size in sizes:
        starts = in_polars(zone, moments, pl.col("ts").dt.offset_by(f"-{size}"))
        expected = [sum(range(bisect.bisect_right(moments, start), end + 1)) for end, start in enumerate(starts)]
        assert [row[size] for row in rows] == expected, size


@in_each_zone
def test_daily_groups_and_windows_follow_local_days(zone):
    # The groups are compared with truncate(), because group_by_dynamic() of Polars advances in fixed steps from its
    # first window. Its "2h" windows therefore begin at odd hours after a clock change.
    moments = moments_in(zone)
    rows = table(mr, zone, moments)
    starts = Counter(in_polars(zone, moments, pl.col("ts").dt.truncate("1d")))
    groups = rows.group_by_dynamic("ts", every="1d").len().collect(HERE)
    assert {row["ts"]: row["len"] for row in groups} == starts
    dates = Counter(table(pl, zone, moments)["ts"].dt.date())
    for size in ("1d", "24h"):
        windows = rows.with_time("ts").window(mr.Tumbling(size)).len().collect(HERE)
        assert {clock(zone, row["window_start"]).date(): row["len"] for row in windows} == dates


@in_each_zone
def test_a_tolerance_of_a_day_has_24_hours(zone):
    def joined(lib):
        earlier = table(lib, zone, sorted(change - timedelta(1) for change in CHANGES[zone]))
        return table(lib, zone, moments_in(zone)).join_asof(earlier, on="ts", tolerance="1d").select("n", "n_right")

    assert joined(mr).collect(HERE) == joined(pl).to_dicts()


@pytest.mark.slow
def test_large_batches_in_several_workers_agree_with_polars(tmp_path):
    def moved(lib):
        local = lib.col("ts").dt.convert_time_zone(BERLIN).dt
        rows = lib.read_parquet(tmp_path / "a.parquet")
        return rows.select(hour=local.round("1h").dt.epoch(), earlier=local.offset_by("-1d1h").dt.epoch())

    moments = [datetime(2024, 1, 1) + timedelta(minutes=13 * n) if n % 7 else None for n in range(50_000)]
    pl.DataFrame({"ts": moments}).write_parquet(tmp_path / "a.parquet", row_group_size=5000)
    assert moved(mr).collect(mr.Local(workers=2)) == moved(pl).to_dicts()


def test_a_pickled_period_without_days_keeps_its_length():
    period = pickle.loads(b"cmrcore.windowing.times\nPeriod\n(I0\nI604800000000\nI01\ntR.")
    assert period.with_whole_days() == mr.Tumbling("1w").size


def test_a_moved_time_is_compared_with_times_in_text(tmp_path):
    (tmp_path / "a.csv").write_text("ts,due\n2024-03-30T11:00:00,2024-03-31T10:30:00\n")
    local = col("ts").dt.convert_time_zone(BERLIN)
    is_late = {by: col("due") < local.dt.offset_by(by) for by in ("1d", "24h", "1d1h")}
    assert mr.read_csv(tmp_path / "a.csv").select(**is_late).collect(HERE) == [{"1d": False, "24h": True, "1d1h": True}]
