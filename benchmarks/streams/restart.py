#!/usr/bin/env python3
"""Measures how soon a stream that was killed publishes new rows, with running totals of many keys in its state.

The time runs from the start of the new process until a reader sees the new total of a key. That total is only right if
the stream has recovered its state. The kill comes when the state is in a checkpoint, so little is replayed.

Run: benchmarks/streams/restart.py --keys 1000000
"""

from __future__ import annotations

import contextlib
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from paired_runs import part_files

from benchmarks.timing import Run, benchmark, option_parser, positive

PROGRAM = """\
import mrcore as mr

events = mr.read_csv("events.csv", schema={"key": int}, follow=True)
totals = events.group_by("key").agg(n=mr.count()).changes(every="10ms")
totals.write_csv("out", state="state", snapshot="500ms")
"""
CHECKPOINT_WAIT_S = 1.5  # three of the stream's intervals
PATIENCE_S = 120


def time_restarts(folder: Path, keys: int, rounds: int) -> Iterator[Run]:
    events = folder / "events.csv"
    events.write_text("key\n" + "".join(f"{key}\n" for key in range(keys)))
    with _stream(folder) as stream:
        _wait_for_row(folder / "out", set(), b"%d,1" % (keys - 1), stream)
        time.sleep(CHECKPOINT_WAIT_S)
    for total in range(2, rounds + 2):
        with events.open("a") as file:
            file.write("0\n")
        old_parts = set(part_files(folder / "out"))
        start_s = time.perf_counter()
        with _stream(folder) as stream:
            _wait_for_row(folder / "out", old_parts, b"0,%d" % total, stream)
            yield {"seconds": time.perf_counter() - start_s}
            time.sleep(CHECKPOINT_WAIT_S)


@contextlib.contextmanager
def _stream(folder: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Runs the stream during a block, and then kills it."""
    with subprocess.Popen([sys.executable, "-P", "-c", PROGRAM], cwd=folder) as stream:
        try:
            yield stream
        finally:
            stream.kill()


def _wait_for_row(out: Path, seen: set[Path], row: bytes, stream: subprocess.Popen[bytes]) -> None:
    deadline_s = time.monotonic() + PATIENCE_S
    while stream.poll() is None and time.monotonic() < deadline_s:
        for part in set(part_files(out)) - seen:
            if row in part.read_bytes().splitlines():
                return
            seen.add(part)
        time.sleep(0.005)
    raise SystemExit(f"the stream has not published the row {row.decode()}")


def main() -> None:
    parser = option_parser(__doc__, rounds=5)
    parser.add_argument("--keys", type=positive, default=1_000_000)
    options = parser.parse_args()
    with benchmark(options) as (scratch, report):
        report.add("totals", list(time_restarts(scratch, options.keys, options.rounds)))


if __name__ == "__main__":
    main()
