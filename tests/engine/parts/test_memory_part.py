"""A table that tasks of this process make reaches the caller without files, and equals that of workers."""

import datetime
import decimal
import gc
import random
from concurrent.futures import ThreadPoolExecutor

import pytest

import mrcore as mr
from mrcore import col

pa = pytest.importorskip("pyarrow")


def sample(rows):
    """Returns a table with nulls, whose strings grow and shrink between record batches."""
    rng = random.Random(rows)
    values = pa.table(
        {
            "int": pa.array([None, 1, -2], pa.int32()),
            "float": [0.5, None, 1e300],
            "bool": [True, False, None],
            "empty": ["", None, ""],
            "date": [datetime.date(2020, 1, 2), None, datetime.date(1900, 3, 4)],
            "decimal": [decimal.Decimal("-1.25"), None, decimal.Decimal("3.00")],
            "list": [[1, None], None, []],
        }
    )
    table = values.take(pa.array(rng.choices(range(3), k=rows), pa.int64()))
    texts = ["é" * (row % (3, 40, 1)[row >> 16]) for row in range(rows)]
    return table.append_column("text", pa.array(texts, pa.string()))


@pytest.mark.parametrize("rows", [0, 1, 1025, 140_000])
@pytest.mark.parametrize("dropped", [[], ["list"]])
def test_a_table_needs_no_files(rows, dropped):
    table = sample(rows).drop_columns(dropped)
    result = mr.from_arrow(table).to_arrow(mr.Inline(tmp_limit="1MiB"))
    result.validate(full=True)
    assert result == table
    assert result.get_total_buffer_size() <= 1.2 * table.nbytes + 1024


@pytest.mark.slow
def test_workers_give_the_same_table():
    table = sample(140_000)
    assert mr.from_arrow(table).to_arrow(mr.Local(workers=2)) == table


def test_a_failed_attempt_leaves_no_rows():
    rows = mr.from_dict({"n": range(70_000)}).filter(lambda row: 1 / (row["n"] - 69_000))
    result = rows.to_arrow(mr.Local(workers=0, skip_bad=1))
    assert result["n"].to_pylist() == [n for n in range(70_000) if n != 69_000]


def test_jobs_in_threads_and_inside_functions_keep_their_rows_apart(tmp_path):
    executor = mr.Inline(memory="256MiB")

    def run(number):
        path = str(tmp_path / f"{number}.parquet")

        def inner_job_agrees(row):
            mr.from_dict({"n": [number]}).write_parquet(path, executor=executor)
            return mr.read_parquet(path).to_arrow(executor).to_pylist() == [row]

        return mr.from_dict({"n": [number]}).filter(inner_job_agrees).to_arrow(executor)["n"].to_pylist()

    with ThreadPoolExecutor(3) as threads:
        assert list(threads.map(run, range(3))) == [[0], [1], [2]]


def test_a_dropped_table_is_freed_without_a_garbage_collection():
    rows = mr.from_dict({"n": range(100_000)}).with_columns(total=col("n").cum_sum())
    gc.disable()
    try:
        before = pa.total_allocated_bytes()
        rows.to_arrow(mr.Inline())
        assert pa.total_allocated_bytes() - before < 100_000
    finally:
        gc.enable()
