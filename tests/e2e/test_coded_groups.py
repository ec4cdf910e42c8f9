"""Groups of keys that a Parquet scan hands on as dictionary codes, against groups made by Python."""

from __future__ import annotations

import math
import random
import statistics
from collections import defaultdict

import pytest

import mrcore as mr

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")


@pytest.mark.parametrize("by", [("text",), ("sparse",), ("real", "text"), ("text", "dense", "sparse")], ids="-".join)
def test_groups_outlast_dictionaries_and_their_fallback_to_plain_pages(tmp_path, by):
    rng = random.Random(5)
    rows = [
        {
            "text": None if at % 97 == 0 else "k" * rng.choice([1, 20]) + str(rng.randrange(5 if at < 7000 else 300)),
            "sparse": rng.choice([None, -(10**15), 0, 10**12 * (at // 3000)]),
            "dense": at // 1000,
            "real": rng.choice([0.0, -0.0, 2.5, None]),
            "v": rng.normalvariate(0, 100) if at % 2500 else 1e-30,
        }
        for at in range(9000)
    ]
    path = tmp_path / "a.parquet"
    pq.write_table(
        pa.Table.from_pylist(rows), path, row_group_size=3000, dictionary_pagesize_limit=2000, write_batch_size=100
    )
    values = defaultdict(list)
    for row in rows:
        if row["v"] > -150:
            values[tuple(row[name] for name in by)].append(row["v"])
    groups = mr.read_parquet(path).where(mr.col("v") > -150).group_by(*by)
    found = groups.agg(n=mr.count(), sum=mr.sum("v"), min=mr.min("v"), var=mr.var("v")).collect(mr.Inline())
    assert len(found) == len(values)
    for row in found:
        group = values[tuple(row[name] for name in by)]
        variance = statistics.variance(group) if len(group) > 1 else None
        assert (row["n"], row["sum"], row["min"], row["var"]) == (len(group), math.fsum(group), min(group), variance)
