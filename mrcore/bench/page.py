"""Lays out ``bench.html``: one file, without scripts or external resources."""

from __future__ import annotations

import math
import statistics
from collections.abc import Callable, Iterator
from html import escape

from msgspec.structs import replace

from mrcore.base.config import show_size
from mrcore.bench.plots import bar_plot, colours_of, definitions, legend, line_plot, page_head, stacked_bars
from mrcore.bench.report import MEASURES, Measure, Report, Result, Spread, number
from mrcore.bench.table import Table, change_of, label_of, sections_of, tables_of

_PATHS_SHOWN = 3
_OUTSIDE = "start-up and exit"
_BASELINE = "baseline"
# In a narrow window, each row of a table becomes a list of its titles and cells, so that nothing scrolls sideways.
_STYLE = """\
h2 + h2 { margin-top: 0 }
td.failed { color: #d1503c; font-weight: bold }
tr > * + * { white-space: normal; overflow-wrap: normal }
.plots:has(> :nth-child(4)) { grid-template-columns: repeat(auto-fit, minmax(min(26rem, 100%), 1fr)) }
.changes tr > :nth-child(2) { text-align: left }
td:last-child { font-family: inherit }
@media (max-width: 74rem) {
  .runs thead, .runs td:empty { display: none }
  .runs, .runs tbody { display: block }
  .runs tr { display: grid; grid-template-columns: repeat(auto-fill, minmax(15rem, 1fr)); gap: 0 1.5rem }
  .runs td { display: flex; justify-content: space-between; gap: 1rem }
  .runs td:first-child { grid-column: 1 / -1; margin-top: 1rem; font-weight: bold }
  .runs td + td::before { content: attr(data-title); opacity: .75 }
}
@media (max-width: 40rem) {
  .changes, .changes thead, .changes tbody { display: block }
  .changes tr { display: grid; grid-template-columns: 1fr 1fr 1fr 1fr; border-bottom: 1px solid var(--line) }
  .changes :is(td, th) { border: 0; padding: .3rem .2rem }
  .changes tr > :is(:first-child, :nth-child(6)) { grid-column: 1 / -1; font-weight: bold }
  .changes th:is(:first-child, :nth-child(6)), .changes td:is(:first-child, :nth-child(6)):empty { display: none }
}
"""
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
    parts = [page_head("mrcore benchmark", _STYLE), definitions(facts)]
    for kind, texts in ("failure", report.failures), ("warning", report.warnings):
        parts += [f'<p class="{kind}"><b>{kind.title()}:</b> {escape(text)}</p>' for text in texts]
    for headings, results in sections_of(report):
        parts += [f"<h2>{escape(heading)}</h2>" for heading in headings]
        measured = [result for result in results if result.runs]
        colours = colours_of(map(_program, measured))
        runs_table, *baseline_tables = tables_of(results, repeat)
        parts.append(_plots(_against_baseline(measured, colours)))
        parts += [_table(table, "changes") for table in baseline_tables]
        if any(not result.setting.peer for result in measured):
            parts.append(_plots("".join(_sweeps(measured, colours))))
            parts.append(_plots(_side_by_side(measured, colours)))
            parts.append(_plots(_stages(measured)))
        parts.append(_table(_with_digests(runs_table, results), "runs"))
    return "\n".join([*filter(None, parts), "</html>\n"])


def _program(result: Result) -> str:
    return f"{result.setting.peer} (peer)" if result.setting.peer else result.setting.program()


def _plots(figures: str) -> str:
    return f'<div class="plots">{figures}</div>' if figures else ""


def _against_baseline(results: list[Result], colours: dict[str, str]) -> str:
    """Returns a bar chart for each measure, with the baseline's value above today's, or "" without a baseline."""
    figures = []
    for measure in MEASURES:
        bars = []
        for result in results:
            if result.baseline is None:
                continue
            before = result.summary[measure.baseline_key]
            now = result.summary[measure.key]
            verdict = "FAILED" if measure.name in result.baseline.regressions else ""
            label = ", ".join(filter(None, ["now", change_of(before.median, now.median), verdict]))
            bars.append((f"{label_of(result)}: baseline", _BASELINE, before))
            bars.append((label, _program(result), now))
        if bars:
            figures.append(_measure_figure(measure, "against the baseline", bars, colours))
    return "".join(figures)


def _measure_figure(
    measure: Measure, subtitle: str, bars: list[tuple[str, str, Spread]], colours: dict[str, str]
) -> str:
    """Returns a bar chart of one measure. Each bar has a label, the name of its colour, and its values."""
    sized = [(label, {name: spread.median}, measure.show(spread)) for label, name, spread in bars]
    plot = stacked_bars(sized, colours, lambda value: measure.show(Spread.of([value])))
    return _figure(measure.title[0].upper() + measure.title[1:], f"{subtitle}; shorter is better", plot)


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
            workers_min, speed = next(iter(series.values()))[0]
            series["ideal scaling"] = [(count, Spread.of([speed.median * count / workers_min])) for count in ticks]
        fixed_flags = replace(axis_results[0].setting, **{axis: 1 if axis == "fraction" else None}).flags()
        plot = line_plot(series, colours, ticks, x_title, y_title)
        yield _figure(title, f"with {fixed_flags or 'the default budget'}", plot)


def _side_by_side(results: list[Result], colours: dict[str, str]) -> str:
    """Returns a bar chart for each measure of all jobs and peers, or "" if there is only one program."""
    if len(colours) < 2:
        return ""
    figures = []
    for measure in MEASURES:
        bars = [
            (label_of(result), _program(result), result.summary[measure.key])
            for result in _results_along_axes(results, "workers")
        ]
        figures.append(_measure_figure(measure, "side by side", bars, colours))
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
        bars.append((label_of(result), segments, result.summary["seconds"]))
    return _figure("Time by stage", "wall time", bar_plot(bars, colours) + legend([*colours, _OUTSIDE], colours))


def _figure(title: str, subtitle: str, plot: str) -> str:
    return f"<figure><figcaption><b>{title}</b><small>{escape(subtitle)}</small></figcaption>{plot}</figure>"


def _with_digests(table: Table, results: list[Result]) -> Table:
    """Returns the table of the results with the digest of each output in a last column."""
    digests = [{run.digest for run in result.runs} for result in results]
    cells = ["varies" if len(distinct) > 1 else "".join(distinct) for distinct in digests]
    return Table([*table.titles, "output digest"], [[*row, cell] for row, cell in zip(table.rows, cells, strict=True)])


def _table(table: Table, css_class: str) -> str:
    """Returns a table as HTML. Each cell carries its column's title, which the style of a narrow window shows."""

    def cell_of(title: str, text: str) -> str:
        marking = ' class="failed"' if title in ("status", "verdict") and text.startswith("FAILED") else ""
        return f'<td data-title="{escape(title)}"{marking}>{escape(text)}</td>'

    head = "".join(f"<th>{escape(title)}</th>" for title in table.titles)
    body = "".join(f"<tr>{''.join(map(cell_of, table.titles, row, strict=True))}</tr>" for row in table.rows)
    content = f"<thead><tr>{head}</tr></thead><tbody>{body}</tbody>"
    return f'<div class="table" tabindex="0"><table class="{css_class}">{content}</table></div>'
