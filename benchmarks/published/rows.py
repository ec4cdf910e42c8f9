"""Measurements, and the kinds of table rows that show their results."""

from __future__ import annotations

import math
import statistics
import string
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import ClassVar

from published.results import Results
from published.workspace import Resource, Word


@dataclass(frozen=True, slots=True)
class Measurement:
    """One run of a benchmark script.

    Attributes:
        script: its path below ``benchmarks/``. It gets ``words``, and then ``--json FILE``.
        variables: what is added to its environment.
        programs: by name, commands that print the version of a peer which is no Python package.
    """

    name: str
    script: str
    words: Sequence[Word] = ()
    variables: Mapping[str, Word] = field(default_factory=dict)
    programs: Mapping[str, Sequence[Word]] = field(default_factory=dict)

    def resources(self) -> Iterator[Resource]:
        for word in (*self.words, *self.variables.values()):
            if isinstance(word, Resource):
                yield word


@dataclass(frozen=True, slots=True)
class Compared:
    """A row with mrcore's cost and a peer's. Without ``peer``, it is the one that does best."""

    HEADER: ClassVar = ("Workload", "mrcore", "Compared with", "Ratio")

    title: str
    measurement: Measurement
    case: str | None = None  # None if the measurement has only one
    peer: str | None = None
    quantity: str = "seconds"

    def quantities(self) -> list[str]:
        return [self.quantity]

    def ratios(self, results: Results) -> list[float]:
        return results.against_best(self.measurement.name, self.case, self.quantity, self.peer).ratios(self.quantity)

    def ratio(self, results: Results) -> float:
        return statistics.median(self.ratios(results))

    def peer_name(self, results: Results) -> str:
        return str(results.against_best(self.measurement.name, self.case, self.quantity, self.peer).peer)

    def cells(self, results: Results) -> list[str]:
        comparison = results.against_best(self.measurement.name, self.case, self.quantity, self.peer)
        ours = with_unit(comparison.our_median(self.quantity), self.quantity)
        theirs = with_unit(comparison.their_median(self.quantity), self.quantity)
        ratio = ratio_cell(self.ratio(results), self.ratios(results))
        return [self.title, ours, f"{comparison.peer}, {theirs}", ratio]


@dataclass(frozen=True, slots=True)
class ByFormat:
    """A row with a cell for each format of the input, whose case is ``VERB/FORMAT``."""

    FORMATS: ClassVar = {"txt": "Text", "gz": "`.jsonl.gz`", "zst": "`.jsonl.zst`", "parquet": "Parquet"}
    HEADER: ClassVar = ("Workload", *FORMATS.values())

    title: str
    measurement: Measurement
    verb: str

    def quantities(self) -> list[str]:
        return ["seconds"]

    def cells(self, results: Results) -> list[str]:
        cells = [self.title]
        for form in self.FORMATS:
            comparison = results.against_best(self.measurement.name, f"{self.verb}/{form}", "seconds")
            ours = with_unit(comparison.our_median("seconds"), "seconds")
            ratio = ratio_cell(comparison.ratio("seconds"), comparison.ratios("seconds"))
            cells.append(f"{ours}; {ratio} against {comparison.peer}")
        return cells


@dataclass(frozen=True, slots=True)
class Suite:
    """A row with the geometric mean of the cases whose names begin with ``prefix``, each against its best peer."""

    HEADER: ClassVar = ("Workload", "Cases", "mrcore is faster in", "Ratio")

    title: str
    measurement: Measurement
    peers: str  # as a chart names them
    prefix: str = ""
    quantity: str = "seconds"

    def quantities(self) -> list[str]:
        return [self.quantity]

    def ratios_by_case(self, results: Results) -> dict[str, float]:
        name = self.measurement.name
        cases = [comparison.case for comparison in results.of(name) if comparison.case.startswith(self.prefix)]
        return {case: results.against_best(name, case, self.quantity).ratio(self.quantity) for case in cases}

    def ratios(self, results: Results) -> list[float]:
        return list(self.ratios_by_case(results).values())

    def ratio(self, results: Results) -> float:
        return statistics.geometric_mean(self.ratios(results))

    def peer_name(self, results: Results) -> str:
        return self.peers

    def cells(self, results: Results) -> list[str]:
        ratios = self.ratios(results)
        wins = sum(ratio > 1 for ratio in ratios)
        return [self.title, str(len(ratios)), str(wins), ratio_cell(self.ratio(results), ratios)]


@dataclass(frozen=True, slots=True)
class Figure:
    """A row about mrcore alone. Each ``{quantity}`` of the template stands for its median, with its unit."""

    HEADER: ClassVar = ("Measurement", "Result")

    title: str
    measurement: Measurement
    case: str | None = None
    template: str = "{seconds}"

    def quantities(self) -> list[str]:
        return [name for _, name, _, _ in string.Formatter().parse(self.template) if name]

    def cells(self, results: Results) -> list[str]:
        [comparison] = results.of(self.measurement.name, self.case)
        figures = {name: with_unit(comparison.our_median(name), name) for name in self.quantities()}
        return [self.title, self.template.format_map(figures)]


Row = Compared | ByFormat | Suite | Figure


def ratio_cell(ratio: float, ratios: Sequence[float]) -> str:
    """Returns a ratio with its range. A loss is bold."""
    text = f"**{rounded(ratio, 2)}**" if ratio < 1 else rounded(ratio, 2)
    return f"{text} ({rounded(min(ratios), 2)}-{rounded(max(ratios), 2)})" if len(ratios) > 1 else text


def with_unit(value: float, quantity: str) -> str:
    """Returns a value with the unit that the end of its name says: seconds, bytes, or none for a count or a rate."""
    if quantity.endswith("_bytes"):
        return f"{rounded(value / 2**30)} GiB" if value >= 2**30 else f"{value / 2**20:.0f} MiB"
    if quantity == "seconds" or (quantity.endswith("_s") and not quantity.endswith("_per_s")):
        return f"{rounded(value)} s" if value >= 0.1 else f"{rounded(value * 1000, 2)} ms"
    return f"{value:,.0f}" if value == int(value) else rounded(value)


def rounded(value: float, digits: int = 3) -> str:
    """Returns a number with so many significant digits, and without an exponent."""
    value = float(f"{value:.{digits}g}")
    decimals = digits - 1 - math.floor(math.log10(abs(value))) if value else 0
    return f"{value:,.{max(decimals, 0)}f}"
