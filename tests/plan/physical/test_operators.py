"""Sorts and joins are operators of a stage: data from which the Python steps and the native ones are derived."""

import pytest
from task_programs import programs_of

import mrcore as mr
from mrcore.engine.operators.row_shuffles import KeyColumn, RowSort, SortMergeJoin
from mrcore.plan.nodes import Write
from mrcore.plan.physical.lower import graph_of


@pytest.fixture
def rows(tmp_path):
    (tmp_path / "rows.csv").write_text("k,v\n1,0.5\n2,1.0\n")
    return mr.read_csv(tmp_path / "rows.csv")


def test_a_sort_carries_its_keys_directions_and_limit(rows):
    stage = graph_of(Write(rows.sort_by("v", "k", descending=[True, False]).limit(3)._plan)).stages[0]
    sort = stage.merge
    assert isinstance(sort, RowSort) and stage.sources[0].key == sort.key
    assert (sort.key.by, sort.key.limit) == ((KeyColumn("v", descends=True), KeyColumn("k")), 3)


def test_both_implementations_come_from_the_join(rows):
    joined = rows.join(rows, left_on="k", right_on="v", how="left")
    graph = graph_of(Write(joined._plan, "jsonl", single=True))
    join = graph.stages[0].join
    assert isinstance(join, SortMergeJoin)
    assert (join.how, join.on, join.taken) == ("left", (("k", "v"),), (("k_right", "k"),))
    right, left = programs_of(graph, 0)
    assert (left.rows.keys, right.rows.keys) == (((0, True, False),), ((1, True, False),))  # ints compare as floats
    key, a = left.steps[-1][1]({"k": 1, "v": 0.5})
    other, b = right.steps[-1][1]({"k": 2, "v": 1.0})
    assert key == other and list(left.after[0][1]((key, [b, a]))) == [{"k": 1, "v": 0.5, "k_right": 2}]


def test_explain_names_the_operators(rows):
    assert "▸ sort by v desc, limit 3 [python] ▸" in rows.sort_by("v", descending=True).limit(3).explain()
    assert "▸ top 2 by v desc per k ▸" in rows.group_by("k").top(2, "v").explain()
    assert "▸ sort-merge join (anti on k) ▸" in rows.join(rows, "k", how="anti").explain()
    assert "▸ broadcast hash join (inner on k) with stage 0 ▸" in rows.join(rows, "k").group_by("v").agg().explain()
