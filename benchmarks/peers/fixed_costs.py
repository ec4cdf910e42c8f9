#!/usr/bin/env python3
"""Times the start-up and the installation of two releases of mrcore against each other, by the protocol of measure.py.

    fixed_costs.py startup BEFORE AFTER [--pairs N]     # two Python interpreters, each with its mrcore
    fixed_costs.py install BEFORE AFTER [--pairs N]     # two commits of this repository

``startup`` filters and groups 1,000 rows of Parquet, as a Python program and as a command. ``install`` runs
``pip install`` on a fresh clone, into an empty folder, with the dependencies. The table has the share of the time
before that is left: below 1 it became faster. The exit status is 1 if a run fails, or if the answers differ.
"""

import argparse
import os
import statistics
import sys
from pathlib import Path

from builds import digest
from measure import Laboratory, Subject, SubjectError, laboratory
from run import ROOT

ROWS = 1000
TIMEOUT_S = 3600
QUERY = """
import sys
import mrcore as mr
rows = mr.read_parquet(sys.argv[1]).filter(mr.col("v") > 10)
rows.group_by("k").agg(total={total}).write_csv(sys.argv[2] + "/")
"""
# 0.10.0 starts worker processes for the first spelling only.
TOTALS = {"program, col().sum()": 'mr.col("v").sum()', "program, mr.sum()": 'mr.sum("v")'}


def main() -> int:
    """Prints a line for each job."""
    parser = argparse.ArgumentParser(description="Time the start-up or the installation of two releases of mrcore.")
    parser.add_argument("cost", choices=("startup", "install"))
    parser.add_argument("before", metavar="BEFORE", help="a Python interpreter; for install, a commit")
    parser.add_argument("after", metavar="AFTER", help="another one")
    parser.add_argument("--pairs", type=int, metavar="N", help="timed pairs a job (startup: 21, install: 1)")
    options = parser.parse_args()
    print("| job | pairs | after / before, processor time | before s | after s |")
    print("| --- | --- | --- | --- | --- |", flush=True)
    try:
        with laboratory(None, 0, TIMEOUT_S) as room:
            if options.cost == "install":
                compare(room, installation(options.before), installation(options.after), options.pairs or 1)
            else:
                compare_startup(room, options.before, options.after, options.pairs or 21)
    except SubjectError as error:
        print(f"\n**{error}**")
        return 1
    return 0


def compare_startup(room: Laboratory, before: str, after: str, count: int) -> None:
    import pyarrow.parquet

    source = room.work / "small.parquet"
    table = pyarrow.table({"k": [f"key {row % 10}" for row in range(ROWS)], "v": range(ROWS)})
    pyarrow.parquet.write_table(table, source)
    for old, new in zip(small_jobs(before, source), small_jobs(after, source), strict=True):
        room.pairs(new, old, 1)  # writes the bytecode that an installation may lack
        compare(room, old, new, count)


def small_jobs(python: str, source: Path) -> list[Subject]:
    def job(name: str, *arguments: str) -> Subject:
        return Subject(name, lambda output: [os.path.abspath(python), "-P", *arguments, str(output)], source, digest)

    programs = [job(name, "-c", QUERY.format(total=total), str(source)) for name, total in TOTALS.items()]
    words = ("aggregate", str(source), "--where", "v > 10", "--by", "k", "--agg", "total=sum:v", "-o")
    return [*programs, job("command", "-m", "mrcore", *words)]


def installation(commit: str) -> Subject:
    pip = [sys.executable, "-P", "-m", "pip", "install", "--quiet", "--no-cache-dir", f"git+file://{ROOT}@{commit}"]
    return Subject("pip install", lambda output: [*pip, "--target", str(output)], None, None)


def compare(room: Laboratory, before: Subject, after: Subject, count: int) -> None:
    """Prints a line of the table.

    Raises:
        SubjectError: a run fails, or the answers differ.
    """
    pairs = room.pairs(after, before, count)
    if len(pairs.answers()) > 1:
        raise SubjectError(f"{after.name}: the outputs are not the same bytes")
    shares = [new.cpu_s / old.cpu_s for new, old in zip(pairs.a, pairs.b, strict=True)]
    share = f"{statistics.median(shares):.3f} ({min(shares):.2f}-{max(shares):.2f})"
    seconds = [f"{statistics.median(run.cpu_s for run in runs):.3f}" for runs in (pairs.b, pairs.a)]
    print(f"| {' | '.join([after.name, str(count), share, *seconds])} |", flush=True)


if __name__ == "__main__":
    sys.exit(main())
