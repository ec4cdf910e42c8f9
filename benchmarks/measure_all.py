#!/usr/bin/env python3
"""Measures all published figures, writes the results file, and generates the tables and charts of the manual from it.

    benchmarks/measure_all.py [--data DIR]      everything
    benchmarks/measure_all.py --resume          what an interrupted or failed run of everything has left
    benchmarks/measure_all.py NAME...           only these

It installs mrcore from this checkout and the peers into environments below DIR, and makes the inputs there. The machine
must be otherwise idle. A measurement that fails does not stop the others; the exit status is then 1. On a virtual
machine, a measurement also fails if the hypervisor gave more than 5 % of the processor time to other machines.

Each result is saved as soon as it is measured, and replaces the earlier one. In the tables, a footnote marks the
results that are older than the last run of everything, or that come from another machine or version.
"""

from __future__ import annotations

import argparse
import datetime
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from published.catalog import TABLES, Tables, measurements_of, quantities_of
from published.results import RESULTS_FILE, Results, load, read_comparisons, save
from published.rows import Measurement
from published.workspace import BENCHMARKS, PYTHON, ROOT, Workspace

STOLEN_SHARE_MAX = 0.05

DESCRIBE = """\
import json, platform, mrcore
from mrcore.bench.machine import describe
machine = describe()
print(json.dumps({
    "mrcore": mrcore.__version__, "cpu": machine.cpu, "cores": machine.cores, "kernel": machine.kernel,
    "memory_gib": round(machine.memory_bytes / 2**30), "python": platform.python_version(),
}))
"""


def main() -> int:
    options = parse_options()
    known = measurements_of(TABLES)
    if options.list:
        for measurement in known.values():
            print(f"{measurement.name:20} {command_of(measurement)}")
        return 0

    workspace = Workspace(options.data, Path(sys.executable) if options.installed else None)
    if not options.installed:
        # The environment outlives a change of the checkout, so mrcore is installed again.
        workspace.run(PYTHON, "-m", "pip", "install", "--quiet", "--no-deps", ROOT)
    setting = json.loads(workspace.output_of(PYTHON, "-P", "-c", DESCRIBE))
    results = load(options.results) if options.results.exists() else Results(setting)
    if options.names:
        chosen = [known[name] for name in options.names]
    elif options.resume:
        chosen = remaining_measurements(known.values(), results, setting)
    else:
        results.start_run(setting)
        chosen = list(known.values())

    for measurement in chosen:
        for resource in measurement.resources():
            workspace.provide(resource)
    if options.prepare:
        return 0

    failed = measure_each(chosen, TABLES, workspace, setting, results, options.results)
    if failed:
        print(f"failed: {' '.join(failed)}: repeat these by their names", file=sys.stderr)
        return 1
    if options.results == RESULTS_FILE:
        return subprocess.run(workspace.resolve([PYTHON, BENCHMARKS / "report.py"]), check=False).returncode
    return 0


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("names", nargs="*", metavar="NAME", help="measurements (default: all)")
    add("--list", action="store_true", help="print the name and the command of each measurement")
    add("--resume", action="store_true", help="continue the last run of all measurements")
    add("--prepare", action="store_true", help="only make the environments and the inputs")
    add("--installed", action="store_true", help="use mrcore and the peers as this Python has them")
    add("--data", type=Path, metavar="DIR", default=ROOT / "corpora", help="keeps them (default: corpora/)")
    add("--results", type=Path, metavar="FILE", default=RESULTS_FILE, help="write this file, and leave the manual")
    options = parser.parse_args()
    if unknown := [name for name in options.names if name not in measurements_of(TABLES)]:
        parser.error(f"no measurement is called {', '.join(unknown)}: --list names them")
    if options.names and options.resume:
        parser.error("--resume chooses the measurements itself: leave out either the names or --resume")
    return options


