"""Files of rows that are damaged, empty, odd or huge: the right answer, or an error that names the file."""

from __future__ import annotations

import gzip
import random
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from each import some
from pyarrow import ipc

import mrcore as mr

MIB = 1 << 20
TABLE = pa.table({"k": [1, 2, 1], "v": [0.5, 1.5, 2.5]})
WHAT = ("aggregate", "--by", "k", "--agg", "sum:v")
ANSWER = b"k,sum_v\n1,3.0\n2,1.5\n"


def write_ipc(path, table: pa.Table) -> None:
    with pa.OSFile(str(path), "wb") as file, ipc.new_file(file, table.schema) as writer:
        writer.write_table(table)


def write(path, rows: list[dict]) -> None:
    """Writes ints and floats, in the format that the name says."""
    names = list(rows[0]) if rows else ["k", "v"]
    kind = path.suffix
    if kind == ".csv":
        path.write_text("\n".join([",".join(names), *[",".join(map(str, row.values())) for row in rows]]) + "\n")
    elif kind == ".jsonl":
        path.write_text("".join(str(row).replace("'", '"') + "\n" for row in rows))
    else:
        schema = pa.schema([(name, pa.int64() if name == "k" else pa.float64()) for name in names])
        table = pa.Table.from_pylist(rows, schema)
        if kind == ".arrow":
            write_ipc(path, table)
        else:
            pq.write_table(table, path)


@pytest.mark.sampled(4)
@pytest.mark.parametrize("kind", ["csv", "jsonl", "parquet", "arrow"])
def test_empty_files_and_files_with_other_columns_are_handled(shell, monkeypatch, kind):
    monkeypatch.chdir(shell.folder)
    write(shell.folder / f"empty.{kind}", [])
    write(shell.folder / f"full.{kind}", TABLE.to_pylist())
    write(shell.folder / f"other.{kind}", [{"k": 1, "w": 0.5}])
    assert shell.run(*WHAT, f"empty.{kind}", f"full.{kind}").out == ANSWER
    read = getattr(mr, f"read_{'ipc' if kind == 'arrow' else kind}")
    alone = read(f"empty.{kind}", schema="k int, v float")
    assert alone.collect(mr.Inline()) == alone.group_by("k").agg(n=mr.count()).collect(mr.Inline()) == []
    result = alone.write_csv("none", executor=mr.Inline())
    assert [Path(path).read_bytes() for path in result.outputs] in ([], [b"k,v\n"])
    done = shell.run(*WHAT, f"full.{kind}", f"other.{kind}")
    if kind == "csv":
        assert done.failed(3, "files have different columns: ", "other.csv", "read them separately")
    else:
        assert done.out == b"k,sum_v\n1,3.0\n2,1.5\n"
    shell.write(f"nothing.{kind}", b"")
    done = shell.run(*WHAT, f"nothing.{kind}", f"full.{kind}")
    assert done.out == ANSWER or done.failed(3, f"or damaged: nothing.{kind}")


@pytest.mark.slow
def test_many_gzip_members_are_read_and_trailing_garbage_is_an_error(shell):
    text = b"".join([gzip.compress(b"k,v\n"), *[gzip.compress(b"%d,1\n" % (number % 3)) for number in range(10_000)]])
    shell.write("x.csv.gz", text)
    assert shell.run(*WHAT, "x.csv.gz").out == b"k,sum_v\n0,3334\n1,3333\n2,3333\n"
    shell.write("y.csv.gz", text + b"garbage")
    assert shell.run(*WHAT, "y.csv.gz").failed(3, "gzip data", "y.csv.gz")


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["csv", "jsonl"])
def test_a_100_mb_line_is_read_only_with_enough_memory(shell, kind):
    start, end = {"csv": (b"k,t\n1,a\n2,", b"\n1,b\n"), "jsonl": (b'{"k":1}\n{"k":2,"t":"', b'"}\n{"k":1}\n')}[kind]
    shell.write(f"x.{kind}", start + b"x" * 100_000_000 + end)
    what = ("aggregate", "--by", "k", "--agg", "count", "-j", "0", f"x.{kind}")
    assert shell.run(*what, "--memory", "520MiB").out == b"k,count\n1,2\n2,1\n"
    assert shell.run(*what, "--memory", "64MiB").failed(5, f"is too large: x.{kind}, byte 8: ", "raise --memory")


