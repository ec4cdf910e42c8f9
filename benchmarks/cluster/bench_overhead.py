#!/usr/bin/env python3
"""Compares the overhead of a cluster with that in another release. Each run has a new cluster with two workers.

idle    the processor time that coordinators and workers use without a job
tasks   the time of a job of almost empty tasks

Run: benchmarks/cluster/bench_overhead.py --before OLD/bin/python --log raft
"""

from __future__ import annotations

import sys
import time
from functools import partial
from pathlib import Path

from local_cluster import local_cluster

from benchmarks.timing import Run, SameOutput, absolute, benchmark, in_turns, option_parser, positive, timed
from tests.distributed.process_cluster import REPLICAS, ProcessCluster

CASES = ("idle", "tasks")
SETTLE_S = 5


def processor_time_s(cluster: ProcessCluster) -> float:
    """Returns the processor time that the cluster's processes have used, including threads that have ended."""
    # This is how clock_getcpuclockid(3) derives the clock of a process. It is exact, unlike the ticks in /proc.
    return sum(time.clock_gettime(~process.pid << 3 | 2) for process in cluster.processes.values())


def idle(python: str, log: str | None, scratch: Path, idle_s: int) -> Run:
    with local_cluster(scratch, log, python=python) as cluster:
        time.sleep(SETTLE_S)
        before_s = processor_time_s(cluster)
        time.sleep(idle_s)
        return {"cpu_s": processor_time_s(cluster) - before_s}


def empty_tasks(python: str, log: str | None, scratch: Path, same_output: SameOutput) -> Run:
    with local_cluster(scratch, log, python=python) as cluster:
        words = ["top", "--split", "file", "1", scratch / "tasks", "--quiet", "-o", "out", *cluster.job_options]
        timed([*cluster.mrcore, *words], scratch, same_output)  # the workers start their processes
        return {"seconds": timed([*cluster.mrcore, *words], scratch, same_output)["seconds"]}


def main() -> None:
    parser = option_parser(__doc__, CASES)
    parser.add_argument("--before", type=absolute, required=True, metavar="PYTHON", help="with another release")
    parser.add_argument("--log", choices=list(REPLICAS), help="replicate the coordinator")
    parser.add_argument("--tasks", type=positive, default=2000)
    parser.add_argument("--idle", type=positive, default=20, metavar="SECONDS")
    options = parser.parse_args()
    pythons = {"mrcore": sys.executable, "before": str(options.before)}
    with benchmark(options) as (scratch, report):
        (scratch / "tasks").mkdir()
        for number in range(options.tasks):
            (scratch / "tasks" / f"{number:06}").write_text("a b\n")
        cases = {"idle": partial(idle, idle_s=options.idle), "tasks": partial(empty_tasks, same_output=SameOutput())}
        for case in options.cases:
            programs = {name: partial(cases[case], python, options.log, scratch) for name, python in pythons.items()}
            report.add_peers(case, in_turns(programs, options.rounds))


if __name__ == "__main__":
    main()
