#!/usr/bin/env python3
"""Times queries derived from Nexmark in mrcore's streams and in Flink, and checks every answer against DuckDB's.

q0 pass-through, q1 currency conversion, q2 selection, q5 hot items, q7 highest bids, q8 new sellers.
``q5-two-workers`` compares two workers of mrcore with one.

Both engines read the same JSON lines with one worker or slot on two cores, checkpoint every ten seconds, and write JSON
lines. ``flink_tables.py`` has Flink's settings, and ``paired_runs.py`` the method.

Run: benchmarks/streams/nexmark.py --flink PYTHON --cases q0 q5
"""

from __future__ import annotations

import sys
from pathlib import Path

from nexmark_duckdb import QUERIES, answer_to
from nexmark_events import write_events
from paired_runs import Program, Workload, entrant, time_without_startup

from benchmarks.timing import absolute, benchmark, option_parser, positive

TWO_WORKERS = "q5-two-workers"
STARTUP_EVENTS = 1000


def programs_of(case: str, flink: Path | None) -> dict[str, Program]:
    if case == TWO_WORKERS:
        return {
            "mrcore": Program(sys.executable, "nexmark_mrcore.py", "q5", ("2",)),
            "one worker": Program(sys.executable, "nexmark_mrcore.py", "q5", ("1",)),
        }
    programs = {"mrcore": Program(sys.executable, "nexmark_mrcore.py", case, ("1",))}
    if flink:
        programs["Flink"] = Program(flink, "nexmark_flink.py", case)
    return programs


def main() -> None:
    parser = option_parser(__doc__, [*QUERIES, TWO_WORKERS])
    parser.add_argument("--flink", type=absolute, metavar="PYTHON", help="an interpreter that has apache-flink")
    parser.add_argument("--events", type=positive, default=5_000_000, help="persons, auctions and bids together")
    options = parser.parse_args()
    with benchmark(options) as (scratch, report):
        sizes = {scratch / "full": options.events, scratch / "almost-empty": STARTUP_EVENTS}
        for folder, event_count in sizes.items():
            write_events(folder, event_count)
        for case in options.cases:
            programs = programs_of(case, options.flink)
            workloads = [Workload(folder, answer_to(programs["mrcore"].case, folder).difference) for folder in sizes]
            entrants = {name: entrant(program, *workloads, scratch) for name, program in programs.items()}
            report.add_peers(case, time_without_startup(entrants, options.rounds))


if __name__ == "__main__":
    main()
