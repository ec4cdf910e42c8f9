"""One number for each key, of floats: mrcore run aggregate_jobs.py:Mean INPUT... -o DIR, or :Sum."""

from collections.abc import Iterator

import mrcore as mr


class Sum(mr.MapReduce):
    combine: object = mr.Sum()

    def map(self, record: bytes, ctx: mr.Context) -> Iterator[tuple[int, float]]:
        key, value = record.split(b"\t")
        yield int(key), float(value)


class Mean(Sum):
    combine = mr.Mean()
