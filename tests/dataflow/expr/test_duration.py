"""The result of ``mr.duration()`` has the methods of an expression, and is still a timedelta everywhere."""

import pickle
from datetime import datetime, timedelta

import pytest

import mrcore as mr

HERE = mr.Inline()


def test_methods_agree_with_polars():
    pl = pytest.importorskip("polars")

    def results(lib):
        duration = lib.duration(days=1, hours=12)
        return lib.from_dict({"ts": [datetime(2026, 1, 1)], "n": [3]}).select(
            duration.dt.total_hours(),
            (2 * duration - lib.duration(hours=1)).alias("longer"),
            size=(-duration).abs(),
            count=duration.cast(lib.Int64),
            later=lib.col("ts") + duration.cast(pl.Duration("us")),
            latest=lib.col("ts") + duration * lib.col("n"),
            is_short=duration.is_between(timedelta(1), timedelta(2)),
        )

    assert results(mr).collect(HERE) == results(pl).to_dicts()


def test_a_duration_behaves_like_a_timedelta():
    hour = mr.duration(hours=1)
    assert datetime(2026, 1, 1) + hour == hour + datetime(2026, 1, 1) == datetime(2026, 1, 1, 1)
    assert hour / mr.duration(minutes=30) == 2
    assert pickle.dumps(hour) == pickle.dumps(timedelta(hours=1))
    assert not hasattr(hour, "nanoseconds")
    assert mr.from_dict({"d": [hour]}).select(mr.col("d") * 2).collect(HERE) == [{"d": timedelta(hours=2)}]


def test_keys_and_values_are_written_as_timedeltas(tmp_path):
    def written(make):
        pairs = mr.from_items([2, 1, 2]).map(lambda n: (make(days=n), n)).reduce_by_key(max)
        pairs.map_values(lambda n: make(hours=n)).write_text(tmp_path / make.__name__, executor=HERE)
        return [path.read_bytes() for path in sorted((tmp_path / make.__name__).glob("part*"))]

    assert written(mr.duration) == written(timedelta) != []
