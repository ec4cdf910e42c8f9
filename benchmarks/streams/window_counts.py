#!/usr/bin/env python3
"""Times a count by key in tumbling windows, from a file to JSON lines, in mrcore, Flink and Spark.

``csv``, ``parquet``: windows of ten seconds and 1,000 keys. Each engine has one worker, slot or thread, and two cores.
Flink reads only the CSV, because its Python package has no Parquet format.
``large``: mrcore alone, with one window that has nearly a key for each event, and does not fit in its 256 MiB.

A second of event time has 10,000 events, less than five seconds out of order. DuckDB checks every answer.
``paired_runs.py`` has the method. A peer whose interpreter is not named is left out.

Run: benchmarks/streams/window_counts.py --flink PYTHON --spark PYTHON
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from contextlib import closing
from functools import partial
from pathlib import Path

from expected_rows import ExpectedRows, connect
from paired_runs import Program, Workload, entrant, run_checked, time_without_startup
from window_counts_job import DISORDER_S, WINDOW_S, events_in

from benchmarks.timing import Run, absolute, benchmark, in_turns, option_parser, positive

CASES = ("csv", "parquet", "large")
KEYS = 1000
STARTUP_EVENTS = 1000
PRIME = 2**31 - 1
EVENTS = """
    WITH draws AS (
        SELECT number, number * 48271 % {prime} AS first, first * first % {prime} AS second,
            second * first % {prime} AS third
        FROM range(1, {count} + 1) AS numbers (number)
    )
    SELECT greatest(0, number // 10 - third % {disorder_ms}) AS ts, second % {keys} AS key, first % 1000 AS value
    FROM draws
"""
COUNTS = """
    SELECT epoch_ms(ts // {window_ms} * {window_ms}) AS window_start,
        window_start + INTERVAL {window_ms} MILLISECOND AS window_end, key, count(*) AS n
    FROM ({events}) GROUP BY ALL
"""


def write_events(folder: Path, case: str, count: int) -> str:
    """Creates a folder with the input of a case, and returns a query with the same events."""
    keys = PRIME if case == "large" else KEYS
    events = EVENTS.format(prime=PRIME, count=count, disorder_ms=1000 * DISORDER_S, keys=keys)
    folder.mkdir()
    path = str(events_in(folder, case))
    with closing(connect()) as database:
        if case == "parquet":
            database.sql(events).write_parquet(path)
        else:
            database.sql(events).write_csv(path, header=False)
    return events


def time_windows(case: str, options: argparse.Namespace, scratch: Path) -> dict[str, list[Run]]:
    all_windows = []
    closed_windows = []
    for name, count in (("full", options.events), ("almost-empty", STARTUP_EVENTS)):
        events = write_events(scratch / name, case, count)
        counts = COUNTS.format(events=events, window_ms=1000 * WINDOW_S)
        # Spark does not move its watermark at the end of the input, so the last windows stay open.
        closed = f"FROM ({counts}) WHERE epoch_ms(window_end) <= (SELECT max(ts) FROM ({events})) - {1000 * DISORDER_S}"
        all_windows.append(Workload(scratch / name, ExpectedRows(counts).difference))
        closed_windows.append(Workload(scratch / name, ExpectedRows(closed).difference))
    entrants = {"mrcore": entrant(Program(sys.executable, "window_counts_mrcore.py", case), *all_windows, scratch)}
    if options.flink and case == "csv":
        entrants["Flink"] = entrant(Program(options.flink, "window_counts_flink.py", case), *all_windows, scratch)
    if options.spark:
        entrants["Spark"] = entrant(Program(options.spark, "window_counts_spark.py", case), *closed_windows, scratch)
    return time_without_startup(entrants, options.rounds)


def time_large_state(options: argparse.Namespace, scratch: Path) -> dict[str, list[Run]]:
    events = write_events(scratch / "full", "large", options.large_events)
    counts = ExpectedRows(f"SELECT key, count(*) AS n FROM ({events}) GROUP BY key")
    program = Program(sys.executable, "window_counts_mrcore.py", "large")
    run = partial(run_checked, program, Workload(scratch / "full", counts.difference), scratch, samples_memory=True)
    return in_turns({"mrcore": run}, options.rounds)


def main() -> None:
    parser = option_parser(__doc__, CASES)
    parser.add_argument("--events", type=positive, default=20_000_000)
    parser.add_argument("--large-events", type=positive, default=20_000_000)
    parser.add_argument("--flink", type=absolute, metavar="PYTHON", help="an interpreter that has apache-flink")
    parser.add_argument("--spark", type=absolute, metavar="PYTHON", help="an interpreter that has pyspark")
    options = parser.parse_args()
    with benchmark(options) as (scratch, report):
        for case in options.cases:
            with tempfile.TemporaryDirectory(dir=scratch) as name:
                if case == "large":
                    report.add_peers(case, time_large_state(options, Path(name)))
                else:
                    report.add_peers(case, time_windows(case, options, Path(name)))


if __name__ == "__main__":
    main()
