"""Draws ratios as SVG charts, with Matplotlib. Each file names the digest of its figures, so a stale one is found."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from published.results import Results
from published.rows import Compared, Suite, rounded

FASTER = "#1f6fb2"
SLOWER = "#c8551b"
MUTED = "#57606a"
TICKS = (0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 200, 500)


class Bar(NamedTuple):
    label: str
    peer: str
    ratio: float
    ratios: list[float]


@dataclass(frozen=True, slots=True)
class Chart:
    """A bar for the ratio of each row; or, with ``has_points``, a point for each case of a suite."""

    title: str
    rows: Sequence[Compared | Suite]
    has_points: bool = False

    def bars(self, results: Results) -> list[Bar]:
        bars = [
            Bar(row.title.replace("`", ""), row.peer_name(results), row.ratio(results), row.ratios(results))
            for row in self.rows
        ]
        return sorted(bars, key=lambda bar: -bar.ratio)

    def digest(self, results: Results) -> str:
        shown = [(bar.label, bar.peer, [rounded(ratio) for ratio in bar.ratios]) for bar in self.bars(results)]
        return hashlib.sha256(repr((self.title, shown)).encode()).hexdigest()[:16]

    def draw(self, results: Results, path: Path) -> None:
        import matplotlib
        from matplotlib.figure import Figure

        # Text stays text, and ids are fixed, so that the same figures give the same file.
        matplotlib.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "mrcore", "font.size": 10})
        bars = self.bars(results)
        figure = Figure(figsize=(8.4, 1.1 + (0.48 if self.has_points else 0.34) * len(bars)), layout="constrained")
        axes = figure.subplots()
        for place, bar in enumerate(bars):
            colour = FASTER if bar.ratio >= 1 else SLOWER
            ratio = rounded(bar.ratio, 2)
            if self.has_points:
                colours = [FASTER if of_case >= 1 else SLOWER for of_case in bar.ratios]
                axes.scatter(bar.ratios, [place] * len(colours), s=26, c=colours, alpha=0.5, linewidths=0)
                axes.scatter([bar.ratio], [place], s=200, c="black", marker="|")
                axes.annotate(ratio, (bar.ratio, place), (0, 9), textcoords="offset points", ha="center", color=colour)
            else:
                axes.barh(place, bar.ratio - 1, left=1, height=0.62, color=colour)
                end = (max(bar.ratio, 1), place)
                remark = f"{ratio} against {bar.peer}"
                axes.annotate(remark, end, (6, 0), textcoords="offset points", va="center", color=colour)

        drawn = [ratio for bar in bars for ratio in (bar.ratios if self.has_points else [bar.ratio])]
        lowest = min(*drawn, 1) / 1.3
        highest = max(drawn) * (1.2 if self.has_points else 12)  # with room for the remarks
        axes.set_xscale("log")
        ticks = [tick for tick in TICKS if lowest <= tick <= highest]
        axes.set_xticks(ticks, [f"{tick:g}" for tick in ticks])
        axes.set_xlim(lowest, highest)
        axes.set_xlabel("peer's time / mrcore's time (above 1, mrcore is faster)", color=MUTED)
        axes.set_yticks(range(len(bars)), [bar.label for bar in bars])
        axes.set_ylim(len(bars) - 0.5, -0.7)
        axes.minorticks_off()
        axes.tick_params(length=0)
        axes.axvline(1, color="black", linewidth=0.8)
        axes.grid(axis="x", color="#e4e7eb")
        axes.set_axisbelow(True)
        axes.spines[:].set_visible(False)
        figure.suptitle(self.title, x=0.01, ha="left", fontweight="bold")
        metadata = {"Title": self.title, "Identifier": self.digest(results), "Date": None, "Creator": None}
        figure.savefig(path, metadata=metadata)
