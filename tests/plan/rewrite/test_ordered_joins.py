"""Cross joins and ``join(maintain_order=)``: the order of an input survives, whatever the strategy."""

import json
import random

import pytest
from each import each
from plan_reference import interpret

import mrcore as mr
from mrcore import col
from mrcore.base import config
from mrcore.engine.rows import cross_sides
from mrcore.plan.physical import partitions
from mrcore.plan.physical.lower import graph_of
from mrcore.plan.rewrite import broadcast_joins
from mrcore.stages.operators import presorted_joins
from mrcore.stages.operators.plan import python_partitions

HERE = mr.Inline()
HOWS = ("inner", "left", "right", "outer", "semi", "anti")


@pytest.fixture(scope="module")
def tables(tmp_path_factory):
    """The rows of two CSV files by their paths. Keys repeat, are null, and lack partners on both sides."""
    folder = tmp_path_factory.mktemp("tables")
    rng = random.Random(57)
    left = [{"k": rng.choice([None, *range(8)]), "t": rng.randrange(1000), "a": f"a{n}"} for n in range(60)]
    right = [{"k": rng.choice([None, *range(3, 11)]), "u": rng.randrange(1000)} for _ in range(15)]
    for name, rows in (("left", left), ("right", right)):
        lines = [rows[0], *[["" if value is None else str(value) for value in row.values()] for row in rows]]
        (folder / f"{name}.csv").write_text("".join(",".join(line) + "\n" for line in lines))
    return {str(folder / "left.csv"): left, str(folder / "right.csv"): right}


@pytest.fixture(scope="module")
def sides(tables):
    return [mr.read_csv(path) for path in tables]


@pytest.fixture
def many_partitions(monkeypatch):
    """Shuffles have several partitions, as they do for large inputs, and so lose any order that is not required."""
    monkeypatch.setattr(partitions, "FEW_BYTES", 0)


@pytest.fixture(params=["broadcast", "shuffled"])
def strategy(request, monkeypatch, many_partitions):
    if request.param == "shuffled":
        monkeypatch.setattr(broadcast_joins, "WRITTEN_BYTES", 0)


@each("how, order", [(how, order) for how in (*HOWS, "cross") for order in ("left", "right")])
def test_every_join_keeps_the_order_of_sorted_inputs_natively(tables, sides, strategy, tmp_path, how, order):
    left, right = sides
    on = None if how == "cross" else "k"
    joined = left.sort("t").join(right.sort("u"), on, how, maintain_order=order)
    assert joined.collect(HERE) == interpret(joined.plan, tables)
    assert "python" not in joined.write_csv(tmp_path / "out", run=False).explain()


@each("how", [*HOWS, "full", "cross"])
def test_the_order_is_that_of_polars(tables, sides, how):
    pl = pytest.importorskip("polars")
    left, right = map(pl.DataFrame, tables.values())
    on = None if how == "cross" else "k"
    for order in ("left_right", "right_left")[: 1 if how in ("semi", "anti") else 2]:
        options = {"how": "full", "coalesce": True} if how == "outer" else {"how": how}
        expected = left.join(right, on, **options, maintain_order=order).to_dicts()
        assert sides[0].join(sides[1], on, how, maintain_order=order).collect(HERE) == expected


def test_later_steps_and_part_files_have_the_order(tables, sides, strategy, tmp_path):
    left, right = sides
    joined = left.sort("t").join(right, "k", "left", maintain_order=True)
    firsts = joined.group_by("u").agg(first=mr.first("a"))
    for rows in (firsts, joined.with_row_index(), joined.limit(7), joined.sort("u"), joined.filter(col("u") > 500)):
        assert rows.collect(HERE) == interpret(rows.plan, tables)
    expected = interpret(joined.plan, tables)
    assert joined.map(lambda row: row["a"]).collect(HERE) == [row["a"] for row in expected]
    sinks = [joined.write_jsonl(tmp_path / "out", run=False), joined.collect(run=False)]
    parts, collected = mr.run(sinks, executor=HERE)
    assert list(parts.read()) == collected.elements == expected


def test_part_files_that_would_be_several_cost_no_order_and_no_merge_in_python(tables, sides, tmp_path, monkeypatch):
    monkeypatch.setattr(config, "reducers", lambda size: 3)
    left, right = sides
    ordered = left.sort("t")
    joined = ordered.join(right, "k", "outer", maintain_order="left")
    crossed = ordered.join(right.sort("u"), how="cross")
    for number, rows in enumerate((joined, crossed, ordered.reverse(), ordered.with_row_index())):
        result = rows.write_jsonl(tmp_path / str(number), executor=HERE)
        assert list(result.read()) == interpret(rows.plan, tables)
        graph = graph_of(rows.write_jsonl(tmp_path / "other", run=False).end)
        shuffles = [index for index, stage in enumerate(graph.stages) if stage.ordered and stage.exchange]
        assert {python_partitions(graph, index, 1 << 30, known=True) for index in shuffles} == {1}


