"""Columns that nobody reads are left out of joins and sorts, and the results are the same."""

import json

import pytest

import mrcore as mr
from mrcore.plan.nodes import Collect
from mrcore.plan.physical import lower
from mrcore.plan.physical.fusion import scanned
from mrcore.plan.physical.scans import Rows


@pytest.fixture(scope="module")
def sides(tmp_path_factory):
    folder = tmp_path_factory.mktemp("sides")
    (folder / "left.csv").write_text("k,a,b,c\n" + "".join(f"{n % 7},{n},{n % 3},text {n}\n" for n in range(60)))
    (folder / "right.csv").write_text("k,a,d,e\n" + "".join(f"{n % 9},{n},{n % 4},other {n}\n" for n in range(20)))
    lines = [json.dumps({"k": n % 7, "user": {"name": f"u{n % 5}", "id": n}, "more": "x"}) for n in range(40)]
    (folder / "events.jsonl").write_text("\n".join(lines))
    return mr.read_csv(folder / "left.csv"), mr.read_csv(folder / "right.csv"), mr.read_jsonl(folder / "events.jsonl")


def count(rows, *by):
    return rows.group_by(*by).agg(n=mr.count())


CASES = {  # and what is read of each file, the right side of a join first
    "grouped": (lambda a, b, j: count(a.join(b, on="k"), "d"), ["k d", "k"]),
    "renamed": (lambda a, b, j: count(a.join(b, on="k"), "a_right"), ["k a", "k"]),
    "two columns": (
        lambda a, b, j: a.join(b, on="k").group_by("b").agg(r=mr.corr("a", "d"), m=mr.median("a_right")),
        ["k a d", "k a b"],
    ),
    "semi": (lambda a, b, j: a.join(b, on="k", how="semi"), ["k", "k a b c"]),
    "selected": (lambda a, b, j: a.join(b, on="k", how="outer").select("c", x=mr.col("d") * 2), ["k d", "k c"]),
    "more": (lambda a, b, j: count(a.join(b, on="k").with_columns(x=mr.col("d") * 2), "x", "b"), ["k d", "k b"]),
    "filtered": (lambda a, b, j: count(a.join(b, on="k").where(mr.col("a") > 9), "d"), ["k d", "k a"]),
    "sorted": (lambda a, b, j: a.sort_by("a").group_by("b").agg(first=mr.first("c")), ["a b c"]),
    "limited": (lambda a, b, j: a.sort_by("a").limit(9).select("c"), ["a c"]),
    "best": (lambda a, b, j: a.group_by("b").top(2, "a").select("a"), ["a b"]),
    "joined twice": (
        lambda a, b, j: count(a.join(b, on="k").join(b, left_on="b", right_on="d", suffix="_2"), "e_2"),
        ["k e", "d e", "k b"],
    ),
    "shared": (
        lambda a, b, j: count(a.join(b, on="k"), "d").join(a.join(b, on="k").select("d", "c"), on="d"),
        ["k d", "k c"],
    ),
    "inside": (lambda a, b, j: j.sort_by("user.id").group_by("k").agg(x=mr.first("more")), ["k user more"]),
    "a function": (lambda a, b, j: a.join(b, on="k").filter(lambda row: row["e"] != "x").select("d"), None),
}


@pytest.mark.parametrize("case", CASES)
def test_the_results_are_the_same(monkeypatch, sides, case):
    make, _ = CASES[case]
    found = make(*sides).collect(mr.Inline())
    assert found
    monkeypatch.setattr("mrcore.plan.rewrite.projection_pushdown.leave_out_columns", lambda plan: plan)
    assert make(*sides).collect(mr.Inline()) == found


@pytest.mark.parametrize("case", [case for case, (_, read) in CASES.items() if read])
def test_only_what_is_wanted_is_read(sides, case):
    make, expected = CASES[case]
    graph = lower.graph_of(Collect(make(*sides).plan))
    sources = [source for stage in graph.stages for source in stage.sources if isinstance(source.read, Rows)]
    assert [" ".join(column.name for column in scanned(source)[0]) for source in sources] == expected
