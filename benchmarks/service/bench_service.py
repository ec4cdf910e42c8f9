#!/usr/bin/env python3
"""What the job service costs: submissions, a full queue, a job of a million tasks, and a long history.

    python benchmarks/service/bench_service.py submissions queue dashboard history [--small]

Each figure is of a real ``mrcore serve``, asked over HTTP from this process. The job of a million tasks and the jobs of
the long history did not run: mrcore's own writer of records makes theirs, because running them would take hours.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import random
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from mrcore.service.job_order import JobOrder
from mrcore.service.messages import Submission
from mrcore.service.times import time_text
from mrcore.storage.job_history.history_files import new_id
from mrcore.storage.job_history.history_served import ServedRecord
from tests.service.running_service import RunningService, wait_for

NOTHING = b"import mrcore as mr\n\n\nclass Nothing(mr.MapReduce):\n    def map(self, record, ctx):\n        return ()\n"
JOB = json.dumps({"verb": "wordcount", "inputs": ["text"]})
WORKERS = 64


@contextlib.contextmanager
def started(*options: str) -> Iterator[RunningService]:
    with tempfile.TemporaryDirectory() as folder:
        os.environ["XDG_STATE_HOME"] = f"{folder}/state"
        with contextlib.closing(RunningService(Path(folder), "--rate", "1e6", *options)) as service:
            yield service


def timed(service: RunningService, method: str, paths: list[str], body: str | None = None) -> list[float]:
    """Returns the seconds of each request, on one connection."""
    headers, times = {"Authorization": f"Bearer {service.token}", "Content-Type": "application/json"}, []
    with service.connect() as connection:
        for path in paths:
            start = time.perf_counter()
            connection.request(method, f"/api/v1/{path}", body, headers | {"Idempotency-Key": os.urandom(8).hex()})
            with connection.getresponse() as response:
                assert response.status < 300, response.read()
                response.read()
            times.append(time.perf_counter() - start)
    return times


def fill(service: RunningService, jobs: int, callers: int) -> float:
    """Submits jobs; returns how many were acknowledged a second."""
    work = service, "POST", ["jobs"] * (jobs // callers), JOB
    threads, start = [threading.Thread(target=timed, args=work) for _ in range(callers)], time.perf_counter()
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return jobs / (time.perf_counter() - start)


def spread(times: list[float]) -> str:
    ordered = sorted(times)
    median, last = statistics.median(ordered), ordered[int(0.99 * (len(ordered) - 1))]
    return f"median {1e3 * median:.1f} ms, p99 {1e3 * last:.1f} ms, of {len(times):,}"


def of_process(pid: int, name: str) -> float:
    """Returns a figure of /proc/PID/status in MiB."""
    line = next(one for one in Path(f"/proc/{pid}/status").read_text().splitlines() if one.startswith(f"{name}:"))
    return int(line.split()[1]) / 1024


def submissions(scale: float) -> None:
    jobs = max(8, int(2000 * scale))
    with started("--running", "1") as service:
        service.hold("first")
        for callers in (1, 8):
            rates = [fill(service, jobs // 2, callers) for _ in range(3)]
            print(f"durable submissions, {callers} callers: median {statistics.median(rates):,.0f} a second, of 3")
        assert service.get("jobs?state=queued")["total"] == 3 * (jobs // 2 + jobs // 2 // 8 * 8)


def queue(scale: float) -> None:
    """A job of empty tasks at a service with an empty queue, and at one with a full queue, in turns."""
    tasks, waiting, ratios = max(4, int(1000 * scale)), max(8, int(10_000 * scale)), []
    options = "--running", "2", "--queued", "20000", "--memory", "8GiB"
    with started(*options) as empty, started(*options) as full:
        for service in (empty, full):
            (service.data / "in").mkdir()
            for number in range(tasks):
                (service.data / "in" / str(number)).write_text("a\n")
            service.hold("first", resources={"memory": "1GiB", "workers": 1})
        # Those that wait want more memory than is free. Each turn has a new token, so it comes before them.
        timed(full, "POST", ["jobs"] * waiting, JOB[:-1] + ', "resources": {"memory": "8GiB"}}')
        for pair in range(5 if scale == 1 else 1):
            order = (empty, full) if pair % 2 else (full, empty)
            seconds = {service: _seconds_of_job(service, f"pair-{pair}") for service in order}
            ratios.append(seconds[full] / seconds[empty])
            print(f"  {seconds[empty]:.3f} s, and {seconds[full]:.3f} s")
        assert full.get("jobs?state=queued")["total"] == waiting
    print(f"{tasks:,} empty tasks with {waiting:,} jobs queued: median {statistics.median(ratios):.3f} times as long")


def _seconds_of_job(service: RunningService, name: str) -> float:
    token, bundle = service.new_token(name, "submitter"), service.ask("POST", "blobs", NOTHING).json["blob"]
    job = {"verb": "run", "file": "nothing.py", "bundle": bundle, "inputs": ["in"], "options": {"split": "file"}}
    start = time.perf_counter()
    with service.listen(f"jobs={service.submit(token, **job)}") as events:
        state = next(one["state"] for _, _, one in events if one.get("ended"))
    assert state == "succeeded"
    return time.perf_counter() - start


def new_record(name: str) -> ServedRecord:
    submission = Submission("wordcount", [f"/data/{name}/in"], f"/data/{name}/out", name=name)
    order = JobOrder(new_id(), f"user{random.randrange(20)}", time_text(), submission, ["wordcount"], ("/data",), 0)
    record = ServedRecord.claim(order.id, order.about())
    assert record is not None
    return record


def write_tasks(record: ServedRecord, tasks: int) -> None:
    rng = random.Random(1)
    record.say("phase", at=1 << 56, name="map", step="p0", stage=0, tasks=tasks)
    for task in range(tasks + WORKERS):
        if task >= WORKERS:
            record.say(
                "end", at=1 << 56, attempt=f"p0.0.{task - WORKERS}.0", worker=f"w{task % WORKERS}",
                outcome="committed" if task % 5000 else "failed", bytes_in=rng.randrange(1 << 26), bytes_out=8120,
                records_in=900_000, records_out=31_100, memory=1 << 25, spills=0, log=[0, 0],
            )  # fmt: skip
        if task < tasks:
            record.say("start", at=1 << 56, attempt=f"p0.0.{task}.0", worker=f"w{task % WORKERS}", speculative=False)


def dashboard(scale: float) -> None:
    tasks, rng = max(5000, int(1_000_000 * scale)), random.Random(2)
    with started() as service:
        write_tasks(record := new_record("large"), tasks)
        record.finish("succeeded")
        path, start = f"jobs/{record.id}", time.perf_counter()
        while (stages := service.get(f"{path}/stages"))["read"] < 1:
            pass
        print(f"the first look at {tasks:,} tasks: {time.perf_counter() - start:.1f} s until all are read")
        assert service.get(f"{path}/tasks")["total"] == tasks
        end, rounds, times = stages["stages"][0]["end_s"], max(3, int(200 * scale)), []

        def window() -> str:
            first = rng.uniform(0, end)
            return f"/timeline?columns=600&from_s={first}&to_s={first + end / 10 ** rng.uniform(0, 4)}"

        for name, ask in {
            "job": lambda: "", "stages": lambda: "/stages", "whole time line": lambda: "/timeline?columns=600",
            "a window": window, "slowest": lambda: "/tasks?sort=-seconds&limit=20", "workers": lambda: "/workers",
            "failed": lambda: "/attempts?state=failed", "errors": lambda: "/errors",
            "a page": lambda: f"/tasks?cursor={0xFFFF_FFFF - rng.randrange(tasks):x}",
        }.items():  # fmt: skip
            times += (some := timed(service, "GET", [path + ask() for _ in range(rounds)]))
            print(f"  {name}: {spread(some)}")
        private, peak = [of_process(service.process.pid, name) for name in ("RssAnon", "VmHWM")]
        print(f"the API on {tasks:,} tasks: {spread(times)}; {private:.0f} MiB private, {peak:.0f} resident at most")


def history(scale: float) -> None:
    jobs, rounds = max(50, int(100_000 * scale)), max(3, int(100 * scale))
    with started() as service:
        service.stop()
        ids = []
        for number in range(jobs):
            (record := new_record(f"job-{number}")).finish("failed" if number % 50 == 0 else "succeeded")
            ids.append(record.id)
        start = time.perf_counter()
        service.start()
        wait_for(lambda: service.ask("GET", "/readyz").status == 200)
        print(f"the index of {jobs:,} records is made in {time.perf_counter() - start:.1f} s")
        service.stop()
        start = time.perf_counter()
        service.start()
        wait_for(lambda: service.ask("GET", "/readyz").status == 200)
        print(f"with it, the service is ready in {time.perf_counter() - start:.1f} s")
        assert service.get("jobs")["total"] == jobs
        for name, ask in {
            "any page": lambda: f"cursor={random.choice(ids)}", "by state": lambda: "state=failed",
            "by owner": lambda: "owner=user7", "a search": lambda: f"search=job-{random.randrange(jobs)}/",
        }.items():  # fmt: skip
            print(f"  {name}: {spread(timed(service, 'GET', [f'jobs?{ask()}' for _ in range(rounds)]))}")


FIGURES = {one.__name__: one for one in (submissions, queue, dashboard, history)}

if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("figures", nargs="+", choices=FIGURES)
    parser.add_argument("--small", action="store_true", help="only to see that it runs")
    arguments = parser.parse_args()
    for figure in arguments.figures:
        FIGURES[figure](0.001 if arguments.small else 1)
