"""Keeps the reports of an output out of a job that names them beside its data files, as ``out/*.jsonl`` does.

A listing of a folder or a pattern never has them (:mod:`mrcore.formats.discovery.inputs`). But a shell expands a
pattern before mrcore sees it, and a list of removed documents would then be read as documents. A report that is named
without any data file of its output is read.
"""

from __future__ import annotations

import os

from mrcore.base.notes import note
from mrcore.base.urls import is_url
from mrcore.formats.discovery.skipping import some_of
from mrcore.storage.outputs.manifest import REPORTS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

REPORT_NAMES = frozenset((*REPORTS, "_skipped.jsonl"))
_BOOKKEEPING = frozenset(("_manifest.json", "_receipt.json"))  # which out/*.json matches beside _report.json
_MARKER = "_SUCCESS"
_NOT_DATA = frozenset((*REPORT_NAMES, *_BOOKKEEPING, _MARKER, "_identity"))


def without_reports(paths: Sequence[str | bytes]) -> list[str | bytes]:
    """Returns paths without the reports of outputs whose data files are among them, and gives a note on those.

    Cost: one system call or request for each folder of which a file with such a name is among several paths.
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
    """Returns the note on the reports among some skipped files of outputs; empty if there is none."""
    reports = [path for path in skipped if os.fsdecode(os.path.basename(path)) in REPORT_NAMES]
    if not reports:
        return ""
    return f"skipped as reports of an mrcore job: {some_of(reports)}: to read one, name it without the data files"


def _folder_of(path: str) -> str:
    """Returns the folder of a file with a slash at its end, so that it is a prefix of its subfolders."""
    folder = os.path.dirname(path)
    return os.path.join(folder if is_url(path) else os.path.abspath(folder), "")


def _is_output(folder: str) -> bool:
    if not is_url(folder):
        return os.path.lexists(folder + _MARKER)
    from mrcore.storage.stores import access

    return access.head(folder + _MARKER) is not None
