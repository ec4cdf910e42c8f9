#!/usr/bin/env python3
"""Parses an nginx log in the combined format and counts it by minute, in mrcore and in DuckDB.

Each run is a new process, and its time includes the imports. The engines take turns on the same file and number of
cores, with the same patterns. The script prints the least seconds, and exits with 1 if the results differ.
"""

from __future__ import annotations

import argparse
import datetime
import itertools
import os
import random
import resource
import subprocess
import sys
import tempfile
import time
from pathlib import Path

FORMAT = "%d/%b/%Y:%H:%M:%S %z"
COMBINED = (
    r'^(?P<client>\S+) \S+ (?P<user>\S+) \[(?P<time>[^\]]+)\] "(?P<method>[A-Z]+) (?P<path>\S+) [^"]*" '
    r'(?P<status>\d{3}) (?P<size>\d+) "(?P<referer>[^"]*)" "(?P<agent>[^"]*)"'
)
QUERIES = {  # the pattern, and the groups by which lines are counted besides the minute
    "whole line": (COMBINED, ()),
    "whole line, by status": (COMBINED, ("method", "status")),
    "time only": (r"\[(?P<time>[^\]]+)\]", ()),
}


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
        f"{word()}bot/{rng.randint(1, 9)}.0 (+https://{word()}.example/bot)" if rng.random() < 0.2 else
        f"Mozilla/5.0 ({rng.choice(systems)}) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/{rng.randint(90, 140)}.0."
        f"{rng.randint(1000, 7000)}.{rng.randint(0, 200)} Safari/537.36" for _ in range(2000)
    ]  # fmt: skip
    endings = ["", "/", ".html", ".js", ".png", "?page=2", "/café"]
    pages = ["/" + "/".join([word() for _ in range(rng.randint(1, 4))]) + rng.choice(endings) for _ in range(20_000)]
    clients = [".".join([str(rng.randint(1, 254)) for _ in range(4)]) for _ in range(50_000)]
    parts = zip(
        draws(clients), draws(["GET"] * 6 + ["POST", "HEAD"]), draws(pages), draws(["200"] * 4 + ["304", "404", "500"]),
        draws(["-", *[f"https://www.example.com{page}" for page in pages]]), draws(agents), strict=True,
    )  # fmt: skip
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


def by_mrcore(path: str, pattern: str, by: tuple[str, ...], cores: int) -> list[tuple[object, ...]]:
    import mrcore as mr

    minute = mr.col("time").str.to_datetime(FORMAT).dt.truncate("1m")
    groups = mr.read_text(path).extract(pattern).group_by(*by, minute=minute).agg(n=mr.count())
    return [tuple(row.values()) for row in groups.collect(mr.Local(cores))]


def by_duckdb(path: str, pattern: str, by: tuple[str, ...], cores: int) -> list[tuple[object, ...]]:
    """DuckDB gets a pattern that captures only the wanted groups, and no struct for a single one: both are faster."""
    import re

    import duckdb

    names = [name for name in re.compile(pattern).groupindex if name in ("time", *by)]
    pattern = re.sub(r"\(\?P<(\w+)>", lambda found: "(" if found[1] in names else "(?:", pattern)
    keys = "".join([f"part.{name}, " for name in by])
    stamp = f"make_timestamp(epoch_us(try_strptime({'part.time' if by else 'part'}, '{FORMAT}')))"
    return duckdb.connect(config={"threads": cores}).execute(f"""
        SELECT * FROM (
            SELECT {keys} date_trunc('minute', {stamp}) AS m, count(*)
            FROM (
                SELECT regexp_extract(line, '{pattern}', {names if by else 1}) AS part
                FROM read_csv(?, columns={{'line': 'VARCHAR'}}, delim='\x01', quote='', header=false, auto_detect=false)
            ) GROUP BY ALL
        ) WHERE m IS NOT NULL""", [path]).fetchall()  # fmt: skip


def run(engine: str, query: str, path: Path, cores: int) -> tuple[float, float, bytes]:
    """Returns the seconds on the clock and of processor time, and the result."""
    command = [sys.executable, __file__, "--cores", str(cores), "--run", engine, query, str(path)]
    before, start = resource.getrusage(resource.RUSAGE_CHILDREN), time.perf_counter()
    result = subprocess.run(command, capture_output=True, check=True).stdout
    seconds, after = time.perf_counter() - start, resource.getrusage(resource.RUSAGE_CHILDREN)
    return seconds, sum(after[:2]) - sum(before[:2]), result


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--lines", type=int, default=10_000_000)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--cores", type=int, default=len(os.sched_getaffinity(0)))
    parser.add_argument("--work", help="the directory for the input")
    parser.add_argument("--run", nargs=3, help=argparse.SUPPRESS)
    arguments, engines = parser.parse_args(), {"mrcore": by_mrcore, "DuckDB": by_duckdb}
    if arguments.run:
        engine, query, path = arguments.run
        print(sorted(engines[engine](path, *QUERIES[query], arguments.cores)))
        return 0
    differs = False
    with tempfile.TemporaryDirectory(dir=arguments.work) as folder:
        write_log(log := Path(folder, "access.log"), arguments.lines)
        print(f"{arguments.lines:,} lines, {log.stat().st_size / 1e6:,.0f} MB, {arguments.cores} cores")
        print(f"{'query':24} {'mrcore':>7} {'DuckDB':>7} {'ratio':>6}   processor time")
        for query in QUERIES:
            runs = [run(engine, query, log, arguments.cores) for _ in range(arguments.runs) for engine in engines]
            ours, theirs, our_cpu, their_cpu = [min([one[at] for one in runs[k::2]]) for at in (0, 1) for k in (0, 1)]
            agrees = len({one[2] for one in runs}) == 1
            figures = f"{ours:7.2f} {theirs:7.2f} {ours / theirs:6.2f} {our_cpu:7.2f} {their_cpu:7.2f}"
            print(f"{query:24} {figures}{'' if agrees else ' DIFFERS'}", flush=True)
            differs |= not agrees
    return int(differs)


if __name__ == "__main__":
    sys.exit(main())
