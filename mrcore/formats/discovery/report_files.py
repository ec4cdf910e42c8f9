"""Excludes the report files inside an output when they are named together with its data files, as by ``out/*.jsonl``.

Outputs written before version 0.14 hold their reports; for the others, see
:mod:`mrcore.formats.discovery.report_folders`. mrcore's own listings of directories and patterns never include these
files (:mod:`mrcore.formats.discovery.inputs`). But a shell expands a pattern before mrcore sees it, and a list of
removed documents would then be read as documents. A report that is named without any data file of its output is read.
"""

from __future__ import annotations

import os

from mrcore.base.notes import note
from mrcore.base.urls import is_url
from mrcore.formats.discovery.skipping import summarize_paths
from mrcore.storage.outputs.manifest import REPORTS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

REPORT_NAMES = frozenset((*REPORTS, "_skipped.jsonl"))
_BOOKKEEPING = frozenset(("_manifest.json", "_receipt.json"))  # out/*.json matches these as well as _report.json
_MARKER = "_SUCCESS"
_NOT_DATA = frozenset((*REPORT_NAMES, *_BOOKKEEPING, _MARKER, "_identity"))


def without_reports(paths: Sequence[str | bytes]) -> list[str | bytes]:
    """Drops the reports of each output whose data files are also in ``paths``, and prints a note about them.

    If there are several paths, this costs one system call or request per directory with a candidate report.
    """
    if len(paths) < 2:
        return list(paths)
    names = [os.fsdecode(path) for path in paths]
    candidates = [name for name in names if os.path.basename(name) in REPORT_NAMES | _BOOKKEEPING]
    if not candidates:
        return list(paths)
    data_folders = dict.fromkeys([_folder_of(name) for name in names if os.path.basename(name) not in _NOT_DATA])
    outputs = {
        folder
        for folder in dict.fromkeys(map(_folder_of, candidates))
        if any(data_folder.startswith(folder) for data_folder in data_folders) and _is_output(folder)
    }
    skipped = dict.fromkeys([name for name in candidates if _folder_of(name) in outputs])
    if text := reports_note(map(os.fsencode, skipped)):
        note(text)
    return [path for path, name in zip(paths, names, strict=True) if name not in skipped]


def reports_note(skipped: Iterable[bytes]) -> str:
    """Returns a note that lists the reports among the skipped files, or an empty string if there are none."""
    reports = [path for path in skipped if os.fsdecode(os.path.basename(path)) in REPORT_NAMES]
    return skipped_reports_note(reports) if reports else ""


def skipped_reports_note(reports: Iterable[bytes]) -> str:
    """Returns the note on report files that were skipped."""
    remedy = "to read one, pass its path without the data files"
    return f"skipped as reports of an mrcore job: {summarize_paths(reports)}: {remedy}"


def _folder_of(path: str) -> str:
    """Returns a file's directory with a trailing slash, so that it is a prefix of its subdirectories only."""
    folder = os.path.dirname(path)
    return os.path.join(folder if is_url(path) else os.path.abspath(folder), "")


def _is_output(folder: str) -> bool:
    """Whether a local or remote directory has the ``_SUCCESS`` marker of a finished job."""
    if not is_url(folder):
        return os.path.lexists(folder + _MARKER)
    from mrcore.storage.stores import access

    return access.head(folder + _MARKER) is not None
