#!/usr/bin/env python3
"""Measures window functions and as-of joins. It needs Polars, NumPy and PyArrow.

A case reads a Parquet file without compression and adds a column, or filters or joins its rows. There are three modes:

times    beside Polars, until all rows are in memory: with only the columns that the case reads, and with four more
         carried along. Both engines run in turns in this process. The script exits with 1 if their results differ.
growth   the time of mrcore on a tenth of the rows and on all of them, until they are in Parquet files.
memory   the peak of all processes of a job with a budget. The script exits with 1 if it is above the bound,
         which is 1.1 budgets and 32 MiB for each process. The default rows have ten budgets of values.

Times are the least seconds of wall time on all cores, or with --one-thread those of processor time.
"""

from __future__ import annotations

import argparse
import math
import os
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

if "--one-thread" in sys.argv:
    os.environ["POLARS_MAX_THREADS"] = "1"  # which is read on import

import numpy as np
import polars as pl
from polars.testing import assert_frame_equal
from window_cases import CARRIED, CASES

import mrcore as mr
from mrcore.bench.measure import measure

SEED = 57
GROWTH = 10
MIB = 1 << 20
PROCESS_MIB = 32
SAMPLING = 0.1  # of a core, for watching memory
JOB = """
import sys
cases_folder, name, source, output, memory = sys.argv[1:]
sys.path.append(cases_folder)
import mrcore as mr
from window_cases import CARRIED, CASES
CASES[name].query(mr, mr.read_parquet(source), CARRIED).write_csv(output, executor=mr.Local(memory=memory))
"""


