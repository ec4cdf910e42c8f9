"""Rows that become Python objects: native code takes the steps before, and functions get what is left."""

import json
import random

import pytest
from each import some
from task_programs import force_python

import mrcore as mr
from mrcore import col
from mrcore.engine.functions import row_functions
from mrcore.plan.joins import HOWS
from mrcore.plan.nodes import Join, Where, walk
from mrcore.plan.rewrite.predicate_pushdown import push_predicates

HERE = mr.Inline()
STEPS = {
    "where": lambda rows: rows.where(col("k") > 6),
    "select": lambda rows: rows.select("t", k=col("k") * 2).where(col("k") < 8),
    "more": lambda rows: rows.where(~col("v").is_null()).with_columns(n=col("t").length()),
    "nothing": lambda rows: rows.where(col("k") == 77),
}


@pytest.fixture(scope="module", params=["csv", "jsonl", "parquet"])
def rows(request, tmp_path_factory):
    """Some thousand rows, in several batches."""
    if request.param == "parquet":
        pytest.importorskip("pyarrow")
    folder = tmp_path_factory.mktemp("rows")
    draw = random.Random(5)
    values = [None, 0.25, 1e300, -0.0]
    texts = ["", "é, x", '"\n']
    made = [(number % 10, draw.choice(values), draw.choice(texts), number) for number in range(5000)]
    made[0] = (1, 0.5, "a", 0)
    named = mr.from_items(made).named(k=int, v=float, t=str, n=int)
    getattr(named, f"write_{request.param}")(folder / "rows", executor=HERE)
    return getattr(mr, f"read_{request.param}")(folder / "rows")


@pytest.mark.sampled(4)
@pytest.mark.parametrize("steps", STEPS)
def test_row_steps_before_a_function_run_natively(rows, steps, monkeypatch):
    def refuse(*_):
        raise AssertionError("a function took a step that native code takes")

    chain = STEPS[steps](rows)
    with monkeypatch.context() as patched:
        patched.setattr(row_functions.Condition, "__call__", refuse)
        patched.setattr(row_functions.Computed, "__call__", refuse)
        found = chain.collect(HERE)
        names = chain.map(lambda row: row["t"]).collect(HERE)
        number = chain.size(HERE)
    assert (names, number) == ([row["t"] for row in found], len(found))
    force_python(monkeypatch)
    assert repr(chain.collect(HERE)) == repr(found)


def test_an_error_after_native_steps_names_the_row(rows, monkeypatch):
    """By its place in the file, as if functions had taken all steps."""

    def fail(row):
        raise KeyError(row["t"])

    def message():
        with pytest.raises(mr.UserCodeError) as error:
            rows.where((col("k") == 7) & (col("n") > 4000)).map(fail).collect(HERE)
        return str(error.value)

    found = message()
    force_python(monkeypatch)
    assert message() == found


def test_a_batch_with_a_key_that_no_column_has_goes_through_functions(tmp_path):
    lines = [f'{{"k":{number},"t":"{"x" * 500}"}}' for number in range(5000)]
    lines[4001] = '{"k":4001,"late":[1],"t":"y"}'
    (tmp_path / "odd.jsonl").write_text("\n".join(lines))
    found = mr.read_jsonl(tmp_path / "odd.jsonl").where((col("k") == 3) | (col("k") > 3999)).collect(HERE)
    assert [row["k"] for row in found] == [3, *range(4000, 5000)]
    assert found[2] == {"k": 4001, "t": "y", "late": [1]}


INSIDE = {
    "where": lambda rows: rows.where(col("user.name") == "b"),
    "select": lambda rows: rows.where(col("user.age") > 1).select("id", "user", age=col("user.age") + 1),
    "more": lambda rows: rows.with_columns(age=col("user.age")).where(col("age") == 2),
    "replaced": lambda rows: rows.where(col("user.age") > 0).with_columns(user=col("id")).where(col("user") < 100),
}


@pytest.mark.parametrize("steps", INSIDE)
def test_steps_look_into_objects_that_stay_in_the_rows(tmp_path, steps, monkeypatch):
    users = [None, {"name": "b", "age": 2}, {"age": 3, "tags": [1, {}]}, {"name": "c"}]
    lines = [{"id": number, "user": users[number % 4], "text": "x" * 500} for number in range(3000)]
    lines[2500]["late"] = 1
    (tmp_path / "a.jsonl").write_text("\n".join(map(json.dumps, lines)))
    chain = INSIDE[steps](mr.read_jsonl(tmp_path / "a.jsonl"))
    found = chain.collect(HERE)
    assert found and not any("user.age" in row or "\0user.age" in row for row in found)
    force_python(monkeypatch)
    assert chain.collect(HERE) == found


SHUFFLES = {
    "all": lambda rows: rows,
    "sorted": lambda rows: rows.sort_by("t", "k", descending=(True, False)),
    "joined": lambda rows: rows.where(col("k") < 3).join(rows.group_by("k").agg(most=mr.max("v")), on="k"),
    "groups": lambda rows: rows.group_by("t", "k").agg(n=mr.count(), least=mr.min("v")),
    "function": lambda rows: rows.map(lambda row: (row["t"], row["k"])).named(x=str, y=int),
}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("steps", some([*STEPS, *SHUFFLES], 0, 3, 4, 6, 8, rest="slow"))
def test_a_table_has_the_rows_in_their_order(rows, steps):
    pytest.importorskip("pyarrow")
    from mrcore.formats.arrow.arrow_arrays import table_of
    from mrcore.plan.properties import columns_of

    chain = (STEPS | SHUFFLES)[steps](rows)
    elements = chain.collect(HERE)
    found = chain.to_arrow(HERE)
    assert found.equals(table_of(elements, columns_of(chain.plan)))
    assert chain.checkpoint().collect(HERE) == elements


