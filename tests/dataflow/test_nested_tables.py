"""Nested columns through steps that fill or choose their values."""

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr
from mrcore import col


@pytest.fixture
def rows(tmp_path):
    lists = pa.array([[1, None], None, []], pa.large_list(pa.int32()))
    pq.write_table(pa.table({"k": [1, 2, 1], "tags": lists}), tmp_path / "rows.parquet")
    return mr.read_parquet(tmp_path / "rows.parquet")


@pytest.mark.parametrize("first", [col("tags").first(), mr.first("tags")])
def test_a_table_of_the_first_lists(rows, first):
    assert rows.agg(tags=first).to_arrow(mr.Inline()).to_pylist() == [{"tags": [1, None]}]
    groups = rows.group_by("k").agg(tags=first).sort("k").to_arrow(mr.Inline())
    assert groups.to_pylist() == [{"k": 1, "tags": [1, None]}, {"k": 2, "tags": None}]


@pytest.mark.parametrize("step", [1, -1])
def test_a_diagonal_concatenation_stays_native(rows, step, tmp_path):
    both = mr.concat([rows, rows.select("k", n=col("k") * 2)][::step], how="diagonal").select("k", "tags", "n")
    assert "python" not in both.write_parquet(tmp_path / "out", run=False).explain()
    with_tags = [{**row, "n": None} for row in rows.collect(mr.Inline())]
    without_tags = [{"k": k, "tags": None, "n": 2 * k} for k in (1, 2, 1)]
    expected = [row for part in [with_tags, without_tags][::step] for row in part]
    assert both.to_arrow(mr.Inline()).to_pylist() == expected
    assert both.collect(mr.Inline()) == expected
    both.write_parquet(tmp_path / "both.parquet", single=True, executor=mr.Inline())
    assert pq.read_table(tmp_path / "both.parquet").to_pylist() == expected