def write_input(path: Path, rows: int) -> None:
    """Writes rows with few keys, many keys and a hot key, and with ordered and unordered times."""
    rng = np.random.default_rng(SEED)
    users = pl.Series(rng.integers(0, max(1, rows // 10), rows))
    pl.select(
        k=pl.Series(rng.integers(0, 1000, rows)),
        user=users,
        name=pl.format("user-{}", users),
        hot=pl.when(pl.Series(rng.random(rows) < 0.9)).then(0).otherwise(users),
        x=pl.when(pl.Series(rng.random(rows) > 0.02)).then(pl.Series(rng.random(rows) * 100)),
        y=pl.Series(rng.random(rows) * 100),
        n=pl.Series(rng.integers(0, 10**6, rows)),
        at=(pl.Series(rng.integers(1, 10**6, rows)).cum_sum() + 17 * 10**14).cast(pl.Datetime("us")),
        t=(pl.Series(rng.permutation(rows)) * 500_000 + 17 * 10**14).cast(pl.Datetime("us")),
        id=pl.int_range(rows),
        price=pl.Series(rng.random(rows)),
        note=pl.format("a note about order {}", pl.Series(rng.integers(0, 10**9, rows))),
        flag=pl.Series(rng.random(rows) < 0.5),
    ).write_parquet(path, compression="uncompressed")


def least_seconds(jobs: Sequence[Callable[[], Any]], arguments: argparse.Namespace) -> tuple[list[float], list[Any]]:
    """Runs some jobs in turns. Returns their times and their results."""
    clock = time.process_time if arguments.one_thread else time.perf_counter
    seconds = [math.inf] * len(jobs)
    results: list[Any] = [None] * len(jobs)
    for _ in range(arguments.runs):
        for number, job in enumerate(jobs):
            results[number] = None
            start = clock()
            results[number] = job()
            seconds[number] = min(seconds[number], clock() - start)
    return seconds, results


def agree(ours: pl.DataFrame, theirs: pl.DataFrame) -> bool:
    try:
        assert_frame_equal(ours, theirs, check_dtypes=False, rel_tol=1e-7)  # Polars' rolling sums drift
    except AssertionError:
        return False
    return True


def executor_of(arguments: argparse.Namespace) -> Any:
    return mr.Inline() if arguments.one_thread else None


def compare_times(name: str, folder: Path, arguments: argparse.Namespace) -> bool:
    """Prints the times of both engines. Returns whether their results are the same."""
    query = CASES[name].query
    path = folder / "all.parquet"
    figures = []
    are_same = True
    for carried in ((), CARRIED):
        jobs = (
            lambda carried=carried: query(mr, mr.read_parquet(path), carried).to_polars(executor_of(arguments)),
            lambda carried=carried: query(pl, pl.scan_parquet(path), carried).collect(),
        )
        (ours, theirs), results = least_seconds(jobs, arguments)
        figures.append(f"{ours:7.3f} {theirs:7.3f} {ours / theirs:6.2f}")
        are_same &= agree(*results)
    print(f"{name:24} {'   '.join(figures)}{'' if are_same else ' DIFFERS'}", flush=True)
    return are_same


def compare_sizes(name: str, folder: Path, arguments: argparse.Namespace) -> bool:
    """Prints the times of a small and a large input."""

    def write(source: str) -> None:
        rows = CASES[name].query(mr, mr.read_parquet(folder / source), ())
        rows.write_parquet(folder / "output", overwrite=True, executor=executor_of(arguments))

    (small, large), _ = least_seconds([lambda: write("tenth.parquet"), lambda: write("all.parquet")], arguments)
    print(f"{name:24} {small:7.3f} {large:7.3f} {large / small:6.2f}", flush=True)
    return True


def watch_memory(name: str, folder: Path, arguments: argparse.Namespace) -> bool:
    """Prints the peak memory of a job. Returns whether it has succeeded within its budget."""
    with tempfile.TemporaryDirectory(dir=folder) as output:
        job = [Path(__file__).parent, name, folder / "all.parquet", Path(output, "rows"), f"{arguments.memory}MiB"]
        used = measure([sys.executable, "-P", "-c", JOB, *job], sampling=SAMPLING)
    bound_mib = 1.1 * arguments.memory + PROCESS_MIB * used.processes
    is_kept = used.status == 0 and used.memory_bytes <= bound_mib * MIB
    figures = f"{used.seconds:7.2f} {used.cpu_s:7.2f} {used.memory_bytes / MIB:6.0f} {bound_mib:6.0f}"
    print(f"{name:24} {figures}{'' if is_kept else ' FAILS'}", flush=True)
    return is_kept


MODES = {
    "times": (compare_times, f"{'mrcore':>7} {'Polars':>7} {'ratio':>6}   {'carried':>7} {'Polars':>7} {'ratio':>6}"),
    "growth": (compare_sizes, f"{'tenth':>7} {'all':>7} {'ratio':>6}"),
    "memory": (watch_memory, f"{'wall':>7} {'CPU':>7} {'MiB':>6} {'bound':>6}"),
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("mode", choices=MODES)
    parser.add_argument("cases", nargs="*", help="names of cases; by default all")
    parser.add_argument("--rows", type=int, help="by default a million for times, and ten million otherwise")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--memory", type=int, default=64, metavar="MIB", help="the budget of the mode memory")
    parser.add_argument("--one-thread", action="store_true", help="time the processor, on one thread of this process")
    parser.add_argument("--work", help="the directory for the input")
    arguments = parser.parse_args()
    if unknown := set(arguments.cases) - set(CASES):
        parser.error(f"no such cases: {', '.join(sorted(unknown))}")
    rows = arguments.rows or (1_000_000 if arguments.mode == "times" else 10_000_000)
    run_case, heading = MODES[arguments.mode]
    with tempfile.TemporaryDirectory(dir=arguments.work) as name:
        folder = Path(name).resolve()
        write_input(folder / "all.parquet", rows)
        if arguments.mode == "growth":
            write_input(folder / "tenth.parquet", rows // GROWTH)
        print(f"{rows:,} rows, mrcore {mr.__version__}, Polars {pl.__version__}")
        print(f"{'case':24} {heading}")
        outcomes = [run_case(case, folder, arguments) for case in arguments.cases or CASES]
    return int(not all(outcomes))


if __name__ == "__main__":
    sys.exit(main())
