"""A Python filter before a window, beside a plain Python loop that does the same. Both are whole processes."""

from __future__ import annotations

import json
import statistics
from pathlib import Path

from children import measure

FILTER = """\
def is_wanted(row):
    return row["status"] != 404
"""
STREAM = """\
import sys
import mrcore as mr

path, out, state, memory = sys.argv[1:]
read = mr.read_csv if path.endswith(".csv") else mr.read_jsonl
rows = read(path, schema={"ts": int, "user": str, "status": int}, follow=True).filter(is_wanted)
counts = rows.with_time("ts", unit="s").window(mr.Tumbling("1d")).group_by("user").agg(n=mr.count())
mr.submit([counts.write_csv(out, run=False)], state=state, executor=mr.Local(memory=memory)).drain()
"""
LOOP = """\
import csv, datetime, json, sys

def main(path, out):
    counts = {}
    with open(path, newline="") as file:
        if path.endswith(".csv"):
            lines = csv.reader(file)
            next(lines)
            rows = ({"ts": int(ts), "user": user, "status": int(status)} for ts, user, status in lines)
        else:
            rows = map(json.loads, file)
        for row in rows:
            if is_wanted(row):
                key = row["ts"] // 86400, row["user"]
                counts[key] = counts.get(key, 0) + 1
    if out:
        day = lambda number: datetime.datetime.fromtimestamp(86400 * number, datetime.UTC).strftime("%Y-%m-%dT%X")
        with open(out, "w") as file:
            file.writelines(f"{day(at)},{day(at + 1)},{user},{n}\\n" for (at, user), n in sorted(counts.items()))

main(*sys.argv[1:])
"""
FIRST_S = 1_699_920_000  # a midnight


def write_visits(path: Path, events: int, keys: int) -> None:
    """Writes visits of one day. Each user comes in turn, in a scattered order, and an eleventh of them has a 404."""
    with path.open("w") as file:
        file.write("ts,user,status\n" * (path.suffix == ".csv"))
        for number in range(events):
            row = {
                "ts": FIRST_S + number * 86_000 // events, "user": f"user-{number * 2_654_435_761 % keys:07}",
                "status": 200 if number % 11 else 404,
            }  # fmt: skip
            file.write((",".join(map(str, row.values())) if path.suffix == ".csv" else json.dumps(row)) + "\n")


def functions(folder: Path, events: int, keys: int, pairs: int, memory: str, form: str) -> None:
    """Prints the seconds and the memory of both. The loop is timed without sorting or writing its answer."""
    path, ratios = folder / f"visits.{form}", list[tuple[float, float]]()
    write_visits(path, events, keys)
    measure(FILTER + LOOP, folder, path, folder / "expected")
    expected = (folder / "expected").read_text().splitlines()
    for number in range(pairs + 1):  # the first pair compiles the modules
        out = folder / f"out-{form}-{number}"
        stream = measure(FILTER + STREAM, folder, path, out, folder / f"state-{form}-{number}", memory)
        loop = measure(FILTER + LOOP, folder, path, "")
        parts = sorted(out.glob("epoch-*/part-*"))
        if [line for part in parts for line in part.read_text().splitlines()[1:]] != expected:
            raise SystemExit("the rows are not the same")
        if number:
            ratios.append((loop.seconds / stream.seconds, loop.processor / stream.processor))
            print(f"stream: {stream}; loop: {loop}", flush=True)
    by_clock, by_processor = [statistics.median(one) for one in zip(*ratios, strict=True)]
    said = f"loop / stream: {by_clock:.2f} by the clock, {by_processor:.2f} by the processor"
    print(f"{form}: {events:,} rows, {len(expected):,} keys, the same in both; {said}")
