#!/usr/bin/env python3
"""Runs any command, and prints to standard error the peak memory of all its processes together.

    memory.py [--folder DIR] COMMAND...

The exit status is the command's. mrcore/bench/footprint.py says what counts.
"""

import argparse
import sys
from pathlib import Path

from measure import CLOSE_SAMPLING

from mrcore.bench.measure import measure


def main() -> int:
    parser = argparse.ArgumentParser(description="Run a command and say how much memory its processes took together.")
    parser.add_argument("--folder", type=Path, metavar="DIR", help="also say how much was in this folder at most")
    parser.add_argument("command", nargs=argparse.REMAINDER, metavar="COMMAND...")
    options = parser.parse_args()
    if not options.command:
        parser.error("name a COMMAND")
    used = measure(options.command, sampling=CLOSE_SAMPLING, folders=[options.folder] if options.folder else [])
    print(f"memory.py: {used.memory_bytes / 2**20:.1f} MiB of {used.processes} processes at the peak", file=sys.stderr)
    if options.folder:
        print(f"memory.py: {used.folder_bytes / 2**20:.1f} MiB in {options.folder}", file=sys.stderr)
    return used.status if used.status >= 0 else 128 - used.status


if __name__ == "__main__":
    sys.exit(main())
