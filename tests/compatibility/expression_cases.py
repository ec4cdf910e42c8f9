"""Streams with expressions whose results have been corrected since 0.11.0."""

from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq

import mrcore as mr
from mrcore import col
from tests.compatibility.stream_cases import Case, out, rows


def narrow_floats():
    if not Path("scores.parquet").exists():
        scores = pa.table({"user": ["ann", "bob"], "score": pa.array([0.7, 0.8], pa.float32())})
        pq.write_table(scores, "scores.parquet")
    return out(rows().join(mr.read_parquet("scores.parquet"), "user").select("id", passes=col("score") >= 0.7))


def periods():
    local = col("ts").timestamp().dt.convert_time_zone("Europe/Berlin")
    return out(rows().select("id", later=local.dt.offset_by("720h"), hour=local.dt.round("1h")))  # in summer time


CASES = {
    "computed-key": Case(lambda: out(rows().group_by(n=col("n") // 4).agg(most=mr.max("n")).changes()), 1),
    "narrow-floats": Case(narrow_floats),
    "periods": Case(periods),
}
