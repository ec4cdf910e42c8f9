#!/usr/bin/env python3
"""What a state in an object store costs, and how soon a standby takes over.

``throughput``: a stream counts events by key in windows, with a local state and with one in MinIO, turn by turn, with
the same epochs and checkpoints, and with equal answers. The ratio is that of the processor times of the stream's
process; MinIO's is not counted.
``takeover``: a holder with ``--keys`` keys in its state reads ``--rate`` events a second. It is killed ever later
behind a checkpoint, the last time just before the next one, so that its standby has the most to replay. Measured is the
time until the standby has published rows of a new epoch.

The input is a source that computes its messages. MinIO is that of ``tests/stores/install``, whose folder
``MRCORE_TEST_SERVERS`` names.

Run: benchmarks/streams/failover.py throughput --events 60000000 --keys 1000 --pairs 3
     benchmarks/streams/failover.py throughput --events 30000000 --keys 1000000 --pairs 3
     benchmarks/streams/failover.py takeover --keys 1000000 --pairs 3
"""

from __future__ import annotations

import argparse
import contextlib
import os
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from children import measure, start

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from mrcore.storage.epochs.epoch_records import decode
from mrcore.streaming.failover.looking import read_contents
from tests.stores.servers import minio

KINDS = ("windows", "process")
PROGRAM = """\
import os, sys, time
import mrcore as mr

folder, state, kind, keys, snapshot, how = sys.argv[1:]
keys, BATCH = int(keys), 10_000


class Events(mr.StreamSource, mr.SourceReader):
    '''Has as many events as the file `end` has bytes. Those of a batch have one time, and a batch lasts a second.'''

    name = "events"

    def partitions(self):
        return [mr.SourcePartition("0", 0, os.path.getsize(folder + "/end"))]

    def open_reader(self, memory):
        self.texts = {}
        return self

    def assign(self, partition, offset):
        self.offset = offset

    def read(self, partition):
        first = self.offset
        second, start = divmod(first, BATCH)
        self.offset = min(self.partitions()[0].end, (second + 1) * BATCH)
        if self.offset == first:
            return self.AT_END
        key = second * BATCH % keys
        if key not in self.texts:
            self.texts[key] = b"\\n".join([b'{"ts":T,"key":%d}' % ((key + n) % keys) for n in range(BATCH)])
        values = self.texts[key].replace(b"T", b"%d" % second).split(b"\\n")[start : start + self.offset - first]
        return mr.Messages(values, range(first, self.offset), self.offset)


class Count(mr.KeyedProcess):
    def on_row(self, key, row, ctx):
        ctx.state = (ctx.state or 0) + 1
        return [{"n": ctx.state}] if key % 1000 == 0 else ()


class Tally(mr.StreamSink):
    '''Appends a line for each epoch to a file: its number, its checksum, the time, and the number of its rows.'''

    def __init__(self, name):
        self.name, self.path = name, f"{folder}/{name}"

    def open(self, stream_id):
        with open(self.path, "a+") as file:
            file.seek(0)
            last = "".join(file.readlines()[-1:]).split()
        return mr.SinkCursor(int(last[0]), last[1]) if last else None

    def commit(self, epoch, previous, rows):
        with open(self.path, "a") as file:
            print(epoch, rows.checksum, time.time(), len(rows), file=file)


events = mr.read_source(Events(), schema={"ts": int, "key": int}, follow=True)
timed = events.with_time("ts", unit="s")
if kind == "windows":
    rows = timed.window(mr.Tumbling("1000s")).group_by("key").agg(n=mr.count())
else:
    rows = timed.group_by("key").process(Count(), schema={"n": int})
sinks = [rows.submit(Tally("rows"), run=False)]
if how == "standby":  # rows that show how far the stream has read
    sinks.append(events.filter(mr.col("key") % 1000 == 0).submit(Tally("probes"), run=False))
stream = mr.submit(sinks, state=state, epoch="1s", snapshot=snapshot, standby=how == "standby")
stream.wait() if how == "standby" else stream.drain()
"""
BATCH = 10_000
PATIENCE_S = 300


