#!/usr/bin/env python3
"""Times a job with three coordinators that use Raft and with four that use PBFT, beside one coordinator.

Each task keeps a processor busy for 50 ms. Two workers and all coordinators share this machine, and each run has a new
cluster. ``freeze`` and ``failover`` are the longest time in which no task starts, after the leader has been frozen or
killed during a shorter job.

Run: benchmarks/cluster/bench_replicas.py --tasks 400
"""

from __future__ import annotations

import itertools
import signal
import subprocess
import tempfile
import time
from functools import partial
from pathlib import Path

from local_cluster import local_cluster

from benchmarks.timing import MRCORE, Run, benchmark, in_turns, option_parser, positive, timed
from tests.distributed.process_cluster import REPLICAS, ProcessCluster

JOB = """\
import time
import mrcore as mr

def work(line):
    with open({starts!r}, "a") as starts:
        starts.write(f"{{time.time()}}\\n")
    end_s = time.process_time() + 0.05
    while time.process_time() < end_s:
        pass
    return ["tasks"]

def job(paths):
    return mr.read_text(paths).flat_map(work).count()
"""
TASK_BYTES = 1024
FAILOVER_TASKS = 60
TASKS_BEFORE_FAULT = 20
FAULTS = {"freeze": signal.SIGSTOP, "failover": signal.SIGKILL}


class Job:
    """The files of a job with so many tasks."""

    def __init__(self, folder: Path, tasks: int, cluster: ProcessCluster) -> None:
        folder.mkdir()
        self._tasks = tasks
        self._starts = folder / "starts"
        self._starts.touch()
        (folder / "job.py").write_text(JOB.format(starts=str(self._starts)))
        (folder / "lines").write_bytes((b"x" * (TASK_BYTES - 1) + b"\n") * tasks)
        words = ["run", f"{folder}/job.py:job", folder / "lines", "--split", str(TASK_BYTES), "-o", "out/", "--quiet"]
        self.command = [*MRCORE, *words, *cluster.job_options]

    def start_times_s(self) -> list[float]:
        return sorted(map(float, self._starts.read_text().split()))

    def check(self, folder: Path) -> str | None:
        counts = "".join(part.read_text() for part in folder.glob("out/part-*"))
        return None if counts == f"tasks\t{self._tasks}\n" else f"it has counted {counts!r}"


def time_job(log: str | None, tasks: int, scratch: Path) -> Run:
    """Returns the time of the job, and with a log also its pause after each fault."""
    with tempfile.TemporaryDirectory(dir=scratch) as name, local_cluster(scratch, log) as cluster:
        job = Job(Path(name, "timed"), tasks, cluster)
        run = {"seconds": timed(job.command, scratch, job.check)["seconds"]}
    if log is not None:
        for fault, fault_signal in FAULTS.items():
            with tempfile.TemporaryDirectory(dir=scratch) as name, local_cluster(scratch, log) as cluster:
                run[fault] = _longest_pause_s(Path(name, fault), cluster, fault_signal)
    return run


def _longest_pause_s(folder: Path, cluster: ProcessCluster, fault_signal: signal.Signals) -> float:
    job = Job(folder, FAILOVER_TASKS, cluster)
    with subprocess.Popen(job.command, cwd=folder, stdin=subprocess.DEVNULL) as driver:
        while len(job.start_times_s()) < TASKS_BEFORE_FAULT and driver.poll() is None:
            time.sleep(0.01)
        leader = cluster.processes[cluster.leader()]
        leader.send_signal(fault_signal)
        fault_s = time.time()
    leader.send_signal(signal.SIGCONT)
    if fault := job.check(folder):
        raise SystemExit(f"the job has not survived its leader: {fault}")
    times_s = [fault_s, *[start_s for start_s in job.start_times_s() if start_s > fault_s]]
    return max(later_s - earlier_s for earlier_s, later_s in itertools.pairwise(times_s))


def main() -> None:
    parser = option_parser(__doc__)
    parser.add_argument("--tasks", type=positive, default=400)
    options = parser.parse_args()
    with benchmark(options) as (scratch, report):
        logs = {"raft": "raft", "one coordinator": None, "pbft": "pbft"}
        programs = {name: partial(time_job, log, options.tasks, scratch) for name, log in logs.items()}
        runs = in_turns(programs, options.rounds)
        pauses = {
            fault: [
                {"raft_s": raft.pop(fault), "pbft_s": pbft.pop(fault)}
                for raft, pbft in zip(runs["raft"], runs["pbft"], strict=True)
            ]
            for fault in FAULTS
        }
        for log in REPLICAS:
            report.add(log, runs[log], "one coordinator", runs["one coordinator"])
        for fault in FAULTS:
            report.add(fault, pauses[fault])


if __name__ == "__main__":
    main()
