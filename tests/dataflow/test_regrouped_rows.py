"""Rows that functions make and native code groups: the same as where functions group them."""

from decimal import Decimal

import pytest

import mrcore as mr
from mrcore.plan import properties

ALL = {
    "n": mr.count(),
    "values": mr.count("v"),
    "total": mr.sum("v"),
    "mean": mr.mean("v"),
    "least": mr.min("t"),
    "most": mr.max("v"),
    "first": mr.first("t"),
    "last": mr.last("v"),
}


@pytest.fixture(scope="module")
def sides(tmp_path_factory):
    folder = tmp_path_factory.mktemp("sides")
    texts = ["", '""', "a", '"b, ""c"""', '"x\ny"', "é"]
    floats = ["", "0.1", "1e300", "-0.0", "nan", "inf", "3"]
    left = "".join(f"{n % 11},{floats[n * n % 7]},{texts[n * 5 % 6]}\n" for n in range(400))
    (folder / "left.csv").write_text("k,v,t\n" + left)
    (folder / "right.jsonl").write_text("".join(f'{{"k":{n % 20},"u":{{"c":"c{n % 3}"}}}}\n' for n in range(30)))
    return mr.read_csv(folder / "left.csv"), mr.read_jsonl(folder / "right.jsonl")


CASES = {
    "joined": lambda left, right: left.join(right, on="k").group_by("t").agg(**ALL),
    "inside": lambda left, right: left.join(right, on="k", how="outer").group_by("k").agg(n=mr.count("v")),
    "computed": lambda left, right: left.join(right.select("k", c=mr.col("u.c")), on="k").group_by("c", "k").agg(**ALL),
    "united": lambda left, right: left.union(left.where(mr.col("k") > 3)).group_by("k").agg(**ALL),
    "regrouped": lambda left, right: left.group_by("k", "t").agg(v=mr.sum("v")).group_by("t").agg(**ALL),
    "sorted": lambda left, right: left.sort_by("v").group_by("k").agg(first=mr.first("t"), last=mr.last("t")),
    "filtered": lambda left, right: left.where(lambda row: row["k"] != 4).group_by("k").agg(**ALL),
    "none": lambda left, right: left.join(right, on="k").where(mr.col("k") == 99).group_by("k").agg(**ALL),
}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("case", CASES)
def test_both_tiers_agree_on_groups_of_rows_made_by_functions(tmp_path, monkeypatch, sides, case):
    found = []
    grouped = []
    for way in ("native", "functions"):
        rows = CASES[case](*sides)
        parts = rows.write_csv(tmp_path / way, reducers=3, executor=mr.Inline())
        texts = [path.read_bytes() for path in sorted((tmp_path / way).glob("part-*"))]
        rows.write_jsonl(tmp_path / f"{way}.jsonl", single=True, executor=mr.Inline())
        found.append((repr(rows.collect(mr.Inline())), sorted(map(repr, parts.read())), texts))
        grouped.append(rows.explain().count("group by"))
        monkeypatch.setattr(properties, "can_group_materialized_rows", lambda node: False)
    assert found[0] == found[1]
    assert grouped[0] == grouped[1] + 2  # in map tasks and in reduce tasks
    assert (tmp_path / "native.jsonl").read_bytes() == (tmp_path / "functions.jsonl").read_bytes()


def test_one_join_feeds_a_grouping_sink_and_a_row_sink(tmp_path, sides):
    """One groups its rows, and the other has them."""
    joined = sides[0].join(sides[1].select("k", c=mr.col("u.c")), on="k")
    groups = joined.group_by("c").agg(n=mr.count())
    both = mr.run([groups.collect(run=False), joined.write_csv(tmp_path / "rows", run=False)], executor=mr.Local(2))
    assert both[0].elements == groups.collect(mr.Inline())
    assert sum(row["n"] for row in both[0].elements) == both[1].counters["records_out"]


def test_an_aggregate_of_untyped_rows_may_be_the_smallest_int64(tmp_path):
    smallest = -(2**63)
    (tmp_path / "in.csv").write_text(f"k,v\n1,{smallest}\n1,0\n2,-1\n")
    rows = mr.read_csv(tmp_path / "in.csv")
    groups = rows.map(dict).group_by("k").agg(least=mr.min("v"), total=mr.sum("v"))
    assert {"k": 1, "least": smallest, "total": smallest} in groups.collect(mr.Inline())
    with pytest.raises(mr.MrcoreError, match="overflowed int64"):
        rows.map(lambda row: row | {"k": 1}).group_by("k").agg(total=mr.sum("v")).collect(mr.Inline())


def test_a_remainder_of_decimals_in_untyped_rows_has_the_sign_of_the_divisor():
    rows = mr.from_items([{"a": -7, "b": Decimal(2)}, {"a": 7, "b": Decimal(-2)}, {"a": Decimal("-7.5"), "b": 2}])
    assert rows.select(mr.col("a") % mr.col("b")).rows() == [(1,), (-1,), (Decimal("0.5"),)]


def test_the_least_int_is_a_minimum_in_typed_and_untyped_rows():
    least = -(1 << 63)
    rows = mr.from_dicts([{"v": 5}, {"v": least}])
    for source in (rows, rows.map(dict)):
        assert source.agg(v=mr.min("v")).collect(mr.Inline()) == [{"v": least}]
