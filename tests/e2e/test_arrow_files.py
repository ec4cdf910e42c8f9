"""Files of Apache Arrow, from the command and from Python: the same rows as pyarrow reads, for any splits."""

from __future__ import annotations

import random
from pathlib import Path

import pyarrow as pa
import pytest
from each import some, thinned
from pyarrow import feather, ipc

import mrcore as mr
from mrcore.formats.arrow import arrow_ipc

SCHEMA = pa.schema(
    [
        ("city", pa.dictionary(pa.int32(), pa.string())),
        ("kind", pa.uint8()),
        ("price", pa.float64()),
        ("name", pa.string_view()),
        ("ok", pa.bool_()),
        ("day", pa.date32()),
        ("tags", pa.list_(pa.string())),
        ("raw", pa.binary_view()),
        ("id", pa.binary(2)),
        ("hash", pa.large_binary()),
        ("part", pa.dictionary(pa.int32(), pa.binary())),
    ]
)
HOWS = ["file", "stream", "lz4", "old"]


def table_of(count: int) -> pa.Table:
    draw = random.Random(3)
    return pa.Table.from_pylist(
        [
            {
                "city": draw.choice(["Rome", "Oslo", None]),
                "kind": draw.randrange(4),
                "name": f"é{draw.randrange(9)}",
                "price": draw.choice([None, round(draw.normalvariate(0, 1e6), 2), 0.1]),
                "ok": draw.choice([True, False, None]),
                "day": None,
                "tags": ["a"] * (number % 3),
                "raw": b"\xff" * draw.randrange(20),
                "id": draw.choice([b"\0a", None]),
                "hash": draw.randbytes(3),
                "part": draw.choice([b"\xfe", b"", None]),
            }
            for number in range(count)
        ],
        SCHEMA,
    )


def write(path, table: pa.Table, how: str, rows: int = 64) -> None:
    options = ipc.IpcWriteOptions(compression="lz4" if how == "lz4" else None, use_legacy_format=how == "old")
    make = ipc.new_stream if how == "stream" else ipc.new_file
    with pa.OSFile(str(path), "wb") as file, make(file, table.schema, options=options) as writer:
        writer.write_table(table, max_chunksize=rows)


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("how", "is_mapped"), thinned(HOWS, [False, True]))
def test_rows_and_groups_are_those_of_pyarrow(shell, monkeypatch, how, is_mapped):
    monkeypatch.chdir(shell.folder)
    monkeypatch.setattr(arrow_ipc, "MAP_BYTES", 0 if is_mapped else 1 << 30)
    table = table_of(900)
    write("x.arrow", table, how)
    read = mr.read_ipc("x.arrow")
    assert read.collect(mr.Inline()) == table.to_pylist()
    aggregates = {"n": mr.count(), "price": mr.sum("price"), "name": mr.max("name"), "ok": mr.count("ok")}
    aggregates |= {name: mr.max(name) for name in ("raw", "id", "hash")}
    groups = read.group_by("city", "kind", "part").agg(**aggregates)
    wanted = mr.from_items(table.to_pylist()).group_by("city", "kind", "part").agg(**aggregates).collect(mr.Inline())
    results = [groups.write_csv(f"o{split}", split=split, executor=mr.Inline()) for split in (None, 2000, 9000)]
    assert [list(result.read()) for result in results] == [wanted] * 3
    assert (results[1].counters["map_tasks"] > 5, results[0].counters["records_in"]) == (True, 900)


@pytest.mark.slow
def test_the_command_detects_arrow_files_by_name_and_by_content(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    table = pa.table({"k": [1, 2, 1], "v": [0.5, 1.5, None]})
    feather.write_feather(table, "x.feather")
    write("no name", table, "stream")
    for path in ("x.feather", "no name"):
        assert shell.run("schema", path).out == b"column  type\nk       int\nv       float\n"
        assert shell.run("head", "-n", "2", path).out == b"k,v\n1,0.5\n2,1.5\n"
        done = shell.run("aggregate", "--by", "k", "--agg", "sum:v", "--format", "arrow", path)
        assert done.out == b"k,sum_v\n1,0.5\n2,1.5\n"
    assert shell.run("convert", "--to", "arrow", "-o", "out", "x.feather").status == 0
    (part,) = (shell.folder / "out").glob("part-*")
    assert ipc.open_file(part.read_bytes()).read_all() == table
    assert ipc.open_file(shell.run("convert", "--to", "arrow", "x.feather").out).read_all() == table


@pytest.mark.sampled(2)
@pytest.mark.parametrize("executor", [mr.Inline(), mr.Local(workers=2)])
def test_rows_are_written(shell, monkeypatch, executor):
    monkeypatch.chdir(shell.folder)
    table = pa.table({"k": [f"é{n % 9}" if n % 7 else None for n in range(9000)], "v": [n / 7 for n in range(9000)]})
    write("x.arrow", table, "file")
    read = mr.read_ipc("x.arrow")
    native = read.where(mr.col("v") > 100).write_ipc("native", executor=executor)
    python = read.filter(lambda row: row["v"] > 100).write_ipc("python", executor=executor)
    assert [Path(path).read_bytes() for path in native.outputs] == [Path(path).read_bytes() for path in python.outputs]
    wanted = [row for row in table.to_pylist() if row["v"] > 100]
    assert list(native.read()) == list(python.read()) == wanted
    assert pa.concat_tables([ipc.open_file(path).read_all() for path in native.outputs]).to_pylist() == wanted
    split = read.write_ipc("split", split=9000, executor=executor)
    assert list(split.read()) == table.to_pylist() and len(split.outputs) > 9


@pytest.mark.slow
@pytest.mark.parametrize("turns", some([6, 60], 0))
def test_damaged_files_are_named(shell, turns):
    write(shell.folder / "x.arrow", table_of(100), "file")
    whole = (shell.folder / "x.arrow").read_bytes()
    draw = random.Random(1)
    what = ("aggregate", "--by", "kind", "--agg", "count:name", "-j", "0")
    for number in range(turns):
        damaged = bytearray(whole)
        if number % 3:
            damaged[draw.randrange(0 if number % 3 == 1 else len(whole) - 500, len(whole))] ^= 1 << draw.randrange(8)
        else:
            del damaged[draw.randrange(len(whole)) :]
        shell.write("y.arrow", bytes(damaged))
        done = shell.run(*what, "y.arrow")
        assert done.status == 0 or done.failed(3, "y.arrow"), number
    shell.write("text.arrow", b"k,v\n1,2\n")
    assert shell.run(*what, "text.arrow").failed(3, "not Arrow IPC, or damaged: text.arrow")