@pytest.mark.slow
@pytest.mark.parametrize("turns", some([6, 40], 0))
def test_damaged_pages_are_found(shell, turns):
    """Pages of this file have checksums, as those that mrcore writes."""
    table = pa.table({"k": [n % 9 for n in range(9000)], "v": [n / 7 for n in range(9000)]})
    write(shell.folder / "x.jsonl", table.to_pylist())
    assert shell.run("convert", "--to", "parquet", "-o", "out", "x.jsonl").status == 0
    (part,) = (shell.folder / "out").glob("part-*")
    whole = part.read_bytes()
    draw = random.Random(5)
    found = 0
    wanted = shell.run(*WHAT, str(part)).out
    for _ in range(turns):
        damaged = bytearray(whole)
        damaged[draw.randrange(len(whole))] ^= 1 << draw.randrange(8)
        shell.write("y.parquet", bytes(damaged))
        done = shell.run(*WHAT, "-j", "0", "y.parquet")
        found += done.out != wanted and done.failed(3, "y.parquet")
    assert found > turns // 2


@pytest.mark.slow
def test_newer_parquet_encodings_are_read_and_encryption_is_refused(shell):
    how = {"version": "2.6", "data_page_version": "2.0", "use_dictionary": False, "compression": "brotli"}
    encodings = {"k": "DELTA_BINARY_PACKED", "v": "BYTE_STREAM_SPLIT"}
    pq.write_table(TABLE, shell.folder / "x.parquet", column_encoding=encodings, **how)
    assert shell.run(*WHAT, "x.parquet").out == ANSWER
    whole = (shell.folder / "x.parquet").read_bytes()
    shell.write("y.parquet", whole[:-4] + b"PARE")  # its footer is encrypted
    assert shell.run(*WHAT, "y.parquet").failed(3, "encrypted Parquet is not supported: y.parquet")


@pytest.mark.slow
def test_a_row_group_larger_than_the_memory_budget_is_read(shell, watch):
    """It has 160 MB of values, which are read page by page."""
    count = 10_000_000
    table = pa.table({"k": np.arange(count) % 7, "v": np.arange(count, dtype="f8")})
    pq.write_table(table, shell.folder / "x.parquet", row_group_size=count, use_dictionary=False)
    del table
    watched = watch("aggregate", "--by", "k", "--agg", "sum:v", "--memory", "40MiB", "-j", "1", "-q", "x.parquet")
    assert (watched.status, watched.err) == (0, b"")
    assert watched.memory < 1.1 * 40 * MIB + 2 * 32 * MIB, watched.memory / MIB


@pytest.mark.slow
def test_a_row_group_of_long_texts_stays_within_the_memory_budget(shell, watch):
    """It has 400 texts of 1 MB. As many rows in a batch as usual would be all of them."""
    table = pa.table({"k": [n % 7 for n in range(400)], "t": [f"{n} " + "x" * 1_000_000 for n in range(400)]})
    how = {"use_dictionary": False, "compression": "zstd", "write_batch_size": 4}
    pq.write_table(table, shell.folder / "x.parquet", **how)
    del table
    watched = watch("aggregate", "--by", "k", "--agg", "count:t", "--memory", "220MiB", "-j", "1", "-q", "x.parquet")
    assert (watched.status, watched.err) == (0, b"")
    assert watched.memory < 1.1 * 220 * MIB + 2 * 32 * MIB, watched.memory / MIB
