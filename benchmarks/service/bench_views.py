#!/usr/bin/env python3
"""Measures lookups in a view with a batch part and a running stream: in Python, and over HTTP from ``mrcore serve``.

Another process runs the stream. It writes the batch part up to a cut, reads every hundredth key once more, and goes on
with new keys ten times a second, so that readers have to follow it. Keys are asked for at random, a tenth of them
absent, and each answer is checked. The HTTP client has 16 connections, and shares the machine with the service and the
stream.

Run: benchmarks/service/bench_views.py --keys 10000000
"""

from __future__ import annotations

import contextlib
import itertools
import json
import multiprocessing
import random
import select
import socket
import sys
import time
from collections.abc import Iterator
from multiprocessing.connection import Connection
from pathlib import Path

import mrcore as mr

sys.path.append(str(Path(__file__).resolve().parents[2]))

from benchmarks.timing import benchmark, option_parser, positive
from tests.service.running_service import RunningService

REPEATED_SPACING = 100
NEW_KEYS = 100  # ten times a second
CONNECTIONS = 16


def key_of(number: int) -> str:
    """Keys are scattered, so that neither input nor lookups come in their order."""
    return f"k{number * 0x9E3779B1 % (1 << 40):010x}"


def count_of(number: int, keys: int) -> int | None:
    """Returns what the view must answer."""
    if number >= keys:
        return None
    return 1 if number % REPEATED_SPACING else 2


def run_stream(folder: Path, keys: int, parent: Connection) -> None:
    """Makes the view, tells the parent, and feeds the stream until the parent answers."""
    log = folder / "log.txt"

    def append(numbers: range, prefix: str = "") -> None:
        with log.open("a") as file:
            file.writelines(f"{prefix}{key_of(number)}\n" for number in numbers)

    def cut_at_end():
        while True:
            cut = stream.cut()
            if sum(file.offset for file in cut.files) == log.stat().st_size:
                return cut
            time.sleep(0.2)

    append(range(keys))
    counts = mr.read_text(log, follow=True).words().count()
    stream = counts.changes(every="100ms").submit(mr.View("bench", at=folder / "view"), state=folder / "stream")
    try:
        counts.upto(cut_at_end()).write_view(folder / "view")
        append(range(0, keys, REPEATED_SPACING))
        cut_at_end()
        parent.send("ready")
        for first in itertools.count(0, NEW_KEYS):
            if parent.poll(0.1):
                break
            append(range(first, first + NEW_KEYS), "new-")
    finally:
        stream.stop()


@contextlib.contextmanager
def running_view(folder: Path, keys: int) -> Iterator[Path]:
    here, there = multiprocessing.Pipe()
    stream = multiprocessing.get_context("spawn").Process(target=run_stream, args=(folder, keys, there))
    stream.start()
    there.close()  # so that recv() fails if the stream does
    with here:
        here.recv()
        try:
            yield folder / "view"
        finally:
            here.send("stop")
            stream.join()


def rate_in_python(path: Path, keys: int, numbers: list[int]) -> float:
    asked = list(map(key_of, numbers))
    view = mr.serve(path)
    start_s = time.perf_counter()
    counts = list(map(view.get, asked))
    seconds = time.perf_counter() - start_s
    if counts != [count_of(number, keys) for number in numbers]:
        raise SystemExit("wrong answers in Python")
    return len(numbers) / seconds


def rate_over_http(service: RunningService, keys: int, numbers: list[int]) -> float:
    headers = f"Host: localhost\r\nAuthorization: Bearer {service.token}\r\n\r\n"
    requests = [f"GET /api/v1/views/bench?key={key_of(number)} HTTP/1.1\r\n{headers}".encode() for number in numbers]
    _exchange(service.port, requests[:1])  # The first request opens the view.
    start_s = time.perf_counter()
    bodies = _exchange(service.port, requests)
    seconds = time.perf_counter() - start_s
    for number, body in zip(numbers, bodies, strict=True):
        count = count_of(number, keys)
        if json.loads(body).get("rows") != ([{"key": key_of(number), "value": count}] if count else []):
            raise SystemExit(f"a wrong answer for {key_of(number)}: {body!r}")
    return len(numbers) / seconds


def _exchange(port: int, requests: list[bytes]) -> list[bytes]:
    """Returns the body of each answer. It uses bare sockets, because http.client would be slower than the service."""
    bodies = [b""] * len(requests)
    waiting = enumerate(requests)
    busy: dict[socket.socket, tuple[int, bytes]] = {}  # the index of its request, and what it has received

    def send_next(connection: socket.socket) -> None:
        for index, request in itertools.islice(waiting, 1):
            connection.sendall(request)
            busy[connection] = (index, b"")

    with contextlib.ExitStack() as opened:
        for _ in range(CONNECTIONS):
            send_next(opened.enter_context(socket.create_connection(("127.0.0.1", port))))
        while busy:
            for connection in select.select(list(busy), [], [])[0]:
                index, received = busy.pop(connection)
                if not (piece := connection.recv(1 << 16)):
                    raise SystemExit("the service has closed a connection")
                head, separator, body = (received + piece).partition(b"\r\n\r\n")
                if separator and len(body) == int(head.partition(b"content-length: ")[2].partition(b"\r")[0]):
                    bodies[index] = body
                    send_next(connection)
                else:
                    busy[connection] = (index, received + piece)
    return bodies


def main() -> None:
    parser = option_parser(__doc__)
    parser.add_argument("--keys", type=positive, default=10_000_000)
    parser.add_argument("--lookups", type=positive, default=500_000, help="in Python, in each round")
    parser.add_argument("--requests", type=positive, default=10_000, help="over HTTP, in each round")
    options = parser.parse_args()
    rng = random.Random(1)
    numbers = range(options.keys * 10 // 9)
    with (
        benchmark(options) as (scratch, report),
        running_view(scratch, options.keys) as view,
        contextlib.closing(RunningService(scratch, "--views", view)) as service,
    ):
        runs = [
            {
                "python_per_s": rate_in_python(view, options.keys, rng.choices(numbers, k=options.lookups)),
                "http_per_s": rate_over_http(service, options.keys, rng.choices(numbers, k=options.requests)),
            }
            for _ in range(options.rounds)
        ]
        report.add("lookups", runs)


if __name__ == "__main__":
    main()
