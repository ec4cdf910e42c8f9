"""Lays out ``bench.html``: one file, without scripts or external resources."""

from __future__ import annotations

import math
import statistics
from collections.abc import Callable, Iterator
from html import escape

from msgspec.structs import replace

from mrcore.base.config import show_size
from mrcore.bench.plots import bar_plot, colours_of, definitions, legend, line_plot, page_head
from mrcore.bench.report import Report, Result, Spread, number
from mrcore.bench.table import by_job, label_of, table_of

_PATHS_SHOWN = 3
_OUTSIDE = "start-up and exit"
# Axis -> (plot title, x-axis title, function from a result to its x position and tick label).
_AXES: dict[str, tuple[str, str, Callable[[Result], tuple[float, str]]]] = {
    "workers": (
        "Speed by workers",
        "workers",
        lambda result: (result.setting.workers or 0, str(result.setting.workers)),
    ),
    "memory": (
        "Time by memory budget",
        "budget (log scale)",
        lambda result: (math.log2(result.setting.memory or 1), show_size(result.setting.memory or 1)),
    ),
    "fraction": (
        "Time by input size",
        "MB of input",
        lambda result: (result.input_bytes, number(result.input_bytes / 1e6)),
    ),
}


def page_of(report: Report) -> str:
    """Returns the HTML page for a report."""
    corpus = report.corpus
    repeat = report.options.repeat
    paths = ", ".join(corpus.paths[:_PATHS_SHOWN] + (["..."] if len(corpus.paths) > _PATHS_SHOWN else []))
    files = f"{corpus.files:,} {'file' if corpus.files == 1 else 'files'}"
    facts = {
        "Corpus": f"{paths} ({corpus.bytes:,} bytes in {files}, XXH3 {corpus.digest})",
        "Machine": str(report.machine),
        "Versions": ", ".join(f"{name} {version}" for name, version in report.versions.items()),
        "Started": report.started,
        "Figures": f"median (range) of {repeat} interleaved runs" if repeat > 1 else "one run of each setting",
    }
    parts = [page_head("mrcore benchmark"), definitions(facts)]
    for kind, texts in ("failure", report.failures), ("warning", report.warnings):
        parts += [f'<p class="{kind}"><b>{kind.title()}:</b> {escape(text)}</p>' for text in texts]
    for job, results in by_job(report).items():
        parts.append(f"<h2>{escape(job)}</h2>")
        colours = colours_of(map(_program, results))
        rows = "".join(_sweeps(results, colours)), _peers(results, colours) + _stages(results)
        parts += [*[f'<div class="plots">{row}</div>' for row in rows if row], _table(results)]
    return "\n".join([*parts, "</html>\n"])


def _program(result: Result) -> str:
    return f"{result.setting.peer} (peer)" if result.setting.peer else "mrcore"


def _results_along_axes(results: list[Result], *free: str) -> list[Result]:
    """Returns the results that vary only in the settings named in ``free``.

    Every other setting is fixed at the last value of its sweep: the largest value, or the warm cache.
    """
    *_, last = [result.setting for result in results if not result.setting.peer]
    fixed = [name for name in (*_AXES, "cache") if name not in free]
    return [
        result
        for result in results
        if all(getattr(result.setting, name) in (None, getattr(last, name)) for name in fixed)
    ]


def _sweeps(results: list[Result], colours: dict[str, str]) -> Iterator[str]:
    """Yields a line plot for each setting that was swept over at least two values."""
    for axis, (title, x_title, position_of) in _AXES.items():
        axis_results = [result for result in _results_along_axes(results, axis) if getattr(result.setting, axis)]
        if len(ticks := dict(map(position_of, axis_results))) < 2:
            continue
        metric, y_title = ("mb_per_s", "MB/s") if axis == "workers" else ("seconds", "seconds")
        series: dict[str, list[tuple[float, Spread]]] = {}
        for result in axis_results:
            series.setdefault(_program(result), []).append((position_of(result)[0], result.summary[metric]))
        if axis == "workers":
            workers_min, speed = series["mrcore"][0]
            series["ideal scaling"] = [(count, Spread.of([speed.median * count / workers_min])) for count in ticks]
        fixed_flags = replace(axis_results[0].setting, **{axis: 1 if axis == "fraction" else None}).flags()
        plot = line_plot(series, colours, ticks, x_title, y_title)
        yield _figure(title, f"with {fixed_flags or 'the default budget'}", plot)


def _peers(results: list[Result], colours: dict[str, str]) -> str:
    """Returns bar charts of the wall time and CPU time of mrcore and its peers, or "" without peers."""
    if len(colours) < 2:
        return ""
    figures = []
    for title, metric, clock in ("Peers", "seconds", "wall time"), ("Peers by CPU time", "cpu_s", "all processes"):
        times = [(result, result.summary[metric]) for result in _results_along_axes(results, "workers")]
        bars = [(label_of(result), {_program(result): time.median}, time) for result, time in times]
        figures.append(_figure(title, f"{clock}; shorter is faster", bar_plot(bars, colours)))
    return "".join(figures)


def _stages(results: list[Result]) -> str:
    """Returns a stacked bar chart of mrcore's median time in each stage."""
    mrcore_results = [
        result for result in _results_along_axes(results, "workers", "memory", "cache") if not result.setting.peer
    ]
    colours = colours_of(name for result in mrcore_results for run in result.runs for name in run.stages)
    bars = []
    for result in mrcore_results:
        segments = {name: statistics.median(run.stages.get(name, 0) for run in result.runs) for name in colours}
        segments[_OUTSIDE] = max(0, result.summary["seconds"].median - sum(segments.values()))
        bars.append((result.setting.flags(), segments, result.summary["seconds"]))
    return _figure("Time by stage", "wall time", bar_plot(bars, colours) + legend([*colours, _OUTSIDE], colours))


def _figure(title: str, subtitle: str, plot: str) -> str:
    return f"<figure><figcaption><b>{title}</b><small>{escape(subtitle)}</small></figcaption>{plot}</figure>"


def _table(results: list[Result]) -> str:
    """Returns the results as an HTML table, with the output digest of each setting in the last column."""
    titles, rows = table_of(results)
    lines = ["".join(f"<th>{title}</th>" for title in (*titles, "output digest"))]
    for row, result in zip(rows, results, strict=True):
        digest, *others = {run.digest for run in result.runs}
        lines.append("".join(f"<td>{escape(cell)}</td>" for cell in (*row, "varies" if others else digest)))
    return f'<div class="table" tabindex="0"><table>{"".join(f"<tr>{line}</tr>" for line in lines)}</table></div>'
