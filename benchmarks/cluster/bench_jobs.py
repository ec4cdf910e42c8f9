#!/usr/bin/env python3
"""Times jobs on a cluster of two workers with one slot each, on this machine, beside the same jobs with ``-j 2``.

``words`` counts the words of a text, ``distinct`` those of a file in which nearly each is another one, and ``tasks``
runs tasks of four bytes. The cluster is up, and has run the job once. All outputs must have the same bytes.

The driver fetches the output over the network, because the workers run in a mount namespace that hides its folder. That
needs root, or user namespaces.

Run: benchmarks/cluster/bench_jobs.py --text corpora/zipf-1g.txt --tokens corpora/distinct-512m.txt
"""

from __future__ import annotations

import os
import sys
from functools import partial
from pathlib import Path

from local_cluster import local_cluster

from benchmarks.timing import MRCORE, Run, SameOutput, absolute, benchmark, in_turns, option_parser, positive, timed
from tests.distributed.process_cluster import ProcessCluster

CASES = ("words", "distinct", "tasks")
WATCHED_DRIVER = (sys.executable, "-P", Path(__file__).resolve().with_name("watched_driver.py"), "ways")


def hiding(folder: Path) -> tuple[str, ...]:
    """Returns a command that runs another one, to which a folder looks empty."""
    as_root = ("--map-root-user",) if os.geteuid() else ()
    return ("unshare", "--mount", *as_root, "sh", "-ec", 'mount -n -t tmpfs hidden "$0"; exec "$@"', str(folder))


def time_job(job: list[str], source: Path, cluster: ProcessCluster, drivers: Path, rounds: int) -> dict[str, list[Run]]:
    same_output = SameOutput()
    words = [*job, source, "--quiet", "-o", "out"]

    def check_pulled(folder: Path) -> str | None:
        ways = set((folder / "ways").read_text().split())
        return same_output(folder) if ways == {"pulled"} else f"its outputs were not all pulled, but {ways}"

    def run(*options: str | Path) -> Run:
        # The processor time is left out, because it lacks that of the cluster.
        return {"seconds": timed([*MRCORE, *words, *options], drivers, same_output, inputs=[source])["seconds"]}

    timed([*WATCHED_DRIVER, *words, *cluster.job_options], drivers, check_pulled)
    return in_turns({"mrcore": partial(run, *cluster.job_options), "local workers": partial(run, "-j", "2")}, rounds)


def main() -> None:
    parser = option_parser(__doc__, CASES)
    parser.add_argument("--text", type=absolute, required=True, metavar="FILE", help="of words")
    parser.add_argument("--tokens", type=absolute, required=True, metavar="FILE", help="of distinct")
    parser.add_argument("--tasks", type=positive, default=2000)
    options = parser.parse_args()
    with benchmark(options) as (scratch, report):
        drivers = scratch / "drivers"
        tasks = scratch / "tasks"
        drivers.mkdir()
        tasks.mkdir()
        for number in range(options.tasks):
            (tasks / f"{number:06}").write_text("a b\n")
        jobs = {
            "words": (["wordcount"], options.text),
            "distinct": (["wordcount"], options.tokens),
            "tasks": (["top", "--split", "file", "1"], tasks),
        }
        with local_cluster(scratch, around_workers=hiding(drivers)) as cluster:
            for case in options.cases:
                report.add_peers(case, time_job(*jobs[case], cluster, drivers, options.rounds))


if __name__ == "__main__":
    main()
