"""Sorts with a limit whose rows are dropped early: by the reduce tasks of an aggregation, or in a Parquet scan."""

import random

import pytest

import mrcore as mr
from mrcore import col
from mrcore.base import config

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

ROWS = 12_000


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    rng = random.Random(5)
    columns = {
        "number": list(range(ROWS)),
        "key": [int(rng.paretovariate(0.1)) % 9000 if rng.random() < 0.999 else None for _ in range(ROWS)],
        "text": [f"a text of some length {rng.randrange(5000)}" for _ in range(ROWS)],
        "value": [rng.choice([None, float("nan"), -0.0]) if rng.random() < 1e-3 else rng.random() for _ in range(ROWS)],
    }
    path = tmp_path_factory.mktemp("top") / "rows.parquet"
    pq.write_table(pa.table(columns), path, row_group_size=5000, data_page_size=2000)
    return path


def check_first(rows, limit):
    """The whole sort has no limit, so nothing is dropped before it."""
    expected = rows.collect(mr.Inline())[:limit]
    assert repr(rows.head(limit).collect(mr.Inline())) == repr(expected)


@pytest.mark.parametrize(("by", "descending"), [(["n"], True), (["n", "text"], [False, True]), (["total"], True)])
def test_a_limit_on_sorted_groups_gives_the_first_groups(path, by, descending):
    groups = mr.read_parquet(path).group_by("key", "text").agg(n=mr.len(), total=col("value").sum())
    check_first(groups.sort(*by, descending=descending), 7)


def test_the_plan_shows_that_groups_are_dropped(path):
    groups = mr.read_parquet(path).group_by("key").agg(n=mr.len(), total=col("value").sum())
    for by in ("n", "total"):
        assert "candidates for the first 7" in groups.sort(by, descending=True).head(7).explain()
    assert "candidates" not in groups.sort("total").explain()


def test_numbered_groups_are_all_kept(path):
    groups = mr.read_parquet(path).group_by("number").len().with_row_index()
    assert groups.top_k(1, by="number").collect(mr.Inline()) == [{"index": ROWS - 1, "number": ROWS - 1, "len": 1}]


def test_steps_between_groups_and_their_sort_keep_their_results_and_errors(path):
    groups = mr.read_parquet(path).group_by("text").agg(n=mr.len(), total=col("value").sum())
    check_first(groups.with_columns(share=col("total") / col("n")).filter(col("n") > 2).sort("share"), 5)
    with pytest.raises(mr.MrcoreError, match="overflow"):
        groups.with_columns(large=col("n") * 2**61).sort("n").head(1).collect(mr.Inline())


@pytest.mark.parametrize("by", [["key"], ["text", "value"], ["value"]])
@pytest.mark.parametrize("descending", [False, True])
def test_a_limit_on_sorted_rows_gives_the_first_rows(path, by, descending):
    rows = mr.read_parquet(path)
    check_first(rows.sort_by(*by, descending=descending), 20)
    check_first(rows.filter(col("number") % 3 == 0).sort(*by, descending=descending), 20)


@pytest.mark.parametrize("by", [["number", "part"], ["part", "number"]])
def test_a_limit_on_sorted_rows_of_partition_folders_gives_the_first_rows(tmp_path, by):
    table = pa.table({"number": [row // 7 for row in range(9000)], "part": [0, 1, 2] * 3000})
    pq.write_to_dataset(table, tmp_path, partition_cols=["part"])
    check_first(mr.read_parquet(tmp_path).filter(col("number") > 5).sort(by, descending=True), 4)


def test_a_row_that_overflows_fails_although_it_is_not_among_the_first(path):
    rows = mr.read_parquet(path).with_columns(large=col("number") * (2**63 // (ROWS - 5)))
    with pytest.raises(mr.MrcoreError, match="overflow"):
        rows.sort("number").head(3).collect(mr.Inline())


@pytest.mark.parametrize("offset", [0, 3])
def test_a_limit_holds_although_the_input_would_make_several_part_files(path, tmp_path, monkeypatch, offset):
    monkeypatch.setattr(config, "reducers", lambda size: 3)
    ordered = mr.read_parquet(path).select("number").sort("number", descending=True)
    (ordered.slice(offset, 4) if offset else ordered.head(4)).write_csv(f"{tmp_path}/out/", executor=mr.Inline())
    (part,) = (tmp_path / "out").glob("part-*")
    assert part.read_text().split() == ["number", *[str(ROWS - 1 - offset - row) for row in range(4)]]
