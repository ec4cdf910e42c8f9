"""Saves a benchmark's report as JSON and as a page, after every run."""

from __future__ import annotations

import os
from pathlib import Path

import msgspec

from mrcore.bench.page import page_of
from mrcore.bench.report import Report
from mrcore.errors import OutputExistsError, shown
from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.small_files import replace_file

NAMES = ("bench.json", "bench.html")
_INCOMPLETE_NAMES = ("bench.incomplete.json", "bench.incomplete.html")


class ReportFiles:
    """The files of a report in one directory.

    If the report will replace its own baseline, it has other names until it is complete, so that a failed or
    interrupted benchmark does not destroy the baseline.

    Attributes:
        saved: the paths of the JSON file and the page, once they have been written.

    Raises:
        OutputExistsError: the directory has a report, and ``overwrite`` is false.
    """

    def __init__(self, folder: str, *, overwrite: bool, baseline: str | None) -> None:
        if not overwrite and any(os.path.lexists(Path(folder, name)) for name in NAMES):
            raise OutputExistsError(f"a report exists: {shown(folder)}: name another directory, or set --overwrite")
        self._folder = folder
        own_path = os.path.realpath(Path(folder, NAMES[0]))
        self._replaces_baseline = baseline is not None and os.path.realpath(baseline) == own_path
        self.saved: list[str] = []

    def save(self, report: Report) -> None:
        """Replaces both files, each atomically. A report without runs is not saved, so a retry needs no --overwrite."""
        if not any(result.runs for result in report.results):
            return
        names = _INCOMPLETE_NAMES if self._replaces_baseline and not report.is_complete() else NAMES
        paths = [os.path.join(self._folder, name) for name in names]
        texts = msgspec.json.format(msgspec.json.encode(report), indent=1) + b"\n", page_of(report).encode()
        with writing(os.fsencode(self._folder)):
            os.makedirs(self._folder, exist_ok=True)
        for path, text in zip(paths, texts, strict=True):
            replace_file(os.fsencode(path), text)
        for path in set(self.saved) - set(paths):
            with writing(os.fsencode(path)):
                Path(path).unlink(missing_ok=True)
        self.saved = paths
