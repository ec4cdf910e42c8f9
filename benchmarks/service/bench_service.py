#!/usr/bin/env python3
"""Measures a real ``mrcore serve``, which this process asks over HTTP.

``submissions``: how many jobs it accepts durably in a second, from one client and from eight.
``dashboard``: the times of the dashboard's requests about a job of a million tasks. That job has not run, because it
would take hours: mrcore's own writer of records makes its record.

Run: benchmarks/service/bench_service.py --jobs 1000 --tasks 1000000
"""

from __future__ import annotations

import contextlib
import json
import math
import os
import random
import statistics
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from mrcore.service.job_order import JobOrder
from mrcore.service.messages import Submission
from mrcore.service.times import time_text
from mrcore.storage.job_history.history_files import new_id
from mrcore.storage.job_history.history_served import ServedRecord

sys.path.append(str(Path(__file__).resolve().parents[2]))

from benchmarks.timing import Run, benchmark, option_parser, positive
from tests.service.running_service import RunningService

JOB = json.dumps({"verb": "wordcount", "inputs": ["text"]})
CLIENTS = {"one_client_per_s": 1, "eight_clients_per_s": 8}
WORKERS = 64


@contextlib.contextmanager
def started(folder: Path, *options: str) -> Iterator[RunningService]:
    folder.mkdir()
    os.environ["XDG_STATE_HOME"] = f"{folder}/state"  # so that the service finds the records that this process writes
    with contextlib.closing(RunningService(folder, "--rate", "1e6", *options)) as service:
        yield service


def time_requests(service: RunningService, method: str, paths: list[str], body: str | None = None) -> list[float]:
    """Returns the seconds of each request, on one connection."""
    headers = {"Authorization": f"Bearer {service.token}", "Content-Type": "application/json"}
    times_s = []
    with service.connect() as connection:
        for path in paths:
            start_s = time.perf_counter()
            connection.request(method, f"/api/v1/{path}", body, headers | {"Idempotency-Key": os.urandom(8).hex()})
            with connection.getresponse() as response:
                answer = response.read()
            times_s.append(time.perf_counter() - start_s)
            if response.status >= 300:
                raise SystemExit(f"{method} {path} has failed with {response.status}: {answer!r}")
    return times_s


def submissions(folder: Path, jobs: int, rounds: int) -> list[Run]:
    runs: list[Run] = [{} for _ in range(rounds)]
    submitted = 0
    with started(folder, "--running", "1") as service:
        service.hold("first")  # It takes the only place, so that all others stay queued.
        for run in runs:
            for name, clients in CLIENTS.items():
                paths = ["jobs"] * math.ceil(jobs / clients)
                start_s = time.perf_counter()
                with ThreadPoolExecutor(clients) as pool:
                    sent = [pool.submit(time_requests, service, "POST", paths, JOB) for _ in range(clients)]
                count = sum(len(client.result()) for client in sent)
                run[name] = count / (time.perf_counter() - start_s)
                submitted += count
        if (queued := service.get("jobs?state=queued")["total"]) != submitted:
            raise SystemExit(f"{queued:,} jobs are queued, not {submitted:,}")
    return runs


def new_record() -> ServedRecord:
    submission = Submission("wordcount", ["/data/in"], "/data/out", name="large")
    order = JobOrder(new_id(), "user", time_text(), submission, ["wordcount"], ("/data",), 0)
    record = ServedRecord.claim(order.id, order.about())
    assert record is not None
    return record


def write_tasks(record: ServedRecord, tasks: int) -> None:
    rng = random.Random(1)
    record.log_event("phase", at=1 << 56, name="map", step="p0", stage=0, tasks=tasks)
    for task in range(tasks + WORKERS):
        if task >= WORKERS:
            record.log_event(
                "end",
                at=1 << 56,
                attempt=f"p0.0.{task - WORKERS}.0",
                worker=f"w{task % WORKERS}",
                outcome="committed" if task % 5000 else "failed",
                bytes_in=rng.randrange(1 << 26),
                bytes_out=8120,
                records_in=900_000,
                records_out=31_100,
                memory=1 << 25,
                spills=0,
                log=[0, 0],
            )
        if task < tasks:
            record.log_event(
                "start", at=1 << 56, attempt=f"p0.0.{task}.0", worker=f"w{task % WORKERS}", speculative=False
            )


def dashboard(folder: Path, tasks: int, requests: int) -> Run:
    with started(folder) as service:
        record = new_record()
        write_tasks(record, tasks)
        record.finish("succeeded")
        job = f"jobs/{record.id}"
        start_s = time.perf_counter()
        while (stages := service.get(f"{job}/stages"))["read"] < 1:
            pass
        first_load_s = time.perf_counter() - start_s
        if (total := service.get(f"{job}/tasks")["total"]) != tasks:
            raise SystemExit(f"the service has {total:,} tasks, not {tasks:,}")
        paths = [job + path for path in _dashboard_paths(tasks, stages["stages"][0]["end_s"], requests)]
        times_s = sorted(time_requests(service, "GET", paths))
    p99_s = times_s[math.ceil(0.99 * len(times_s)) - 1]
    return {"first_load_s": first_load_s, "median_s": statistics.median(times_s), "p99_s": p99_s}


def _dashboard_paths(tasks: int, end_s: float, requests: int) -> Iterator[str]:
    """Yields so many requests of each kind that the page of a job makes."""
    rng = random.Random(2)
    for _ in range(requests):
        from_s = rng.uniform(0, end_s)
        yield f"/timeline?columns=600&from_s={from_s}&to_s={from_s + end_s / 10 ** rng.uniform(0, 4)}"
        yield f"/tasks?cursor={0xFFFF_FFFF - rng.randrange(tasks):x}"
        yield from ("", "/stages", "/workers", "/errors", "/timeline?columns=600")
        yield from ("/tasks?sort=-seconds&limit=20", "/attempts?state=failed")


def main() -> None:
    parser = option_parser(__doc__, ["submissions", "dashboard"])
    parser.add_argument("--jobs", type=positive, default=1000, help="in each round, for each number of clients")
    parser.add_argument("--tasks", type=positive, default=1_000_000)
    parser.add_argument("--requests", type=positive, default=200, help="of each kind")
    options = parser.parse_args()
    with benchmark(options) as (scratch, report):
        for case in options.cases:
            if case == "submissions":
                report.add(case, submissions(scratch / case, options.jobs, options.rounds))
            else:
                report.add(case, [dashboard(scratch / case, options.tasks, options.requests)])


if __name__ == "__main__":
    main()
