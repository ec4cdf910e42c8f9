#!/usr/bin/env python3
"""Times users' own map and reduce functions, beside a plain loop, ``multiprocessing`` or another build of mrcore.

``function_programs.py`` has the jobs, ``function_loops.py`` the loops, and ``function_pools.py`` the programs with
``multiprocessing``. Word counts read the files of ``--text`` or ``--documents``; the other inputs are generated. All
programs of a case must write the same lines.
"""

from __future__ import annotations

import csv
import functools
import json
import random
import sys
from pathlib import Path

from xxhash import xxh3_64_intdigest

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1]))

from benchmarks.jobs.bench_pairs import write_input  # noqa: E402
from benchmarks.jobs.function_loops import LOOPS  # noqa: E402
from benchmarks.jobs.function_pools import FORMULATIONS, POOLS  # noqa: E402
from benchmarks.timing import absolute, benchmark, in_turns, option_parser, timed  # noqa: E402

CASES = (
    *LOOPS,
    *("fields-helper", "fields-try", "fields-none", "stop-words", "findall", "findall-bigrams"),
    *("json-field", "json-words", "column", "csv"),
    *("add", "other-function", "other-combiner", "dicts", "untranslated", "fallback", "fallback-try", "tiny"),
)
PAGE_BYTES = 80  # about, of a line of the graph
LINKS_MAX = 15
REQUEST_BYTES = 85  # about, of a line of the log
SALE_BYTES = 45  # about, of a line of CSV
LOG_FACTOR = 6  # the log and the reviews are so much larger than the other inputs, because their jobs are faster
SALES_FACTOR = 3


def write_graph(path: Path, size_bytes: int) -> None:
    """Writes lines of a page, its rank and the pages that it links to."""
    draw = random.Random(2)
    pages = size_bytes // PAGE_BYTES
    with path.open("w") as file:
        for page in range(pages):
            links = [f"p{draw.randrange(pages)}" for _ in range(draw.randint(1, LINKS_MAX))]
            file.write(f"p{page} {draw.random():.6f} {' '.join(links)}\n")


def write_log(path: Path, size_bytes: int) -> None:
    """Writes the requests for 10,000 pages, in the Common Log Format."""
    draw = random.Random(3)
    with path.open("w") as file:
        for number in range(size_bytes // REQUEST_BYTES):
            client = f"10.0.{draw.getrandbits(8)}.{draw.getrandbits(8)} - - [01/Jan/2026:10:00:{number % 60:02} +0000]"
            status = 200 if draw.random() < 0.8 else 404
            file.write(
                f'{client} "GET /page/{int(10_000 ** draw.random())} HTTP/1.1" {status} {draw.getrandbits(16)}\n'
            )


def write_amounts(path: Path, size_bytes: int) -> None:
    """Writes nine words and an amount in each line. Nine in ten fall back, because the amount has an underscore."""
    draw = random.Random(4)
    words = [f"Word{number}," for number in range(10_000)]
    with path.open("wb") as file:
        while file.tell() < size_bytes:
            amount = "1_000" if draw.random() < 0.9 else "1000"
            file.write(f"{' '.join(draw.choices(words, k=9))} {amount}\n".encode())


def write_reviews(path: Path, size_bytes: int) -> None:
    """Writes JSON lines with reviews of 10,000 businesses, with a nested object, an array and escapes."""
    draw = random.Random(5)
    words = [*(f"word{number}" for number in range(1000)), "caf\xe9", '"good"', "end.\n"]
    with path.open("wb") as file:
        while file.tell() < size_bytes:
            review = {
                "review_id": f"{draw.getrandbits(88):022x}",
                "business_id": f"business-{int(10_000 ** draw.random())}",
                "stars": draw.randint(1, 5),
                "score": round(draw.random(), 4),
                "votes": {"useful": draw.randrange(20), "funny": draw.randrange(5)},
                "tags": draw.choices(words, k=draw.randrange(4)),
                "text": " ".join(draw.choices(words, k=draw.randint(3, 40))),
            }
            file.write(f"{json.dumps(review)}\n".encode())


def write_sales(path: Path, size_bytes: int) -> None:
    """Writes CSV without a header. Half of the rows have a quoted field, and some of those have quotes in it."""
    draw = random.Random(6)
    products = ["garden hose", "desk lamp", "paper, A4", 'monitor, 27"']
    with path.open("w", newline="") as file:
        writer = csv.writer(file)
        for number in range(size_bytes // SALE_BYTES):
            city = f"City {int(1000 ** draw.random())}"
            writer.writerow(
                [number, f"2026-03-{number % 28 + 1:02}", city, draw.choice(products), draw.getrandbits(14)]
            )


def check_lines(digests: set[int], folder: Path) -> str | None:
    """Compares the lines of a run with those of earlier runs, however they are divided into parts."""
    parts = (folder / "out").glob("part-*")
    digests.add(sum(sum(map(xxh3_64_intdigest, part.read_bytes().splitlines())) for part in parts))
    return "the output is empty, or differs from that of the first run" if 0 in digests or len(digests) > 1 else None


def main() -> None:
    parser = option_parser(__doc__, CASES)
    parser.add_argument("--text", type=absolute, required=True, metavar="DIR", help="a folder of UTF-8 text files")
    parser.add_argument(
        "--documents",
        type=absolute,
        metavar="DIR",
        help="a folder of JSON lines with a text (default: gz beside --text)",
    )
    parser.add_argument("--mib", type=float, default=48, help="size of each generated input (default: 48)")
    parser.add_argument("--before", type=absolute, metavar="PYTHON", help="also time the mrcore of this Python")
    options = parser.parse_args()
    with benchmark(options) as (scratch, report):
        (scratch / "text").symlink_to(options.text)
        (scratch / "documents").symlink_to(options.documents or options.text.with_name("gz"))
        write_input(scratch, int(options.mib * 2**20))
        write_graph(scratch / "graph.txt", int(options.mib * 2**20))
        if any(case.startswith("fields") for case in options.cases):
            write_log(scratch / "access.log", int(LOG_FACTOR * options.mib * 2**20))
        if "json-field" in options.cases:
            write_reviews(scratch / "reviews.jsonl", int(LOG_FACTOR * options.mib * 2**20))
        if "csv" in options.cases:
            write_sales(scratch / "sales.csv", int(SALES_FACTOR * options.mib * 2**20))
        write_amounts(scratch / "amounts.txt", int(options.mib * 2**20))
        (scratch / "tiny.txt").write_text("To be, or not to be.\n" * 100)
        for case in options.cases:
            job = ["-P", HERE / "function_programs.py", case]
            commands = {"mrcore": [sys.executable, *job]}
            if case in LOOPS:
                commands["plain loop"] = [sys.executable, "-P", HERE / "function_loops.py", case]
            if case in POOLS:
                pool = [sys.executable, "-P", HERE / "function_pools.py", case]
                commands |= {f"multiprocessing/{formulation}": [*pool, formulation] for formulation in FORMULATIONS}
            if options.before:
                commands["before"] = [options.before, *job]
            check = functools.partial(check_lines, set())
            programs = {name: functools.partial(timed, command, scratch, check) for name, command in commands.items()}
            report.add_peers(case, in_turns(programs, options.rounds))


if __name__ == "__main__":
    main()
