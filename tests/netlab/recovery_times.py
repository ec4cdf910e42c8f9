"""Measures how long a cluster takes to go on after a failure, and prints a table for docs/benchmarks.md.

``PYTHONPATH=tests/netlab:tests/sharing python tests/netlab/recovery_times.py [TIMES]``, as root. The times are those of
the job's own record, so they do not have what it takes to read them.
"""

from __future__ import annotations

import datetime
import json
import os
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

from lab_cluster import Job, LabCluster, until
from network_lab import Lab

Event = dict[str, Any]
Measure = Callable[[LabCluster], float]


def events_of(cluster: LabCluster, job: Job) -> Iterator[Event]:
    """Waits for a job, and yields its events; ``at`` is their time by the clock on the wall."""
    cluster.check(job)
    folder = cluster.centre.disk / ".local/state/mrcore/jobs" / cluster.last["id"]
    began = datetime.datetime.strptime(cluster.last["about"]["started"], "%Y-%m-%dT%H:%M:%S.%f%z").timestamp()
    for line in (folder / "events.jsonl").read_text().splitlines():
        event: Event = json.loads(line)
        yield event | {"at": began + event["t"] / 1e9}


def task_of(event: Event) -> str:
    """The task of an attempt."""
    return str(event["attempt"]).rpartition(".")[0]


def next_start(cluster: LabCluster, job: Job, since: float, holder: str = "") -> float:
    """Seconds until a task began that had begun before; with a holder, one that this machine had."""
    before: set[str] = set()
    for event in events_of(cluster, job):
        if event["event"] != "start":
            continue
        if event["at"] > since and task_of(event) in before:
            return float(event["at"] - since)
        if event["at"] <= since and event["worker"].startswith(holder):
            before.add(task_of(event))
    raise AssertionError("nothing ran again")


def process_dies(cluster: LabCluster) -> float:
    job, machine = cluster.submit(), cluster.workers[0]
    time.sleep(0.05)  # a task has ended just now, and the next one has begun then
    pids = [str(pid) for pid, command in machine.room.processes().items() if "executors.worker" in command]
    since = time.time()
    machine.run("kill", "-9", *pids)
    return next_start(cluster, job, since, "w1")


def host_dies(cluster: LabCluster) -> float:
    job, machine = cluster.submit(), cluster.workers[0]
    since = time.time()
    machine.die()
    seconds = next_start(cluster, job, since, "w1")
    machine.boot()
    connections = cluster.connections(machine)
    cluster.start_worker(machine)
    until(lambda: cluster.connections(machine) > connections)
    return seconds


def coordinator_back(away_s: float) -> Measure:
    def measure(cluster: LabCluster) -> float:
        job = cluster.submit()
        cluster.kill_coordinator()
        time.sleep(away_s)
        lives = cluster.log(cluster.centre).count("listens at")
        cluster.start_coordinator()
        until(lambda: cluster.log(cluster.centre).count("listens at") > lives)
        since = time.time()
        starts = [event["at"] for event in events_of(cluster, job) if event["event"] == "start"]
        return float(min(at for at in starts if at > since) - since)

    return measure


def port_closes(*, is_refused: bool) -> Measure:
    def measure(cluster: LabCluster) -> float:
        job, machine = cluster.submit(), cluster.workers[0]
        if is_refused:
            machine.refuse("tcp dport 7462")
        else:
            cluster.lab.drop(None, machine, "tcp dport 7462")
        events = list(events_of(cluster, job))
        wanted = next(event["at"] for event in events if event["event"] == "phase" and event["name"] == "reduce")
        again = [event["at"] for event in events if event["event"] == "start" and event["at"] > wanted
                 and event["attempt"].startswith("p0.0.")]  # fmt: skip
        if is_refused:
            machine.accept()
        cluster.lab.heal()
        cluster.restart(machine)
        return float(again[0] - wanted)

    return measure


MEASURES: dict[str, Measure] = {
    "a process that runs a task dies: until the task runs again": process_dies,
    "a host dies: until its tasks run again": host_dies,
    "the coordinator is back after 1 s: until the next task begins": coordinator_back(1),
    "the coordinator is back after 8 s: until the next task begins": coordinator_back(8),
    "a worker's data port refuses connections: until its tasks run elsewhere": port_closes(is_refused=True),
    "a worker's data port does not answer: until its tasks run elsewhere": port_closes(is_refused=False),
}


def main(times: int) -> None:
    """Prints the table."""
    with Lab() as lab:
        cluster = LabCluster(lab)
        print(f"| what happens | seconds: median, least, most of {times} |\n|---|---|")
        for what, measure in MEASURES.items():
            found = []
            for _ in range(times):
                found.append(measure(cluster))
                cluster.settle()
            print(f"| {what} | {statistics.median(found):.2f}, {min(found):.2f}, {max(found):.2f} |", flush=True)
        print(f"\nload of this machine at the end: {os.getloadavg()[0]:.1f} on {os.cpu_count()} processors")


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 5)
