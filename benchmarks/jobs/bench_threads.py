#!/usr/bin/env python3
"""Times counts as a user starts them, beside the same counts in worker processes. Both must write the same bytes.

    benchmarks/corpora/make.py manuals zipf-256m distinct-64m --into DATA
    benchmarks/jobs/bench_threads.py DATA/manuals/txt DATA/zipf-256m.txt DATA/distinct-64m.txt
    benchmarks/jobs/bench_threads.py ... --before OLD/bin/mrcore --mrcore NEW/bin/mrcore

The last two cases begin in threads and hand over to the workers, so they show what that costs. With --before, the
cases run beside another installation of mrcore instead.
"""

from __future__ import annotations

import functools
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2]))

from benchmarks.timing import MRCORE, SameOutput, absolute, benchmark, in_turns, option_parser, timed

# The argument that names the input, and the command.
CASES = {
    "words": ("text", "wordcount"),
    "bigrams": ("text", "ngrams -n 2"),
    "index": ("text", "index"),
    "lines": ("text", "distinct --of lines --values"),
    "words-32": ("text", "wordcount -j 32"),
    "zipf": ("zipf", "wordcount"),
    "distinct": ("distinct", "wordcount"),
    "outgrown": ("text", "ngrams -n 2 --memory 200MiB"),
}


def main() -> None:
    parser = option_parser(__doc__, CASES, rounds=7)
    parser.add_argument("text", type=absolute, help="a folder of real text")
    parser.add_argument("zipf", type=absolute, help="a file of synthetic text with few distinct words")
    parser.add_argument("distinct", type=absolute, help="a file of distinct tokens")
    parser.add_argument("--mrcore", type=absolute, metavar="PROGRAM", help="default: the one of this Python")
    parser.add_argument("--before", type=absolute, metavar="PROGRAM", help="compare with this mrcore")
    options = parser.parse_args()
    mrcore = MRCORE if options.mrcore is None else (options.mrcore,)
    programs = {"mrcore": mrcore}
    programs |= {"before": (options.before,)} if options.before else {"workers": ("env", "MRCORE_THREADS=0", *mrcore)}
    with benchmark(options) as (scratch, report):
        for case in options.cases:
            argument, command = CASES[case]
            source = getattr(options, argument)
            run = functools.partial(timed, scratch=scratch, check=SameOutput(), inputs=[source])
            runs = {
                name: functools.partial(run, [*program, *command.split(), source, "-o", "out"])
                for name, program in programs.items()
            }
            report.add_peers(case, in_turns(runs, options.rounds, warms_up=True))


if __name__ == "__main__":
    main()
