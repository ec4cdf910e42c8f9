"""How soon a reader has the rows of a window after the event that closes it (``bench_streams.py latency``).

Four processes take part. One appends events to a file, each millisecond. The stream counts them in windows of 100 ms.
A reader waits for the last row of each window: in the folder of the output, or by asking the view. The fourth one sends
it a message each millisecond, which says how quick the machine itself is at that moment.

The time runs from before the first event behind a window is written, until the reader has the window's last row.
"""

from __future__ import annotations

import contextlib
import math
import os
import select
import signal
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta
from pathlib import Path

import mrcore as mr
from mrcore.connectors.files.wake_up import WakeUp

PROGRAM = """\
import sys
import mrcore as mr

path, folder, end, workers, snapshot = sys.argv[1:]
events = mr.read_csv(path, schema={"ts": int, "key": int, "value": int}, follow=True)
windows = events.with_time("ts", unit="ms", disorder="0s").window(mr.Tumbling("100ms"))
counts = windows.group_by("key").agg(n=mr.count())
how = {"state": folder + "/state", "executor": mr.Local(int(workers), "2GiB"), "snapshot": snapshot}
if end == "file":
    counts.write_csv(folder + "/out", **how)
else:
    counts.submit(mr.View("counts", keep="1s"), **how).wait()
"""
START, START_MS = datetime(2001, 9, 9, 1, 46, 40), 1_000_000_000_000  # the same time
WINDOW, WINDOW_MS = timedelta(milliseconds=100), 100
FIRST = 10
"""So many windows are not counted: in them, the stream starts."""
PATIENCE_S = 20.0
_SENT = struct.Struct("=qd")  # number of a window, and when the event was written that closes it


def latency(folder: Path, rate: int, keys: int, seconds: int, workers: int, end: str, snapshot: str) -> None:
    """Prints how long rows take, beside a bare message between two processes."""
    path, live = folder / "live.csv", folder / "live"
    path.write_text("ts,key,value\n")
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    command = [sys.executable, "-P", "-c", PROGRAM, path, live, end, str(workers), snapshot]
    with contextlib.ExitStack() as opened:
        stream = opened.enter_context(subprocess.Popen(command, env=environment))
        opened.callback(stream.terminate)
        reader = _Files(live / "out") if end == "file" else _View(live / "state", rate, keys)
        said = opened.enter_context(_child(lambda out: _send(out, path, rate, keys, seconds)))
        pinged = opened.enter_context(_child(_ping))
        found, pings = _observe(reader, said, pinged, seconds * 1000 // WINDOW_MS)
    print(f"{end}, {rate:,} events a second, {keys:,} keys, a snapshot every {snapshot}")
    _print("windows", found)
    _print("pings", pings)


@contextlib.contextmanager
def _child(work: Callable[[socket.socket], None]) -> Iterator[socket.socket]:
    """Has another process work, and yields a socket on which it speaks."""
    here, there = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    child = os.fork()
    if not child:
        try:
            here.close()
            work(there)
        finally:
            os._exit(0)
    there.close()
    try:
        with here:
            yield here
    finally:
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)


def _each_ms(steps: int) -> Iterator[int]:
    """Yields a number each millisecond; those that are late come at once."""
    start_s = time.monotonic()
    for step in range(steps):
        time.sleep(max(0.0, start_s + step / 1000 - time.monotonic()))
        yield step


