#!/usr/bin/env python3
"""Times word counts by ``explode()`` beside Polars, on the input of cases_lists.py. It needs Polars, NumPy and PyArrow.

The words come from a split, from a list column of Parquet, and from arrays in JSON lines. Both engines run on one
thread of this process, in turns. The figures are the least seconds of processor time. The script exits with 1 if the
counts differ.
"""

from __future__ import annotations

import argparse
import math
import os
import runpy
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

os.environ["POLARS_MAX_THREADS"] = "1"  # which is read on import

import numpy as np
import polars as pl

import mrcore as mr

CASES = {
    "split-explode": ("parquet", lambda m: m.col("text").str.split(" ")),
    "json-explode": ("jsonl", lambda m: m.col("words")),
    "parquet-explode": ("parquet", lambda m: m.col("words")),
}


def measure(path: Path, words: Any, runs: int) -> tuple[float, float, bool]:
    """Returns the seconds of mrcore and of Polars, and whether their counts are the same."""
    read, scan = (mr.read_jsonl, pl.scan_ndjson) if path.suffix == ".jsonl" else (mr.read_parquet, pl.scan_parquet)
    jobs = (
        lambda: read(path).select(word=words(mr)).explode("word").group_by("word").len().to_polars(mr.Inline()),
        lambda: scan(path).select(word=words(pl)).explode("word").group_by("word").len().collect(),
    )
    seconds, counts = [math.inf, math.inf], [{}, {}]
    for index in (0, 1) * runs:
        start = time.process_time()
        made = jobs[index]()
        seconds[index] = min(seconds[index], time.process_time() - start)
        counts[index] = dict(made.rows())
    return seconds[0], seconds[1], counts[0] == counts[1]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", type=int, default=10_000_000)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--work", help="the directory for the input")
    arguments = parser.parse_args()
    columns = runpy.run_path(str(Path(__file__).with_name("cases_lists.py")))["columns"]
    print(f"{arguments.rows:,} rows, mrcore {mr.__version__}, Polars {pl.__version__}")
    print(f"{'case':28} {'mrcore':>7} {'Polars':>7} {'ratio':>6}")
    differs = list[bool]()
    with tempfile.TemporaryDirectory(dir=arguments.work) as folder:
        rows = columns(arguments.rows, np.random.default_rng(38))
        rows.write_parquet(Path(folder, "in.parquet"), compression="uncompressed")
        rows.select("words").write_ndjson(Path(folder, "in.jsonl"))
        del rows
        for name, (suffix, words) in CASES.items():
            ours, theirs, agrees = measure(Path(folder, f"in.{suffix}"), words, arguments.runs)
            differs.append(not agrees)
            print(f"{name:28} {ours:7.3f} {theirs:7.3f} {ours / theirs:6.2f}{'' if agrees else ' DIFFERS'}", flush=True)
    return int(any(differs))


if __name__ == "__main__":
    sys.exit(main())
