#!/usr/bin/env python3
"""Times two builds of mrcore on a log whose times are undeclared text: sorts, filters and extremes.

compare_jobs.py explains the ratios.
"""

import argparse
import sys
from pathlib import Path

import numpy as np
import polars as pl

sys.path.append(str(Path(__file__).resolve().parents[2]))

from benchmarks.builds.compare_jobs import compare, subject
from benchmarks.peers.harness.paired_runs import laboratory

SEED = 3
YEAR_SECONDS = 365 * 86_400
FIRST_SECOND = 1_735_689_600  # the start of 2025
JOBS = {
    "sort-by-time": ("convert", "--sort", "ts"),
    "sort-by-date": ("convert", "--sort", "day"),
    "filter-by-time": ("convert", "--where", "ts >= '2025-12-01'"),
    "latest-time": ("aggregate", "--by", "level", "--agg", "max:ts"),
}


def write_logs(folder: Path, rows: int) -> None:
    """Writes the same log as CSV and as JSON Lines, and its first 1,000 rows for the time of starting up."""
    chance = np.random.default_rng(SEED)
    times = pl.from_epoch(pl.Series(FIRST_SECOND + chance.integers(YEAR_SECONDS, size=rows)))
    log = pl.DataFrame(
        {
            "id": np.arange(rows),
            "ts": times.dt.strftime("%Y-%m-%dT%H:%M:%SZ"),
            "day": times.dt.strftime("%Y-%m-%d"),
            "level": pl.Series(["info", "warn", "error"]).gather(chance.integers(3, size=rows)),
            "ms": chance.integers(5000, size=rows),
        }
    ).with_columns(path=pl.format("/items/{}", pl.col("id").hash(SEED) % 100_000))
    log.write_csv(folder / "log.csv")
    log.write_ndjson(folder / "log.jsonl")
    log.head(1000).write_csv(folder / "small.csv")


def main() -> int:
    """Times each job on each file."""
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("before", metavar="BEFORE", help="an mrcore program")
    add("after", metavar="AFTER", help="another one")
    add("--only", default="", metavar="TEXT", help="time only the jobs and files whose names have this text")
    add("--rows", type=int, metavar="N", default=5_000_000, help="rows of the log (%(default)s)")
    add("--pairs", type=int, metavar="N", default=5, help="timed pairs a job (%(default)s)")
    add("--touch", type=float, metavar="GIB", default=2, help="memory touched before every run (%(default)s)")
    options = parser.parse_args()
    print("| job | pairs | before / after, processor time | before / after, wall | before s | after s |")
    print("| --- | --- | --- | --- | --- | --- |", flush=True)
    are_within_bounds = []
    with laboratory(None, int(options.touch * 1024), 600) as room:
        write_logs(room.work, options.rows)
        for file in ("log.csv", "log.jsonl", "small.csv"):
            for job, arguments in JOBS.items():
                if options.only in (name := f"{job} {file}"):
                    builds = [
                        subject(program, arguments, room.work / file) for program in (options.before, options.after)
                    ]
                    are_within_bounds.append(compare(room, name, builds[0], builds[1], options.pairs))
    return int(not all(are_within_bounds))


if __name__ == "__main__":
    sys.exit(main())
