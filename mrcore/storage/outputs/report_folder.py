"""Says where the report of a job is; ``docs/reference/formats/output.md`` describes what it holds."""

from __future__ import annotations

import os

REPORT_SUFFIX = b".report"
IN_RECORD = b"report"
"""The name of a report's directory inside a job's history record."""


def folder_beside(output: bytes) -> bytes:
    """Returns the default directory for the report of a local output: ``out.report`` for ``out/``."""
    path = output.rstrip(b"/")
    if os.path.basename(path) in (b"", b".", b".."):
        path = os.path.realpath(output)
    return path + REPORT_SUFFIX
