#!/usr/bin/env python3
"""Times the jobs whose workers are replaced, and those whose workers are not, beside an earlier release.

A worker is replaced after a task whose ``teardown`` has emitted pairs, and after a job that has loaded a module of the
user's. Both releases must write the same output. The ratio is this release's time over the earlier one's.
"""

from __future__ import annotations

import functools
import os
import statistics
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1]))

from benchmarks.timing import SameOutput, absolute, benchmark, in_turns, option_parser, timed  # noqa: E402

SMALL_LINES = 1000
FUNCTION = 'def first_word(line):\n    return line.partition(b" ")[0].title(), 1\n'
MODULES = {"plain": "import collections, json, re\n", "with_numpy": "import numpy\n"}  # the imports of each
RUN = ("-P", "-m", "mrcore", "run", "-o", "out")
CASES = {  # the arguments of Python, in which LARGE and SMALL stand for the inputs
    "teardown/script": (HERE / "counting_job.py", "LARGE"),
    "teardown/job-file": (*RUN, HERE / "counting_job.py", "LARGE"),
    "ten-jobs/script": (HERE / "small_jobs.py", "10", "SMALL"),
    "ten-jobs/module": (HERE / "small_jobs.py", "10", "SMALL", "plain"),
    "ten-jobs/numpy-module": (HERE / "small_jobs.py", "10", "SMALL", "with_numpy"),
    "one-job/script": (HERE / "small_jobs.py", "1", "SMALL"),
    "one-job/module": (HERE / "small_jobs.py", "1", "SMALL", "plain"),
    "one-job/job-file": (*RUN, HERE.parent / "peers" / "python_jobs" / "mrcore_wordcount.py", "SMALL"),
}


def main() -> None:
    parser = option_parser(__doc__, CASES, rounds=5)
    parser.add_argument("before", type=absolute, metavar="PYTHON", help="a Python that has the earlier release")
    parser.add_argument("text", type=absolute, metavar="FILE", help="the large input, such as the corpus zipf-256m")
    options = parser.parse_args()
    with benchmark(options) as (scratch, report):
        inputs = {"LARGE": options.text, "SMALL": scratch / "small.txt"}
        inputs["SMALL"].write_text("".join([f"user{number % 7} {number}\n" for number in range(SMALL_LINES)]))
        for name, imports in MODULES.items():
            (scratch / f"{name}.py").write_text(imports + FUNCTION)
        os.environ["PYTHONPATH"] = str(scratch)
        for case in options.cases:
            arguments = [inputs.get(str(argument), argument) for argument in CASES[case]]
            paths = [path for path in inputs.values() if path in arguments]
            check = SameOutput()
            programs = {
                build: functools.partial(timed, [python, *arguments], scratch, check, inputs=paths)
                for build, python in (("mrcore", sys.executable), ("before", options.before))
            }
            runs = in_turns(programs, options.rounds, warms_up=True)
            report.add_peers(case, runs)
            pairs = list(zip(runs["mrcore"], runs["before"], strict=True))
            cpu, wall = [
                statistics.median(now[unit] / old[unit] for now, old in pairs) for unit in ("cpu_s", "seconds")
            ]
            print(f"{case}: over the earlier release: processor {cpu:.3f}, wall {wall:.3f}", flush=True)


if __name__ == "__main__":
    main()
