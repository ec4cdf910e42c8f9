"""Removes machine-specific details from task results, so that the results of different workers can be compared."""

from __future__ import annotations

import os

import msgspec

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.skipped_rows import SkipReport
    from mrcore.engine.spec import TaskResult


def comparable_result(result: TaskResult, folder: bytes) -> TaskResult:
    """Returns a task result without its machine-specific statistics and paths.

    Args:
        folder: the job's work directory on this machine.
    """
    report = None if result.left_out is None else _without_folder(result.left_out, folder)
    return msgspec.structs.replace(result, memory=0, passes=0, merged_bytes=0, left_out=report)


def _without_folder(report: SkipReport, folder: bytes) -> SkipReport:
    """Returns a report of skipped rows with the prefix ``folder`` removed from its paths."""

    def name(path: bytes) -> bytes:
        return path.removeprefix(os.path.join(folder, b""))

    skipped = tuple([msgspec.structs.replace(row, path=name(row.path)) for row in report.skipped])
    return msgspec.structs.replace(report, skipped=skipped, goes_on=name(report.goes_on), last=name(report.last))
