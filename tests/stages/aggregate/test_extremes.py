"""The min and max of a Parquet file are those of its values, whichever row groups are skipped."""

import random
from datetime import date, datetime, timedelta
from decimal import Decimal

import pytest

import mrcore as mr
from mrcore.stages.aggregate.group_distributor import GroupDistributor

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

VALUES = {
    "int": int,
    "float": float,
    "string": str,
    "decimal": lambda number: Decimal(number).scaleb(-2),
    "date": lambda number: date(1970, 1, 1) + timedelta(number),
    "timestamp": lambda number: datetime(1970, 1, 1) + timedelta(microseconds=number),
}


def extremes_of(path):
    return mr.read_parquet(path).select(least=mr.col("a").min(), most=mr.col("b").max())


@pytest.mark.sampled(3)
@pytest.mark.parametrize("kind", VALUES)
@pytest.mark.parametrize("statistics", [True, ["a"]])
def test_extremes_are_those_of_all_values(tmp_path, kind, statistics):
    rng = random.Random(kind)
    a, b = [[VALUES[kind](rng.randrange(-999, 999)) for _ in range(200)] for _ in range(2)]
    table = pa.table({"a": a + [None] * 15, "b": [None] * 15 + b})
    pq.write_table(table, tmp_path / "t.parquet", row_group_size=10, write_statistics=statistics)
    for workers in (0, 2):
        assert extremes_of(tmp_path / "t.parquet").collect(workers=workers) == [{"least": min(a), "most": max(b)}]


@pytest.mark.parametrize("step", [1, -1])
def test_only_the_ends_of_a_sorted_file_are_read(tmp_path, monkeypatch, step):
    values = range(200)[::step]
    pq.write_table(pa.table({"a": values, "b": values}), tmp_path / "t.parquet", row_group_size=10)
    added = []
    add = GroupDistributor.add
    monkeypatch.setattr(GroupDistributor, "add", lambda self, batch: (added.append(batch.rows), add(self, batch)))
    assert extremes_of(tmp_path / "t.parquet").collect(mr.Inline()) == [{"least": 0, "most": 199}]
    assert added == [10, 10]
