#!/usr/bin/env python3
"""Times operations of expressions beside Polars. It needs Polars, NumPy and PyArrow.

A case reads its columns from a Parquet file without compression, computes an expression, and reduces it to one number.
Both engines run on one thread of this process, in turns. The figures are the least seconds of processor time. The
script exits with 1 if the two numbers differ, or any value in the first rows.

Each file ``cases_*.py`` beside this one has a function ``columns(rows, rng)``, which returns a ``polars.DataFrame`` of
input, and ``CASES``: by name, a function that takes the module ``mrcore`` or ``polars`` and returns an expression.
"""

from __future__ import annotations

import argparse
import math
import os
import runpy
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

os.environ["POLARS_MAX_THREADS"] = "1"  # which is read on import

import numpy as np
import polars as pl

import mrcore as mr

COMPARED = 20_000  # rows
Case = Callable[[Any], Any]


def reduced(value: Any, kind: Any) -> tuple[Any, str]:
    """Returns an expression that is cheap and depends on a value of a type, and the aggregate to take of it."""
    if kind in (pl.String, pl.List):
        return value.str.len_bytes() if kind == pl.String else value.list.len(), "sum"
    return (value.cast(int), "sum") if kind == pl.Boolean else (value, "max")


def is_same(a: Any, b: Any) -> bool:
    if isinstance(a, float) and isinstance(b, float):
        return math.isclose(a, b, rel_tol=1e-12) or (math.isnan(a) and math.isnan(b))
    return bool(a == b)


def measure(case: Case, whole: Path, first: Path, runs: int) -> tuple[float, float, bool]:
    """Returns the seconds of mrcore and of Polars, and whether their results are the same."""
    wanted = pl.read_parquet(first).select(x=case(pl))["x"]
    found = [row["x"] for row in mr.read_parquet(first).select(x=case(mr)).collect(mr.Inline())]
    (ours, function), (theirs, _) = reduced(case(mr), wanted.dtype), reduced(case(pl), wanted.dtype)
    jobs = (
        lambda: mr.read_parquet(whole).select(x=ours).agg(x=getattr(mr, function)("x")).collect(mr.Inline())[0]["x"],
        lambda: pl.scan_parquet(whole).select(getattr(theirs, function)()).collect().item(),
    )
    seconds, answers = [math.inf, math.inf], [None, None]
    for index in (0, 1) * runs:
        start = time.process_time()
        answers[index] = jobs[index]()
        seconds[index] = min(seconds[index], time.process_time() - start)
    pairs = [answers, *zip(found, wanted.to_list(), strict=True)]
    return seconds[0], seconds[1], all(is_same(*pair) for pair in pairs)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cases", nargs="*", help="names of cases, or of their files, such as strings; by default all")
    parser.add_argument("--rows", type=int, default=10_000_000)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--work", help="the directory for the input")
    arguments = parser.parse_args()
    files = {path.stem[6:]: runpy.run_path(str(path)) for path in sorted(Path(__file__).parent.glob("cases_*.py"))}
    if unknown := set(arguments.cases).difference(files, *[one["CASES"] for one in files.values()]):
        parser.error(f"no such cases: {', '.join(sorted(unknown))}")
    print(f"{arguments.rows:,} rows, mrcore {mr.__version__}, Polars {pl.__version__}")
    print(f"{'case':28} {'mrcore':>7} {'Polars':>7} {'ratio':>6}")
    differs = list[bool]()
    for group, file in files.items():
        names = [name for name in file["CASES"] if not arguments.cases or {name, group} & set(arguments.cases)]
        if not names:
            continue
        with tempfile.TemporaryDirectory(dir=arguments.work) as folder:
            whole, first = Path(folder, "whole.parquet"), Path(folder, "first.parquet")
            file["columns"](arguments.rows, np.random.default_rng(38)).write_parquet(whole, compression="uncompressed")
            pl.read_parquet(whole, n_rows=COMPARED).write_parquet(first)
            for name in names:
                ours, theirs, agrees = measure(file["CASES"][name], whole, first, arguments.runs)
                differs.append(not agrees)
                figures = f"{ours:7.3f} {theirs:7.3f} {ours / theirs:6.2f}"
                print(f"{name:28} {figures}{'' if agrees else ' DIFFERS'}", flush=True)
    return int(any(differs))


if __name__ == "__main__":
    sys.exit(main())
