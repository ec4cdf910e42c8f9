#!/usr/bin/env python3
"""Times ``pip install .`` of source trees: did a change make the installation slower?

    compare_install_time.py BEFORE AFTER...

Each tree is copied without its build products, and installed in a new virtual environment, as a user would install it.
The processor time is that of pip and all its children, so it includes the dependencies. The ratio is that time over
the first tree's: below 1 the installation became faster.
"""

import argparse
import os
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

NOT_SOURCE = shutil.ignore_patterns(".*", "build", "dist", "corpora", "*.so", "*.egg-info", "__pycache__")


def children_cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def time_installation(tree: Path) -> tuple[float, float]:
    """Returns the processor time and the wall time, in seconds."""
    # These variables change the build, or keep Python from caching the bytecode of pip and Cython.
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("MRCORE_", "PYTHON"))}
    with tempfile.TemporaryDirectory() as work:
        source = shutil.copytree(tree, f"{work}/source", ignore=NOT_SOURCE)
        subprocess.run([sys.executable, "-P", "-m", "venv", f"{work}/venv"], env=environment, check=True)
        cpu_before_s = children_cpu_s()
        start_s = time.monotonic()
        install = [f"{work}/venv/bin/pip", "install", "--quiet", "--disable-pip-version-check", "."]
        subprocess.run(install, cwd=source, env=environment, check=True)
        return children_cpu_s() - cpu_before_s, time.monotonic() - start_s


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("trees", nargs="+", type=Path, metavar="TREE", help="a checkout, or an unpacked source archive")
    first_cpu_s = None
    for tree in parser.parse_args().trees:
        cpu_s, wall_s = time_installation(tree)
        if first_cpu_s is None:
            first_cpu_s = cpu_s
        print(f"{tree}: {cpu_s:.1f} s of processor time in {wall_s:.1f} s, ratio {cpu_s / first_cpu_s:.2f}", flush=True)


if __name__ == "__main__":
    main()
