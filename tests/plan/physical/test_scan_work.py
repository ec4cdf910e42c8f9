"""The tasks and partitions of a Parquet scan follow what it reads, and the part files of a result do not."""

import random
import re

import pytest

import mrcore as mr
from mrcore.base import config
from mrcore.plan.physical import partitions

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

ROWS = 4000


@pytest.fixture
def rows(tmp_path, monkeypatch):
    """A file that counts as large."""
    monkeypatch.setattr(config, "SMALL_INPUT", 0)
    monkeypatch.setattr(partitions, "FEW_BYTES", 1)
    monkeypatch.setattr(partitions, "ROWS_PART_BYTES", 1 << 20)
    rng = random.Random(1)
    table = pa.table({"day": [row // 100 for row in range(ROWS)], "wide": [rng.randbytes(2500) for _ in range(ROWS)]})
    pq.write_table(table, tmp_path / "rows.parquet", row_group_size=200, compression="none")
    return mr.read_parquet(tmp_path / "rows.parquet")


def tasks_and_partitions(groups):
    text = groups.sort("n").head(3).explain(mr.Local(2))
    return int(re.search(r"^map +(\d+) task", text, re.M)[1]), int(re.search(r"^shuffle +(\d+) ", text, re.M)[1])


def test_few_columns_or_row_groups_make_few_tasks(rows):
    assert tasks_and_partitions(rows.group_by("wide").agg(n=mr.len())) == (2, 9)
    assert tasks_and_partitions(rows.group_by("day").agg(n=mr.len())) == (1, 4)
    assert tasks_and_partitions(rows.filter(mr.col("day") == 7).group_by("wide").agg(n=mr.len())) == (1, 4)


def test_part_files_follow_the_size_of_the_input(rows, tmp_path, monkeypatch):
    monkeypatch.setattr(config, "reducers", lambda size: 5 if size > 5 << 20 else 1)
    rows.group_by("day").agg(n=mr.len()).write_csv(f"{tmp_path}/out/", executor=mr.Inline())
    assert len(list((tmp_path / "out").glob("part-*"))) == 5


def test_collecting_few_columns_makes_few_tasks(rows):
    days = rows.filter(mr.col("day") == 7).select("day")
    assert re.search(r"^map +1 task", days.explain(mr.Local(2)), re.M)
    assert not re.search(r"^map +1 task", days.map(str).explain(mr.Local(2)), re.M)
    assert days.collect(mr.Inline()) == [{"day": 7}] * 100
