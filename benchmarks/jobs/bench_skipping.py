#!/usr/bin/env python3
"""Times a job that skips bad lines, beside the same job on the input without them, and prints the ratios.

``skipping_program.py`` has the jobs. All runs of a case must write the same lines. ``--before`` times only the small
input, because release 0.12.0 restarts a task twice for each bad line.
"""

from __future__ import annotations

import functools
import random
import statistics
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1]))

from benchmarks.jobs.bench_functions import check_lines  # noqa: E402
from benchmarks.timing import Run, absolute, benchmark, in_turns, option_parser, timed  # noqa: E402

SIZES = {"small": (16_000_000, 100), "large": (160_000_000, 10_000)}  # bytes and bad lines
CASES = [f"{size}/{mapper}" for size in SIZES for mapper in ("python", "translated")]
LINE_BYTES = 50


def write_logs(clean: Path, broken: Path, size_bytes: int, bad_lines: int) -> None:
    """Writes a log, and a copy with additional bad lines at random places."""
    draw = random.Random(1)
    lines = size_bytes // LINE_BYTES
    bad = set(draw.sample(range(lines), bad_lines))
    with clean.open("w") as clean_file, broken.open("w") as broken_file:
        for number in range(lines):
            line = f"user{draw.randrange(1000):03} {draw.randrange(1000, 10_000)} GET /page/{number:026}\n"
            clean_file.write(line)
            broken_file.write(f"{line}connection reset\n" if number in bad else line)


def median_ratio(broken: list[Run], clean: list[Run], unit: str) -> float:
    """Returns the median ratio within the pairs of runs."""
    return statistics.median(slow[unit] / fast[unit] for slow, fast in zip(broken, clean, strict=True))


def main() -> None:
    parser = option_parser(__doc__, CASES)
    parser.add_argument("--scale", type=float, default=1, help="factor for the sizes and the bad lines (default: 1)")
    parser.add_argument("--before", type=absolute, metavar="PYTHON", help="also time the mrcore of this Python")
    options = parser.parse_args()
    with benchmark(options) as (scratch, report):
        for case in options.cases:
            size, mapper = case.split("/")
            inputs = {name: scratch / f"{size}-{name}.log" for name in ("clean", "broken")}
            if not inputs["clean"].exists():
                size_bytes, bad_lines = [max(1, int(options.scale * number)) for number in SIZES[size]]
                write_logs(inputs["clean"], inputs["broken"], size_bytes, bad_lines)
            pythons = {"mrcore": sys.executable}
            if options.before and size == "small":
                pythons["before"] = options.before
            check = functools.partial(check_lines, set())
            programs = {
                f"{build}/{name}": functools.partial(
                    timed, [python, "-P", HERE / "skipping_program.py", mapper, path], scratch, check, inputs=[path]
                )
                for build, python in pythons.items()
                for name, path in inputs.items()
            }
            runs = in_turns(programs, options.rounds)
            for name in inputs:
                report.add_peers(f"{case}/{name}", {build: runs[f"{build}/{name}"] for build in pythons})
            for build in pythons:
                broken = runs[f"{build}/broken"]
                clean = runs[f"{build}/clean"]
                wall, cpu = [median_ratio(broken, clean, unit) for unit in ("seconds", "cpu_s")]
                print(f"{case}: {build}: with bad lines over without: wall {wall:.2f}, processor {cpu:.2f}", flush=True)


if __name__ == "__main__":
    main()
