"""A reduce task that takes several partitions gives the rows of as many tasks, in the same order."""

import random

import pytest

import mrcore as mr
from mrcore.engine.shuffle import merging
from mrcore.plan.physical import input_splits, partitions
from mrcore.stages.aggregate import driver

pytestmark = pytest.mark.usefixtures("five_partitions")
READERS = {
    "ties": lambda groups: groups.sort("n"),
    "top": lambda groups: groups.sort("n").head(7),
    "first": lambda groups: groups.group_by("n").agg(mr.col("k").first()),
    "filter": lambda groups: groups.filter(mr.col("n") > 1),
    "sample": lambda groups: groups.sample(fraction=0.5, seed=1).sort("n"),
    "join": lambda groups: groups.join(groups.group_by("n").agg(m=mr.count()), on="n"),
    "partitions": lambda groups: groups.map_partitions(lambda rows: [{"n": len(list(rows))}]),
}


@pytest.fixture
def five_partitions(monkeypatch):
    monkeypatch.setattr(partitions, "intermediate_partitions", lambda size, part_bytes: 5)


def groups_of(folder, keys):
    rng = random.Random(keys)
    for number in range(5):
        lines = [f"key{rng.randrange(keys)},{rng.choice(['', *'123456'])}\n" for _ in range(200)]
        (folder / f"{number}.csv").write_text("k,v\n" + "".join(lines))
    value = mr.col("v")
    return mr.read_csv(folder / "*.csv").group_by("k").agg(n=mr.count(), kinds=value.n_unique(), mid=value.median())


def parts_of(rows, folder, executor):
    counters = rows.write_jsonl(f"{folder}/", executor=executor).counters
    return [path.read_bytes() for path in sorted(folder.glob("part-*"))], counters


@pytest.mark.sampled(3)
@pytest.mark.parametrize("workers", [0, pytest.param(2, marks=pytest.mark.slow)])
@pytest.mark.parametrize("keys", [2, 300])
@pytest.mark.parametrize("reader", READERS)
def test_coalescing_partitions_does_not_change_the_output(tmp_path, monkeypatch, reader, keys, workers):
    rows = READERS[reader](groups_of(tmp_path, keys))
    parts, _ = parts_of(rows, tmp_path / "coalesced", mr.Local(workers))
    monkeypatch.setattr(driver, "COALESCED_PARTITIONS_MAX", 1)
    assert parts and parts == parts_of(rows, tmp_path / "apart", mr.Local(workers))[0]


def test_each_partition_has_its_own_merge_passes(tmp_path, monkeypatch):
    monkeypatch.setattr(merging, "fan_in", lambda runs, *limits: min(2, len(runs)))
    rows = groups_of(tmp_path, 300).sort("n")
    monkeypatch.setattr(input_splits, "equal_count", lambda *sizes, **kinds: 5)
    executor = mr.Local(0)
    parts, counters = parts_of(rows, tmp_path / "coalesced", executor)
    monkeypatch.setattr(driver, "COALESCED_PARTITIONS_MAX", 1)
    expected_parts, expected = parts_of(rows, tmp_path / "apart", executor)
    assert parts == expected_parts
    assert counters["reduce_tasks"] == expected["reduce_tasks"] - 4
    assert counters["merge_passes"] == expected["merge_passes"] > 2