def remaining_measurements(
    measurements: Iterable[Measurement], results: Results, setting: dict[str, Any]
) -> list[Measurement]:
    """Returns the measurements that the last run of all measurements has not taken.

    Raises:
        SystemExit: that run was on another machine or of another version.
    """
    if results.setting != setting:
        raise SystemExit(
            f"the last run was measured with {results.setting}, but this is {setting}: "
            "start a new run by leaving out --resume, or name the measurements to take"
        )
    return [measurement for measurement in measurements if not results.is_of_last_run(measurement.name)]


def measure_each(
    chosen: Sequence[Measurement],
    tables: Tables,
    workspace: Workspace,
    setting: dict[str, Any],
    results: Results,
    path: Path,
) -> list[str]:
    """Runs measurements, and saves the results after each. Returns the names of those that have failed."""
    commit = workspace.output_of("git", "-C", ROOT, "describe", "--always", "--dirty", "--exclude=*").strip()
    failed = []
    for measurement in chosen:
        print(f"\n==== {measurement.name}: {command_of(measurement)}", flush=True)
        start_s = time.monotonic()
        stolen_before_s = stolen_seconds_per_core()
        with tempfile.TemporaryDirectory() as folder:
            report = Path(folder, "comparisons.json")
            command = workspace.resolve([PYTHON, BENCHMARKS / measurement.script, *measurement.words, "--json", report])
            variables = {name: workspace.resolve([word])[0] for name, word in measurement.variables.items()}
            try:
                subprocess.run(command, env=os.environ | variables, stdin=subprocess.DEVNULL, check=True)
                check_steal_time(stolen_seconds_per_core() - stolen_before_s, time.monotonic() - start_s)
                results.comparisons[measurement.name] = read_comparisons(report, quantities_of(measurement, tables))
            except (subprocess.CalledProcessError, ValueError) as error:
                print(f"{measurement.name}: {error}", file=sys.stderr, flush=True)
                failed.append(measurement.name)
                continue
        results.measured[measurement.name] = {
            "date": datetime.date.today().isoformat(),
            "commit": commit,
            "command": command_of(measurement),
            "duration_s": round(time.monotonic() - start_s),
        }
        versions = versions_of(measurement, workspace)
        if setting == results.setting:
            results.versions |= versions
        else:
            results.measured[measurement.name] |= {"setting": setting, "versions": versions}
        save(results, path)
    return failed


def stolen_seconds_per_core(counters: Path = Path("/proc/stat")) -> float:
    """Returns for how long since the boot a hypervisor has kept a core waiting, on average."""
    cores = [line.split() for line in counters.read_text().splitlines() if re.match(r"cpu\d", line)]
    return sum(int(core[8]) for core in cores) / len(cores) / os.sysconf("SC_CLK_TCK")


def check_steal_time(stolen_s: float, elapsed_s: float) -> None:
    """Raises ValueError if the cores had to wait so long that the timings are distorted.

    Pairs of runs do not cancel this out, because the waits come in bursts, and a short run may fall within one.
    """
    if stolen_s > STOLEN_SHARE_MAX * elapsed_s:
        raise ValueError(
            f"the hypervisor took {stolen_s / elapsed_s:.0%} of the processor time, and the limit is "
            f"{STOLEN_SHARE_MAX:.0%}: measure again when `vmstat 1` shows no steal time (st) under load"
        )


def versions_of(measurement: Measurement, workspace: Workspace) -> dict[str, str]:
    """Returns the versions of the common peers, and of those that a measurement brings."""
    versions = workspace.versions_in(PYTHON)
    for resource in measurement.resources():
        if resource.packages:
            versions |= workspace.versions_in(resource / "bin/python")
    for name, command in measurement.programs.items():
        versions[name] = re.findall(r"\d+(?:[.-]\d+)+", workspace.output_of(*command))[0]
    return versions


def command_of(measurement: Measurement) -> str:
    """Returns a command for readers, in which DATA stands for the folder of the inputs."""
    variables = [f"{name}={value}" for name, value in measurement.variables.items()]
    return shlex.join([*variables, measurement.script, *map(str, measurement.words)])


if __name__ == "__main__":
    sys.exit(main())
