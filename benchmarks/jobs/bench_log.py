#!/usr/bin/env python3
"""Parses an nginx log in the combined format and counts it by minute, in mrcore and in DuckDB.

Each run is a new process, and its time includes the imports. The engines take turns on the same file and number of
cores, with the same patterns. The script prints the median seconds, and exits with 1 if the results differ.
"""

from __future__ import annotations

import argparse
import datetime
import itertools
import json
import os
import random
import statistics
import sys
import tempfile
from dataclasses import asdict
from pathlib import Path

from log_programs import ENGINES, FORMAT, QUERIES

from mrcore.bench.measure import Usage, environment, interleaved, measure, prepare

PROGRAMS = Path(__file__).resolve().with_name("log_programs.py")
TOUCH_BYTES = 1 << 30


def write_log(path: Path, lines: int) -> None:
    """Paths, referrers and agents follow Zipf's law. A third of the paths are unique, and a few lines are garbage."""
    rng = random.Random(38)

    def word() -> str:
        return "".join(rng.choices("abcdefghijklmnopqrstuvwxyz", k=rng.randint(3, 10)))

    def draws(values: list[str]) -> list[str]:
        weights = itertools.accumulate([1 / rank for rank in range(1, len(values) + 1)])
        return rng.choices(values, cum_weights=list(weights), k=lines)

    systems = ["Windows NT 10.0; Win64; x64", "Macintosh; Intel Mac OS X 10_15_7", "X11; Linux x86_64"]
    agents = [
        f"{word()}bot/{rng.randint(1, 9)}.0 (+https://{word()}.example/bot)"
        if rng.random() < 0.2
        else f"Mozilla/5.0 ({rng.choice(systems)}) AppleWebKit/537.36 (KHTML, like Gecko) "
        f"Chrome/{rng.randint(90, 140)}.0."
        f"{rng.randint(1000, 7000)}.{rng.randint(0, 200)} Safari/537.36"
        for _ in range(2000)
    ]
    endings = ["", "/", ".html", ".js", ".png", "?page=2", "/café"]
    pages = ["/" + "/".join([word() for _ in range(rng.randint(1, 4))]) + rng.choice(endings) for _ in range(20_000)]
    clients = [".".join([str(rng.randint(1, 254)) for _ in range(4)]) for _ in range(50_000)]
    parts = zip(
        draws(clients),
        draws(["GET"] * 6 + ["POST", "HEAD"]),
        draws(pages),
        draws(["200"] * 4 + ["304", "404", "500"]),
        draws(["-", *[f"https://www.example.com{page}" for page in pages]]),
        draws(agents),
        strict=True,
    )
    now = datetime.datetime(2026, 3, 1, tzinfo=datetime.timezone(datetime.timedelta(hours=1)))
    stamp = now.strftime(FORMAT)
    with path.open("w", encoding="utf-8") as file:
        for client, method, page, status, referer, agent in parts:
            if rng.random() < 0.05:
                stamp = (now := now + datetime.timedelta(seconds=1)).strftime(FORMAT)
            unique = f"/{rng.getrandbits(64):016x}" if rng.random() < 1 / 3 else ""
            request = r"\x16\x03\x01" if rng.random() < 0.001 else f"{method} {unique}{page} HTTP/1.1"
            size = int(rng.lognormvariate(8, 2))
            file.write(f'{client} - - [{stamp}] "{request}" {status} {size} "{referer}" "{agent}"\n')


def run(engine: str, query: str, log: Path, cores: int) -> tuple[Usage, bytes]:
    """Returns what a process used, and its answer."""
    command = [sys.executable, "-P", str(PROGRAMS), engine, query, str(log), str(cores)]
    answer = log.with_name("answer")
    prepare([log], TOUCH_BYTES)
    with answer.open("wb") as output:
        usage = measure(command, env=environment(log.parent), stdout=output)
    if usage.status:
        sys.exit(f"{engine} ended with status {usage.status}")
    return usage, answer.read_bytes()


def compare(query: str, log: Path, arguments: argparse.Namespace) -> dict[str, object]:
    """Prints the times of a query, and returns its runs as ``--json`` has them."""
    runs: dict[str, list[dict[str, float]]] = {engine: [] for engine in ENGINES}
    answers = set()
    for engine in interleaved(list(ENGINES), arguments.runs):
        usage, answer = run(engine, query, log, arguments.cores)
        runs[engine].append(asdict(usage))
        answers.add(answer)
    if len(answers) > 1:
        sys.exit(f"the answers to '{query}' differ")
    times = [f"{engine} {statistics.median(run['seconds'] for run in runs[engine]):.2f} s" for engine in ENGINES]
    print(f"{query}: {', '.join(times)}", flush=True)
    return {"case": query, "peer": "DuckDB", "ours": runs["mrcore"], "theirs": runs["DuckDB"]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--lines", type=int, default=10_000_000)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--cores", type=int, default=len(os.sched_getaffinity(0)))
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the paired runs to this file")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        log = Path(folder, "access.log")
        write_log(log, arguments.lines)
        print(f"{arguments.lines:,} lines, {log.stat().st_size / 1e6:,.0f} MB, {arguments.cores} cores")
        comparisons = [compare(query, log, arguments) for query in QUERIES]
    if arguments.json:
        arguments.json.write_text(json.dumps(comparisons))


if __name__ == "__main__":
    main()
