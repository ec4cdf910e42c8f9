"""Expressions in jobs: native code, Python functions, and a program by hand give the same rows."""

import datetime
import json
import math
import random
from decimal import Decimal

import pytest

import mrcore as mr

a = mr.col("a")
b = mr.col("b")
s = mr.col("s")
STEPS = {
    "where": lambda rows: rows.where((a > 3) & ~s.is_null()),
    "computed": lambda rows: rows.with_columns(b=b * 2 + a, k=a % 3).where(mr.col("b") > 5),
    "chosen": lambda rows: rows.select("a", "b", k=mr.when(a > 6).then("x").when(s == "é").then("y").otherwise(s)),
    "text": lambda rows: rows.where(s.like("%b_") | s.starts_with("é") | (s.length() == 2)).with_columns(
        k=s.substr(1, 1)
    ),
    "cleaned": lambda rows: rows.with_columns(k=s.upper().strip().replace("B", "x "), b=b.round(1)).where(
        a.cast(str) < "7"
    ),
    "cast": lambda rows: rows.with_columns(k=(b * 9).cast(int), b=a.cast(str).cast(float) + (a > 3).cast(int)),
    "nulls": lambda rows: rows.with_columns(k=mr.coalesce(s, "none"), b=b / (a - 4)),
    "none": lambda rows: rows.where(a.is_in([])).with_columns(k=a),
}


@pytest.fixture
def rows(tmp_path, monkeypatch):
    rng = random.Random(4)
    texts = [None, "é", "abc", "ab", ""]
    made = [
        {"a": rng.randrange(9), "b": rng.choice([None, rng.random(), -2.5]), "s": rng.choice(texts)}
        for _ in range(4000)
    ]
    (tmp_path / "x.jsonl").write_text("".join(json.dumps(row) + "\n" for row in made))
    monkeypatch.chdir(tmp_path)
    return made


@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", STEPS)
def test_each_tier_computes_the_same(rows, name):
    def grouped(read):
        made = STEPS[name](read)
        by = "k" if name != "where" else "a"
        return made.group_by(by).agg(n=mr.count(), s=mr.sum("b"), m=mr.max("a"))

    native = grouped(mr.read_jsonl("x.jsonl"))
    python = grouped(mr.read_jsonl("x.jsonl").map(dict))
    assert "stage 0    native" in native.explain()
    wanted = python.collect(mr.Inline())
    assert native.collect(mr.Inline()) == wanted
    assert native.collect(mr.Local(workers=2)) == wanted
    assert bool(wanted) == (name != "none")
    assert sum(row["n"] for row in wanted) == len(STEPS[name](mr.read_jsonl("x.jsonl")).collect(mr.Inline()))


def test_expressions_agree_with_a_handwritten_program(rows):
    large = mr.read_jsonl("x.jsonl").where((a > 3) & ~b.is_null())
    found = large.with_columns(c=b * a).group_by("a").agg(c=mr.sum("c"))
    wanted = {}
    for row in rows:
        if row["a"] > 3 and row["b"] is not None:
            wanted.setdefault(row["a"], []).append(row["b"] * row["a"])
    assert found.collect() == [{"a": key, "c": math.fsum(values)} for key, values in sorted(wanted.items())]


def test_grouped_rows_can_be_filtered_by_other_columns(tmp_path):
    (tmp_path / "x.csv").write_text("x,k,y,v\n" + "".join(f"{n % 3},{n % 2},{n % 5},{n}\n" for n in range(60)))
    read = mr.read_csv(tmp_path / "x.csv")
    found = read.where(mr.col("x") == 1).where(mr.col("y") < 3).group_by("k").agg(n=mr.count(), v=mr.sum("v"))
    chosen = [n for n in range(60) if n % 3 == 1 and n % 5 < 3]
    wanted = [{"k": k, "n": len(of_k), "v": sum(of_k)} for k in (0, 1) if (of_k := [n for n in chosen if n % 2 == k])]
    assert found.collect(mr.Inline()) == wanted


def test_invalid_casts_and_conversions_are_refused(rows):
    read = mr.read_jsonl("x.jsonl")
    for make, said in (
        (lambda: a.round(1.5), "round(1.5): use an integer from -22 to 22"),
        (lambda: a.round(23), "round(23)"),
        (lambda: a.cast(dict), "cast(dict): use int, float, str, bool or bytes"),
        (lambda: read.select(x=a.upper()), "not defined for int"),
        (lambda: read.select(x=s.date().cast(int)), "not defined for date"),
        (lambda: read.select(x=s.round()), "not defined for string"),
    ):
        with pytest.raises(mr.UsageError) as error:
            make()
        assert said in str(error.value)
    with pytest.raises(mr.MrcoreError, match="an int overflowed int64"):
        read.select(x=(b * 1e300).cast(int)).write_csv("large")
    assert read.select(x=s.cast(int), y=s.cast(str)).take(1) == [{"x": None, "y": rows[0]["s"]}]


