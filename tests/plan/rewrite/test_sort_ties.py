"""Joins below a sort are reordered and broadcast, and its ties keep the order that the written joins give them."""

import gzip
import math
import random

import pyarrow as pa
import pyarrow.csv
import pyarrow.parquet as pq
import pytest

import mrcore as mr
from mrcore import col
from mrcore.plan.physical import partitions
from mrcore.plan.rewrite import join_order, semi_join_reduction
from mrcore.stages.operators import join_strategy

HERE = mr.Inline()
FORMS = ("parquet", "csv", "gzip", "frame", "folders")
KEYS = {"a": [1, 0, -1, 2, None], "s": ["y", "x", "xx", None], "f": [1.5, 0.0, -0.0, None]}


@pytest.fixture(autouse=True)
def at_any_size(monkeypatch):
    monkeypatch.setattr(join_order, "INPUT_BYTES_MIN", 0)
    monkeypatch.setattr(join_order, "COST_RATIO_MAX", math.inf)
    monkeypatch.setattr(semi_join_reduction, "ROWS_MIN", 0)


def stored(table, form, path):
    """Returns a dataset with the rows of an Arrow table, in their order."""
    if form == "frame":
        return mr.from_arrow(table)
    if form == "parquet":
        pq.write_table(table, path, row_group_size=len(table) // 3)
        return mr.read_parquet(path)
    if form == "folders":
        for number, half in enumerate([table[: len(table) // 2], table[len(table) // 2 :]]):
            (path / f"half={number}").mkdir(parents=True)
            pq.write_table(half, path / f"half={number}" / "rows.parquet")
        return mr.read_parquet(path).drop("half")
    with (gzip.open if form == "gzip" else open)(path, "wb") as file:
        pyarrow.csv.write_csv(table, file)
    return mr.read_csv(path)


@pytest.fixture(scope="module")
def tables(tmp_path_factory):
    folder = tmp_path_factory.mktemp("ties")
    rng = random.Random(82)
    datasets = []
    for form in FORMS:
        columns = {name: [values[0], *rng.choices(values, k=8)] for name, values in KEYS.items()}
        datasets.append(stored(pa.table({**columns, "v": rng.sample(range(100), 9)}), form, folder / form))
    return datasets


def random_joins(rng, tables):
    """Any step may read any earlier result, so inputs are shared, and joined with themselves."""
    results = rng.sample(tables, 3)
    for number in range(rng.randint(1, 3)):
        keys = rng.sample(sorted(KEYS), rng.choice([1, 1, 2]))
        sides = [results[-1], rng.choice(results)]
        rng.shuffle(sides)
        left, right = [
            rng.choice(
                [
                    rows,
                    rows,
                    rows.filter(col("v") > 20),
                    rows.with_columns(a=-col("a")),
                    rows.group_by(*KEYS).agg(col("v").min()),
                    rows.unique(keys, keep="first"),
                    rows.filter(col("v") <= col("v").mean().over("s")),
                ]
            )
            for rows in sides
        ]
        if rng.random() < 0.2:
            right = left.group_by(keys).agg(col("v").max())
        how = rng.choice(["inner", "inner", "inner", "left", "left", "semi", "anti", "cross"])
        results.append(left.join(right, on=None if how == "cross" else keys, how=how, suffix=f"_{number}"))
    return results[-1]


@pytest.mark.parametrize(
    "seeds",
    [
        [*range(20), 140],
        pytest.param(range(20, 120), marks=pytest.mark.slow),
        pytest.param(range(120, 500), marks=pytest.mark.soak),
    ],
)
def test_random_ties_are_in_the_order_of_the_joined_rows(tables, seeds, monkeypatch):
    freed = 0
    for seed in seeds:
        rng = random.Random(seed)
        joined = random_joins(rng, tables)
        expected = sorted(joined.collect(HERE), key=lambda row: row["v"] % 2)
        query = joined.sort(col("v") % 2)
        freed += "tie 1" in str(query.explain())
        with monkeypatch.context() as patch:
            if seed % 4 == 0:  # no table fits, so the joins shuffle
                patch.setattr(join_strategy, "table_limit", lambda steps: 0)
            actual = (query.head(7) if seed % 3 == 0 else query).collect(HERE)
        assert repr(actual) == repr(expected[:7] if seed % 3 == 0 else expected), seed
    assert freed > len(seeds) * 0.7


@pytest.mark.parametrize("form", FORMS)
def test_positions_ascend_across_splits_and_workers(tmp_path, form):
    values = random.Random(1).sample(range(30_000), 30_000)
    facts = stored(pa.table({"k": [value % 5 for value in values], "v": values}), form, tmp_path / "facts")
    classes = mr.from_dict({"k": [3, 0, 1, 2], "class": [1, 0, 1, 0]})
    query = classes.join(facts.filter(col("v") >= 100), on="k").sort("class").select("v")
    expected = [value for key in (0, 2, 1, 3) for value in values if value % 5 == key and value >= 100]
    for number, (executor, split) in enumerate([(HERE, None), (mr.Local(workers=2), 20_000)]):
        query.write_parquet(tmp_path / f"{number}.parquet", single=True, split=split, executor=executor)
        assert pq.read_table(tmp_path / f"{number}.parquet")["v"].to_pylist() == expected


def test_shared_joins_below_a_sort_are_broadcast_and_run_once(tables, tmp_path):
    first, second, third = tables[:3]
    offers = first.join(second.select("a"), on="a").join(third.select("s"), on="s")
    cheapest = offers.join(offers.group_by("a").agg(col("v").min()), on=["a", "v"]).sort("s")
    result = cheapest.write_csv(tmp_path / "cheapest.csv", single=True, executor=HERE)
    plan = str(cheapest.explain())
    assert plan.count("join (inner on s)") == 1
    assert plan.count("sort-merge join") == result.counters.get("adaptive_broadcasts", 0)


def test_a_scan_with_positions_still_skips_folders(tmp_path):
    stored(pa.table({"k": [1, 2, 3, 4]}), "folders", tmp_path / "facts")
    facts = mr.read_parquet(tmp_path / "facts")
    query = facts.join(mr.from_dict({"k": [1, 3], "v": [5, 6]}), on="k").filter(col("half") == 0).sort("v")
    (tmp_path / "facts" / "half=1" / "rows.parquet").write_bytes(b"damaged")
    assert query.collect(HERE) == [{"k": 1, "half": 0, "v": 5}]


def test_part_files_of_a_sort_do_not_change(tables, tmp_path, monkeypatch):
    query = tables[0].join(tables[1], on="a").sort("s")
    parts = []
    for input_bytes_min in (0, math.inf):
        monkeypatch.setattr(join_order, "INPUT_BYTES_MIN", input_bytes_min)
        folder = tmp_path / str(input_bytes_min)
        query.write_csv(f"{folder}/", reducers=3, executor=HERE)
        parts.append([path.read_bytes() for path in sorted(folder.glob("part-*"))])
    assert len(parts[0]) == 3
    assert parts[0] == parts[1]


def test_all_readers_of_a_sort_get_the_same_ties(monkeypatch):
    monkeypatch.setattr(partitions, "FEW_BYTES", 0)  # so that a shuffled join would deliver its rows by partition
    facts = mr.from_dict({"k": list(range(100)), "class": [0, 1] * 50})
    ordered = facts.join(mr.from_dict({"k": list(range(100)), "v": [1] * 100}), on="k").sort("class")
    expected = [*range(0, 100, 2), *range(1, 100, 2)]
    for rows in (ordered, ordered.with_row_index(), ordered.map(dict), ordered.with_columns(col("v").cum_sum())):
        assert [row["k"] for row in rows.collect(HERE)] == expected
    assert [row["k"] for row in ordered.group_by("class").agg(col("k").last()).collect(HERE)] == [98, 99]
