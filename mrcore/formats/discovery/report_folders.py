"""Recognizes the directories that hold a job's reports, which no listing takes for data.

Such a directory has a marker file, whatever its name is. A file in it is read only if the user asks for nothing but
reports, because a list of paths may be a shell's expansion of ``*/*.jsonl``.
"""

from __future__ import annotations

import os

from mrcore.base.notes import note
from mrcore.base.urls import is_url
from mrcore.errors import InputError, shown
from mrcore.storage.outputs.report_folder import REPORT_SUFFIX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

REPORT_MARKER = b"_mrcore_report"


def is_report_folder(path: bytes) -> bool:
    """Whether a local path is a report directory. Costs one system call."""
    return os.access(os.path.join(path, REPORT_MARKER), os.F_OK) or is_private_report(path.rstrip(b"/"))


def is_private_report(path: bytes) -> bool:
    """Whether a path is another user's report directory. Its mode hides the marker, so the output beside it decides."""
    return (
        path.endswith(REPORT_SUFFIX)
        and os.path.isdir(path)
        and not os.access(path, os.X_OK)
        and os.path.lexists(path.removesuffix(REPORT_SUFFIX))
    )


def without_report_folders[P: (str | bytes)](paths: Sequence[P]) -> list[P]:
    """Drops report directories and their files from a list of paths, unless the list has nothing else.

    Costs one system call per path, and one request per directory of a store in which a name begins with ``_``.

    Raises:
        InputError: the list has only the whole content of report directories.
    """
    if len(paths) < 2:
        return list(paths)
    encoded_paths = [os.fsencode(path) for path in paths]
    parents = [path[: path.rfind(b"/") + 1] for path in encoded_paths]
    reports = {parent for parent in dict.fromkeys(parents) if not is_url(parent) and is_report_folder(parent)}
    candidates = dict.fromkeys(
        parent for parent, path in zip(parents, encoded_paths, strict=True) if path.startswith(b"_", len(parent))
    )
    reports.update(filter(_has_stored_marker, filter(is_url, candidates)))
    folders = set(filter(is_report_folder, encoded_paths))
    if not reports and not folders:
        return list(paths)
    files = {path for parent, path in zip(parents, encoded_paths, strict=True) if parent in reports} - folders
    dropped = files | folders
    others = [path for path, name in zip(paths, encoded_paths, strict=True) if name not in dropped]
    if not others and (markers := [path for path in sorted(files) if path.endswith(REPORT_MARKER)]):  # OUT.report/*
        raise report_folder_error(os.path.dirname(markers[0]) or b".")
    if others and files:
        from mrcore.formats.discovery.report_files import skipped_reports_note

        note(skipped_reports_note(sorted(files)))
    return others or list(paths)


def report_folder_error(folder: bytes) -> InputError:
    """Returns the error for a report directory that is the only input."""
    example = os.path.join(folder, b"_report.json")
    return InputError(
        f"the input is the report of a job, not data: {shown(folder)}: name one of its files, such as {shown(example)}"
    )


def _has_stored_marker(folder: bytes) -> bool:
    from mrcore.storage.stores import access

    url = (folder + REPORT_MARKER).decode()
    return access.store_of(url).can_list and access.head(url) is not None
