"""Readers take the arguments of Polars, and answer those of pandas and Spark with their own."""

from __future__ import annotations

import io
import os

import pytest

import mrcore as mr

INLINE = mr.Inline()
CSV = "id;day;at;name\n1;2026-01-02;2026-01-02 10:00:00;'a;é'\n2;;2026-01-02 10:00:01;NA\n3;2026-03-04;;x\n"
DIALECT = {"separator": ";", "quote_char": "'"}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "a.csv").write_text(CSV)
    return tmp_path


@pytest.mark.parametrize(
    "arguments",
    [
        {"columns": ["name", "id"]},
        {"columns": [3, 0], "n_rows": 2},
        {"has_header": False},
        {"skip_rows": 1, "n_rows": 0},
        {"has_header": False, "skip_rows": 1, "try_parse_dates": True},
        {"try_parse_dates": True},
        {"null_values": "NA"},
        {"new_columns": list("abcd")},
        {"new_columns": list("abcd"), "has_header": False},
        {"infer_schema": False},
        {"infer_schema_length": 0},
        {"row_index_name": "n", "row_index_offset": 3, "columns": ["id"]},
        {"schema_overrides": {"id": float}, "ignore_errors": False, "low_memory": True},
        {"comment_prefix": "2"},
        {"encoding": "utf8-lossy"},
    ],
    ids=str,
)
def test_csv_equals_polars(arguments):
    pl = pytest.importorskip("polars")
    expected = pl.read_csv("a.csv", **DIALECT, **arguments).to_dicts()
    assert repr(mr.scan_csv("a.csv", **DIALECT, **arguments).collect(INLINE)) == repr(expected)
    assert repr(mr.read_csv(io.StringIO(CSV), **DIALECT, **arguments).collect(INLINE)) == repr(expected)


def test_the_order_of_day_and_month_is_not_guessed():
    rows = mr.read_csv(io.StringIO("d,e\n31/01/2026,2026/02/03 4:05\n"), try_parse_dates=True).collect(INLINE)
    assert list(map(str, rows[0].values())) == ["2026-01-31", "2026-02-03 04:05:00"]
    with pytest.raises(mr.UsageError, match="DMY"):
        mr.read_csv(io.StringIO("d\n02/01/2026\n"), try_parse_dates=True)


def test_readers_accept_polars_and_arrow_types():
    pl = pytest.importorskip("polars")
    pa = pytest.importorskip("pyarrow")
    schema = {"id": pl.Decimal(9, 2), "day": pl.Date, "at": pl.Datetime("us"), "name": pl.String}
    expected = pl.read_csv("a.csv", **DIALECT, schema=schema)
    for arguments in {"schema": expected.schema}, {"schema_overrides": schema}, {"schema": expected.to_arrow().schema}:
        assert repr(mr.read_csv("a.csv", **DIALECT, **arguments).collect(INLINE)) == repr(expected.to_dicts())
    for kind in pl.Float32, pa.float64(), "float64":
        assert repr(mr.read_csv("a.csv", **DIALECT, types={"id": kind}).take(1, INLINE)[0]["id"]) == "1.0"
    with pytest.raises(mr.UsageError, match="unknown type 'Duration'"):
        mr.read_csv("a.csv", types={"id": pl.Duration})


def test_other_formats_take_columns_and_rows():
    pytest.importorskip("pyarrow")
    rows = mr.read_csv(source="a.csv", **DIALECT)
    for name, read in ("a.parquet", mr.scan_parquet), ("a.jsonl", mr.scan_ndjson), ("a.arrow", mr.scan_ipc):
        rows.write_files(name, single=True, executor=INLINE)
        assert read(name, columns=["id"], n_rows=2).collect(INLINE) == [{"id": 1}, {"id": 2}]
        with open(name, "rb") as file:
            copied = mr.read_files(file)
        os.unlink(name)
        assert copied.collect(INLINE) == rows.collect(INLINE)
    with pytest.raises(mr.UsageError, match=r"cannot infer a format from the name .*: pass format="):
        rows.write_files("out")


def test_text_comes_from_an_open_file():
    assert mr.read_text(io.BytesIO(b"a\xff\nb\n"), errors="replace", n_rows=1).collect(INLINE) == ["a\ufffd"]
    with open("a.csv") as closed:
        pass
    with pytest.raises(mr.InputError, match="closed file"):
        mr.read_text(closed)


@pytest.mark.parametrize(
    ("read", "arguments", "remedy"),
    [
        (mr.read_csv, {"sep": ";"}, "write delimiter="),
        (mr.read_csv, {"header": 0}, "write header=True, or"),
        (mr.read_csv, {"names": ["a"]}, r"write header=\["),
        (mr.read_csv, {"usecols": ["id"]}, r"call \.select"),
        (mr.read_csv, {"nrows": 1}, r"call \.head"),
        (mr.read_csv, {"dtype": str}, "write types="),
        (mr.read_csv, {"ignore_errors": True}, "skip_bad="),
        (mr.read_csv, {"inferSchema": True}, "remove it"),
        (mr.read_csv, {"separator": ";", "delimiter": ";"}, "got both"),
        (mr.read_csv, {"delimter": ";"}, "delimiter"),
        (mr.read_csv, {"null_values": {"id": "NA"}}, "write nulls="),
        (mr.read_csv, {"columns": [9]}, "indices below 4"),
        (mr.read_csv, {"schema_overrides": [int]}, "map column names to types"),
        (mr.read_csv, {"header": 1.5}, "lists of str"),
        (mr.read_parquet, {"types": {"id": int}}, "cast afterwards"),
        (mr.read_jsonl, {"lines": True}, "remove it"),
        (mr.read_files, {"delimiter": ";"}, r"call read_csv\(\)"),
        (mr.read_text, {"minPartitions": 2}, "remove it"),
    ],
)
def test_other_arguments_say_what_to_write(read, arguments, remedy):
    with pytest.raises(mr.UsageError, match=remedy):
        read("a.csv", **arguments)


def test_messages_name_arguments_and_no_flags(folder, capsys):
    (folder / "b.jsonl").write_text('{"a": 1}\n')
    with pytest.raises(mr.UsageError, match=r"add format=$"):
        mr.read_files(".")
    (folder / "c.csv").write_text("a\n1\nx\n")
    with pytest.raises(mr.BadRecordError, match=r"In Python, --null=x is nulls=\['x'\]; .*skip_bad=N"):
        mr.read_csv("c.csv", schema="a int").collect(INLINE)
    (folder / "c.csv").write_text("a,b\n1, x\n2, y\n")
    assert mr.read_csv("c.csv").collect(INLINE)[0]["b"] == " x"
    assert "part of the values: '1, x': skip_spaces=True drops them" in capsys.readouterr().err
    assert mr.read_csv("c.csv", skip_spaces=True).collect(INLINE)[0]["b"] == "x"
    assert not capsys.readouterr().err
