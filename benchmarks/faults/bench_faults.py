#!/usr/bin/env python3
"""Times a word count in Python whose processes are killed, beside an undisturbed run. All must write the same bytes.

``kills``: one of the two workers is killed ten times. Halfway, the coordinator is killed too, and the job is resumed.
``resume``: all processes are killed at 60% of the map tasks, and the job is resumed. The time is that of both runs.

Run: benchmarks/faults/bench_faults.py --text corpora/zipf-1g.txt
"""

from __future__ import annotations

import math
import sys
from functools import partial
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1]))

from benchmarks.timing import MRCORE, SameOutput, absolute, benchmark, in_turns, option_parser, timed  # noqa: E402

CASES = ("kills", "resume")
MAP_TASKS = 64


def main() -> None:
    parser = option_parser(__doc__, CASES)
    parser.add_argument("--text", type=absolute, required=True, metavar="FILE")
    options = parser.parse_args()
    split_bytes = math.ceil(options.text.stat().st_size / MAP_TASKS)
    job = [*MRCORE, "run", f"{HERE}/marked_job.py:WordCount", options.text, "-o", "out/", "-j", "2", "--resume"]
    job += ["--split", str(split_bytes), "--max-attempts", "50"]
    same_output = SameOutput()
    with benchmark(options) as (scratch, report):
        programs = {}
        for case in ("none", *options.cases):
            command = [sys.executable, "-P", HERE / "disturb.py", case, str(MAP_TASKS), *job]
            programs[case] = partial(timed, command, scratch, same_output, inputs=[options.text])
        runs = in_turns(programs, options.rounds)
        for case in options.cases:
            report.add(case, runs[case], "an undisturbed run", runs["none"])


if __name__ == "__main__":
    main()
