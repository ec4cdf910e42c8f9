"""The tables of a benchmark's results, for the terminal, for Markdown and for the page."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import NamedTuple

from mrcore.base.config import MIB
from mrcore.bench.baseline import output_size
from mrcore.bench.report import MEASURES, BaselineComparison, Report, Result, number

Cell = Callable[[Result], str]


class Table(NamedTuple):
    """The titles of the columns, and the cells of each row. Only the first column and the titles hold users' text."""

    titles: list[str]
    rows: list[list[str]]


class Section(NamedTuple):
    """The results that share a table, and a heading for each job among them."""

    headings: list[str]
    results: list[Result]


def sections_of(report: Report) -> list[Section]:
    """Returns a section for each job with its peers, or one for all jobs if they are compared with each other."""
    if report.has_named_jobs():
        settings = [result.setting for result in report.results if not result.setting.peer]
        headings = dict.fromkeys(f"{setting.program()}: {setting.job}" for setting in settings)
        return [Section([*headings], report.results)]
    jobs: dict[str, list[Result]] = {}
    for result in report.results:
        jobs.setdefault(result.setting.job, []).append(result)
    return [Section([job], results) for job, results in jobs.items()]


def label_of(result: Result) -> str:
    """Returns a label of program and settings, which is unique within a section."""
    return f"{result.setting.program()} {result.setting.flags()}".rstrip()


def tables_of(results: list[Result], repeat: int) -> list[Table]:
    """Returns the table of a section's measurements and, if it has a baseline, the table of that comparison."""
    columns = {title: cell for title, cell in _columns(results, repeat).items() if any(map(cell, results))}
    if all(result.uncompressed_bytes == result.input_bytes for result in results):
        columns.pop("uncompressed MB/s", None)  # it would repeat MB/s
    tables = [Table([*columns], [[cell(result) for cell in columns.values()] for result in results])]
    if rows := [row for result in results if result.baseline for row in _baseline_rows(result, result.baseline)]:
        titles = ["setting", "measure", "baseline", "now", "change", "verdict"]
        width = len(titles) if any(row[-1] for row in rows) else len(titles) - 1
        tables.append(Table(titles[:width], [row[:width] for row in rows]))
    return tables


def _columns(results: list[Result], repeat: int) -> dict[str, Cell]:
    """Returns, by column title, the function that formats a result for that column of the table."""
    has_named_jobs = any(result.setting.name for result in results)
    ratio = f"{'this' if has_named_jobs else 'peer'}/{results[0].setting.program()}"
    return {
        "setting": label_of,
        "status": lambda result: _status(result, repeat),
        "ran in": lambda result: ", ".join(sorted({run.ran_in for run in result.runs if run.ran_in})),
        "wall s": _range_of("seconds"),
        "CPU s": _median_of("cpu_s"),
        "MB/s": _median_of("mb_per_s"),
        "uncompressed MB/s": _median_of("uncompressed_mb_per_s"),
        "docs/s": _median_of("documents_per_s"),
        "mem MiB": _median_of("memory_bytes", MIB),
        "tmp MiB": _median_of("tmp_bytes", MIB),
        ratio: _range_of("ratio"),
        f"CPU {ratio}": _range_of("cpu_ratio"),
        "read": _records_read,
        "written": _records_written,
        "output": lambda result: result.comparison.label() if result.comparison else "",
    }


def _status(result: Result, repeat: int) -> str:
    """Returns why a result lacks runs, or "" if it has them all."""
    count = len(result.runs)
    if result.failure:
        return f"FAILED in run {count + 1}" if count else "FAILED"
    if count < repeat:
        return f"{count} of {repeat} runs" if count else "not run"
    return ""


def _baseline_rows(result: Result, baseline: BaselineComparison) -> Iterator[list[str]]:
    """Yields a row for the output and for each measure, with its earlier value beside today's."""
    summary = result.summary

    def output_in(prefix: str) -> str:
        records = summary.get(f"{prefix}records_out")
        return output_size(None if records is None else records.median, summary[f"{prefix}output_bytes"].median)

    def verdict_of(name: str) -> str:
        return "FAILED" if name in baseline.regressions else ""

    sizes = output_in("baseline_"), output_in("")
    yield [label_of(result), "output", *sizes, baseline.output.label(), verdict_of("output")]
    for measure in MEASURES:
        before = summary[measure.baseline_key]
        now = summary[measure.key]
        change = change_of(before.median, now.median)
        yield ["", measure.title, measure.show(before), measure.show(now), change, verdict_of(measure.name)]


def change_of(before: float, now: float) -> str:
    """Formats the change of a value in percent. Returns "" for a growth from zero, which has no percentage."""
    if not before:
        return "" if now else "0%"
    percent = round((now / before - 1) * 100)
    return f"{percent:+,}%" if percent else "0%"


def _range_of(name: str) -> Cell:
    """Returns a function that formats the median and range of a result's metric ``name``, or "" if absent."""
    return lambda result: str(result.summary.get(name, ""))


def _median_of(name: str, unit: int = 1) -> Cell:
    """Returns a function that formats the median of a result's metric ``name`` in ``unit``, or "" if absent."""
    return lambda result: number(result.summary[name].median / unit) if name in result.summary else ""


def _records_read(result: Result) -> str:
    """Formats the number of records read. Returns "" for a peer, whose runs only hold a copy of mrcore's count."""
    documents = result.runs[0].documents if result.runs else None
    return "" if documents is None or result.setting.peer else f"{documents:,}"


def _records_written(result: Result) -> str:
    written = result.summary.get("records_out")
    if written is None:
        return ""
    return f"{written.min:,.0f}" if written.min == written.max else f"{written.min:,.0f}-{written.max:,.0f}"
