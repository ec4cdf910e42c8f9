#!/usr/bin/env python3
"""Times users' own map and reduce functions, beside a plain loop in one process or another build of mrcore.

``function_programs.py`` has the jobs, and ``function_loops.py`` the loops. Word counts read the files of ``--text``;
the orders of the joins and the graph are generated. All programs of a case must write the same lines.
"""

from __future__ import annotations

import functools
import random
import sys
from pathlib import Path

from xxhash import xxh3_64_intdigest

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1]))

from benchmarks.jobs.bench_pairs import write_input  # noqa: E402
from benchmarks.jobs.function_loops import LOOPS  # noqa: E402
from benchmarks.timing import absolute, benchmark, in_turns, option_parser, timed  # noqa: E402

CASES = (*LOOPS, "add", "other-function", "other-combiner", "dicts")
PAGE_BYTES = 80  # about, of a line of the graph
LINKS_MAX = 15


def write_graph(path: Path, size_bytes: int) -> None:
    """Writes lines of a page, its rank and the pages that it links to."""
    draw = random.Random(2)
    pages = size_bytes // PAGE_BYTES
    with path.open("w") as file:
        for page in range(pages):
            links = [f"p{draw.randrange(pages)}" for _ in range(draw.randint(1, LINKS_MAX))]
            file.write(f"p{page} {draw.random():.6f} {' '.join(links)}\n")


def check_lines(digests: set[int], folder: Path) -> str | None:
    """Compares the lines of a run with those of earlier runs, however they are divided into parts."""
    parts = (folder / "out").glob("part-*")
    digests.add(sum(sum(map(xxh3_64_intdigest, part.read_bytes().splitlines())) for part in parts))
    return "the output is empty, or differs from that of the first run" if 0 in digests or len(digests) > 1 else None


def main() -> None:
    parser = option_parser(__doc__, CASES)
    parser.add_argument("--text", type=absolute, required=True, metavar="DIR", help="a folder of UTF-8 text files")
    parser.add_argument("--mib", type=float, default=48, help="size of the orders, and of the graph (default: 48)")
    parser.add_argument("--before", type=absolute, metavar="PYTHON", help="also time the mrcore of this Python")
    options = parser.parse_args()
    with benchmark(options) as (scratch, report):
        (scratch / "text").symlink_to(options.text)
        write_input(scratch, int(options.mib * 2**20))
        write_graph(scratch / "graph.txt", int(options.mib * 2**20))
        for case in options.cases:
            job = ["-P", HERE / "function_programs.py", case]
            commands = {"mrcore": [sys.executable, *job]}
            if case in LOOPS:
                commands["plain loop"] = [sys.executable, "-P", HERE / "function_loops.py", case]
            if options.before:
                commands["before"] = [options.before, *job]
            check = functools.partial(check_lines, set())
            programs = {name: functools.partial(timed, command, scratch, check) for name, command in commands.items()}
            report.add_peers(case, in_turns(programs, options.rounds))


if __name__ == "__main__":
    main()
