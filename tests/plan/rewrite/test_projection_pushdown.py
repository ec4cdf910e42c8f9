"""Columns that nobody reads are left out of joins and sorts, and the results are the same."""

import json
import re

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr
from mrcore import col
from mrcore.plan.nodes import Collect
from mrcore.plan.physical import lower
from mrcore.plan.physical.fusion import scanned
from mrcore.plan.physical.scans import Rows
from mrcore.plan.rewrite import projection_pushdown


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
def test_projection_pushdown_does_not_change_results(monkeypatch, sides, case):
    make, _ = CASES[case]
    found = make(*sides).collect(mr.Inline())
    assert found
    monkeypatch.setattr(projection_pushdown.ProjectionPushdown, "run", lambda self: self._nodes[-1])
    assert make(*sides).collect(mr.Inline()) == found


@pytest.mark.parametrize("case", [case for case, (_, read) in CASES.items() if read])
def test_only_needed_columns_are_read(sides, case):
    make, expected = CASES[case]
    graph = lower.graph_of(Collect(make(*sides).plan))
    sources = [source for stage in graph.stages for source in stage.sources if isinstance(source.read, Rows)]
    assert [" ".join(column.name for column in scanned(source)[0]) for source in sources] == expected


# ---- columns that a step names, but no result needs


@pytest.fixture(scope="module")
def wide(tmp_path_factory):
    path = tmp_path_factory.mktemp("wide") / "wide.parquet"
    columns = {"k": [1, 2, 1], "a": [4, 5, 6], "f": [0.5, 1.5, 2.5], "s": ["1", "x", "y"], "big": [0, 0, 1 << 62]}
    pq.write_table(pa.table(columns), path)
    return mr.read_parquet(path)


def columns_scanned(explained):
    scans = re.findall(r"map +parquet ▸ ([^▸\n]*)", explained)
    return [" ".join(re.findall(r"(\w+) (?:int|float|string)", scan)) for scan in scans]


def shared_by_two_joins(rows):
    shared = rows.filter(col("k") > 0)
    return shared.select("a").join(shared.select("k"), left_on="a", right_on="k", how="anti")


