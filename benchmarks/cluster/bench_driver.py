#!/usr/bin/env python3
"""Measures the time and the memory of a driver whose cluster is far larger than this machine.

The input is hard links to one file of 256 MiB. ``simulated_job.py`` plans a job on it, and submits its steps to a
simulated coordinator, whose time and memory are included. No task runs.

Run: benchmarks/cluster/bench_driver.py --terabytes 10 --slots 3200
"""

from __future__ import annotations

import json
import os
import random
import sys
from functools import partial
from pathlib import Path

from simulated_job import FILE_BYTES

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1]))

from benchmarks.timing import benchmark, in_turns, option_parser, positive, timed  # noqa: E402

CASES = ("near-dedup", "join")


def write_input(folder: Path, files_per_side: int) -> None:
    generator = random.Random(1)
    rows = [{"id": generator.getrandbits(40), "text": generator.randbytes(40).hex()} for _ in range(10_000)]
    block = "".join(json.dumps(row) + "\n" for row in rows).encode()
    with (folder / "model.jsonl").open("wb") as file:
        while file.tell() < FILE_BYTES:
            file.write(block)
    for side in ("left", "right"):
        (folder / side).mkdir()
        for number in range(files_per_side):
            os.link(folder / "model.jsonl", folder / side / f"{side}-{number:06}.jsonl")


def check_tasks(least: int, folder: Path) -> str | None:
    task_count = int((folder / "stdout").read_text())
    return None if task_count >= least else f"it has submitted only {task_count:,} tasks"


def main() -> None:
    parser = option_parser(__doc__, CASES, rounds=1)
    parser.add_argument("--terabytes", type=float, default=10)
    parser.add_argument("--slots", type=positive, default=3200)
    options = parser.parse_args()
    with benchmark(options) as (scratch, report):
        write_input(scratch, round(options.terabytes * 1e12 / FILE_BYTES / 2))
        check = partial(check_tasks, options.slots)
        for case in options.cases:
            command = [sys.executable, "-P", HERE / "simulated_job.py", case, scratch, str(options.slots)]
            run = partial(timed, command, scratch, check, samples_memory=True)
            report.add_peers(case, in_turns({"mrcore": run}, options.rounds))


if __name__ == "__main__":
    main()