def _send(out: socket.socket, path: Path, rate: int, keys: int, seconds: int) -> None:
    """Appends events to the file, and says when a window has been closed."""
    count = rate // 1000
    batches = math.lcm(keys, count) // count  # behind which the same keys come again
    mark = b"T" * len(str(START_MS))
    lines = [
        b"".join([b"%s,%d,1\n" % (mark, (step * count + one) % keys) for one in range(count)])
        for step in range(batches)
    ]
    with path.open("ab", buffering=0) as file:
        for step in _each_ms(seconds * 1000 + 1):
            made = lines[step % batches].replace(mark, b"%d" % (START_MS + step))
            now_s = time.monotonic()
            file.write(made)
            if step and step % WINDOW_MS == 0:
                out.send(_SENT.pack(step // WINDOW_MS - 1, now_s))
    time.sleep(PATIENCE_S)


def _ping(out: socket.socket) -> None:
    for _ in _each_ms(1 << 40):
        out.send(_SENT.pack(0, time.monotonic()))


def _observe(
    reader: _Files | _View, said: socket.socket, pinged: socket.socket, windows: int
) -> tuple[list[float], list[float]]:
    """Returns the milliseconds that windows and pings took."""
    sent, read, pings = dict[int, float](), dict[int, float](), list[float]()
    heard_s = time.monotonic()
    while len(read) < windows:
        waits = reader.patience_s(sent, read)
        ready, _, _ = select.select([said, pinged, *reader.watched], [], [], waits)
        now_s = time.monotonic()
        if pinged in ready:
            pings.append(1e3 * (now_s - _SENT.unpack(pinged.recv(_SENT.size))[1]))
        if said in ready:
            window, sent_s = _SENT.unpack(said.recv(_SENT.size))
            sent[window] = sent_s
        for window in reader.look(sent, read):
            read[window] = heard_s = time.monotonic()
        if now_s - heard_s > PATIENCE_S:
            raise SystemExit(f"no rows for {PATIENCE_S:.0f} s")
    return [1e3 * (read[one] - sent[one]) for one in range(FIRST, windows)], pings


class _Files:
    """Reads the last row of each file that appears."""

    def __init__(self, out: Path) -> None:
        while not (out / "_stream").exists():
            time.sleep(0.01)
        self._out, self._wake_up, self._seen = os.fsencode(out), WakeUp(), set[bytes]()
        self._wake_up.watch_folder(self._out)
        self.watched = [self._wake_up.fd]

    def patience_s(self, sent: dict[int, float], read: dict[int, float]) -> float | None:
        return None

    def look(self, sent: dict[int, float], read: dict[int, float]) -> Iterator[int]:
        """Yields the windows whose last rows are there."""
        for folder in sorted(self._wake_up.take()[0]):
            if b"/epoch-" in folder and folder not in self._seen:
                self._seen.add(folder)
                for name in os.listdir(folder):
                    yield from _windows_in(os.path.join(folder, name))


def _windows_in(path: bytes) -> Iterator[int]:
    """Yields the window of the last row of a file, and those before it, if it has several."""
    with open(path, "rb") as file:
        head = file.readline() + file.readline()
        file.seek(max(len(head), os.path.getsize(path) - 200))
        rows = [head.splitlines()[-1], file.read().splitlines()[-1]]
    first, last = [(datetime.fromisoformat(row.split(b",")[0].decode()) - START) // WINDOW for row in rows]
    yield from range(first, last + 1)


class _View:
    """Asks the view for the key of the last event of a window, again and again, once the window has been closed."""

    watched = ()

    def __init__(self, state: Path, rate: int, keys: int) -> None:
        while not (state / "socket").exists():
            time.sleep(0.01)
        self._view, self._count, self._keys = mr.open_view(state), rate // 1000, keys

    def patience_s(self, sent: dict[int, float], read: dict[int, float]) -> float | None:
        return 0.0002 if len(sent) > len(read) else None

    def look(self, sent: dict[int, float], read: dict[int, float]) -> Iterator[int]:
        for window in [one for one in sent if one not in read]:
            last = ((window + 1) * WINDOW_MS * self._count - 1) % self._keys
            if self._view.get((START + window * WINDOW, last)) is not None:
                yield window


def _print(what: str, found: list[float]) -> None:
    """Prints how many were how quick."""
    found = sorted(found)
    p50, p99 = [found[int(share * (len(found) - 1))] for share in (0.5, 0.99)]
    print(f"{len(found):,} {what}: median {p50:.2f} ms, 99th percentile {p99:.2f} ms, most {found[-1]:.2f} ms")
    steps = [2.0**power for power in range(-3, 14)]
    for low, high in zip([0.0, *steps], steps, strict=False):
        count = sum(low <= one < high for one in found)
        if count:
            print(f"  {low:8} to {high:8} ms {count:7,} {'#' * math.ceil(50 * count / len(found))}")