def throughput(folder: Path, url: str, kind: str, arguments: argparse.Namespace) -> None:
    """Prints the processor times with both kinds of state, and the ratio of the rates."""
    ratios = []
    for pair in range(arguments.pairs + 1):  # the first one is empty, and compiles the modules
        seconds = {}
        answers = []
        for where in ("local", "store") if pair % 2 else ("store", "local"):
            place = folder / f"{kind}-{where}-{pair}"
            _set_end(place, arguments.events if pair else 0)
            state = place / "state" if where == "local" else f"{url}/{place.name}/"
            took = measure(PROGRAM, folder, place, state, kind, arguments.keys, f"{arguments.snapshot}s", "drain")
            seconds[where] = took.processor
            answers.append(sum([int(line[3]) for line in _tally(place / "rows")]))
        if answers[0] != answers[1]:
            raise SystemExit(f"the numbers of rows differ: {answers}")
        if pair:
            ratios.append(seconds["local"] / seconds["store"])
            print(f"{kind}: local {seconds['local']:.2f} s, store {seconds['store']:.2f} s; {answers[0]:,} rows")
    spread = f"{min(ratios):.2f} to {max(ratios):.2f}"
    print(f"{kind}: rate with a store / with a local state: {statistics.median(ratios):.2f} ({spread})", flush=True)


def takeover(folder: Path, url: str, kind: str, arguments: argparse.Namespace) -> None:
    """Prints the seconds from each kill to the first new epoch of the successor."""
    place = folder / kind
    state = f"{url}/{kind}/"
    _set_end(place, arguments.keys + 2 * BATCH)
    with contextlib.ExitStack() as running:

        def standby() -> subprocess.Popen[str]:
            words = place, state, kind, arguments.keys, f"{arguments.snapshot}s", "standby"
            process = running.enter_context(start(PROGRAM, folder, *words, stderr=subprocess.PIPE))
            running.callback(process.kill)
            return process

        holder = standby()
        _wait_for_checkpoint(state, holder)
        running.enter_context(_feeding(place, arguments.rate))
        for run in range(arguments.pairs):
            successor = standby()
            assert successor.stderr is not None
            next(line for line in successor.stderr if "standing by" in line)
            _wait_for_checkpoint(state, holder)
            time.sleep(0.95 * arguments.snapshot * (run + 1) / arguments.pairs)
            holder.kill()
            killed_s = time.time()
            holder.wait()
            contents = read_contents(state)
            last = decode(contents.records[-1]).epoch
            next(line for line in successor.stderr if "taking over" in line)
            lease_s = time.time() - killed_s
            idle_s = _processor_s(successor)
            while not (new := [line for line in _tally(place / "probes") if int(line[0]) > last]):
                _pause(successor, killed_s)
            work_s = _processor_s(successor) - idle_s
            size = sum([file.size for file in contents.files])
            print(
                f"{kind}: {float(new[0][2]) - killed_s:.1f} s, of which {lease_s:.1f} s for the lease, and then "
                f"{work_s:.1f} s of the processor; {size / 1e6:.0f} MB of state, {len(contents.records) - 1} epochs to "
                "replay", flush=True,
            )  # fmt: skip
            holder = successor


@contextlib.contextmanager
def _feeding(place: Path, rate: int) -> Iterator[None]:
    """Adds so many events a second during a block."""
    is_over = threading.Event()

    def feed() -> None:
        first = (place / "end").stat().st_size
        began_s = time.monotonic()
        while not is_over.wait(0.1):
            _set_end(place, first + int(rate * (time.monotonic() - began_s)))

    with ThreadPoolExecutor(1) as pool:
        pool.submit(feed)
        try:
            yield
        finally:
            is_over.set()


def _processor_s(process: subprocess.Popen[str]) -> float:
    fields = Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def _set_end(place: Path, events: int) -> None:
    place.mkdir(exist_ok=True)
    (place / "end").touch()
    os.truncate(place / "end", events)


def _tally(path: Path) -> list[list[str]]:
    return [line.split() for line in path.read_text().split("\n")[:-1]]


def _wait_for_checkpoint(state: str, holder: subprocess.Popen[str]) -> None:
    began_s = time.time()
    while read_contents(state).checkpoint_at < began_s:
        _pause(holder, began_s)


def _pause(process: subprocess.Popen[str], began_s: float) -> None:
    if process.poll() is not None or time.time() - began_s > PATIENCE_S:
        process.kill()
        raise SystemExit(f"the stream has failed: {process.communicate()[1]}")
    time.sleep(0.1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=("throughput", "takeover"))
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=KINDS, help="native windows, or state in Python")
    parser.add_argument("--events", type=int, default=30_000_000)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--snapshot", type=int, default=10, help="seconds between checkpoints")
    parser.add_argument("--rate", type=int, default=50_000, help="events a second during a takeover")
    parser.add_argument("--pairs", type=int, default=3, help="pairs of runs, or kills")
    arguments = parser.parse_args()
    with minio() as server, tempfile.TemporaryDirectory() as folder:
        os.environ.update(server.env | {"TMPDIR": folder, "XDG_STATE_HOME": folder})
        for kind in arguments.kinds:
            (throughput if arguments.what == "throughput" else takeover)(Path(folder), server.url, kind, arguments)


if __name__ == "__main__":
    main()
