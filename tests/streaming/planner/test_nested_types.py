"""Nested values keep their types on the way to functions and to several sinks."""

import datetime
from decimal import Decimal
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr


@pytest.fixture(autouse=True)
def changes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("in.jsonl").write_text('{"id":1,"after":{"p":"1.25","day":"2026-01-02"}}\n{"id":2,"after":null}\n')


@pytest.mark.parametrize(
    ("steps", "value"),
    [
        (lambda rows: rows.select(a=mr.col("after.p") * 2), Decimal("2.50")),
        (lambda rows: rows.select("after.p"), Decimal("1.25")),
        (lambda rows: rows.with_columns(a=mr.col("after.day")), datetime.date(2026, 1, 2)),
        (lambda rows: rows.filter(mr.col("after.p") > 1), "1.25"),
    ],
)
def test_functions_get_fields_as_in_a_batch_job(steps, value):
    def query(follow):
        rows = mr.read_jsonl("in.jsonl", types={"after.p": "decimal(2)", "after.day": "date"}, follow=follow)
        return steps(rows).map(lambda row: {"row": repr(row)})

    mr.submit([query(True).write_jsonl("out", run=False)], state="state", workers=1).drain()
    written = mr.read_jsonl("out").collect()
    assert written == query(False).collect()
    assert repr(value) in written[0]["row"]


def test_a_field_is_not_added_to_the_rows_of_another_sink():
    rows = mr.read_jsonl("in.jsonl", types={"after.p": "decimal(2)"}, follow=True)
    prices = rows.select(a=mr.col("after.p")).map(dict).write_jsonl("prices", run=False)
    keys = rows.map(lambda row: {"keys": " ".join(row)}).write_jsonl("keys", run=False)
    mr.submit([prices, keys], state="state", workers=1).drain()
    assert mr.read_jsonl("keys").collect() == [{"keys": "id after"}] * 2


def test_a_joined_list_stays_a_list_beside_a_sink_of_text(capsys):
    pq.write_table(pa.table({"id": [1], "tags": [["a", "b"]]}), "tags.parquet")
    rows = mr.read_jsonl("in.jsonl", follow=True).select("id").join(mr.read_parquet("tags.parquet"), on="id")
    sinks = [rows.write_jsonl("text", run=False), rows.write_parquet("table", run=False)]
    mr.submit(sinks, state="state", workers=2).drain()
    (path,) = Path("table").glob("*/*.parquet")
    assert pq.ParquetFile(path).read().to_pylist() == [{"id": 1, "tags": ["a", "b"]}]
    assert mr.read_jsonl("text").select("tags").collect() == [{"tags": ["a", "b"]}]
    assert "runs the functions" not in capsys.readouterr().err
