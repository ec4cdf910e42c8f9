#!/usr/bin/env python3
"""Times keyed state and joins in streams, from JSON lines to JSON lines, with one worker and 256 MiB.

``totals``: ``process`` keeps a running total for each of a million users, beside a plain Python loop with a dict.
``timers``: ``process`` finds the abandoned carts of 20,000 users, and four rows in five set a timer. The loop beside it
has no timers: it notices a timeout only at the user's next row.
``table-join``: purchases are joined with a table of nine in ten of 100,000 users, beside a batch job.
``interval-join``: orders are joined with their payments, beside the equi-join of a batch job that has the same rows.

Every run must write the same rows as ``keyed_loop.py``, in any order. ``paired_runs.py`` has the method.

Run: benchmarks/streams/keyed.py --rows 2000000
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from expected_rows import ExpectedRows
from keyed_inputs import write_cart_events, write_orders_and_payments, write_purchases, write_purchases_and_users
from keyed_loop import run_loop
from paired_runs import Program, Workload, entrant, time_without_startup

from benchmarks.timing import Run, benchmark, option_parser, positive

STARTUP_ROWS = 100
LOOP = "a plain Python loop"
BATCH = "a batch job"


class Case(NamedTuple):
    """How a case's input is written, for how many users at most, and what the stream is timed against."""

    write_input: Callable[[Path, int, int], None]
    key_count: int
    peer: str


CASES = {
    "totals": Case(write_purchases, 1_000_000, LOOP),
    "timers": Case(write_cart_events, 20_000, LOOP),
    "table-join": Case(write_purchases_and_users, 100_000, BATCH),
    "interval-join": Case(write_orders_and_payments, 1000, BATCH),
}


def time_case(case: str, options: argparse.Namespace, scratch: Path) -> dict[str, list[Run]]:
    peers = {
        LOOP: Program(sys.executable, "keyed_loop.py", case),
        BATCH: Program(sys.executable, "keyed_mrcore.py", case, ("batch",)),
    }
    peer = CASES[case].peer
    programs = {"mrcore": Program(sys.executable, "keyed_mrcore.py", case, ("stream",)), peer: peers[peer]}
    full = write_workload(case, scratch / "full", options.rows)
    almost_empty = write_workload(case, scratch / "almost-empty", STARTUP_ROWS)
    entrants = {name: entrant(program, full, almost_empty, scratch) for name, program in programs.items()}
    return time_without_startup(entrants, options.rounds)


def write_workload(case: str, folder: Path, row_count: int) -> Workload:
    source = folder / "in"
    source.mkdir(parents=True)
    CASES[case].write_input(source, row_count, min(CASES[case].key_count, row_count))
    run_loop(case, source, folder)
    return Workload(source, ExpectedRows(f"FROM read_json('{folder}/out/part-0.jsonl')").difference)


def main() -> None:
    parser = option_parser(__doc__, CASES)
    parser.add_argument("--rows", type=positive, default=2_000_000, help="purchases, orders or cart events")
    options = parser.parse_args()
    with benchmark(options) as (scratch, report):
        for case in options.cases:
            with tempfile.TemporaryDirectory(dir=scratch) as name:
                report.add_peers(case, time_case(case, options, Path(name)))


if __name__ == "__main__":
    main()