def test_rows_that_a_broadcast_at_run_time_leaves_in_order_are_not_sorted(tables, sides, tmp_path, monkeypatch):
    monkeypatch.setattr(broadcast_joins, "WRITTEN_BYTES", 0)
    skipped = []
    write = presorted_joins.write_presorted
    monkeypatch.setattr(presorted_joins, "write_presorted", lambda *args: skipped.append(how) or write(*args))
    left, right = sides
    for how in HOWS:
        joined = left.join(right, "k", how, maintain_order="left")
        assert joined.collect(HERE) == interpret(joined.plan, tables)
    assert skipped == ["inner", "left", "semi", "anti"]


def test_an_order_that_no_result_depends_on_costs_nothing(sides):
    left, right = sides

    def stages(**options):
        return left.join(right, "k", "outer", **options).group_by("u").len().explain().split("\n\n")[1]

    assert stages(maintain_order="right") == stages()


def test_the_rows_of_one_key_stay_sorted_without_being_asked(tables, sides, many_partitions):
    left, right = sides
    joined = left.sort("t").join(right.sort("u"), "k")
    assert joined.collect(HERE) == interpret(joined.plan, tables)


def test_nested_values_and_keys_outside_the_schema_pass(tmp_path, sides):
    rows = [{"k": 9 - n, "user": {"name": f"n{n % 2}"}} for n in range(4)]
    (tmp_path / "a.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    (tmp_path / "b.jsonl").write_text('{"k": 6, "late": 1}\n{"k": 9}\n')
    left = mr.read_jsonl(tmp_path / "a.jsonl")
    joined = left.join(mr.read_jsonl(tmp_path / "b.jsonl"), "k", maintain_order="left")
    assert joined.collect(HERE) == [rows[0] | {"late": None}, rows[3] | {"late": 1}]
    firsts = joined.group_by("user.name").agg(k=mr.first("k")).collect(HERE)
    assert firsts == [{"user.name": "n0", "k": 9}, {"user.name": "n1", "k": 6}]
    pairs = left.join(sides[1].select("u").limit(2), how="cross").collect(HERE)
    assert pairs == [row | other for row in rows for other in sides[1].select("u").take(2, HERE)]


def test_an_unknown_order_is_refused(sides):
    with pytest.raises(mr.UsageError, match=r"maintain_order='both'\): use one of 'none', 'left', 'right'"):
        sides[0].join(sides[1], "k", maintain_order="both")


# ---- cross joins


@each("count, held_bytes", [(0, 99), (1, 99), (2, 99), (1023, 1 << 20), (1024, 1 << 20), (1025, 1 << 20), (1025, 0)])
def test_a_right_side_of_any_size_is_paired_in_left_major_order(tmp_path, monkeypatch, count, held_bytes):
    monkeypatch.setattr(cross_sides, "HELD_BYTES_MAX", held_bytes)
    (tmp_path / "left.csv").write_text("a,s\n1,x\n,y\n3,\n")
    (tmp_path / "right.csv").write_text("b,s\n" + "".join(f"{n},{'t' * (n % 3)}\n" for n in range(1025)))
    left = mr.read_csv(tmp_path / "left.csv")
    right = mr.read_csv(tmp_path / "right.csv").filter(col("b") < count)
    pairs = left.join(right, how="cross")
    rights = right.collect(HERE)
    expected = [row | {"b": other["b"], "s_right": other["s"]} for row in left.collect(HERE) for other in rights]
    # A filter moves the values of a batch in place, which must not reach the rows that are paired again.
    kept = pairs.filter((col("b") + col("a")) % 2 == 1)
    assert kept.collect(HERE) == [row for row in expected if row["a"] and (row["a"] + row["b"]) % 2]
    assert pairs.collect(HERE) == expected
    assert pairs.size(HERE) == 3 * count


def test_a_comparison_with_a_scalar_aggregate_shuffles_no_row(tables, sides, tmp_path):
    left, _ = sides
    extremes = left.select(least=col("t").min(), most=col("t").max())
    above = left.join(extremes, how="cross").filter(col("t") > col("least"))
    plan = above.write_csv(tmp_path / "out", run=False).explain()
    assert "broadcast cross join" in plan and plan.count("  reduce ") == 1 and "python" not in plan
    assert above.collect(mr.Local(2, memory="64MiB")) == interpret(above.plan, tables)


def test_a_sort_order_reaches_the_steps_after_a_cross_join(tables, sides, many_partitions):
    left, right = sides
    pairs = left.sort("t").join(right.group_by("k").len().limit(3), how="cross")
    of_groups = left.group_by("t").len().join(right, how="cross")
    for rows in (pairs, pairs.group_by("k").agg(first=mr.first("a")), of_groups):
        assert rows.collect(HERE) == interpret(rows.plan, tables)
