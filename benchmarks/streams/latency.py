#!/usr/bin/env python3
"""Measures how soon a reader has the rows of a window after the event that closes it.

One process appends events to a file each millisecond. The stream counts them by key in windows of 100 ms, and writes
files. This process waits for those. A latency runs from before the first event behind a window is written, until the
reader has the window's last row. Afterwards, the counts of each window must add up to its events.

``few-keys``, ``many-keys``: ``--rate`` events a second, of 1,000 and 100,000 keys.
``two-workers``: 10,000 events a second with two workers, beside one worker.

Run: benchmarks/streams/latency.py --rate 1000000 --seconds 20
"""

from __future__ import annotations

import contextlib
import math
import multiprocessing
import os
import select
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path

from expected_rows import connect
from paired_runs import part_files

from benchmarks.timing import Run, benchmark, in_turns, option_parser, positive
from mrcore.connectors.files.wake_up import InotifyWatcher

PROGRAM = """\
import sys
import mrcore as mr

events = mr.read_csv("events.csv", schema={"ts": int, "key": int, "value": int}, follow=True)
windows = events.with_time("ts", unit="ms", disorder="0s").window(mr.Tumbling("100ms"))
counts = windows.group_by("key").agg(n=mr.count())
counts.write_csv("out", state="state", executor=mr.Local(int(sys.argv[1]), "2GiB"))
"""
KEYS = {"few-keys": 1000, "many-keys": 100_000}
TWO_WORKERS = "two-workers"
TWO_WORKERS_RATE = 10_000
START_MS = 1_000_000_000_000
START = datetime(1970, 1, 1) + timedelta(milliseconds=START_MS)
WINDOW_MS = 100
WARM_UP_WINDOWS = 10  # These are not counted, because workers start during them.
PATIENCE_S = 60
LAST_ROW_BYTES_MAX = 200


@dataclass(frozen=True, slots=True)
class Load:
    """The events of a run. ``seconds`` is without the warm-up."""

    events_per_ms: int
    keys: int
    seconds: int

    @property
    def windows(self) -> int:
        return WARM_UP_WINDOWS + 1000 * self.seconds // WINDOW_MS


def time_windows(load: Load, workers: int, scratch: Path) -> Run:
    with tempfile.TemporaryDirectory(dir=scratch) as name:
        folder = Path(name)
        (folder / "events.csv").write_text("ts,key,value\n")
        with contextlib.ExitStack() as running:
            command = [sys.executable, "-P", "-c", PROGRAM, str(workers)]
            stream = running.enter_context(subprocess.Popen(command, cwd=folder))
            running.callback(stream.terminate)
            while not (folder / "out/_stream").exists():
                if stream.poll() is not None:
                    raise SystemExit(f"the stream has failed with status {stream.returncode}")
                time.sleep(0.01)
            wake_up = running.enter_context(contextlib.closing(InotifyWatcher()))
            wake_up.watch_folder(bytes(folder / "out"))
            receiver, sender = multiprocessing.Pipe(duplex=False)
            writer = multiprocessing.get_context("fork").Process(target=_write, args=(folder, load, sender))
            writer.start()
            running.callback(writer.kill)
            read_s = _read_times(wake_up, load.windows)
            closed_s = receiver.recv()
        _check_counts(folder / "out", load)
    latencies_s = sorted(read_s[window] - closed_s[window] for window in range(WARM_UP_WINDOWS, load.windows))
    return {"median_s": statistics.median(latencies_s), "p99_s": latencies_s[math.ceil(0.99 * len(latencies_s)) - 1]}


def _write(folder: Path, load: Load, sender: Connection) -> None:
    """Appends the events, and then sends the time at which each window was closed."""
    count = load.events_per_ms
    mark = b"T" * len(str(START_MS))
    # After these batches, the same keys come again.
    batches = [
        b"".join([b"%s,%d,1\n" % (mark, (first + index) % load.keys) for index in range(count)])
        for first in range(0, math.lcm(load.keys, count), count)
    ]
    closed_s = []
    start_s = time.monotonic()
    with (folder / "events.csv").open("ab", buffering=0) as file:
        for step in range(load.windows * WINDOW_MS + 1):
            time.sleep(max(0.0, start_s + step / 1000 - time.monotonic()))
            batch = batches[step % len(batches)].replace(mark, b"%d" % (START_MS + step))
            if step and step % WINDOW_MS == 0:
                closed_s.append(time.monotonic())
            file.write(batch)
    sender.send(closed_s)


def _read_times(wake_up: InotifyWatcher, windows: int) -> dict[int, float]:
    """Returns when the last row of each window was read."""
    read_s: dict[int, float] = {}
    seen: set[bytes] = set()
    while len(read_s) < windows:
        if not select.select([wake_up.fd], [], [], PATIENCE_S)[0]:
            raise SystemExit(f"no rows for {PATIENCE_S} s")
        epochs = {path for path in wake_up.read_events()[0] if b"/epoch-" in path} - seen
        seen |= epochs
        for epoch in sorted(epochs):
            for part in Path(os.fsdecode(epoch)).glob("part-*"):
                for window in _windows_in(part):
                    read_s[window] = time.monotonic()
    return read_s


def _windows_in(part: Path) -> range:
    """Returns the windows from that of a file's first row to that of its last."""
    with part.open("rb") as file:
        file.readline()
        first_row = file.readline()
        file.seek(max(0, part.stat().st_size - LAST_ROW_BYTES_MAX))
        last_row = file.read().splitlines()[-1]
    return range(_window_of(first_row), _window_of(last_row) + 1)


def _window_of(row: bytes) -> int:
    return (datetime.fromisoformat(row.partition(b",")[0].decode()) - START) // timedelta(milliseconds=WINDOW_MS)


def _check_counts(out: Path, load: Load) -> None:
    with contextlib.closing(connect()) as database:
        rows = database.read_csv(list(map(str, part_files(out))), header=True, all_varchar=True)
        windows = rows.aggregate("count(*), sum(n::BIGINT)", "window_start").fetchall()
    event_count = load.events_per_ms * WINDOW_MS
    if windows != [(min(load.keys, event_count), event_count)] * load.windows:
        raise SystemExit(f"not all {load.windows} windows have counted their {event_count:,} events: {set(windows)}")


def main() -> None:
    parser = option_parser(__doc__, [*KEYS, TWO_WORKERS])
    parser.add_argument("--rate", type=positive, default=1_000_000, help="events a second, in whole thousands")
    parser.add_argument("--seconds", type=positive, default=20, help="of each run; two-workers takes a fifth")
    options = parser.parse_args()
    if options.rate % 1000:
        parser.error(f"--rate must be a multiple of 1000, got {options.rate}")
    with benchmark(options) as (scratch, report):
        for case in options.cases:
            if case == TWO_WORKERS:
                load = Load(TWO_WORKERS_RATE // 1000, KEYS["few-keys"], math.ceil(options.seconds / 5))
                run = partial(time_windows, load, scratch=scratch)
                programs = {"mrcore": partial(run, 2), "one worker": partial(run, 1)}
                report.add_peers(case, in_turns(programs, options.rounds))
            else:
                # One pause of the machine decides a run's 99th percentile, so the figure is the median of several runs.
                load = Load(options.rate // 1000, KEYS[case], options.seconds)
                report.add(case, [time_windows(load, 1, scratch) for _ in range(options.rounds)])


if __name__ == "__main__":
    main()
