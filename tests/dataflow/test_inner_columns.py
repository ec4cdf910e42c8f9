"""Values inside objects of JSON stay columns behind steps that keep the objects."""

import pytest

import mrcore as mr

HERE = mr.Inline()


@pytest.fixture
def rows(tmp_path):
    (tmp_path / "a.jsonl").write_text('{"k": 1, "u": {"n": "a"}}\n{"k": 2, "u": {"n": "b"}}\n')
    return mr.read_jsonl(tmp_path / "a.jsonl")


def counts(rows, name):
    return [(row[name], row["c"]) for row in rows.group_by(name).agg(c=mr.count()).collect(HERE)]


def test_nested_columns_are_readable_after_a_union(rows):
    both = rows.union(rows)
    assert both.select("u.n").collect(HERE) == [{"u.n": "a"}, {"u.n": "b"}] * 2
    assert counts(both.union(rows).where(mr.col("u.n") > "a"), "u.n") == [("b", 3)]
    assert both.sort_by("u.n").field("k").collect(HERE) == [1, 1, 2, 2]
    assert both.join(rows, on="u.n").size(HERE) == 4


def test_a_nested_column_of_two_types_in_a_union_keeps_both(rows, tmp_path):
    (tmp_path / "b.jsonl").write_text('{"k": 3, "u": {"n": 5}}\n')
    both = rows.union(mr.read_jsonl(tmp_path / "b.jsonl"))
    assert [row["u.n"] for row in both.select("u.n").collect(HERE)] == ["a", "b", 5]
    assert counts(both, "u.n") == [(5, 1), ("a", 1), ("b", 1)]


def test_nested_columns_are_readable_by_their_new_names_after_a_join(rows):
    later = rows.with_columns(k=mr.col("k") + 1)
    joined = rows.join(later, on="k", how="left")
    assert joined.select(a=mr.col("u.n"), b=mr.col("u_right.n")).collect(HERE) == [
        {"a": "a", "b": None},
        {"a": "b", "b": "a"},
    ]
    assert counts(joined.where(mr.col("u.n") == "b"), "u_right.n") == [("a", 1)]
    assert counts(rows.select("k").join(later, on="k"), "u.n") == [("a", 1)]
    assert counts(rows.join(later, on="k", how="anti"), "u.n") == [("a", 1)]
