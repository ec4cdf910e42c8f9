#!/usr/bin/env python3
"""What tracing costs a job of 1,000 tasks: the processor time of all its processes, with a collector and without.

    benchmarks/service/bench_tracing.py [words|nothing|files ...] [--against OTHER_PYTHON] [--rounds 20]

``words`` counts words in tasks of 256 KiB; ``nothing`` has tasks of one byte, so all is overhead. Each
round runs the command as A B B A, and the figure is the mean of the rounds' differences with its standard error. With
``--against``, the job without a collector is also compared with that of another mrcore: that is what is always on.

Noise may hide that in whole jobs, so the *parts* of an export are measured first, in this process and without the
network. ``files`` has the time and the memory of ``mrcore trace`` for a record of ``--record-tasks``.
"""

from __future__ import annotations

import argparse
import contextlib
import ctypes
import http.server
import os
import random
import resource
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from mrcore.storage.job_history.history import JobRecord, encode_line
from mrcore.telemetry.otlp_json import JsonRequests
from mrcore.telemetry.spans import SpanTree, origin_of

PR_SET_CHILD_SUBREAPER = 36
LOAD = (
    "import time, mrcore.runtime.driver, mrcore.executors.local.executor, mrcore.runtime.progress.history_writer\n"
    "began = time.process_time()\n"
    "import mrcore.runtime.trace.export, mrcore.telemetry.otlp_json\n"
    "print(time.process_time() - began)"
)


class Collector(http.server.BaseHTTPRequestHandler):
    """Counts the spans that come."""

    spans = 0

    def do_POST(self) -> None:
        Collector.spans += self.rfile.read(int(self.headers["content-length"])).count(b'"spanId"')
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")


def usage_of(words: list[str], variables: dict[str, str]) -> float:
    """Runs a command; returns the processor seconds of it and of all that it has started."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run(words, env=os.environ | variables, stdout=subprocess.DEVNULL, check=True)
    with contextlib.suppress(ChildProcessError):
        while True:  # workers that end behind their driver
            os.wait()
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def compare(name: str, base: Callable[[], float], other: Callable[[], float], rounds: int) -> float:
    """Prints how much more processor time ``other`` takes; returns that of ``base``."""
    base(), other()
    bases, more = [], []
    for _ in range(rounds):
        a, b, c, d = base(), other(), other(), base()
        bases += [a, d]
        more.append((b + c - a - d) / 2)
    usual, mean = statistics.median(bases), statistics.mean(more)
    error = statistics.stdev(more) / rounds**0.5 if rounds > 1 else float("nan")
    print(f"{name}: {usual:.3f} s {mean * 1000:+.1f} ms, {100 * mean / usual:+.2f} +- {100 * error / usual:.2f} %")
    return usual


def jobs(name: str, folder: Path, arguments: argparse.Namespace, parts_s: float) -> None:
    """Compares whole jobs. ``parts_s`` is what :func:`parts` has found."""
    chance, size = random.Random(1), arguments.task_bytes if name == "words" else 1
    words = [f"{chance.getrandbits(32):x}" for _ in range(20_000)]
    piece = " ".join(chance.choices(words, [1 / rank for rank in range(1, 20_001)], k=size // 5 + 1))[: size - 1]
    (folder / name).mkdir()
    for number in range(arguments.tasks):
        (folder / name / str(number)).write_text(f"{piece}\n")
    job = ["-P", "-m", "mrcore", "wordcount", "-j2", "--split", "file", str(folder / name)]

    def off() -> float:
        return usage_of([sys.executable, *job], {})

    with http.server.HTTPServer(("127.0.0.1", 0), Collector) as server:
        threading.Thread(target=server.serve_forever, args=(0.1,), daemon=True).start()
        on = {"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://127.0.0.1:{server.server_address[1]}"}
        Collector.spans = 0
        usual = compare(f"{name}, sent", off, lambda: usage_of([sys.executable, *job], on), arguments.rounds)
        server.shutdown()
    spans = Collector.spans // (2 * arguments.rounds + 1)
    print(f"{name}: {spans:,} spans of each job have come; the parts are {100 * parts_s / usual:.2f} % of a job")
    if arguments.against:
        compare(f"{name}, always on", lambda: usage_of([arguments.against, *job], {}), off, arguments.rounds)


def events(tasks: int) -> Iterator[tuple[int, str, dict[str, object]]]:
    """Yields the events of a job."""
    yield 0, "phase", {"name": "map", "step": "p0", "stage": 0, "tasks": tasks}
    for task in range(tasks):
        name, t_ns = {"attempt": f"p0.0.{task}.0", "worker": f"w{task % 2}", "at": 1 << 57}, task * 10**6
        numbers = {"bytes_in": 1 << 20, "bytes_out": 90_000 + task, "records_in": 150_000, "records_out": 9000 + task}
        yield t_ns, "start", name | {"speculative": False}
        yield t_ns + 900_000 + task % 997, "end", name | numbers | {"outcome": "committed", "spans": [["run", 9, 800]]}


def parts(tasks: int, rounds: int) -> float:
    """Prints the least time that the export takes to load, and for each task; returns the seconds for all."""
    loads = [float(subprocess.check_output([sys.executable, "-P", "-c", LOAD])) for _ in range(min(rounds, 5))]
    known, times = list(events(tasks)), []
    for _ in range(rounds):
        began, chosen, origin = time.process_time(), [], origin_of("job", {})
        tree = SpanTree("job", origin, chosen.append)
        for event in known:
            tree.timeline.take(*event)
        JsonRequests(origin).encode([span for task in chosen for span in tree.task_spans(task)])
        times.append(time.process_time() - began)
    print(f"parts: {min(loads) * 1000:.1f} ms to load, and {min(times) / tasks * 1e6:.1f} us for each task")
    return min(loads) + min(times)


def files(folder: Path, tasks: int) -> None:
    """Prints what ``mrcore trace`` takes for a large record."""
    record = JobRecord.begin({})
    assert record is not None
    record.end("succeeded")
    with open(os.path.join(record.folder, b"events.jsonl"), "wb") as file:
        file.writelines(encode_line({"t": t_ns, "event": name, **fields}) for t_ns, name, fields in events(tasks))
    for form in ("chrome", "perfetto", "otlp"):
        words = [sys.executable, "-P", "-m", "mrcore", "trace", record.id, "--format", form, "-o", str(folder / form)]
        _, status, used = os.wait4(os.posix_spawn(sys.executable, words, os.environ), 0)
        assert status == 0
        size, seconds = (folder / form).stat().st_size / 1e6, used.ru_utime + used.ru_stime
        print(f"files, {form} of {tasks:,} tasks: {seconds:.1f} s, {used.ru_maxrss >> 10} MiB, a file of {size:.0f} MB")
        (folder / form).unlink()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", choices=["words", "nothing", "files", []], default=[])
    parser.add_argument("--against", metavar="OTHER_PYTHON")
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--tasks", type=int, default=1000)
    parser.add_argument("--task-bytes", type=int, default=256 << 10)
    parser.add_argument("--record-tasks", type=int, default=1_000_000)
    arguments = parser.parse_args()
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    for name in [name for name in os.environ if name.startswith("OTEL_")]:
        del os.environ[name]
    with tempfile.TemporaryDirectory() as folder:
        os.environ["XDG_STATE_HOME"] = folder
        parts_s = parts(arguments.tasks, arguments.rounds)
        for name in arguments.names or ["nothing", "words"]:
            if name == "files":
                files(Path(folder), arguments.record_tasks)
            else:
                jobs(name, Path(folder), arguments, parts_s)


if __name__ == "__main__":
    main()
