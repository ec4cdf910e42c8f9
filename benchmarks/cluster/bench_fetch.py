#!/usr/bin/env python3
"""What it costs to fetch outputs from another worker, on loopback: processor time of both sides, and time.

``large`` fetches slices of 64 MiB and ``small`` 1,000 slices of 10 KB, from one holder, without TLS and with it.
``request`` asks for all in one request and throws away what comes. ``fetch`` does what a worker does before a reduce
task: it asks for some MiB at a time, and writes and checks each file.

The holder is a process of its own. Files are in the page cache. On a busy machine, look at processor time.

Run: benchmarks/cluster/bench_fetch.py
     benchmarks/cluster/bench_fetch.py large --mib 4096 --repeat 5 --folder /dev/shm
     benchmarks/cluster/bench_fetch.py small --repeat 20
"""

from __future__ import annotations

import argparse
import os
import shutil
import socket
import ssl
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator

from mrcore.net.certificates import Certificate, own_certificate
from mrcore.net.port_tls import dialler_context
from mrcore.storage.intermediate.runfile import RunWriter
from mrcore.transfer.fetch_connection import FetchConnection
from mrcore.transfer.fetch_events import Ask, Input, Place
from mrcore.transfer.fetcher import Fetched, Fetcher
from mrcore.transfer.segment_server import SegmentServer

JOB, KEY = "job", bytes(range(32))
PARTITION = 3
SLICE_MIB = 64
SMALL_COUNT, SMALL_BYTES = 1000, 10_000
BLOCK = 64 << 10


class Holder:
    """A process that serves the files of a folder.

    Args:
        certificate: of TLS; None: without TLS.
    """

    def __init__(self, folder: str, certificate: Certificate | None) -> None:
        listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{listener.getsockname()[1]}"
        self._asked, self._asking = os.pipe()
        self._answering, self._answers = os.pipe()
        self._pid = os.fork()
        if not self._pid:
            os.close(self._asking)  # so that this process ends with its parent
            self._serve(listener, folder, certificate)
        listener.close()
        os.close(self._asked)
        os.close(self._answers)

    def _serve(self, listener: socket.socket, folder: str, certificate: Certificate | None) -> None:
        try:
            server = SegmentServer(listener, *((certificate.context, certificate.binding) if certificate else ()))
            server.serve(JOB, KEY, os.fsencode(folder))
            while os.read(self._asked, 1) == b"?":
                os.write(self._answers, b"%20d" % time.process_time_ns())
        finally:
            os._exit(0)

    def processor_s(self) -> float:
        """Processor time that the process has taken."""
        os.write(self._asking, b"?")
        return int(os.read(self._answering, 20)) / 1e9

    def end(self) -> None:
        """Ends the process."""
        os.close(self._asking)
        os.close(self._answering)
        os.waitpid(self._pid, 0)


def write_runs(folder: str, count: int, size: int) -> list[str]:
    """Writes run files with a slice of about ``size`` bytes each, and returns their names."""
    names = [f"p0.0.{number}.1" for number in range(count)]
    for name in names:
        with RunWriter(os.fsencode(os.path.join(folder, name)), 8, sync=False) as run:
            for partition, share in ((PARTITION, size), (PARTITION + 1, 100)):
                run.begin()
                for at in range(0, share, BLOCK):
                    run.block(os.urandom(min(BLOCK, share - at)))
                run.end(partition, 1)
    return names


def fetch(names: list[str], holder: Holder, target: str, tls: ssl.SSLContext | None) -> None:
    """Fetches a slice of each file as a worker does."""
    news: list[object] = []
    is_over = threading.Event()

    def tell(found: object) -> None:
        news.append(found)
        if len(news) == len(names):
            is_over.set()

    fetcher = Fetcher(os.fsencode(target), JOB, KEY, tell, tls=tls)
    fetcher.add([Input(name, PARTITION, (Place("holder", (holder.address,)),)) for name in names])
    assert is_over.wait(300) and {type(found) for found in news} == {Fetched}, news[-1:]
    fetcher.cancel()


def request(names: list[str], holder: Holder, target: str, tls: ssl.SSLContext | None) -> None:
    """Asks for a slice of each file in one request, and throws them away."""
    with FetchConnection(holder.address, JOB, KEY, tls) as connection:
        connection.dial()
        connection.ask(Ask(1, tuple([Input(name, PARTITION, ()) for name in names]), 0, 1 << 40))
        while connection.is_waiting:
            _, answer = connection.answer()
            connection.skip(answer.behind)


def measure(repeat: int, holder: Holder, work: Callable[[], None]) -> Iterator[tuple[float, float, float]]:
    """Yields processor time of holder and reader, and time, of each run."""
    work()  # the page cache is warm, and modules are imported
    for _ in range(repeat):
        start = holder.processor_s(), time.process_time(), time.perf_counter()
        work()
        end = holder.processor_s(), time.process_time(), time.perf_counter()
        yield end[0] - start[0], end[1] - start[1], end[2] - start[2]


def report(title: str, unit: str, share: float, runs: Iterator[tuple[float, float, float]]) -> None:
    """Prints median and range of what was measured, divided by ``share``."""
    found = [[value / share for value in column] for column in zip(*runs, strict=True)]
    texts = [f"{statistics.median(column):8.3f} ({min(column):.3f} to {max(column):.3f})" for column in found]
    print(f"{title:<26}" + "".join(f"{text:>28}" for text in texts) + f"  {unit}", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("what", nargs="*", default=["large", "small"], help="large, small")
    parser.add_argument("--mib", type=int, default=1024, help="of large slices")
    parser.add_argument("--repeat", type=int, default=5)
    parser.add_argument("--folder", help="where files are written; default: that for temporary files")
    options = parser.parse_args()
    folder = tempfile.mkdtemp(dir=options.folder)
    try:
        source, target = (os.path.join(folder, name) for name in ("source", "target"))
        os.mkdir(source)
        os.mkdir(target)
        certificate = own_certificate(os.fsencode(folder))
        print(f"{'':<26}{'holder, processor':>28}{'reader, processor':>28}{'time':>28}")
        for what in options.what:
            count, size = (SMALL_COUNT, SMALL_BYTES) if what == "small" else (options.mib // SLICE_MIB, SLICE_MIB << 20)
            names = write_runs(source, count, size)
            unit, share = ("ms a slice", count / 1e3) if what == "small" else ("s a GiB", options.mib / 1024)
            for title, tls in (("plain", None), ("TLS 1.3", dialler_context())):
                holder = Holder(source, certificate if tls else None)
                for way in (request, fetch):
                    work = lambda way=way, holder=holder, tls=tls: way(names, holder, target, tls)  # noqa: B023, E731
                    report(f"{what}, {way.__name__}, {title}", unit, share, measure(options.repeat, holder, work))
                holder.end()
            shutil.rmtree(source)
            os.mkdir(source)
    finally:
        shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
