"""The table of a job's results, for the terminal and for the page."""

from __future__ import annotations

from collections.abc import Callable

from mrcore.base.config import MIB
from mrcore.bench.report import Report, Result, number

Cell = Callable[[Result], str]


def by_job(report: Report) -> dict[str, list[Result]]:
    """Returns the results grouped by job, including the peers' results."""
    jobs: dict[str, list[Result]] = {}
    for result in report.results:
        jobs.setdefault(result.setting.job, []).append(result)
    return jobs


def label_of(result: Result) -> str:
    """Returns a label of program and settings, which is unique among the results of a job."""
    return f"{result.setting.peer or 'mrcore'} {result.setting.flags()}".rstrip()


def table_of(results: list[Result]) -> tuple[list[str], list[list[str]]]:
    """Returns the titles and the rows, without empty columns."""
    columns = {title: cell for title, cell in _columns().items() if any(map(cell, results))}
    if all(result.uncompressed_bytes == result.input_bytes for result in results):
        columns.pop("uncompressed MB/s", None)  # it would repeat MB/s
    return list(columns), [[cell(result) for cell in columns.values()] for result in results]


def _columns() -> dict[str, Cell]:
    """Returns, by column title, the function that formats a result for that column of the table."""
    return {
        "setting": label_of,
        "ran in": lambda result: ", ".join(sorted({run.ran_in for run in result.runs if run.ran_in})),
        "wall s": _range_of("seconds"),
        "baseline s": _range_of("baseline_s"),
        "CPU s": _median_of("cpu_s"),
        "MB/s": _median_of("mb_per_s"),
        "uncompressed MB/s": _median_of("uncompressed_mb_per_s"),
        "docs/s": _median_of("documents_per_s"),
        "mem MiB": _median_of("memory_bytes", MIB),
        "tmp MiB": _median_of("tmp_bytes", MIB),
        "peer/mrcore": _range_of("ratio"),
        "CPU peer/mrcore": _range_of("cpu_ratio"),
        "baseline/now": _range_of("baseline_ratio"),
        "CPU baseline/now": _range_of("baseline_cpu_ratio"),
        "read": _records_read,
        "written": _records_written,
        "output": lambda result: result.comparison.label() if result.comparison else "",
    }


def _range_of(name: str) -> Cell:
    """Returns a function that formats the median and range of a result's metric ``name``, or "" if absent."""
    return lambda result: str(result.summary.get(name, ""))


def _median_of(name: str, unit: int = 1) -> Cell:
    """Returns a function that formats the median of a result's metric ``name`` in ``unit``, or "" if absent."""
    return lambda result: number(result.summary[name].median / unit) if name in result.summary else ""


def _records_read(result: Result) -> str:
    """Formats the number of records read. Returns "" for a peer, whose runs only hold a copy of mrcore's count."""
    documents = result.runs[0].documents
    return "" if documents is None or result.setting.peer else f"{documents:,}"


def _records_written(result: Result) -> str:
    written = result.summary.get("records_out")
    if written is None:
        return ""
    return f"{written.min:,.0f}" if written.min == written.max else f"{written.min:,.0f}-{written.max:,.0f}"