def test_a_table_has_no_key_that_is_seen_late(tmp_path):
    pytest.importorskip("pyarrow")
    lines = [f'{{"k":{number},"t":"{"x" * 500}"}}' for number in range(3000)]
    lines[2800] = '{"k":2800,"late":1}'
    (tmp_path / "a.jsonl").write_text("\n".join(lines))
    found = mr.read_jsonl(tmp_path / "a.jsonl").where(col("k") > 2798).to_arrow(HERE)
    assert (found.column_names, found["k"].to_pylist()) == (["k", "t"], list(range(2799, 3000)))


def test_size_counts_rows_without_python_objects(rows):
    few = rows.where(col("k") < 2)
    groups = rows.group_by("k").agg(n=mr.count())
    found = [one.size(HERE) for one in (rows, rows.union(few), rows.join(groups, on="k"), groups, few.sort_by("v"))]
    assert found == [5000, 6000, 5000, 10, 1000]
    assert "python: its elements" not in few.size(run=False).explain(HERE).partition("stage 1")[0]


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    "steps",
    [
        lambda rows: rows,
        lambda rows: rows.where(col("k") < 7),
        pytest.param(lambda rows: rows.with_columns(w=col("k") * 2**61), marks=pytest.mark.slow),
        pytest.param(lambda rows: rows.where(col("k") * 2**61 >= 0), marks=pytest.mark.slow),
    ],
)
def test_faulty_rows_count_as_those_of_collect(tmp_path, steps):
    """They are left out, even if nobody needs their values."""
    lines = [f"{number % 4},{number}" for number in range(150_000)]
    # no int, and one whose product is too large
    lines[140_000] = "0,x"
    lines[140_001] = "5,1"
    (tmp_path / "a.csv").write_text("k,n\n" + "\n".join(lines) + "\n")
    rows = steps(mr.read_csv(tmp_path / "a.csv", types={"n": int}))
    with pytest.raises(mr.BadRecordError, match="row 140001"):
        rows.collect(HERE)
    skipping = mr.Local(1, skip_bad=5)
    assert rows.size(skipping) == len(rows.collect(skipping)) > 100_000


# ---- conditions behind joins, groups and sorts ---------------------------------------------------

CONDITIONS = {
    "left": col("a") > 3,
    "key": col("k") == 2,
    "right": col("b") > 3,
    "null": col("b").is_null(),
    "both": (col("a") < 7) & (col("b") < 7),
    "mixed": (col("a") < col("b")) & (col("k") < 3),
    "renamed": col("t_right") == "x",
    "fails": col("a") * 2 > 3,
}
EARLY = {"inner": 6, "left": 3, "semi": 2, "anti": 2, "right": 4, "outer": 0}
"""For each join, how many of the conditions are wholly in front of it."""


@pytest.fixture(scope="module")
def sides(tmp_path_factory):
    folder = tmp_path_factory.mktemp("sides")
    draw = random.Random(6)
    for name, value in (("left", "a"), ("right", "b")):
        rows = [(["", 0, 1, 2, 3, 4], ["", *range(10)], "xy")] * 60
        lines = [",".join(str(draw.choice(some)) for some in row) for row in rows]
        (folder / f"{name}.csv").write_text("\n".join([f"k,{value},t", *lines]))
    return mr.read_csv(folder / "left.csv"), mr.read_csv(folder / "right.csv")


@pytest.mark.sampled(4)
@pytest.mark.parametrize("how", HOWS)
def test_a_filter_after_a_join_may_be_pushed_before_it(sides, how):
    joined = sides[0].join(sides[1], on="k", how=how)
    early = 0
    everything = joined.collect(HERE)
    for condition in CONDITIONS.values():
        try:
            chain = joined.where(condition)
        except mr.UsageError:  # a semi join has no columns of the right side
            continue
        meaning = row_functions.Condition(condition.made)
        assert chain.collect(HERE) == [row for row in everything if meaning(row)]
        early += isinstance(push_predicates(chain.plan), Join)
    assert early == EARLY[how]


def test_a_filter_is_not_pushed_into_rows_with_other_readers(sides):
    """They are made once, whatever several ends want of them."""
    groups = sides[0].group_by("k").agg(n=mr.count())
    chain = groups.where(col("k") > 1).join(groups.where(col("k") > 2), on="k", suffix="_too")
    placed = [type(node).__name__ for node in walk(push_predicates(chain.plan))]
    assert placed.count("GroupBy") == 1


def test_a_filter_on_a_group_key_may_be_pushed_before_the_grouping(sides):
    groups = sides[0].group_by("k", "t").agg(n=mr.count(), a=mr.sum("a")).sort_by("n", "k", "t")
    everything = groups.collect(HERE)
    chain = groups.where((col("k") > 1) & (col("n") > 5) & (col("t") == "x"))
    wanted = [row for row in everything if (row["k"] or 0) > 1 and row["n"] > 5 and row["t"] == "x"]
    assert wanted and chain.collect(HERE) == wanted
    names = [type(node).__name__ for node in walk(push_predicates(chain.plan))]
    assert names == ["Table", "Where", "GroupBy", "Where", "Order"]
    floats = sides[0].with_columns(f=col("a") * 1.0).group_by("f").agg(n=mr.count()).where(1 / col("f") > 1)
    assert isinstance(push_predicates(floats.plan), Where), "0.0 and -0.0 are one key"
