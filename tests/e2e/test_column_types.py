"""Dates, timestamps, decimals, truth values and bytes from files through groups, sorts and joins into files."""

import datetime
import random
from decimal import Decimal
from pathlib import Path

import pytest

import mrcore as mr

TYPES = {"day": "date", "at": "timestamp", "price": "decimal(2)", "paid": "bool", "n": "int", "raw": "binary"}
SUMS = {
    "rows": mr.count(),
    "total": mr.sum("price"),
    "mean": mr.mean("price"),
    "first": mr.min("day"),
    "last": mr.max("at"),
    "least": mr.min("raw"),
}


@pytest.fixture
def sales(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    rng = random.Random(5)
    start = datetime.datetime(2025, 12, 1, 22, 30, 0, 250000)
    rows = []
    for number in range(3000):
        at = start + datetime.timedelta(minutes=rng.randrange(60_000))
        price = Decimal(rng.randrange(-500, 100_000)).scaleb(-2)
        raw = rng.choice([b"", b"\0\xff", b'a,"b"\r\n', b"\\N", "é".encode()])
        row = {"day": at.date(), "at": at, "price": price, "paid": rng.random() < 0.5, "n": number % 7, "raw": raw}
        rows.append({name: None if rng.random() < 0.02 else value for name, value in row.items()})
    mr.from_items(rows).named(**TYPES).write_jsonl("sales.jsonl", single=True)
    read = mr.read_jsonl("sales.jsonl", types=TYPES)
    assert read.collect(mr.Inline()) == rows
    read.write_csv("sales.csv", single=True)
    read.write_parquet("sales", reducers=2)
    return rows


def sources():
    return {
        "jsonl": mr.read_jsonl("sales.jsonl", types=TYPES),
        "csv": mr.read_csv("sales.csv", types=TYPES),
        "parquet": mr.read_parquet("sales"),
    }


@pytest.mark.slow
def test_each_format_keeps_values_and_types(sales):
    for name, read in sources().items():
        assert (name, read.collect(mr.Inline())) == (name, sales)
        assert list(read.write_csv(f"{name}.csv", single=True).read()) == sales
        assert Path(f"{name}.csv").read_bytes() == Path("sales.csv").read_bytes()


@pytest.mark.slow
@pytest.mark.parametrize("by", [["day"], ["price"], ["at"], ["paid", "n"], ["raw", "paid"]])
def test_groups_are_those_of_functions(sales, by):
    wanted = mr.from_items(sales).group_by(*by).agg(**SUMS).collect(mr.Inline())
    for name, read in sources().items():
        made = read.group_by(*by).agg(**SUMS)
        assert "stage 0    native" in made.explain()
        assert (name, made.collect(mr.Inline())) == (name, wanted)
    keys = [tuple(row[column] for column in by) for row in sales]
    keys = sorted(set(keys), key=lambda key: [(one is not None, one) for one in key])
    assert [tuple(row[column] for column in by) for row in wanted] == keys


@pytest.mark.slow
def test_typed_columns_are_sorted_and_joined_in_each_format(sales):
    for name, read in sources().items():
        made = read.sort_by("day", "price", descending=[True, False])
        wanted = sorted(sales, key=lambda row: (row["price"] is not None, row["price"]))
        wanted.sort(key=lambda row: (row["day"] is not None, row["day"]), reverse=True)
        assert (name, made.collect(mr.Inline())) == (name, wanted)
        made.write_csv(f"sorted-{name}.csv", single=True)
        assert Path(f"sorted-{name}.csv").read_bytes() == Path("sorted-jsonl.csv").read_bytes()
        days = read.group_by("day").agg(highest=mr.max("price"))
        best = read.join(days, on="day").where(mr.col("price") == mr.col("highest")).select("day", "price", "n")
        found = best.write_jsonl(f"best-{name}.jsonl", single=True)
        assert found.counters["records_out"] >= len({row["day"] for row in sales}) - 1
        assert Path(f"best-{name}.jsonl").read_text() == Path("best-jsonl.jsonl").read_text()
    assert '"day":"2025-12-02","price":9' in Path("best-jsonl.jsonl").read_text()


@pytest.mark.slow
def test_rows_are_grouped_by_date_parts(sales):
    day = mr.col("day")
    made = mr.read_csv("sales.csv", types=TYPES).where((day >= datetime.date(2025, 12, 30)) & (day < "2026-01-02"))
    found = made.group_by("paid", year=day.year(), month=day.month()).agg(n=mr.count()).collect(mr.Inline())
    wanted = {}
    for row in sales:
        if row["day"] is not None and datetime.date(2025, 12, 30) <= row["day"] < datetime.date(2026, 1, 2):
            key = row["paid"], row["day"].year, row["day"].month
            wanted[key] = wanted.get(key, 0) + 1
    assert {(row["paid"], row["year"], row["month"]): row["n"] for row in found} == wanted


def test_a_value_of_another_type_is_named(sales):
    with open("sales.csv", "a") as file:
        file.write("2026-02-30,,1.50,true,3,\n")
    said = r"not a value of type date: sales.csv, row 3001, byte \d+, column day"
    with pytest.raises(mr.BadRecordError, match=said):
        mr.read_csv("sales.csv", types=TYPES).group_by("day").agg(n=mr.count()).collect(mr.Inline())
    with pytest.raises(mr.UsageError, match="unknown type 'dates': write int, float"):
        mr.read_csv("sales.csv", types={"day": "dates"})


@pytest.mark.slow
def test_expressions_work_on_binary_columns(sales):
    raw = mr.col("raw")
    for name, read in sources().items():
        some = read.where((raw > b"\0") & (raw != "é") & ~raw.is_in([b""])).select(
            "raw", size=raw.length(), text=raw.cast(str), again=raw.cast(str).cast(bytes), n=mr.coalesce(raw, b"\xff")
        )
        some.write_jsonl(f"{name}.jsonl", single=True)
        assert Path(f"{name}.jsonl").read_bytes() == Path("jsonl.jsonl").read_bytes()
        found = {tuple(row.values()) for row in some.collect(mr.Inline())}
        assert found == {
            (b"\0\xff", 2, None, None, b"\0\xff"),
            (b"\\N", 2, "\\N", b"\\N", b"\\N"),
            (b'a,"b"\r\n', 7, 'a,"b"\r\n', b'a,"b"\r\n', b'a,"b"\r\n'),
        }


@pytest.mark.slow
def test_unsupported_uses_of_binary_columns_are_refused(sales):
    read = mr.read_csv("sales.csv", types=TYPES)
    Path("in/k=a").mkdir(parents=True)
    Path("in/k=a/x.csv").write_text("v\n1\n")
    for make, said in (
        (lambda: read.select(x=mr.col("raw").upper()), "not defined for binary: convert it with cast"),
        (lambda: read.write_csv("o", partition_by="raw"), "partition by binary column 'raw': convert it"),
        (lambda: mr.read_csv("sales.csv", types=TYPES, encoding="cp1252"), "binary column 'raw' from cp1252 text"),
        (lambda: mr.read_csv("in", types={"k": bytes}), "partition column 'k' cannot be binary: state its"),
        (lambda: read.group_by("n").agg(x=mr.sum("raw")), "needs a numeric column"),
        (lambda: read.join(read.select("n", raw=mr.lit("a")), on="raw"), "raw"),
    ):
        with pytest.raises(mr.UsageError, match=said):
            make()
    with pytest.raises(mr.UserCodeError, match=r"JSON cannot hold bytes that are not UTF-8: .*: name the columns"):
        mr.from_items([{"x": b"\xff"}]).write_jsonl("o")
    Path("x.jsonl").write_text('{"x":"YQ=="}\n{"x":"a"}\n')
    with pytest.raises(mr.BadRecordError, match=r"not of type binary: x\.jsonl, line 2, byte \d+, column x: .*base64"):
        mr.read_jsonl("x.jsonl", types={"x": bytes}).collect(mr.Inline())


def test_a_day_beyond_the_year_9999_is_an_error(tmp_path):
    (tmp_path / "a.csv").write_text("d\n9999-12-31\n")
    later = mr.read_csv(tmp_path / "a.csv", types={"d": "date"}).select(x=mr.col("d") + 1)
    for make in (later.collect, lambda executor: later.write_csv(tmp_path / "o", executor=executor)):
        with pytest.raises(mr.MrcoreError, match=r"a date overflowed the years 1 to 9999: \(d \+ 1\)"):
            make(mr.Inline())


def test_a_sum_beyond_18_digits_is_an_error(tmp_path):
    (tmp_path / "a.csv").write_text("v\n" + "90000000000000000.00\n" * 2)
    read = mr.read_csv(tmp_path / "a.csv", types={"v": "decimal(2)"}).with_columns(k=1)
    assert read.group_by("k").agg(m=mr.mean("v")).collect(mr.Inline()) == [{"k": 1, "m": 9e16}]
    for made in (read, read.map(dict)):
        with pytest.raises(mr.MrcoreError, match="a sum overflowed int64: s: read"):
            made.group_by("k").agg(s=mr.sum("v")).collect(mr.Inline())
