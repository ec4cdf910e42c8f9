"""Filters reach the scans through every operator that allows it, change no row, and meet none on which they fail."""

import datetime
from decimal import Decimal

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from plan_reference import interpret
from row_plans import HOWS, RowPlans, write_tables

import mrcore as mr
from mrcore import col
from mrcore.base.findings import Findings
from mrcore.engine.expr.predicates import count_calls
from mrcore.plan.nodes import Collect, Join, Table, Where, walk
from mrcore.plan.rewrite import broadcast_joins, predicate_pushdown, prepare, projection_pushdown

HERE = mr.Inline()
EARLY = col("day") < 10  # true in the first of the ten row groups of each file
SKIPPED = 9


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("tables")
    days = range(100)
    a = {
        "day": days,
        "k": [day % 3 for day in days],
        "f": [day / 2 for day in days],
        "s": ["1", "x"] * 50,
        "big": [*range(99), 1 << 62],
        "price": [Decimal("1.50")] * 100,
        "tags": [[1, 2]] * 100,
        "ts": [datetime.datetime(2026, 1, 1) + datetime.timedelta(day) for day in days],
    }
    b = {"day": range(5, 105), "w": [day % 7 for day in days], "late": days}
    for name, columns in (("a", a), ("b", b)):
        table = pa.table({column: list(values) for column, values in columns.items()})
        pq.write_table(table, folder / f"{name}.parquet", row_group_size=10)
    return folder


@pytest.fixture(scope="module")
def sides(folder):
    return mr.read_parquet(folder / "a.parquet"), mr.read_parquet(folder / "b.parquet")


def skipped_row_groups(rows, tmp_path):
    return rows.write_jsonl(tmp_path / "out", executor=HERE).counters.get("row_groups_skipped", 0)


def without_pushdown(monkeypatch):
    monkeypatch.setattr(predicate_pushdown._Pushdown, "_predicates_of", lambda self, where: None)
    monkeypatch.setattr(projection_pushdown.ProjectionPushdown, "run", lambda self: self._nodes[-1])


# ---- the law of all rules


@pytest.fixture(scope="module")
def tables(tmp_path_factory):
    return write_tables(tmp_path_factory.mktemp("random"))


def rows_of(plan, tables):
    """The rows with their columns in order."""
    with Findings():
        return [list(row.items()) for row in interpret(plan, tables)]


@pytest.mark.sampled(8)
@pytest.mark.parametrize("first_seed", range(0, 800, 50))
def test_a_random_plan_keeps_its_rows_and_gets_no_error(tables, first_seed):
    sources = [mr.read_parquet(path) for path in tables]
    for seed in range(first_seed, first_seed + 50):
        plan = Collect(RowPlans(seed, sources).chain(1 + seed % 6).plan)
        try:
            expected = rows_of(plan, tables)
        except OverflowError:
            continue
        assert rows_of(prepare(plan), tables) == expected, seed


# ---- what a filter passes


