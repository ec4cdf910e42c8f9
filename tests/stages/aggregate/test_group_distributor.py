"""Aggregations through buckets give the bytes that sorted runs give, with and without the table."""

import math
import os
import random

import pytest

import mrcore as mr
from mrcore.stages.aggregate import group_distributor, spilled_values, tasks
from mrcore.stages.aggregate.group_distributor import GroupDistributor

KEYS = {
    "distinct": lambda rng, at: f"{rng.getrandbits(40)}",
    "one huge key": lambda rng, at: "" if at % 3 == 0 else f"{at * 7919}",
    "common prefix": lambda rng, at: "x" * 300 + f"{rng.randrange(20_000)}",
    "sorted": lambda rng, at: f"{at // 2:08}",
    "distinct, then few": lambda rng, at: f"{at if at < 3000 else at % 5}",
    "few": lambda rng, at: "a\0b"[: at % 4],
}
FLOATS = ("", "0.0", "-0.0", "inf", "-inf", "nan", "1e308", "5e-324")
INTS = ("", "0", f"{2**40}", f"{-(2**40)}")


def rows_of(path, key, count=9000):
    rng = random.Random(count)
    with path.open("w") as file:
        file.write("key,part,f,i,s\n")
        for at in range(count):
            real = rng.choice(FLOATS) if at % 97 == 0 else rng.uniform(-1, 9)
            whole = rng.choice(INTS) if at % 89 == 0 else rng.randrange(-300, 300)
            file.write(f"{key(rng, at)},{at % 2 - 1},{real},{whole},{'w' * rng.randrange(20)}\n")
    return mr.read_csv(path, schema="key string, part int, f float, i int, s string")


def every_aggregate():
    made = {"n": mr.count(), "r": mr.corr("f", "i"), "d": mr.distinct("s"), "a": mr.distinct("i", approx=True)}
    for function in mr.count, mr.min, mr.max, mr.first, mr.last:
        made |= {f"{function.__name__} {name}": function(name) for name in "fis"}
    for function in mr.sum, mr.mean, mr.std, mr.median:
        made |= {f"{function.__name__} {name}": function(name) for name in "fi"}
    made |= {f"top {name}": mr.top_k(name, 2) for name in "fis"}
    return made | {f"q {name}": mr.quantile(name, 0.9) for name in "fis"} | {"all": mr.collect("part")}


def parts_of(dataset, folder, memory=None):
    dataset.write_jsonl(f"{folder}/", reducers=3, executor=mr.Inline(memory=memory))
    return [path.read_bytes() for path in sorted(folder.glob("part-*"))]


@pytest.fixture
def bypassed(monkeypatch):
    """Makes trials short, and returns whether each batch has bypassed the table."""
    found = []
    add = GroupDistributor.add
    monkeypatch.setattr(group_distributor, "TRIAL_ROWS", 1024)
    monkeypatch.setattr(group_distributor, "GROUPS_MAX", 0)
    monkeypatch.setattr(GroupDistributor, "add", lambda self, batch: (found.append(self._bypasses), add(self, batch)))
    return found


@pytest.mark.sampled(2)
@pytest.mark.parametrize("name", KEYS)
def test_distributed_groups_give_the_same_bytes_as_sorted_runs(tmp_path, monkeypatch, bypassed, name):
    groups = rows_of(tmp_path / "x.csv", KEYS[name]).group_by("key", "part").agg(**every_aggregate())
    found = parts_of(groups, tmp_path / "buckets", "9MiB" if name in ("common prefix", "few") else None)
    assert any(bypassed) == (name != "few")
    assert bypassed[-1] == (name not in ("few", "distinct, then few"))
    monkeypatch.setattr(tasks, "is_distributed", lambda grouping, overlap: False)
    assert found == parts_of(groups, tmp_path / "sorted")


WINDOWS = {  # and whether they take buckets
    "tumbling": (mr.Tumbling("20s"), True),
    "sliding, with series": (mr.Sliding("30s", "20s"), True),
    "sliding": (mr.Sliding("30s", "20s"), False),
}


@pytest.mark.parametrize("name", WINDOWS)
@pytest.mark.parametrize("keys", ["distinct", "few"])
def test_windows_have_the_bytes_of_sorted_runs(tmp_path, monkeypatch, bypassed, name, keys):
    windows, has_buckets = WINDOWS[name]
    rows = rows_of(tmp_path / "x.csv", KEYS[keys], 3000).where(mr.col("i").abs() < 1000)
    aggregates = every_aggregate() if has_buckets else {"n": mr.count(), "sum": mr.sum("f")}
    groups = rows.with_time("i", unit="s", disorder="500s").window(windows).group_by("key").agg(**aggregates)
    parts = parts_of(groups, tmp_path / "first")
    assert bool(bypassed) == has_buckets == ("sort buckets" in groups.explain())
    assert any(bypassed) == (has_buckets and keys == "distinct")
    monkeypatch.setattr(tasks, "is_distributed", lambda grouping, overlap: False)
    assert parts == parts_of(groups, tmp_path / "sorted")


@pytest.mark.parametrize("windows", [mr.Tumbling("20s"), mr.Sliding("30s", "20s")], ids=repr)
def test_windows_give_the_same_rows_after_an_earlier_stage(tmp_path, windows):
    rows = rows_of(tmp_path / "x.csv", KEYS["few"], 500).where(mr.col("i").abs() < 1000)
    direct, behind_sort = [
        source.with_time("i", unit="s").window(windows).group_by("key").agg(n=mr.count(), sum=mr.sum("part"))
        for source in (rows, rows.sort_by("s"))
    ]
    assert behind_sort.collect(mr.Inline()) == direct.collect(mr.Inline())


