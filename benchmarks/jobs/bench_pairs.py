#!/usr/bin/env python3
"""Times a sort by key, a top-N, a join and a reduce of Python elements, beside plain Python, Dask's bags and PySpark.

Each program is a new process that reads the same generated files, so start-up counts; ``pair_programs.py`` has them.
They run in turns. The figures are the median wall time and, in parentheses, the median processor time of all processes,
in seconds. A library that is not installed is left out. The script exits with 1 if the results differ.
"""

from __future__ import annotations

import argparse
import hashlib
import importlib.util
import json
import random
import shutil
import sys
import tempfile
from dataclasses import asdict
from pathlib import Path
from statistics import median

from mrcore.bench.measure import Usage, environment, interleaved, measure, tail_of

PROGRAMS = Path(__file__).resolve().with_name("pair_programs.py")
JOBS = ("sort", "top", "join", "reduce")
PEERS = {"python": "plain Python", "multiprocessing": "multiprocessing", "dask": "Dask", "pyspark": "PySpark"}
LIBRARIES = ("mrcore", *PEERS)
LINE_BYTES = 34  # about
ORDERS_PER_USER = 10


def write_input(folder: Path, size: int) -> None:
    """Writes orders, which are lines of a number, a user, an amount and a note; and the names of the users."""
    draw = random.Random(1)
    count = size // LINE_BYTES
    users = max(1, count // ORDERS_PER_USER)
    with (folder / "orders.txt").open("w") as file:
        for number in range(count):
            file.write(f"{number} u{draw.randrange(users)} {draw.randrange(10**9)} note{draw.randrange(10**4)}\n")
    (folder / "users.txt").write_text("".join(f"u{user} name{user}\n" for user in range(users)))


def run(job: str, library: str, folder: Path, workers: int) -> tuple[Usage, bytes]:
    """Returns what a program used, and a digest of its result. Only the order of a join is free."""
    output = folder / "out"
    with (folder / "errors").open("wb") as errors:
        command = [sys.executable, "-P", str(PROGRAMS), library, job, str(workers)]
        usage = measure(command, cwd=folder, stderr=errors, env=environment(folder))
    if usage.status:
        sys.exit(f"{job} in {library} has failed: {tail_of(folder / 'errors')}")
    lines = [line for part in sorted(output.glob("part-*")) for line in part.read_bytes().splitlines()]
    shutil.rmtree(output)
    return usage, hashlib.sha256(b"\n".join(sorted(lines) if job == "join" else lines)).digest()


def main() -> int:
    """Prints a table in Markdown, and returns the exit status."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mib", type=float, default=64, help="size of the orders (default: 64)")
    parser.add_argument("--workers", type=int, default=2)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--jobs", nargs="+", choices=JOBS, default=JOBS)
    parser.add_argument("--libraries", nargs="+", choices=LIBRARIES, default=LIBRARIES)
    parser.add_argument("--work", type=Path, help="directory for the files (default: a temporary one)")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the paired runs to this file")
    arguments = parser.parse_args()
    libraries = [name for name in arguments.libraries if name == "python" or importlib.util.find_spec(name)]
    status = 0
    comparisons = []
    with tempfile.TemporaryDirectory(dir=arguments.work) as folder:
        write_input(Path(folder), int(arguments.mib * 2**20))
        print(f"| job | {' | '.join(libraries)} |\n|---|{'---|' * len(libraries)}")
        for job in arguments.jobs:
            usages: dict[str, list[Usage]] = {library: [] for library in libraries}
            digests = set()
            for library in interleaved(libraries, arguments.runs):
                usage, digest = run(job, library, Path(folder), arguments.workers)
                usages[library].append(usage)
                digests.add(digest)
            cells = [
                f"{median(run.seconds for run in runs):.2f} ({median(run.cpu_s for run in runs):.2f})"
                for runs in usages.values()
            ]
            differs = len(digests) > 1
            status |= differs
            print(f"| {job} | {' | '.join(cells)} |{' DIFFERS' if differs else ''}", flush=True)
            runs = {library: [asdict(usage) for usage in usages[library]] for library in libraries}
            ours = runs.pop("mrcore", [])
            comparisons += [{"case": job, "peer": PEERS[peer], "ours": ours, "theirs": runs[peer]} for peer in runs]
    if arguments.json:
        arguments.json.write_text(json.dumps(comparisons))
    return status


if __name__ == "__main__":
    sys.exit(main())
