"""The best rows of each group: whole rows, from files and from functions, in any part of a chain."""

import json
import random

import pytest
from rows_reference import best
from task_programs import force_python

import mrcore as mr
from mrcore.stages.operators import reduce_task

HERE = mr.Inline()
NAMES = ("g", "v", "t", "n")


@pytest.fixture
def rows(tmp_path, monkeypatch):
    draw = random.Random(6)
    values = (["x", "y\0", "é", None], [None, -1.5, 2.0, 0.25], [None, "", "b"])
    made = [(*map(draw.choice, values), number) for number in range(4000)]
    text = "".join(json.dumps(dict(zip(NAMES, row, strict=True))) + "\n" for row in made)
    (tmp_path / "rows.jsonl").write_text(text)
    monkeypatch.chdir(tmp_path)
    return made


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("by", "order", "limit"),
    [
        (("g",), (("v", True),), 3),
        (("t", "g"), (("v", False), ("n", True)), 1),
        (("v",), (("t", True), ("n", False)), 700),
    ],
)
def test_each_tier_finds_the_same_top_rows(rows, by, order, limit, monkeypatch):
    names = [name for name, _ in order]
    descending = [descends for _, descends in order]
    places = [(NAMES.index(name), descends) for name, descends in order]
    first = best(rows, [NAMES.index(name) for name in by], places, limit)
    wanted = [dict(zip(NAMES, row, strict=True)) for row in first]
    read = mr.read_jsonl("rows.jsonl")
    found = read.group_by(*by).top(limit, *names, descending=descending)
    assert found.collect(HERE) == wanted
    assert found.collect(mr.Local(2, memory="64MiB")) == wanted
    assert read.map(dict).group_by(*by).top(limit, *names, descending=descending).collect(HERE) == wanted
    assert list(found.write_csv("native.csv", single=True, split=9000, executor=HERE).read()) == wanted
    force_python(monkeypatch)
    assert list(found.write_csv("functions.csv", single=True, executor=HERE).read()) == wanted


def test_native_code_writes_the_top_rows(rows, monkeypatch):
    done = []
    write = reduce_task.write_merged

    def noted(*arguments):
        write(*arguments)
        done.append(True)

    monkeypatch.setattr(reduce_task, "write_merged", noted)
    latest = mr.read_jsonl("rows.jsonl").group_by("g").top(1, "n").where(mr.col("n") > 0).select("g", m=mr.col("n") + 1)
    result = latest.write_jsonl("out", reducers=2, executor=HERE)
    assert done == [True] * 2
    assert sorted(row["m"] for row in result.read()) == sorted(
        max(row[3] + 1 for row in rows if row[0] == group) for group in {row[0] for row in rows}
    )


def test_top_works_before_and_after_an_aggregation(rows):
    counts = mr.read_jsonl("rows.jsonl").group_by("g", "v").agg(n=mr.count())
    most = counts.group_by("g").top(1, "n", "v")
    assert [row["g"] for row in most.collect(HERE)] == [None, "x", "y\0", "é"]
    assert most.group_by("v").agg(groups=mr.count()).collect(HERE) == [
        {"v": value, "groups": many}
        for value, many in sorted(
            {row["v"]: [one["v"] for one in most.collect(HERE)].count(row["v"]) for row in most.collect(HERE)}.items(),
            key=lambda pair: (pair[0] is not None, pair[0] or 0),
        )
    ]
    assert "group_by('g').top(1, -n, -v)" in repr(most)


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ((0, "v"), "integer of at least 1, got 0"),
        ((3,), r"top\(\) needs at least one column"),
        ((3, "w"), "no column 'w'"),
    ],
)
def test_invalid_top_arguments_are_refused(rows, arguments, said):
    with pytest.raises(mr.UsageError, match=said):
        mr.read_jsonl("rows.jsonl").group_by("g").top(*arguments)