def test_row_steps_keep_untouched_columns(rows):
    read = mr.read_jsonl("x.jsonl")
    assert read.where(a == 1).collect() == [row for row in rows if row["a"] == 1]
    assert read.where(lambda row: row["a"] == 1).take(2) == [row for row in rows if row["a"] == 1][:2]
    assert read.with_columns(a=a + 1, z=1).take(1) == [{**rows[0], "a": rows[0]["a"] + 1, "z": 1}]
    assert [list(row) for row in read.select("s", a=a).take(1)] == [["s", "a"]]
    result = read.select("a", x=b * 2).write_csv("o.csv", single=True)
    assert next(iter(result.read()))["a"] == rows[0]["a"]


@pytest.mark.parametrize(
    ("step", "said"),
    [
        (lambda rows: rows.where(a + 1), r"where\(\(mr.col\('a'\) \+ 1\)\): the condition is int, not bool"),
        (lambda rows: rows.where(mr.col("z") > 1), "no column 'z': the columns are a, b, s"),
        (lambda rows: rows.select(x=s + 1), r"\(mr.col\('s'\) \+ 1\): not defined for string"),
        (lambda rows: rows.select("a", a=b), "duplicate column name"),
        (lambda rows: rows.select(), "needs at least one column"),
        (lambda rows: rows.where(a > 1 and b > 1), "no truth value before the job runs"),
        (lambda rows: rows.where(a == [1]), r"\[1\] in an expression"),
        (lambda rows: rows.select(x=1 << 63), "out of int64 range"),
        (lambda rows: rows.where("a"), "where.. needs an expression, .* got 'a'"),
    ],
)
def test_invalid_expressions_are_refused_at_once(rows, step, said):
    with pytest.raises(mr.UsageError, match=said):
        step(mr.read_jsonl("x.jsonl"))


def test_an_int_that_leaves_its_range_ends_the_job(rows):
    large = mr.read_jsonl("x.jsonl").with_columns(x=(a + 1) * (1 << 62))
    for dataset in (large.group_by("a").agg(x=mr.max("x")), large):
        with pytest.raises(mr.MrcoreError, match="an int overflowed int64"):
            dataset.collect(mr.Inline())


def test_time_parts_are_extracted_from_text_columns(tmp_path):
    """Dates in CSV and JSON are text, unless their type is stated."""
    (tmp_path / "x.csv").write_text("at,n\n2026-01-31T12:30:00+01:00,1\n1999-12-31,2\nsoon,3\n,4\n")
    read = mr.read_csv(tmp_path / "x.csv")
    at = mr.col("at")
    wanted = [{"y": 2026, "h": 11}, {"y": 1999, "h": 0}, {"y": None, "h": None}, {"y": None, "h": None}]
    for rows in (read, read.map(dict)):
        assert rows.select(y=at.year(), h=at.hour()).collect(mr.Inline()) == wanted
    groups = read.group_by(y=at.year()).agg(n=mr.count()).collect(mr.Inline())
    assert groups == [{"y": None, "n": 2}, {"y": 1999, "n": 1}, {"y": 2026, "n": 1}]


def test_time_expressions_work_on_untyped_rows(tmp_path):
    """Behind a function, the values say what an operation means."""
    (tmp_path / "x.csv").write_text("day,at\n2026-01-31,2026-01-31\n1999-12-31,1999-12-31T12:00:00\n")
    read = mr.read_csv(tmp_path / "x.csv", types={"day": "date", "at": "timestamp"})
    day = mr.col("day")
    at = mr.col("at")
    made = {
        "next": day + 1,
        "days": day - datetime.date(1999, 12, 30),
        "seconds": at - at,
        "same": day == at,
        "later": at > day,
        "new": day >= "2000-01-01",
    }
    wanted = read.select(**made).collect(mr.Inline())
    assert [row["days"] for row in wanted] == [9529, 1] and [row["same"] for row in wanted] == [True, False]
    assert read.map(dict).select(**made).collect(mr.Inline()) == wanted
    with pytest.raises(mr.MrcoreError, match="date"):
        read.map(lambda row: {**row, "day": [1]}).select(x=day + at).collect(mr.Inline())


@pytest.mark.parametrize(("left", "right"), [(int, Decimal), (Decimal, int), (Decimal, Decimal)])
def test_a_remainder_in_untyped_rows_has_the_sign_of_the_divisor(tmp_path, left, right):
    (tmp_path / "in.csv").write_text("a,b\n-7,2\n7,-2\n-7,-2\n7,2\n")
    rows = mr.read_csv(tmp_path / "in.csv").map(lambda row: {"a": left(row["a"]), "b": right(row["b"])})
    assert [row["rest"] for row in rows.select(rest=a % b).collect(mr.Inline())] == [1, -1, -1, 1]
