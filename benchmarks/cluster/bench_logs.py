#!/usr/bin/env python3
"""Compares the time of a job whose coordinator is alone with that of a job whose coordinators share a log.

    benchmarks/cluster/bench_logs.py [--log raft|pbft] [--tasks N] [--pairs N]

Each task keeps a processor busy for 50 ms. Two workers and all coordinators share the processors of this machine. Let
nothing else run meanwhile.
"""

from __future__ import annotations

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from bench_jobs import MRCORE, cluster

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))
from tests.distributed.raft.small_group import free_addresses

JOB = """
import time
import mrcore as mr
def work(line):
    end = time.process_time() + 0.05
    while time.process_time() < end:
        pass
    return [line[:1]]
def job(paths):
    return mr.read_text(paths).flat_map(work).count()
"""


SIZES = {"raft": 3, "pbft": 4}


def job_s(tasks: int, peers: tuple[str, ...], log: str) -> float:
    """Returns the seconds of a job."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "job.py").write_text(JOB)
        (folder / "lines").write_bytes(b"".join(b"%-1023d\n" % number for number in range(tasks)))
        with cluster(folder, [("--host", "a"), ("--host", "b")], peers=peers, shared=log) as where:
            command = ("run", f"{folder}/job.py:job", f"{folder}/lines", "--split", "1K", "-o", f"{folder}/out")
            begun = time.monotonic()
            subprocess.run([*MRCORE, *command, *where, "--quiet"], check=True, stdin=subprocess.DEVNULL)
            return time.monotonic() - begun


def main() -> None:
    """Measures pairs, each in the other order than the one before."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--log", choices=tuple(SIZES), default="raft")
    parser.add_argument("--tasks", type=int, default=2000)
    parser.add_argument("--pairs", type=int, default=3)
    arguments = parser.parse_args()
    ratios, size = [], SIZES[arguments.log]
    for pair in range(arguments.pairs):
        times = {}
        for count in (1, size) if pair % 2 else (size, 1):
            peers = tuple(map(str, free_addresses(size))) if count > 1 else ()
            times[count] = job_s(arguments.tasks, peers, arguments.log)
        ratios.append(times[size] / times[1])
        print(f"{times[size]:.1f} s with {size} coordinators, {times[1]:.1f} s with one: {ratios[-1]:.3f}", flush=True)
    print(f"{statistics.median(ratios):.3f} times, median of {len(ratios)}")


if __name__ == "__main__":
    main()
