"""The table of a job's results, for the terminal and for the page."""

from __future__ import annotations

from mrcore.bench.report import Report, Result, number

_COLUMNS = {  # the title, and the unit of the median; None: the range is shown too
    "seconds": ("wall s", None), "baseline_s": ("baseline s", None), "cpu_s": ("CPU s", 1), "mb_per_s": ("MB/s", 1),
    "documents_per_s": ("docs/s", 1), "memory_bytes": ("mem MiB", 1 << 20), "tmp_bytes": ("tmp MiB", 1 << 20),
    "ratio": ("peer/mrcore", None),
}  # fmt: skip


def by_job(report: Report) -> dict[str, list[Result]]:
    """Returns the results of each job, with those of its peers."""
    jobs: dict[str, list[Result]] = {}
    for result in report.results:
        jobs.setdefault(result.setting.job, []).append(result)
    return jobs


def label_of(result: Result) -> str:
    """Returns what distinguishes a result from the others of its job."""
    return f"{result.setting.peer or 'mrcore'} {result.setting.flags()}".rstrip()


def table_of(results: list[Result]) -> tuple[list[str], list[list[str]]]:
    """Returns the titles and the rows, without empty columns."""
    names = [name for name in _COLUMNS if any(name in result.summary for result in results)]
    rows = [[label_of(result), *[_cell(result, name) for name in names]] for result in results]
    return ["setting", *[_COLUMNS[name][0] for name in names]], rows


def _cell(result: Result, name: str) -> str:
    spread, unit = result.summary.get(name), _COLUMNS[name][1]
    return "" if spread is None else str(spread) if unit is None else number(spread.median / unit)
