"""The job of ``bench_faults.py``."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import mrcore as mr


class WordCount(mr.MapReduce):
    """Counts words in Python. Each map task leaves a file in ``$MARKS`` when it starts, which shows the progress."""

    combine = mr.Sum()

    def setup(self, ctx: mr.Context) -> None:
        if ctx.phase == "map":
            Path(os.environ["MARKS"], str(ctx.task)).touch()

    def map(self, record: bytes, ctx: mr.Context) -> Iterator[tuple[bytes, int]]:
        for word in record.split():
            yield word, 1
