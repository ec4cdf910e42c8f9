"""Averages and lists of dates and timestamps."""

import random
from datetime import date, datetime, timedelta

import pytest

import mrcore as mr
from mrcore import col

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

HERE = mr.Inline()
NEW_YEAR = datetime(2024, 1, 1)
ts = col("ts")


@pytest.fixture
def rows(tmp_path):
    (tmp_path / "a.csv").write_text(
        "g,ts,day\na,2024-01-01,2024-01-01\na,2024-01-01T00:00:03,2024-01-04\na,,\nb,,\nc,2024-01-03T00:00:03,\n"
    )
    return mr.read_csv(tmp_path / "a.csv", types={"ts": "timestamp", "day": "date"})


def test_the_mean_and_the_median_of_times_are_timestamps(rows):
    midpoint = datetime(2024, 1, 2, 12)
    assert rows.mean().rows() == [(None, datetime(2024, 1, 1, 16, 0, 2), midpoint)]
    assert rows.median().rows() == [(None, datetime(2024, 1, 1, 0, 0, 3), midpoint)]
    of_a = NEW_YEAR + timedelta(seconds=1.5)
    of_c = datetime(2024, 1, 3, 0, 0, 3)
    assert rows.group_by("g").mean().rows() == [("a", of_a, midpoint), ("b", None, None), ("c", of_c, None)]
    assert rows.select(ts.mean().over("g")).rows() == [(of_a,), (of_a,), (of_a,), (None,), (of_c,)]
    assert rows.select(ts.filter(col("g") == "a").mean()).item() == of_a
    assert rows.sum().rows() == [(None, None, None)]


@pytest.mark.parametrize("executor", [HERE, mr.Local(2)], ids=["inline", "local"])
def test_the_mean_of_many_timestamps_is_right_to_a_microsecond(executor):
    generator = random.Random(1)
    offsets = [timedelta(microseconds=generator.randrange(10**14)) for _ in range(20_000)]
    (row,) = mr.from_dict({"ts": [NEW_YEAR + offset for offset in offsets]}).mean().collect(executor)
    assert abs(row["ts"] - NEW_YEAR - sum(offsets, timedelta()) / len(offsets)) <= timedelta(microseconds=1)


@pytest.mark.parametrize("moment", [datetime.min, datetime.max, datetime(1969, 12, 31, 23, 59, 59, 999_999)])
def test_the_mean_of_equal_timestamps_is_exact(moment):
    assert mr.from_dict({"ts": [moment] * 3, "day": [date.max] * 3}).mean().rows() == [(moment, datetime(9999, 12, 31))]


def test_the_mean_keeps_the_zone(rows):
    local = rows.select(ts.dt.convert_time_zone("Asia/Tokyo"))
    assert local.mean().select(ts.dt.hour()).item() == 1
    assert local.select(ts.mean().dt.hour()).item() == 1


@pytest.mark.parametrize("zone", ["Europe/Berlin", "Asia/Tokyo"], ids=["stored", "converted"])
@pytest.mark.parametrize("listed", [ts.implode(), ts.filter(col("g") == "a"), ts.top_k(2), mr.collect("ts")], ids=repr)
def test_lists_keep_the_zone(tmp_path, zone, listed):
    moments = pa.array([NEW_YEAR, None], pa.timestamp("us", "Europe/Berlin"))
    pq.write_table(pa.table({"g": ["a", "a"], "ts": moments}), tmp_path / "in.parquet")
    source = mr.read_parquet(tmp_path / "in.parquet")
    source = source if zone == "Europe/Berlin" else source.with_columns(ts.dt.convert_time_zone(zone))
    lists = source.group_by("g").agg(ts=listed)
    assert lists.collect(HERE)[0]["ts"][0] == NEW_YEAR
    lists.write_parquet(tmp_path / "lists.parquet")
    written = pq.read_table(tmp_path / "lists.parquet")["ts"]
    assert written.type.value_type == pa.timestamp("us", zone)
    assert written[0][0].value == moments[0].value
    lists.explode("ts").write_parquet(tmp_path / "rows.parquet")
    assert pq.read_schema(tmp_path / "rows.parquet").field("ts").type == pa.timestamp("us", zone)
