"""Sums of one column plus constants share a sum, unless either form could overflow."""

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from each import each

import mrcore as mr
from mrcore import col

HERE = mr.Inline()
SHIFTS = range(-4, 5)


def sums_of(path, values):
    pq.write_table(pa.table({"x": pa.array(values, pa.int64()), "y": range(len(values))}), path)
    sums = {f"s{shift}": mr.sum(col("x") + shift if shift >= 0 else col("x") - -shift) for shift in SHIFTS}
    return mr.read_parquet(path).filter(col("y") != 1).agg(top=mr.max(col("x") + 1), **sums, y=mr.sum("y"))


@each("values", [[5, 100, None, -7], [None, 3], [1 << 40, 0, -(1 << 50)]])
def test_rewriting_shifted_sums_keeps_their_results(tmp_path, values):
    sums = sums_of(tmp_path / "a.parquet", values)
    kept = [value for at, value in enumerate(values) if at != 1 and value is not None]
    expected = {f"s{shift}": sum(value + shift for value in kept) if kept else None for shift in SHIFTS}
    top = max(kept) + 1 if kept else None
    assert sums.collect(HERE) == [{"top": top, **expected, "y": sum(range(len(values))) - 1}]
    assert sums.explain().split("\n\n")[1].count("=sum(") == 2 * 2  # in map tasks and in the reduce task


def test_a_sum_that_could_overflow_is_left_alone(tmp_path):
    sums = sums_of(tmp_path / "a.parquet", [(1 << 62) - 3, 0, (1 << 62) - 3])
    assert sums.explain().split("\n\n")[1].count("=sum(") == 2 * (len(SHIFTS) + 1)
    with pytest.raises(mr.MrcoreError, match="a sum overflowed int64: s3"):
        sums.collect(HERE)
