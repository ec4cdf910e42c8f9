"""A stream joins tables with nested and wide columns, and writes the rows that a batch job writes."""

import datetime
import json
import time
from decimal import Decimal
from pathlib import Path

import pytest

import mrcore as mr

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

OF_JSON = {"id": [0, 1, 2], "tags": [["a", "b"], [], None], "info": [{"n": 1, "c": "x"}, {"n": 2, "c": None}, None]}


class CountTags(mr.KeyedProcess):
    def on_row(self, key, row, ctx):
        yield {"id": key, "text": repr(row["tags"])}


def hours(rows):
    return rows.window(mr.Tumbling("1h"))


PROGRAMS = {
    "whole": lambda rows, table: rows,
    "select": lambda rows, table: rows.where(mr.col("ts") > 1).select("ts", labels=mr.col("tags")),
    "expression": lambda rows, table: rows.select("ts", n=mr.col("tags").list.len(), c=mr.col("info.c")),
    "explode": lambda rows, table: rows.explode("tags"),
    "map": lambda rows, table: rows.map(lambda row: {"text": repr(row)}).named(text=str),
    "two joins": lambda rows, table: rows.where(mr.col("tags").is_not_null()).join(table, on="id"),
    "window": lambda rows, table: hours(rows.explode("tags")).group_by("tags").agg(n=mr.count()),
    "field": lambda rows, table: hours(rows).group_by("info.c").agg(n=mr.sum("info.n")),
    "first": lambda rows, table: hours(rows).group_by("id").agg(tags=mr.first("tags"), n=mr.count("info")),
    "list key": lambda rows, table: hours(rows).group_by("tags").agg(n=mr.count()),
    "after": lambda rows, table: hours(rows).group_by("id").agg(n=mr.count()).join(table, on="id"),
    "process": lambda rows, table: (
        rows.select("ts", "id", "tags").group_by("id").process(CountTags(), schema={"id": int, "text": str})
    ),
}
# The tables with which a batch job runs these programs.
TABLE_FORMS = {"field": ["parquet"], "first": ["jsonl"], "list key": ["jsonl"]}


def table_of(form):
    if form == "dict":
        return mr.from_dict(OF_JSON)
    if form == "jsonl":
        Path("table.jsonl").write_text("".join(json.dumps(row) + "\n" for row in pa.table(OF_JSON).to_pylist()))
        return mr.read_jsonl("table.jsonl")
    others = {
        "days": [[datetime.date(2026, 1, 2)], [None], None],
        "wide": pa.array([Decimal("12345678901234567890123.50"), Decimal("1.00"), None], pa.decimal128(38, 2)),
        "unsigned": pa.array([2**64 - 1, 0, None], pa.uint64()),
        "pairs": pa.array([[("k", 1.5)], [], None], pa.map_(pa.string(), pa.float64())),
        "took": [datetime.timedelta(seconds=90), datetime.timedelta(0), None],
        "opens": [datetime.time(9, 30), None, None],
    }
    pq.write_table(pa.table(OF_JSON | others), "table.parquet")
    return mr.read_parquet("table.parquet")


def rows_in(folder, form):
    paths = sorted(Path(folder).rglob("part-*"))
    if form == "parquet":
        return sorted(repr(row) for path in paths for row in pq.read_table(path).to_pylist())
    return sorted(line for path in paths for line in path.read_text().splitlines()[form == "csv" :])


def check(program, table_form, form, workers=1):
    table = table_of(table_form)

    def sink(folder, *, follow):
        joined = mr.read_csv("in.csv", follow=follow).with_time("ts", unit="s").join(table, on="id", how="left")
        return getattr(PROGRAMS[program](joined, table), f"write_{form}")(folder, run=False)

    Path("in.csv").write_text("ts,id\n1,0\n2,1\n3,2\n4,3\n")
    stream = mr.submit(sink("out", follow=True), state="state")
    while stream.cut() and not sum(cut.rows for cut in stream.stream.partitions):
        time.sleep(0.01)
    stream.stop()
    with open("in.csv", "a") as file:
        file.write("5,0\n6,1\n")
    mr.submit(sink("out", follow=True), state="state", executor=mr.Local(workers=workers)).drain()
    mr.submit([sink("batch", follow=False)], executor=mr.Inline()).wait()
    assert rows_in("out", form) == rows_in("batch", form) != []


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("program", ["whole", "two joins", "window", "process"])
def test_a_table_of_parquet_keeps_its_values(program):
    check(program, "parquet", "jsonl")


def test_a_table_of_the_program_fits_the_default_memory():
    check("whole", "dict", "csv")


@pytest.mark.slow
@pytest.mark.parametrize("form", ["jsonl", "csv", "parquet"])
@pytest.mark.parametrize(
    ("program", "table_form"),
    [(program, form) for program in PROGRAMS for form in TABLE_FORMS.get(program, ["jsonl", "parquet"])],
)
def test_nested_tables_work_with_each_step_and_format(program, table_form, form):
    check(program, table_form, form, workers=2 if program == "two joins" else 1)
