"""map_batches() of rows: the same rows as map() gives, whatever they are read from and whatever follows."""

import json
import random
import sys
from pathlib import Path

import cloudpickle
import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pytest
from each import some

import mrcore as mr
from mrcore.engine.python.row_output import RowTaker

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests
HERE = mr.Inline()
BOTH = pytest.mark.parametrize("executor", [HERE, mr.Local(2)], ids=["inline", "workers"])


def doubled(batch):
    """The same rows with one more column."""
    return batch.append_column("w", pc.multiply(batch["v"], 2))


def doubled_one(row):
    return {**row, "w": None if row["v"] is None else row["v"] * 2}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    draw = random.Random(8)
    rows = [
        {"k": draw.randrange(9), "v": draw.choice([None, 0.5, 2.25]), "t": draw.choice(["", "é, y", None])}
        for _ in range(3000)
    ]
    monkeypatch.chdir(tmp_path)
    (tmp_path / "rows.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    read = mr.read_jsonl("rows.jsonl")
    read.write_csv("rows.csv", single=True, executor=HERE)
    read.write_parquet("parquet", executor=HERE)
    return tmp_path


SOURCES = {
    "csv": lambda: mr.read_csv("rows.csv"),
    "jsonl": lambda: mr.read_jsonl("rows.jsonl"),
    "parquet": lambda: mr.read_parquet("parquet"),
    "steps": lambda: mr.read_parquet("parquet").where(mr.col("k") > 2).select("v", key=mr.col("k") + 1),
    "sample": lambda: mr.read_csv("rows.csv").sample(0.3),
    "limit": lambda: mr.read_csv("rows.csv").limit(70),
    "functions": lambda: mr.read_csv("rows.csv").map(dict).named(v=float, t=str),
    "groups": lambda: mr.read_csv("rows.csv").group_by("k").agg(v=mr.sum("v")),
    "sorted": lambda: mr.read_csv("rows.csv").sort_by("v", "t"),
    "union": lambda: mr.read_csv("rows.csv").union(mr.read_parquet("parquet")),
    "batches": lambda: mr.read_csv("rows.csv").map_batches(lambda batch: batch.select(["v", "k"])),
}


@pytest.mark.sampled(3)
@pytest.mark.parametrize("name", some(SOURCES, 0, 3, 7, rest="slow"))
def test_map_batches_takes_rows_of_any_source(name):
    rows = SOURCES[name]()
    wanted = rows.map(doubled_one).collect(HERE)
    assert rows.map_batches(doubled).collect(mr.Local(2)) == wanted
    assert rows.map_batches(doubled, batch_rows=100).collect(HERE) == wanted
    assert len(wanted) > 8


@pytest.mark.parametrize("executor", some([HERE, mr.Local(2)], 0, rest="slow"), ids=["inline", "workers"])
def test_native_steps_accept_the_output_of_map_batches(executor, monkeypatch, folder):
    taken = []
    take = RowTaker.take
    monkeypatch.setattr(RowTaker, "take", lambda taker, columns: taken.append(take(taker, columns)) or taken[-1])
    rows = mr.read_parquet("parquet").map_batches(doubled)
    plain = mr.read_parquet("parquet").map(doubled_one).named(k=int, v=float, t=str, w=float)
    for step in (
        lambda rows: rows.group_by("t").agg(n=mr.count(), w=mr.sum("w")),
        lambda rows: rows.sort_by("w", "k").limit(9),
        lambda rows: rows.where(mr.col("w") > 1).join(rows.select("k", n=mr.lit(1)).limit(5), on="k"),
        lambda rows: rows.group_by("k").top(2, "w"),
    ):
        assert step(rows).collect(executor) == step(plain).collect(HERE)
    if executor is HERE:
        assert set(taken) == {True}
    for writer in ("write_csv", "write_jsonl", "write_parquet"):
        parts = [
            getattr(one, writer)(folder / name, executor=HERE).outputs
            for one, name in ((rows, f"a{writer}"), (plain, f"b{writer}"))
        ]
        texts = [[Path(path).read_bytes() for path in each] for each in parts]
        assert texts[0] == texts[1]


def test_a_function_may_return_a_table_or_a_dict_of_arrays():
    rows = mr.read_csv("rows.csv")
    first = rows.take(1, HERE)[0]["k"]
    for function in (
        lambda batch: pa.table({"k": batch["k"]}),
        lambda batch: {"k": batch["k"]},
        lambda batch: {"k": batch["k"].to_numpy(zero_copy_only=False)},
        lambda batch: {"k": np.asarray(batch["k"], np.int8)},
    ):
        made = rows.map_batches(function)
        assert made.take(1, HERE) == [{"k": first}]
        assert made.size(HERE) == 3000


def test_a_function_may_return_a_data_frame():
    pandas = pytest.importorskip("pandas")
    rows = mr.read_csv("rows.csv")
    first = rows.take(1, HERE)[0]["k"]
    assert rows.map_batches(lambda batch: pandas.DataFrame({"k": batch["k"]})).take(1, HERE) == [{"k": first}]


def test_batches_have_the_requested_number_of_rows():
    def size(batch):
        return {"rows": pa.array([batch.num_rows] if batch.num_rows else [], pa.int64())}

    sizes = mr.read_csv("rows.csv").map_batches(size, batch_rows=700).collect(HERE)
    assert sum(row["rows"] for row in sizes) == 3000
    assert 700 >= max(row["rows"] for row in sizes) > 300


def test_a_schema_declares_the_output_of_a_batch_function():
    def best(batch):
        return {"v": [max(batch["k"].to_pylist())], "t": ["x"]}

    rows = mr.read_csv("rows.csv")
    with pytest.raises(mr.UsageError, match=r"fails on an empty batch: ValueError: max.*declare what it returns"):
        rows.map_batches(best)
    for schema in ({"v": float, "t": str}, pa.schema([("v", pa.float32()), ("t", pa.string())])):
        assert rows.map_batches(best, schema=schema).collect(HERE) == [{"v": 8.0, "t": "x"}]
    for schema, said in (
        ({"v": int, "u": str}, "the columns v, t, not v, u"),
        ({"v": int, "t": int}, "fit type int of column"),
    ):
        with pytest.raises(mr.UserCodeError, match=said):
            rows.map_batches(best, schema=schema).collect(HERE)


@pytest.mark.slow
def test_an_error_names_the_place_and_a_batch_can_be_left_out(shell):
    job = """
import mrcore as mr

def odd(batch):
    if batch.num_rows and batch["n"][0].as_py() == 1024:
        raise ValueError("odd")
    return batch

def job(inputs):
    return mr.read_csv(inputs).map_batches(odd, batch_rows=1024).map(lambda row: (row["n"], 1))
"""
    shell.write("job.py", job.encode())
    shell.write("in.csv", b"n\n" + b"".join(b"%d\n" % number for number in range(3000)))
    done = shell.run("run", "job.py:job", "in.csv")
    assert done.status == 1 and b"\nmrcore: ValueError: odd: in.csv, byte 4012, map task 0" in done.err
    done = shell.run("run", "--skip-bad", "1024", "job.py:job", "in.csv")
    assert len(done.out.splitlines()) == 3000 - 1024


@pytest.mark.parametrize(
    ("make", "said"),
    [
        (lambda rows: rows.map_batches(lambda batch: None), "got NoneType: return a record batch"),
        (lambda rows: rows.map_batches(lambda batch: {"a": []}), "cannot infer the type of column 'a' without values"),
        (lambda rows: rows.map_batches(lambda batch: batch, batch_rows=0), "batch_rows must be .* got 0"),
        (lambda rows: rows.map_batches(lambda batch: batch, schema={"a": "x"}), "unknown type 'x'"),
        (lambda rows: rows.map_batches(lambda batch: batch, schema=["a"]), "write a dict of types"),
        (lambda rows: rows.map_batches(lambda batch: batch.select([])), "give each a unique name"),
        (lambda rows: rows.map(len).map_batches(lambda batch: batch), "take rows whose columns are known"),
        (lambda rows: mr.read_text("x").map_batches(lambda batch: batch, batch_rows=5), "batch_rows and schema only"),
    ],
)
def test_invalid_uses_of_map_batches_are_refused(make, said):
    with pytest.raises(mr.UsageError, match=said):
        make(mr.read_csv("rows.csv"))
