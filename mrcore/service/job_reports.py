"""Finds the report of a job, and tells it from the reports of other jobs at the same place.

A report quotes its job's input. ``docs/reference/formats/output.md`` describes its files.
"""

from __future__ import annotations

import os

import msgspec

from mrcore.service.job_reading import field_of, is_output_replaced, option_of, output_of
from mrcore.storage.job_history.history_files import record_ids, served_folder
from mrcore.storage.job_history.history_reader import StoredJob
from mrcore.storage.outputs.output_stamps import Stamp, stamp_of_output

PAGE = "_report.html"
SKIPPED = "_skipped.jsonl"
REPORT_FILES = (PAGE, "_report.json", "_removed.jsonl", "_contaminated.jsonl", "_unchecked.jsonl", SKIPPED)
MARKER = "_mrcore_report"
_VERSION_WITH_REPORT = 6  # of the history


def report_of(record: StoredJob) -> str | None:
    """Returns the path or URL of the directory with a successful job's report, or None if it has none.

    For a job of mrcore 0.13.0 or older, this is its ``--report``, or else its output, which may hold no report.
    """
    if field_of(record.about, "version", int, 0) < _VERSION_WITH_REPORT:
        return option_of(record, "--report") or output_of(record)
    return field_of(record.status(), "report", str, None)


def is_report_replaced(record: StoredJob, current: Stamp) -> bool:
    """Returns whether the report whose manifest has the stamp ``current`` is not the one that a job wrote."""
    if field_of(record.about, "version", int, 0) < _VERSION_WITH_REPORT:
        return is_output_replaced(record, current)
    stamp = field_of(record.status(), "report_stamp", Stamp, None)
    # A manifest has no checksum of the skipped rows, so another job's may have the same bytes, and reuse the inode.
    return stamp is None or msgspec.structs.replace(current, inode=stamp.inode) != stamp


def is_outside_report(path: str) -> bool:
    """Returns whether a resolved path is a file of a report, and no job in the service's history wrote that report.

    Such a report may quote inputs that the service does not allow.
    """
    folder, name = os.path.split(path)
    if name not in REPORT_FILES or not os.path.lexists(os.path.join(folder, MARKER)):
        return False
    stamp = stamp_of_output(os.fsencode(folder))
    return stamp is None or not _is_of_submitted_job(stamp)


def _is_of_submitted_job(stamp: Stamp) -> bool:
    root = served_folder()
    records = (StoredJob(job_id, os.path.join(root, job_id.encode())) for job_id in reversed(record_ids(root)))
    return any("report" in record.status() and not is_report_replaced(record, stamp) for record in records)
