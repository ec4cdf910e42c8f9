"""Runs a command of mrcore, and writes down how each result came from the cluster: watched_driver.py FILE WORD...

A line of FILE is ``shared`` if a worker had put an output into the driver's folder, and ``pulled`` if the driver had to
fetch it. ``bench_jobs.py`` runs the job that warms the cluster in this way, and none that it times.
"""

from __future__ import annotations

import sys

from mrcore.base.ids import AttemptId
from mrcore.cli.entry import entry
from mrcore.distributed.driver.arriving_outputs import ArrivingOutputs


def main() -> None:
    """Ends the process with the status of the command."""
    path = sys.argv.pop(1)
    find = ArrivingOutputs.find

    def watched(self: ArrivingOutputs, output: AttemptId, size: int) -> bool:
        is_there = find(self, output, size)
        with open(path, "a") as file:
            print("shared" if is_there else "pulled", file=file)
        return is_there

    ArrivingOutputs.find = watched  # type: ignore[method-assign]
    entry()


if __name__ == "__main__":
    main()
