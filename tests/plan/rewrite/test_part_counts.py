"""``reducers=`` gives that many part files behind the steps that rearrange rows without a shuffle."""

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr

QUERIES = {
    "cross join": lambda rows: rows.join(rows.select(c=mr.col("a")).head(2), how="cross"),
    "tail": lambda rows: rows.tail(100),
    "reverse": lambda rows: rows.reverse(),
    "all but the last": lambda rows: rows.head(-10),
    "slice from the end": lambda rows: rows.slice(-100, 10),
    "tail of a sort": lambda rows: rows.sort("b").tail(100),
    "filtered tail": lambda rows: rows.tail(100).filter(mr.col("b") > 1).select("a", "tags"),
    "fewer rows than parts": lambda rows: rows.tail(1),
    "no rows": lambda rows: rows.filter(mr.col("a") < 0).reverse(),
    "batches of a tail": lambda rows: rows.tail(100).map_batches(lambda batch: batch),
    "ordered cross join": lambda rows: rows.head(9).join(
        rows.select(c=mr.col("a")), how="cross", maintain_order="right"
    ),
    "function of a tail": lambda rows: rows.tail(100).filter(lambda row: row["b"] > 1),
}


@pytest.mark.parametrize("name", QUERIES)
def test_the_parts_have_the_rows_in_their_order(name, tmp_path):
    table = pa.table({"a": range(500), "b": [a % 7 for a in range(500)], "tags": [[a] for a in range(500)]})
    pq.write_table(table, tmp_path / "rows.parquet")
    rows = QUERIES[name](mr.read_parquet(tmp_path / "rows.parquet"))
    sink = rows.write_parquet(tmp_path / "out", reducers=3, run=False)
    assert "over(" not in sink.explain()
    mr.run([sink], executor=mr.Inline())
    parts = [pq.read_table(path).to_pylist() for path in sorted((tmp_path / "out").glob("part-*"))]
    assert len(parts) == 3
    assert [row for part in parts for row in part] == rows.collect(mr.Inline())