def test_keys_that_come_in_a_long_cycle_return_to_the_table(tmp_path, bypassed):
    (tmp_path / "x.csv").write_text("k\n" + "".join([f"{at % 4000}\n" for at in range(40_000)]))
    assert mr.read_csv(tmp_path / "x.csv").distinct().collect(mr.Inline()) == [{"k": at} for at in range(4000)]
    assert 0 < sum(bypassed) < 10 and not any(bypassed[10:])


VALUES = {
    "floats": lambda rng, at: rng.uniform(-1e6, 1e6),
    "all ints": lambda rng, at: rng.randrange(-(2**63), 2**63),
    "ascending": lambda rng, at: at,
    "few, then many": lambda rng, at: at % 7 * 40_000 if at < 250_000 else at,
}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", VALUES)
def test_quantiles_of_a_group_that_exceeds_the_memory(tmp_path, monkeypatch, name):
    rng = random.Random(name)
    write = spilled_values.SpilledValues.write
    files = []
    monkeypatch.setattr(tasks, "SELECTION_SHARE", 16)
    monkeypatch.setattr(spilled_values.SpilledValues, "write", lambda *given: (files.append(given[2]), write(*given)))
    values = [VALUES[name](rng, at) for at in range(300_000 if name == "few, then many" else 60_000)]
    (tmp_path / "x.csv").write_text("k,v\n" + "".join([f"{at % 2},{value}\n" for at, value in enumerate(values)]))
    places = {f"q{place}": mr.quantile("v", place) for place in (0, 0.25, 0.9, 1)}
    groups = mr.read_csv(tmp_path / "x.csv").group_by("k").agg(m=mr.median("v"), **places)
    found = groups.write_csv(tmp_path / "out", executor=mr.Inline(memory="9MiB")).read()
    assert sum(files) == 2 and not [name for name in os.listdir(tmp_path / "out") if "merge" in name]
    for row, group in zip(found, (sorted(values[::2]), sorted(values[1::2])), strict=True):
        count = len(group)
        wanted = [group[0], group[count // 4 - 1], group[count * 9 // 10 - 1], group[-1]]
        assert [row[name] for name in places] == wanted
        assert row["m"] == (group[count // 2 - 1] + group[count // 2]) / 2


@pytest.mark.parametrize("split", [None, 300])
def test_partial_sums_far_beyond_the_largest_float_stay_exact(tmp_path, split):
    values = {"cancels": [1.5e308] * 200 + [0.25] + [-1.5e308] * 200, "huge": [-1e308] * 500}
    (tmp_path / "x.csv").write_text("k,v\n" + "".join([f"{k},{v}\n" for k in values for v in values[k]]))
    groups = mr.read_csv(tmp_path / "x.csv").group_by("k").agg(s=mr.sum("v"), m=mr.mean("v"))
    found = groups.write_csv(tmp_path / "out", executor=mr.Inline(), split=split).read()
    assert [(row["s"], row["m"]) for row in found] == [(0.25, 0.25 / 401), (-math.inf, -1e308)]


ORDERS = {
    "ascending": (lambda at: at // 4 * 3 - 500, range(5, 10)),
    "ascending twice": (lambda at: at % 4500 // 4, range(2, 5)),
    "scattered": (lambda at: at * 7919 % 300, [1]),
}


@pytest.mark.parametrize("name", ORDERS)
def test_the_table_is_emptied_while_keys_ascend(tmp_path, monkeypatch, bypassed, name):
    key, times = ORDERS[name]
    emptied = []
    empty = GroupDistributor._flush
    monkeypatch.setattr(
        GroupDistributor,
        "_flush",
        lambda self, table, *series: (emptied.append(table is self._groups), empty(self, table, *series)),
    )
    rows_of(tmp_path / "x.csv", lambda rng, at: key(at))
    rows = mr.read_csv(tmp_path / "x.csv", schema="key int, part int, f float, i int, s string")
    groups = rows.group_by("key").agg(**every_aggregate())
    found = parts_of(groups, tmp_path / "buckets")
    assert sum(emptied) in times and not any(bypassed)
    monkeypatch.setattr(tasks, "is_distributed", lambda grouping, overlap: False)
    assert found == parts_of(groups, tmp_path / "sorted")


@pytest.mark.parametrize("count", [0, 1, 127, 128, 20_000])
def test_the_rows_of_parquet_are_counted_from_its_footers(tmp_path, monkeypatch, count):
    parquet = pytest.importorskip("pyarrow.parquet")
    arrow = pytest.importorskip("pyarrow")
    for name in "ab":
        table = arrow.table({"n": arrow.array(range(count), arrow.int64())})
        parquet.write_table(table, tmp_path / f"{name}.parquet", row_group_size=7000)
    rows = mr.read_parquet(tmp_path / "*.parquet")
    sample = rows.sample(fraction=0.5, seed=1)
    assert sample.select(n=mr.len()).collect(mr.Inline()) == [{"n": len(sample.collect(mr.Inline()))}]
    monkeypatch.delattr(GroupDistributor, "add")
    assert rows.select(n=mr.len(), again=mr.len()).collect(mr.Inline()) == [{"n": 2 * count, "again": 2 * count}]