PASSED = {
    "rename": lambda rows: rows.rename({"day": "d", "k": "day"}).rename({"d": "day", "day": "k"}),
    "drop": lambda rows: rows.drop("s"),
    "select": lambda rows: rows.select("day", half=col("f") / 2),
    "float arithmetic": lambda rows: rows.with_columns(x=col("f") * 2 + col("f") ** 2),
    "int arithmetic": lambda rows: rows.with_columns(x=col("day") * 2).with_columns(y=(col("x") - col("k")).abs()),
    "decimal arithmetic": lambda rows: rows.with_columns(x=col("price") * (1 - col("price"))),
    "times": lambda rows: rows.with_columns(x=col("ts").dt.offset_by("1mo"), y=col("ts").dt.year() * 100),
    "ascending": lambda rows: rows.sort("k"),
    "descending": lambda rows: rows.sort("k", descending=True),
    "two sorts": lambda rows: rows.sort("f", nulls_last=True).sort(-col("k")),
    "explode": lambda rows: rows.explode("tags"),
    "distinct": lambda rows: rows.select("day", "f").distinct().drop("f"),
    "group": lambda rows: rows.group_by("day").agg(n=col("k").n_unique()).with_columns(n=col("n") + 1),
    "top": lambda rows: rows.group_by("day").top(1, "f"),
    "unique": lambda rows: rows.unique("day"),
    "concat": lambda rows: mr.concat([rows, rows]),
    "other filter": lambda rows: rows.filter((col("k") * 2 < 9) & (col("f") < col("day") + 1)),
    "over": lambda rows: rows.drop("tags").with_columns(x=col("k").max().over("day"), y=col("k").shift().over("day")),
    "a nested window": lambda rows: rows.drop("tags").with_columns(x=(col("f") - col("f").mean()).max().over("day")),
    "an overflow": lambda rows: rows.with_columns(x=col("big") // 2 * col("k")),
    "a conversion": lambda rows: rows.with_columns(x=col("s").cast(float)),
    "two lists": lambda rows: rows.with_columns(more=col("tags")).explode("tags", "more"),
    "a reversal": lambda rows: rows.reverse(),
    "a sample": lambda rows: rows.drop("tags").sample(0.5, seed=1),
    "last of each key": lambda rows: rows.drop("tags").unique("day", keep="last", maintain_order=True),
}


@pytest.mark.sampled(3)
@pytest.mark.parametrize("operator", PASSED)
def test_a_filter_skips_row_groups_below_an_operator_and_a_join(sides, tmp_path, operator):
    a, b = sides
    rows = PASSED[operator](a.join(b.select(k=col("late")), on="k"))
    expected = [row for row in rows.collect(HERE) if row["day"] < 10]
    assert rows.filter(EARLY).collect(HERE) == expected
    assert "predicate pushdown: (day < 10)" in rows.filter(EARLY).explain()
    assert skipped_row_groups(rows.filter(EARLY), tmp_path) >= SKIPPED


STOPPING = {
    "a limit": lambda rows: rows.limit(50),
    "row numbers": lambda rows: rows.with_row_index(),
    "a function": lambda rows: rows.filter(bool),
    "a cache": lambda rows: rows.cache(),
    "other partitions": lambda rows: rows.group_by("k").top(1, "f"),
    "a wider window": lambda rows: rows.with_columns(x=col("k").max().over("day"), y=col("k").max().over("k")),
}


@pytest.mark.parametrize("operator", STOPPING)
def test_a_filter_is_not_pushed_below_a_blocking_operator(sides, operator):
    rows = STOPPING[operator](sides[0].sort("k")).filter(EARLY)
    assert "predicate pushdown" not in rows.explain()


def test_an_overflow_in_a_row_that_the_filter_drops_is_no_error(sides):
    rows = sides[0].sort("day").with_columns(x=col("big") * 2).filter(EARLY)
    assert rows.field("x").collect(HERE) == list(range(0, 20, 2))


def test_conversions_are_counted_in_the_rows_that_the_filter_keeps(sides, tmp_path):
    rows = sides[0].sort("k").with_columns(x=col("s").cast(float)).filter(EARLY)
    assert rows.write_jsonl(tmp_path / "out", executor=HERE).counters["values_not_converted"] == 5


def partners(b):
    """Returns rows with a partner for each day but the last, on which twice the column big overflows."""
    return b.filter(col("day") != 99).select("day", "w")


GUARDS = {  # each keeps the last day from later filters
    "an inner join": lambda a, b: a.join(partners(b), on="day"),
    "a semi join": lambda a, b: a.join(partners(b), on="day", how="semi"),
    "the padded side": lambda a, b: partners(b).join(a, on="day", how="left"),
    "a filter on both sides": lambda a, b: a.join(b, on="day", how="left").filter(col("late") + col("k") < 90),
    "a filter on an aggregate": lambda a, b: a.group_by("big").agg(day=mr.max("day")).filter(col("day") < 99),
    "a filter on a window": lambda a, b: a.drop("tags").filter(col("day").max().over("big") < 99),
    "a filter that may fail": lambda a, b: a.sort("k").filter(col("s").cast(int, strict=False) + col("day") < 99),
    "a cross join with no rows": lambda a, b: a.join(b.filter(col("w") < 0).select("w"), how="cross"),
}


@pytest.mark.parametrize("guard", GUARDS)
def test_a_filter_meets_no_row_on_which_it_fails(sides, guard):
    rows = GUARDS[guard](*sides)
    expected = [row for row in rows.collect(HERE) if row["big"] is not None and row["big"] * 2 < 50]
    assert rows.filter(col("big") * 2 < 50).collect(HERE) == expected


def test_a_filter_that_may_fail_passes_the_operators_that_drop_no_value(sides):
    a, b = sides
    rows = a.rename({"big": "x"}).join(b, on="day", how="left").sort("k").group_by("x").len().filter(col("x") * 2 < 9)
    (where,) = [node for node in walk(prepare(Collect(rows.plan))) if isinstance(node, Where)]
    assert isinstance(where.input, Table)


def test_a_filter_that_sees_the_sign_of_zero_stays_above_its_groups(sides):
    zeros = sides[0].select(zero=mr.when(EARLY).then(0.0).otherwise(-0.0)).group_by("zero").len()
    (group,) = zeros.collect(HERE)
    assert zeros.filter(col("zero").cast(str) == str(group["zero"])).collect(HERE) == [group]


SAMPLED = {  # steps that decide how a sample is drawn
    "a filtered union": lambda a, b: mr.concat([b, b.with_columns(w=0)]).filter(col("day") < 50),
    "a union": lambda a, b: mr.concat([b, b.with_columns(w=0)]),
    "an unused window": lambda a, b: b.with_columns(x=col("w").shift()).select("day", "w"),
    "two lists": lambda a, b: a.with_columns(w=col("tags")).explode("w").explode("tags"),
    "two sorts": lambda a, b: b.sort("late").sort("w"),
    "groups": lambda a, b: b.group_by("w").agg(day=mr.min("day"), n=mr.count()),
}


@pytest.mark.parametrize("steps", SAMPLED)
def test_a_sample_has_the_same_rows(sides, monkeypatch, steps):
    rows = SAMPLED[steps](*sides).sample(0.5, seed=1).filter(col("w") != 1).select("day")
    sample = rows.collect(HERE)
    without_pushdown(monkeypatch)
    assert rows.collect(HERE) == sample


# ---- joins


def sql_rows(folder, query):
    duckdb = pytest.importorskip("duckdb")
    with duckdb.connect(config={"threads": 1}) as database:
        for name in "ab":
            database.read_parquet(str(folder / f"{name}.parquet")).create_view(name)
        return sorted(database.execute(query).fetchall(), key=repr)


JOIN_FILTERS = {  # in both languages, and the row groups that are skipped in the joins of HOWS
    "key": (EARLY, "day < 10", [18, 18, 18, 18, 18, 18]),
    "left": (col("f") < 5, "f < 5", [9, 9, 9, 9, 9, 9]),
    "left or null": ((col("f") < 5) | col("f").is_null(), "f < 5 OR f IS NULL", [9, 9, 0, 0, 9, 9]),
    "right": (col("late") < 10, "late < 10", [9, 9, 9, 9]),
    "right or null": (col("late").fill_null(0) < 10, "coalesce(late, 0) < 10", [0, 0, 0, 0]),
    "or of both": (
        ((col("f") < 3) & (col("late") < 1)) | ((col("f") < 9) & (col("late") == 12)),
        "(f < 3 AND late < 1) OR (f < 9 AND late = 12)",
        [16, 16, 16, 16],
    ),
}
JOIN_CASES = [(name, *pair) for name, case in JOIN_FILTERS.items() for pair in zip(HOWS, case[2], strict=False)]


@pytest.mark.sampled(3)
@pytest.mark.parametrize(("name", "how", "skipped"), JOIN_CASES)
def test_a_filter_above_a_join_agrees_with_duckdb(folder, sides, tmp_path, monkeypatch, name, how, skipped):
    predicate, sql, _ = JOIN_FILTERS[name]
    rows = sides[0].join(sides[1], on="day", how=how).with_columns(x=col("k") + 1).filter(predicate).select("day", "x")
    query = f"SELECT day, k + 1 FROM a {how.replace('outer', 'full')} JOIN b USING (day) WHERE {sql}"
    assert sorted([tuple(row.values()) for row in rows.collect(HERE)], key=repr) == sql_rows(folder, query)
    monkeypatch.setattr(broadcast_joins, "WRITTEN_BYTES", 0)  # the keys of a table would skip further row groups
    monkeypatch.setattr("mrcore.plan.rewrite.build_sides.choose_build_sides", lambda plan: plan)
    assert skipped_row_groups(rows, tmp_path) == skipped


@pytest.mark.parametrize("how", HOWS)
def test_a_filter_on_the_key_of_one_side_reaches_the_other_if_its_unmatched_rows_are_dropped(sides, how):
    a, b = sides
    from_left = a.filter(EARLY).rename({"day": "d"}).join(b, left_on="d", right_on="day", how=how)
    from_right = a.join(b.filter(EARLY), on="day", how=how)
    assert from_left.explain().count("predicate pushdown") == (1 if how in ("right", "outer") else 2)
    assert from_right.explain().count("predicate pushdown") == (2 if how in ("inner", "right", "semi") else 1)


def test_a_filter_on_times_in_text_reaches_both_sides_of_a_join(tmp_path):
    (tmp_path / "a.csv").write_text("day,a\n2026-01-01,1\n2026-03-01,2\n")
    (tmp_path / "b.csv").write_text("day,b\n2026-03-01,3\n2026-01-01,4\n")
    joined = mr.read_csv(tmp_path / "a.csv").join(mr.read_csv(tmp_path / "b.csv"), on="day")
    rows = joined.filter(col("day") > datetime.date(2026, 2, 1))
    assert rows.collect(HERE) == [{"day": "2026-03-01", "a": 2, "b": 3}]
    assert [type(node.input) for node in walk(prepare(Collect(rows.plan))) if isinstance(node, Where)] == [Table] * 2


def test_a_join_is_broadcast_by_the_size_that_pushdown_leaves(sides, monkeypatch, tmp_path):
    """Without the filter's column, the right side has two thirds of its size."""
    a, b = sides
    monkeypatch.setattr(broadcast_joins, "WRITTEN_BYTES", b.plan.size - 1)
    rows = a.select("day").join(b, on="day").with_columns(x=1).filter(col("late") < 9)
    end = rows.select("w").write_csv(tmp_path / "out", run=False).end
    assert [node.held for node in walk(prepare(end)) if isinstance(node, Join)] == [True]


# ---- scans


def test_shared_rows_are_filtered_by_what_any_reader_wants(sides, tmp_path):
    shared = sides[1].sort("w")
    rows = mr.concat([shared.filter(EARLY), shared.filter(col("day") > 100)])
    assert skipped_row_groups(rows, tmp_path) == 8
    assert sorted([row["day"] for row in rows.collect(HERE)]) == [*range(5, 10), *range(101, 105)]


def test_branches_that_read_one_file_do_not_come_to_share_a_stage(sides):
    rows = mr.concat([sides[1].select("day", value=col(name)) for name in ("w", "late")]).filter(EARLY)
    assert rows.explain().count("predicate pushdown") == 2


def test_a_branch_whose_constant_fails_the_filter_is_not_read(sides, tmp_path):
    rows = mr.concat([side.select("day", source=mr.lit(name)) for name, side in zip("ab", sides, strict=True)])
    assert skipped_row_groups(rows.filter(col("source") == "b"), tmp_path) == 10


def test_a_result_that_a_filter_empties_before_its_groups_still_has_its_columns(sides, tmp_path):
    groups = sides[0].group_by("day").len().rename({"len": "n"})
    groups.filter(col("day") < 0).write_csv(tmp_path / "out", executor=HERE)
    assert list(mr.read_csv(tmp_path / "out").schema) == ["day", "n"]


def test_a_filter_on_many_columns_skips_row_groups(sides, tmp_path):
    others = (col("k") < 9) & (col("f") < 99) & (col("big") >= 0) & (col("s") != "y")
    assert skipped_row_groups(sides[0].filter(others & EARLY), tmp_path) == SKIPPED


@pytest.mark.parametrize("suffix", ["csv", "jsonl"])
def test_folders_are_skipped(tmp_path, suffix):
    for year in (2025, 2026):
        (tmp_path / f"year={year}").mkdir()
        text = "n,f\n1,0.5\n" if suffix == "csv" else '{"n": 1, "f": 0.5}\n'
        (tmp_path / f"year={year}" / f"rows.{suffix}").write_text(text)
    rows = getattr(mr, f"read_{suffix}")(tmp_path).with_columns(f=col("f") * 2).sort("n", descending=True)
    rows = rows.rename({"year": "y"}).filter(col("y") == 2026)
    (tmp_path / "year=2025" / f"rows.{suffix}").write_text("n,f\nnot,read,at all\n")
    assert rows.collect(HERE) == [{"n": 1, "f": 1.0, "y": 2026}]


def test_substitution_does_not_blow_a_predicate_up(sides):
    rows = sides[0]
    for _ in range(40):
        rows = rows.with_columns(f=col("f") + col("f"))
    plan = prepare(Collect(rows.filter((col("f") < 1) & EARLY).plan))
    filters = [node for node in walk(plan) if isinstance(node, Where)]
    assert isinstance(filters[0].input, Table)
    assert max(count_calls(node.condition) for node in filters) <= predicate_pushdown.SUBSTITUTED_CALLS_MAX
