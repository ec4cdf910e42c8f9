"""Notes on Parquet and Arrow columns, shared by the native scan and the pyarrow reader."""

from __future__ import annotations

from mrcore.base.findings import Kind, report
from mrcore.errors import shown


def report_missing(name: str, path: bytes) -> None:
    """Reports that a file lacks an optional column."""
    report(Kind("columns_missing", f"column {name!r} is null in files that lack it"), 0, shown(path))


def report_truncated(name: str, path: bytes, *, is_int96: bool = False) -> None:
    """Reports that timestamps have lost their nanoseconds."""
    if is_int96:
        report(Kind("times_cut", f"nanoseconds of INT96 column {name!r} are truncated"), 0, shown(path))
    else:
        advice = (
            "nanoseconds are kept only in Parquet and Arrow output, and only if the rows are not grouped or passed "
            "to a function"
        )
        report(Kind("times_cut", f"nanoseconds of column {name!r} are truncated", advice), 0, shown(path))
