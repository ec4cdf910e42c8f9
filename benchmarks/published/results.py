"""The results file: the machine, the versions, and each timed run of each measurement.

A benchmark script takes ``--json FILE``, and writes a list of comparisons there. Each is an object with these keys:

    case    what was measured, as the rows of the tables name it
    peer    the program that mrcore is compared with, as readers know it; null if there is none
    ours    the runs of mrcore. A run has numbers by name: seconds, cpu_s, memory_bytes, or those of a script
    theirs  the runs of the peer. Those with the same index ran in turns

A script that finds a wrong answer exits with a status other than 0, and nothing of it is kept.
"""

from __future__ import annotations

import json
import statistics
from collections.abc import Collection, Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from published.workspace import BENCHMARKS

RESULTS_FILE = BENCHMARKS / "results.json"
DIGITS = 4

Run = Mapping[str, float]


class MissingResultError(Exception):
    """A row of a table has no measurement."""


@dataclass(frozen=True, slots=True)
class Comparison:
    """The runs of one case."""

    case: str
    peer: str | None
    ours: list[Run]
    theirs: list[Run]

    def our_median(self, quantity: str) -> float:
        return statistics.median(run[quantity] for run in self.ours)

    def their_median(self, quantity: str) -> float:
        return statistics.median(run[quantity] for run in self.theirs)

    def ratios(self, quantity: str) -> list[float]:
        """Returns the peer's cost divided by mrcore's, for each pair of runs."""
        return [theirs[quantity] / ours[quantity] for ours, theirs in zip(self.ours, self.theirs, strict=True)]

    def ratio(self, quantity: str) -> float:
        return statistics.median(self.ratios(quantity))


@dataclass(slots=True)
class Results:
    """All published figures.

    Attributes:
        setting: the version of mrcore, and the machine, of the last run of all measurements.
        measured: the date, the commit, the command and the duration of each measurement. One that is older than that
            run, or was taken with another setting, also has its own ``setting`` and ``versions`` for its footnote.
    """

    setting: dict[str, Any]
    versions: dict[str, str] = field(default_factory=dict)
    measured: dict[str, dict[str, Any]] = field(default_factory=dict)
    comparisons: dict[str, list[Comparison]] = field(default_factory=dict)

    def start_run(self, setting: dict[str, Any]) -> None:
        """Starts a run of all measurements. The earlier results keep their setting until the run replaces them."""
        for about in self.measured.values():
            about.setdefault("setting", self.setting)
            about.setdefault("versions", dict(self.versions))
        self.setting = setting

    def is_of_last_run(self, measurement: str) -> bool:
        """Returns whether a measurement has a result that needs no footnote."""
        return measurement in self.measured and "setting" not in self.measured[measurement]

    def of(self, measurement: str, case: str | None = None, peer: str | None = None) -> list[Comparison]:
        """Returns the comparisons of a measurement; with a case or a peer, only theirs."""
        selected = [
            comparison
            for comparison in self.comparisons.get(measurement, ())
            if case in (None, comparison.case) and peer in (None, comparison.peer)
        ]
        if not selected:
            wanted = " ".join(filter(None, [measurement, case, peer]))
            raise MissingResultError(f"no result for '{wanted}': run benchmarks/measure_all.py {measurement}")
        return selected

    def against_best(self, measurement: str, case: str | None, quantity: str, peer: str | None = None) -> Comparison:
        """Returns the comparison with the peer that does best."""
        return min(self.of(measurement, case, peer), key=lambda comparison: comparison.ratio(quantity))


def read_comparisons(path: Path, quantities: Collection[str]) -> list[Comparison]:
    """Returns what a script has written, with only some of its numbers, and these rounded.

    Raises:
        ValueError: a time is negative, as when the start-up that is subtracted varies by more than the work takes.
    """

    def trimmed(runs: list[Run]) -> list[Run]:
        kept = [{name: float(f"{run[name]:.{DIGITS}g}") for name in run if name in quantities} for run in runs]
        if any(value < 0 for run in kept for value in run.values()):
            raise ValueError(f"a run is too short to time: {kept}: repeat it on an idle machine")
        return kept

    return [
        Comparison(entry["case"], entry["peer"], trimmed(entry["ours"]), trimmed(entry["theirs"]))
        for entry in json.loads(path.read_text())
    ]


def load(path: Path) -> Results:
    stored = json.loads(path.read_text())
    comparisons = {name: [Comparison(**entry) for entry in entries] for name, entries in stored["comparisons"].items()}
    return Results(stored["setting"], stored["versions"], stored["measured"], comparisons)


def save(results: Results, path: Path) -> None:
    """Replaces the file. It has a line for each comparison, so that a diff shows which have changed."""

    def block(entries: Mapping[str, str]) -> str:
        return "{\n" + ",\n".join([f"  {json.dumps(name)}: {text}" for name, text in entries.items()]) + "\n }"

    def lines(comparisons: list[Comparison]) -> str:
        return "[\n" + ",\n".join([f"   {json.dumps(asdict(comparison))}" for comparison in comparisons]) + "\n  ]"

    parts = {
        "setting": json.dumps(results.setting),
        "versions": json.dumps(results.versions, sort_keys=True),
        "measured": block({name: json.dumps(about) for name, about in results.measured.items()}),
        "comparisons": block({name: lines(comparisons) for name, comparisons in results.comparisons.items()}),
    }
    unfinished = path.with_name(f"{path.name}.new")
    unfinished.write_text("{\n" + ",\n".join([f' "{name}": {text}' for name, text in parts.items()]) + "\n}\n")
    unfinished.replace(path)
