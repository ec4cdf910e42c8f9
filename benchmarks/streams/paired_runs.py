"""Times streams and their peers in turns, and subtracts their start-up.

A stream runs for days, so its start-up says nothing about its rate, and that of a JVM would dominate a short run.
Start-up is the median time of the same program on an almost empty input. ``net_s`` and ``net_cpu_s`` are the wall time
and the processor time without it. They still include the warm-up of Java's compiler: longer runs favour a JVM.
"""

from __future__ import annotations

import statistics
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1]))

from benchmarks.timing import Run, in_turns, timed  # noqa: E402

STARTUP_BUDGET_S = 20  # After this, a program is not started again only to time its start-up.


@dataclass(frozen=True, slots=True)
class Program:
    """A script of this folder, run as ``python script case INPUT FOLDER *options``. It writes to FOLDER/out."""

    python: str | Path
    script: str
    case: str
    options: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Workload:
    """A folder of input. ``difference`` says how an output folder differs from the right answer, or returns None."""

    folder: Path
    difference: Callable[[Path], str | None]


@dataclass(frozen=True, slots=True)
class Entrant:
    """Runs one program: on the full input, or on the almost empty one."""

    run_full: Callable[[], Run]
    run_almost_empty: Callable[[], Run]


def entrant(program: Program, full: Workload, almost_empty: Workload, scratch: Path) -> Entrant:
    return Entrant(partial(run_checked, program, full, scratch), partial(run_checked, program, almost_empty, scratch))


def run_checked(program: Program, workload: Workload, scratch: Path, *, samples_memory: bool = False) -> Run:
    """Runs a program once, checks its answer, and removes its files."""
    command = [program.python, HERE / program.script, program.case, workload.folder, ".", *program.options]
    return timed(
        command,
        scratch,
        lambda folder: workload.difference(folder / "out"),
        inputs=[workload.folder],
        samples_memory=samples_memory,
    )


def time_without_startup(entrants: Mapping[str, Entrant], rounds: int) -> dict[str, list[Run]]:
    """Returns the runs of each program on the full input."""
    runs = in_turns({name: entrant.run_full for name, entrant in entrants.items()}, rounds)
    # Start-up comes last, when the programs' own files are cached.
    for name, entrant in entrants.items():
        startups: list[Run] = []
        while len(startups) < rounds and _total_s(startups) < STARTUP_BUDGET_S:
            startups.append(entrant.run_almost_empty())
        for run in runs[name]:
            run["net_s"] = run["seconds"] - statistics.median(startup["seconds"] for startup in startups)
            run["net_cpu_s"] = run["cpu_s"] - statistics.median(startup["cpu_s"] for startup in startups)
    return runs


def _total_s(runs: list[Run]) -> float:
    return sum(run["seconds"] for run in runs)


def part_files(out: Path) -> list[Path]:
    """Returns the published files with rows below an output folder, whether of mrcore, Flink or Spark."""
    paths = [*out.glob("part-*"), *out.glob("epoch-*/part-*")]
    return sorted(path for path in paths if path.stat().st_size)
