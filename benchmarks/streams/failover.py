#!/usr/bin/env python3
"""Measures how soon a standby takes over a stream whose state is in MinIO.

A holder with ``--keys`` keys in its state reads ``--rate`` events a second. Each round kills it later behind a
checkpoint, the last one just before the next checkpoint, so that its standby has the most to replay. The time runs from
the kill until the standby has published rows of a new epoch. In the end the stream is drained, and every event must
have been counted once.

``windows`` has its state in native windows, and ``process`` in a Python function.

Run: tests/stores/install DIR, and set MRCORE_TEST_SERVERS=DIR
     benchmarks/streams/failover.py --keys 1000000
"""

from __future__ import annotations

import argparse
import contextlib
import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from failover_mrcore import BATCH, PROBE_SPACING, commits_in
from paired_runs import HERE

from benchmarks.timing import Run, benchmark, option_parser, positive
from mrcore.storage.epochs.epoch_records import decode
from mrcore.streaming.failover.read_only import read_contents
from tests.stores.servers import minio

CASES = ("windows", "process")
PATIENCE_S = 300


class Replica:
    """A process that runs the stream or stands by. It is killed when the stack ends."""

    def __init__(self, command: list[str], log: Path, stack: contextlib.ExitStack) -> None:
        self._log = log
        with log.open("wb") as file:
            self.process = stack.enter_context(subprocess.Popen(command, stderr=file))
        stack.callback(self.process.kill)

    def wait_until(self, is_reached: Callable[[], object]) -> None:
        deadline_s = time.monotonic() + PATIENCE_S
        while not is_reached():
            if self.process.poll() is not None or time.monotonic() > deadline_s:
                raise SystemExit(f"the stream has failed or hangs:\n{self._log.read_text()}")
            time.sleep(0.05)

    def wait_for_note(self, words: str) -> None:
        self.wait_until(lambda: words in self._log.read_text())

    def wait_for_checkpoint(self, state: str) -> None:
        start_s = time.time()
        self.wait_until(lambda: read_contents(state).checkpoint_at >= start_s)


def time_takeovers(case: str, folder: Path, state: str, options: argparse.Namespace) -> list[Run]:
    folder.mkdir()
    (folder / "end").write_bytes(bytes(options.keys + 2 * BATCH))
    arguments = [case, folder, state, options.keys, options.checkpoint]
    command = [sys.executable, str(HERE / "failover_mrcore.py"), *map(str, arguments)]
    runs = []
    with contextlib.ExitStack() as stack:
        holder = Replica([*command, "run"], folder / "first.log", stack)
        holder.wait_for_checkpoint(state)
        with _feeding(folder / "end", options.rate):
            for index in range(options.rounds):
                standby = Replica([*command, "run"], folder / f"{index}.log", stack)
                standby.wait_for_note("standing by")
                holder.wait_for_checkpoint(state)
                time.sleep(0.95 * options.checkpoint * (index + 1) / options.rounds)
                runs.append(_time_takeover(holder, standby, folder, state))
                holder = standby
        holder.process.terminate()
        holder.process.wait()
    subprocess.run([*command, "drain"], check=True, timeout=PATIENCE_S)
    _check_totals(case, folder, options.keys)
    return runs


def _time_takeover(holder: Replica, standby: Replica, folder: Path, state: str) -> Run:
    holder.process.kill()
    killed_s = time.time()
    holder.process.wait()
    last_epoch = decode(read_contents(state).records[-1]).epoch
    standby.wait_for_note("taking over")
    lease_s = time.time() - killed_s

    def new_times_s() -> list[float]:
        return [commit.time_s for commit in commits_in(folder / "probes") if commit.epoch > last_epoch]

    standby.wait_until(new_times_s)
    return {"seconds": new_times_s()[0] - killed_s, "lease_s": lease_s}


def _check_totals(case: str, folder: Path, keys: int) -> None:
    event_count = (folder / "end").stat().st_size
    probe_counts = [len(range(key, event_count, keys)) for key in range(0, keys, PROBE_SPACING)]
    expected = {
        "probes": sum(probe_counts),
        # For each probed key, process() emits 1, 2, 3 and so on.
        "counts": event_count if case == "windows" else sum(count * (count + 1) // 2 for count in probe_counts),
    }
    totals = {sink: sum(commit.total for commit in commits_in(folder / sink)) for sink in expected}
    if totals != expected:
        raise SystemExit(f"{case}: the sinks have got {totals}, not {expected}")


@contextlib.contextmanager
def _feeding(end: Path, rate: int) -> Iterator[None]:
    """Adds so many events a second during a block."""
    is_over = threading.Event()

    def feed() -> None:
        first_count = end.stat().st_size
        start_s = time.monotonic()
        while not is_over.wait(0.1):
            os.truncate(end, first_count + int(rate * (time.monotonic() - start_s)))

    with ThreadPoolExecutor(1) as pool:
        feeding = pool.submit(feed)
        try:
            yield
        finally:
            is_over.set()
        feeding.result()


def main() -> None:
    parser = option_parser(__doc__, CASES)
    parser.add_argument("--keys", type=positive, default=1_000_000)
    parser.add_argument("--checkpoint", type=positive, default=10, help="seconds between checkpoints")
    parser.add_argument("--rate", type=positive, default=50_000, help="events a second")
    options = parser.parse_args()
    with benchmark(options) as (scratch, report), minio() as server:
        os.environ.update(server.env | {"TMPDIR": str(scratch)})
        for case in options.cases:
            report.add(case, time_takeovers(case, scratch / case, f"{server.url}/{case}/", options))


if __name__ == "__main__":
    main()
