"""Nested columns that reach a frame as Arrow arrays."""

import itertools

import pyarrow as pa
import pytest

import mrcore as mr
from mrcore.engine.python.row_output import RowTaker
from mrcore.formats.arrow import stored_arrays

ROWS = [{"id": n, "tags": ["a", str(n)][: n % 3] if n % 5 else None, "point": {"x": n}} for n in range(6000)]
EXPECTED = [{"tags": row["point"], "a": row["tags"], "b": row["tags"]} for row in ROWS if row["id"] % 3]


@pytest.fixture
def query(tmp_path):
    table = pa.Table.from_pylist(ROWS)
    with pa.ipc.new_file(tmp_path / "a.arrow", table.schema) as writer:
        writer.write_table(table, max_chunksize=2000)
    rows = mr.read_ipc(tmp_path / "a.arrow").filter(mr.col("id") % 3 > 0)
    return rows.select(tags=mr.col("point"), a=mr.col("tags"), b=mr.col("tags"))


def test_no_cells_are_made(query, monkeypatch):
    monkeypatch.delattr(stored_arrays, "cells_of")
    assert query.to_arrow(mr.Inline()).to_pylist() == EXPECTED


def test_arrays_pass_through_with_workers_and_limits(query):
    assert query.to_arrow(mr.Local(2)).to_pylist() == EXPECTED
    assert query.head(1500).to_arrow().to_pylist() == EXPECTED[:1500]


def test_arrays_pass_through_when_batches_fall_back_to_python(query, monkeypatch):
    take = RowTaker.take
    is_native = itertools.cycle([True, False, False])
    monkeypatch.setattr(RowTaker, "take", lambda self, columns: next(is_native) and take(self, columns))
    assert query.to_arrow(mr.Inline()).to_pylist() == EXPECTED


def test_null_structs_hide_no_null_fields():
    numbers = pa.array([1, None] * 1000)
    points = pa.StructArray.from_arrays([numbers], ["x"], mask=numbers.is_null())
    result = mr.from_arrow(pa.table({"point": points})).to_arrow()["point"].combine_chunks()
    assert result.equals(points)
    assert not result.field("x").null_count
