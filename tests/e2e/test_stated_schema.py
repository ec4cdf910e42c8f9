"""Columns and types that the user states: nothing is guessed, and no file is looked at before the job."""

from __future__ import annotations

import json

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr


def test_a_saved_schema_is_edited_and_used(shell):
    shell.write("x.csv", b"id,city,amount\n007,Rome,1\n008,Oslo,2\n")
    saved = shell.run("schema", "x.csv").out
    assert saved == b"column  type\nid      string\ncity    string\namount  int\n"
    shell.write("x.schema", saved.replace(b"id      string", b"id      int").replace(b"city    string\n", b""))
    assert shell.run("head", "--schema", "x.schema", "x.csv").out == b"id,amount\n7,1\n8,2\n"
    shell.write("x.json", shell.run("schema", "--json", "--schema", "x.schema", "x.csv").out)
    by_text = ("aggregate", "--by", "id", "--agg", "sum:amount", "x.csv", "--schema")
    outs = {shell.run(*by_text, given).out for given in ("x.schema", "x.json", "id int, amount int")}
    assert outs == {b"id,sum_amount\n7,1\n8,2\n"}
    assert shell.run(*by_text, "id int, amout int").failed(2, "no column 'amount': did you mean 'amout'")
    lacks = shell.run("aggregate", "--by", "id", "--agg", "sum:amout", "x.csv", "--schema", "id int, amout int")
    assert lacks.failed(3, "no column 'amout': x.csv: did you mean 'amount'? Its columns are id, city, amount")
    assert shell.run(*by_text, "id int", "--type", "id=int").failed(2, "types cannot be combined")


def test_files_are_not_looked_at(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    read = mr.read_csv("later/", schema={"v": float, "k": "string"})
    groups = read.group_by("k").agg(v=mr.sum("v"))
    (shell.folder / "later").mkdir()
    for number, text in enumerate((b"k,v\n1,1\n", b"", b"more,v,k\nx,0.5,1\n")):
        shell.write(f"later/{number}.csv", text)
    assert groups.collect(mr.Inline()) == [{"k": "1", "v": 1.5}]
    assert read.collect(mr.Inline()) == [{"v": 1.0, "k": "1"}, {"v": 0.5, "k": "1"}]
    shell.write("plain", b"a,1\nb,2\n")
    rows = mr.read_csv("plain", header=False, schema="name string, v int").collect(mr.Inline())
    assert rows == [{"name": "a", "v": 1}, {"name": "b", "v": 2}]


@pytest.mark.parametrize("executor", [mr.Inline(), mr.Local(workers=1)])
def test_lines_of_json_have_the_stated_keys_alone(shell, monkeypatch, executor):
    monkeypatch.chdir(shell.folder)
    shell.write("x.jsonl", b'{"id":1,"user":{"name":"Ann","x":1},"more":2}\n{"id":2}\n{"a.b":3,"id":null}\n')
    read = mr.read_jsonl("x.jsonl", schema="id int, user.name string")
    assert read.collect(executor) == [
        {"id": 1, "user": {"name": "Ann", "x": 1}},
        {"id": 2, "user": None},
        {"id": None, "user": None},
    ]
    assert read.group_by("user.name").agg(n=mr.count()).collect(executor) == [
        {"user.name": None, "n": 2},
        {"user.name": "Ann", "n": 1},
    ]
    flat = json.dumps({"columns": [{"name": "a.b", "type": "int", "path": ["a.b"]}]})
    assert mr.read_jsonl("x.jsonl", schema=flat).collect(executor) == [{"a.b": None}, {"a.b": None}, {"a.b": 3}]


def test_parquet_has_what_is_stated(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    pq.write_table(pa.table({"id": [1, 2], "name": ["a", "b"], "v": [0.5, 1.5]}), "x.parquet")
    read = mr.read_parquet("x.parquet", schema={"v": float, "id": float})
    sums = read.group_by("id").agg(v=mr.sum("v")).collect(mr.Inline())
    assert [(type(row["id"]), row["v"]) for row in sums] == [(float, 0.5), (float, 1.5)]
    messages = {
        "nam string": "no column 'nam': x.parquet: did you mean 'name'",
        "name int": "column type mismatch: x.parquet: 'name' is string, not int",
    }
    for schema, message in messages.items():
        wrong = mr.read_parquet("x.parquet", schema=schema)
        with pytest.raises(mr.InputError, match=message):
            wrong.collect(mr.Inline())
