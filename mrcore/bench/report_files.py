"""Saves a benchmark's report as JSON and as a page, after every run."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

import msgspec

from mrcore.bench.page import page_of
from mrcore.bench.report import Report, read_report
from mrcore.errors import InputError, OutputExistsError, shown
from mrcore.storage.filesystem.files import PRIVATE, write_atomically, writing
from mrcore.storage.filesystem.permissions import permissions_of, set_permissions

NAMES = ("bench.json", "bench.html")
_NAMES_BESIDE_BASELINE = ("bench.new.json", "bench.new.html")


class ReportFiles:
    """The files of a report in one directory.

    A report that would replace its own baseline has other names until it is complete and has passed the checks that
    the user has asked for. Otherwise a failed benchmark would destroy the baseline, and its retry would pass.

    Attributes:
        saved: the paths of the JSON file and the page, once they have been written.

    Raises:
        OutputExistsError: the directory has a report with measurements, and ``overwrite`` is false.
    """

    def __init__(self, folder: str, *, overwrite: bool, baseline: str | None) -> None:
        self._folder = folder
        self._overwrite = overwrite
        self._check_free()
        own_path = os.path.realpath(Path(folder, NAMES[0]))
        self._replaces_baseline = baseline is not None and os.path.realpath(baseline) == own_path
        self.saved: list[str] = []

    def save(self, report: Report) -> None:
        """Replaces both files, each atomically, if any run has been measured or has failed."""
        if not report.has_started():
            return
        if not self.saved:
            self._check_free()  # another benchmark may have saved its report during the first run
        is_accepted = report.is_complete() and not (report.options.has_checks() and report.failures)
        names = _NAMES_BESIDE_BASELINE if self._replaces_baseline and not is_accepted else NAMES
        paths = [os.path.join(self._folder, name) for name in names]
        texts = msgspec.json.format(msgspec.json.encode(report), indent=1) + b"\n", page_of(report).encode()
        with writing(os.fsencode(self._folder)):
            os.makedirs(self._folder, exist_ok=True)
        for path, text in zip(paths, texts, strict=True):
            _replace(os.fsencode(path), text)
        for path in self.saved:
            if path not in paths:
                with writing(os.fsencode(path)):
                    Path(path).unlink(missing_ok=True)
        self.saved = paths

    def _check_free(self) -> None:
        if not self._overwrite and _has_measurements(self._folder):
            remedy = "name another directory, or set --overwrite"
            raise OutputExistsError(f"a report exists: {shown(self._folder)}: {remedy}")


def _replace(path: bytes, text: bytes) -> None:
    """Replaces a file atomically, and keeps its permissions."""
    with writing(path):
        permissions = permissions_of(path)
        write_atomically(path, text, mode=0o666 if permissions is None else PRIVATE)
        set_permissions(path, permissions)


def _has_measurements(folder: str) -> bool:
    """Returns whether a directory has a report with any run, or other files under a report's names."""
    json_path = Path(folder, NAMES[0])
    with contextlib.suppress(InputError):
        if json_path.is_file():
            return any(result.runs for result in read_report(str(json_path)).results)
    return any(os.path.lexists(Path(folder, name)) for name in NAMES)
