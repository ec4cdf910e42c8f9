"""agg() without group_by(): one row of aggregates of all rows."""

import pytest

import mrcore as mr

HERE = mr.Inline()
RESULTS = {"n": mr.count(), "v": mr.sum("v"), "middle": mr.median("v"), "best": mr.top_k("v", 1)}


@pytest.fixture
def rows(tmp_path):
    (tmp_path / "a.csv").write_text("all rows,v\na,1\nb,2\nc,\n")
    return mr.read_csv(tmp_path / "a.csv")


def test_an_aggregation_without_groups_gives_one_row(rows):
    for some in (rows, rows.map(dict), rows.sort_by("v")):
        assert some.agg(**RESULTS).collect(HERE) == [{"n": 3, "v": 3, "middle": 1.5, "best": [2]}]
    assert rows.agg(last=mr.max("all rows")).collect(mr.Local(2)) == [{"last": "c"}]


def test_an_aggregation_of_empty_input_gives_one_row(rows):
    for none in (rows.where(mr.col("v") > 9), mr.from_items([])):
        assert none.agg(**RESULTS).collect(HERE) == [{"n": 0, "v": None, "middle": None, "best": []}]


def test_the_row_has_known_columns(rows, tmp_path):
    doubled = rows.agg(v=mr.sum("v")).select(w=mr.col("v") * 2)
    assert list(doubled.write_csv(tmp_path / "out", executor=HERE).read()) == [{"w": 6}]


def test_invalid_aggregations_without_groups_are_refused(rows, tmp_path):
    with pytest.raises(mr.UsageError, match="needs at least one aggregate"):
        rows.agg()
    with pytest.raises(mr.UsageError, match="no column 'w'"):
        rows.agg(w=mr.sum("w"))
    with pytest.raises(mr.UsageError, match="of a stream needs groups"):
        mr.read_csv(tmp_path / "a.csv", follow=True).agg(n=mr.count())


def test_a_select_of_aggregates_is_one_native_stage(rows, tmp_path):
    sums = rows.select(mr.len(), *[(mr.col("v") + n).sum().alias(f"v{n}") for n in range(90)], one=mr.lit(1))
    for plan in (sums.explain(), sums.write_csv(tmp_path / "out", run=False).explain()):
        assert "stage 0    native" in plan and "stage 1" not in plan
    assert sums.collect(HERE) == [{"len": 3, **{f"v{n}": 3 + 2 * n for n in range(90)}, "one": 1}]


def test_the_aggregate_row_of_empty_input_reaches_every_reader(rows, tmp_path):
    none = rows.where(mr.col("v") > 9)
    row = none.select(mr.len(), mr.col("v").sum(), mr.col("all rows").max())
    expected = [{"len": 0, "v": 0, "all rows": None}]
    assert list(row.write_jsonl(tmp_path / "out", reducers=3, executor=mr.Local(2)).read()) == expected
    assert row.filter(mr.col("len") == 0).collect(HERE) == expected
    assert row.filter(mr.lit(False)).collect(HERE) == []
    assert none.agg(n=mr.count()).filter(mr.lit(False)).collect(HERE) == []
    for counted in (none.sort("v"), none.join(rows, "v"), none.group_by("v").len(), none.union(none), none.limit(1)):
        assert counted.agg(n=mr.count()).collect(HERE) == [{"n": 0}]