NAMING = {  # steps that name or carry all columns, and what is read for column a of their result
    "rename": (lambda rows: rows.rename({"s": "text"}), "a"),
    "drop": (lambda rows: rows.drop("s").sort("k", descending=True), "k a"),
    "with_columns": (lambda rows: rows.with_columns(x=col("f") * 2, y=col("k") + 1).limit(9), "a"),
    "concat": (lambda rows: mr.concat([rows.drop("s"), rows.drop("s")]), "a"),
    "aggregates": (lambda rows: rows.group_by("k").agg(a=mr.max("a"), f=mr.sum("f"), s=mr.min("s")), "k a"),
    "two sorts": (lambda rows: rows.sort("k").rename({"s": "text"}).sort("f"), "k a f"),
    "shared": (shared_by_two_joins, "k a"),
    "an overflow": (lambda rows: rows.with_columns(x=col("big") // 2 * col("big"), y=col("f")).limit(9), "a"),
    "a conversion": (lambda rows: rows.with_columns(x=col("s").cast(float), y=col("f")).limit(9), "a"),
}
ENDS = {
    "collect": lambda rows, path: rows.select("a").collect(run=False),
    "field": lambda rows, path: rows.field("a").collect(run=False),
    "parts": lambda rows, path: rows.select("a").write_parquet(path, run=False),
    "file": lambda rows, path: rows.select("a").write_csv(path, single=True, run=False),
}


@pytest.mark.parametrize("end", ENDS)
@pytest.mark.parametrize("case", NAMING)
def test_a_scan_of_parquet_reads_only_what_the_result_depends_on(wide, tmp_path, case, end):
    make, expected = NAMING[case]
    assert set(columns_scanned(ENDS[end](make(wide), tmp_path / "out").explain())) == {expected}


def test_size_reads_one_column_if_a_step_has_arithmetic(wide):
    rows = wide.with_columns(x=col("f") * 2)
    assert columns_scanned(rows.size(run=False).explain()) == ["k"]
    assert rows.size(mr.Inline()) == 3


def test_an_unused_expression_neither_fails_nor_counts(wide, tmp_path):
    assert wide.with_columns(x=col("big") * 2).sort("k").field("a").collect(mr.Inline()) == [4, 6, 5]
    groups = wide.group_by("k").agg(x=(col("big") * 2).min(), n=mr.count())
    assert groups.field("n").collect(mr.Inline()) == [2, 1]
    counting = wide.with_columns(x=col("s").cast(float)).sort("k").select("a")
    assert "values_not_converted" not in counting.write_csv(tmp_path / "out", executor=mr.Inline()).counters


def test_a_field_inside_an_object_does_not_keep_the_other_columns(tmp_path):
    users = [{"id": 2, "name": "b"}, {"id": 1, "name": "a"}]
    pq.write_table(pa.table({"k": [1, 2], "user": users, "unused": ["x", "y"]}), tmp_path / "users.parquet")
    rows = mr.read_parquet(tmp_path / "users.parquet")
    for ordered in (rows.sort("user.id"), rows.join(rows.select(k=3 - col("k"), n=col("k")), on="k").sort_by("n")):
        names = ordered.select(name=col("user.name"))
        assert names.collect(mr.Inline()) == [{"name": "a"}, {"name": "b"}]
        assert "unused" not in names.explain().split("\n\n")[1]


def test_pruned_columns_do_not_change_how_a_sample_of_two_sorts_is_drawn(sides):
    rows = sides[0].sort("b").sort("a", descending=True).select("a").sample(0.5, seed=1)
    assert "sample 0.5 [python]" in rows.explain()  # by content, as without the pruning


# ---- jobs that skip bad rows

CHECKING = {  # steps that name or store column b
    "rename": lambda rows: rows.rename({"b": "c"}),
    "drop": lambda rows: rows.drop("k"),
    "with_columns": lambda rows: rows.with_columns(c=col("b")).sort("k"),
    "limit": lambda rows: rows.limit(5),
    "join": lambda rows: rows.join(rows.select("k"), on="k").rename({"b": "c"}),
    "aggregate": lambda rows: rows.group_by("a").agg(b=mr.max("b")),
}


@pytest.fixture
def malformed(tmp_path):
    (tmp_path / "rows.csv").write_text("k,a,b\n1,2,3\n2,3,bad\n")
    return mr.read_csv(tmp_path / "rows.csv", types={"b": int})


@pytest.mark.parametrize("steps", CHECKING)
def test_a_bad_value_in_an_unused_column_is_no_error_but_its_row_is_still_skipped(malformed, steps):
    rows = CHECKING[steps](malformed).select("a")
    assert rows.collect(mr.Inline()) == [{"a": 2}, {"a": 3}]
    assert rows.collect(mr.Local(workers=0, skip_bad=1)) == [{"a": 2}]


def test_a_filter_of_shared_rows_does_not_make_one_reader_check_the_columns_of_another(malformed):
    rows = malformed.sort("k")
    joined = rows.filter(col("b") > 0).join(rows.filter(col("a") > 0).select("a", k=col("k") - 1), on="k")
    assert joined.select(n=mr.len()).collect(mr.Local(workers=0, skip_bad=9)) == [{"n": 1}]


def test_size_checks_the_values_of_csv_only_to_skip_rows(malformed):
    assert malformed.size(mr.Inline()) == 2
    assert malformed.size(mr.Local(workers=0, skip_bad=1)) == 1


def test_a_row_on_which_an_unused_expression_fails_is_still_skipped(wide):
    rows = wide.with_columns(x=col("big") * 2).sort("k").select("a")
    assert rows.collect(mr.Local(workers=0, skip_bad=1)) == [{"a": 4}, {"a": 5}]


def test_an_unused_asof_join_still_calls_the_functions_of_its_right_side(malformed, tmp_path):
    def audit(row):
        mr.context().count("seen", 1)
        return True

    left = malformed.select("k")
    result = left.join_asof(left.filter(audit), on="k").select("k").write_csv(tmp_path / "out", executor=mr.Inline())
    assert result.counters["seen"] == 2


def test_an_unused_asof_join_is_removed_unless_its_right_side_has_a_checkpoint(malformed):
    left = malformed.select("k")
    assert left.join_asof(malformed, on="k").select("k").collect(mr.Inline()) == [{"k": 1}, {"k": 2}]
    with pytest.raises(mr.BadRecordError, match="bad"):
        left.join_asof(malformed.checkpoint(), on="k").select("k").collect(mr.Inline())
