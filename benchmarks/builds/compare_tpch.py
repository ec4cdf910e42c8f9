#!/usr/bin/env python3
"""Times two builds of mrcore on the 22 queries of TPC-H, each as a whole process; see compare_jobs.py."""

import argparse
import statistics
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2]))

from benchmarks.builds.compare_jobs import digest, show
from benchmarks.peers.harness.paired_runs import Subject, laboratory
from benchmarks.peers.query_suites.comparison import RUN_MRCORE
from benchmarks.peers.query_suites.suite_catalog import TPCH, TPCH_TABLES


def subject(python: str, question: str, folder: Path) -> Subject:
    """One build at one query."""
    tables = [f"{name}={folder / name}.parquet" for name in TPCH_TABLES]
    command = [python, str(RUN_MRCORE), "tpch", question]
    return Subject(python, lambda output: [*command, str(output), "2", *tables], folder, digest)


def main() -> int:
    """Times each query, and prints the geometric means of the ratios. Exits with 1 if the answers differ."""
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("before", metavar="BEFORE", help="the Python of a build")
    add("after", metavar="AFTER", help="that of another one")
    add("tables", type=Path, metavar="DIR", help="the tables as Parquet, such as the corpus tpch-1 of compare.py")
    add("--pairs", type=int, metavar="N", default=5, help="timed pairs a query (%(default)s)")
    add("--touch", type=float, metavar="GIB", default=1, help="memory touched before every run (%(default)s)")
    options = parser.parse_args()
    ratios = []
    differing = []
    with laboratory(None, int(options.touch * 1024), 600) as room:
        for name in [question.name for question in TPCH]:
            before, after = [subject(python, name, options.tables) for python in (options.before, options.after)]
            pairs = room.pairs(after, before, options.pairs)
            ratios.append(show(name, pairs))
            differing += [name] if len(pairs.answers()) > 1 else []
    processor, wall = map(statistics.geometric_mean, zip(*ratios, strict=True))
    print(f"before / after: {processor:.3f} in processor time, {wall:.3f} in wall time; other answers: {differing}")
    return int(bool(differing))


if __name__ == "__main__":
    sys.exit(main())
