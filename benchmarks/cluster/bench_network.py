#!/usr/bin/env python3
"""Counts the bytes that jobs send over the network of three test hosts, against the bytes that their map tasks write.

    benchmarks/cluster/bench_network.py [--rows N] [--slots N] [-R N...]

It needs root, for the network lab of the tests. The bytes are those that the hosts' network cards have received, with
all headers and messages, but without the input: each host has its own copy, as it would read a shared one. The driver's
host gets only the output. Every output is compared with that of a local run.
"""

import argparse
import json
import random
import shutil
import sys
from pathlib import Path

TESTS = Path(__file__).resolve().parents[2] / "tests"
sys.path[:0] = [str(TESTS / "netlab")]

from lab_room import MRCORE  # noqa: E402
from network_lab import Lab, why_no_lab  # noqa: E402

PROGRAM = """\
import mrcore as mr

def by_id(paths):
    return mr.read_csv(paths).sort_by("id")

def pairs(paths):
    groups = mr.read_text(paths).map(lambda line: (line[:8], line)).group_by_key()
    return groups.map(lambda pair: (pair[0], min(pair[1])))
"""
JOBS = {
    "group-by": ("aggregate", "rows.csv", "--by", "id", "--agg", "sum:n"),
    "sort of rows": ("run", "job.py:by_id", "rows.csv"),
    "sort of lines": ("sort", "rows.csv"),
    "Python pairs": ("run", "job.py:pairs", "rows.csv"),
}


def start_cluster(lab: Lab, slots: int, rows: int) -> tuple:
    """Returns the driver's host and those of the workers, which all have the input under one path."""
    centre = lab.add("centre", 4096)
    workers = [lab.add(f"w{number}", 4096) for number in range(3)]
    generator = random.Random(1)
    lines = [f"{generator.getrandbits(64):016x},{generator.randrange(1000)}\n" for _ in range(rows)]
    (centre.disk / "rows.csv").write_text("id,n\n" + "".join(lines))
    (centre.disk / "job.py").write_text(PROGRAM)
    centre.run(*MRCORE, "token", "new")
    token = centre.run(*MRCORE, "token", "show", "--join")
    centre.start(*MRCORE, "coordinator", "--listen", centre.address, "--state", "state")
    for worker in workers:
        shutil.copy2(centre.disk / "rows.csv", worker.disk / "rows.csv")
        (worker.disk / "token").touch(0o600)
        (worker.disk / "token").write_bytes(token)
        options = ("--coordinator", centre.address, "--token-file", "token", "--dir", "work", "-j", str(slots))
        worker.start(*MRCORE, "worker", *options)
    centre.run(*MRCORE, "cluster", "wait", "--workers", "3", "--coordinator", centre.address)
    return centre, workers


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", type=int, default=4_000_000, help="of 21 bytes; over 64 MiB, no input is sent")
    parser.add_argument("--slots", type=int, default=4, help="of each worker")
    parser.add_argument("-R", dest="reducers", type=int, nargs="+", default=[1, 2, 5, 32])
    arguments = parser.parse_args()
    if why := why_no_lab():
        sys.exit(f"no network lab: {why}")
    print("job, -R: map output; received by workers, and its ratio; reported; received by the driver; output")
    with Lab() as lab:
        centre, workers = start_cluster(lab, arguments.slots, arguments.rows)
        for name, words in JOBS.items():
            for reducers in arguments.reducers:
                command = (*MRCORE, *words, "--reducers", str(reducers), "--overwrite", "--json", "-q")
                before = sum(worker.received() for worker in workers), centre.received()
                report = json.loads(
                    centre.run(*command, "-o", "out/", "--executor", "cluster", "--coordinator", centre.address)
                )
                between = sum(worker.received() for worker in workers) - before[0]
                to_driver = centre.received() - before[1]
                centre.run(*command, "-o", "local/")
                centre.run("diff", "-r", "--exclude=_identity", "out", "local")
                written = report["counters"]["map_bytes"]
                sizes = [
                    written,
                    between,
                    report["network"]["between_workers"],
                    to_driver,
                    report["counters"]["bytes_out"],
                ]
                shown = [f"{size / 1e6:.1f} MB" for size in sizes]
                print(f"{name}, {reducers}: {shown[0]}; {shown[1]}, {between / written:.2f}; {'; '.join(shown[2:])}")


if __name__ == "__main__":
    main()
