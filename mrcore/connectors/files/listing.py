"""Lists the current files of a directory or a pattern, in the order in which a batch job reads them.

The rules are the same as for a batch job (:mod:`mrcore.formats.discovery.inputs`), except that files that another
program may still be creating are also skipped (:mod:`mrcore.formats.discovery.skipping`).
"""

from __future__ import annotations

import contextlib
import fnmatch
import glob
import os

from mrcore.connectors.files.identity import FileStatus, status_of
from mrcore.errors import InputError, shown
from mrcore.formats.discovery.epoch_folders import outputs_of
from mrcore.formats.discovery.inputs import expand_pattern, find_inputs, walk_folder
from mrcore.formats.discovery.paths import followed_paths
from mrcore.formats.discovery.report_folders import is_report_folder, report_folder_error
from mrcore.formats.discovery.skipping import Skipping
from mrcore.storage.epochs.replaced import CURRENT

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable


def list_files(path: bytes, skipping: Skipping, *, is_bounded: bool) -> list[tuple[bytes, FileStatus]]:
    """Returns the path and status of each regular file of a directory or a pattern, sorted bytewise by path.

    Args:
        is_bounded: whether to list exactly the files that a batch job would read, and raise the same errors.

    Raises:
        InputError: a directory or file cannot be read. The cause is a FileNotFoundError if it was just removed.
    """
    if is_bounded:
        paths = [source.path for source in find_inputs((path,))]
    else:
        if is_report_folder(path):
            raise report_folder_error(path)
        paths = sorted(walk_folder(path, skipping) if os.path.isdir(path) else expand_pattern(path, skipping))
        _check_epochs(paths)
    statuses = [(file_path, status_of(file_path)) for file_path in paths]
    return [(file_path, status) for file_path, status in statuses if status is not None and status.is_regular]


def covers(path: bytes, directory: bytes, reader_paths: Iterable[str | bytes] = ()) -> bool:
    """Whether following ``path`` would discover files created in ``directory``, which need not exist yet.

    Args:
        path: the absolute path of a followed directory or pattern.
        directory: the absolute path of the directory to test.
        reader_paths: the reader's paths, which carry its options.
    """
    skipping = Skipping(followed_paths(reader_paths, ()))
    if _covers(path, directory, skipping):
        return True
    # A link in the input may lead to the directory, or to one of its parents.
    with contextlib.suppress(InputError):  # the stream reports it
        if os.path.isdir(path):
            walk_folder(path, skipping)
        elif glob.has_magic(path):
            expand_pattern(path, skipping)
    return any(_covers(os.path.realpath(link), directory, skipping) for link in skipping.links)


def _covers(path: bytes, directory: bytes, skipping: Skipping) -> bool:
    """Is :func:`covers` without the symlinks below ``path``."""
    names = directory.split(b"/")
    if os.path.isdir(path) or not glob.has_magic(path):
        parts = os.path.realpath(path).rstrip(b"/").split(b"/")
        names = os.path.realpath(directory).split(b"/")
        is_inside = names[: len(parts)] == parts
        below = names[len(parts) :]
    else:
        parts = path.split(b"/")
        if b"**" in parts:
            parts = parts[: parts.index(b"**")]
        is_inside = len(names) >= len(parts) and all(map(fnmatch.fnmatchcase, names, parts))
        below = [name for name in names if name not in parts]
    return is_inside and not any(skipping.skips(name, is_folder=True) for name in below)


def _check_epochs(paths: list[bytes]) -> None:
    """Raises InputError if the files belong to the output of a stream that compacts its epochs.

    It would be impossible to determine which rows of a compacted file were already read.
    """
    for output in outputs_of(paths):
        if os.path.lexists(os.path.join(output, CURRENT)):
            raise InputError(
                f"cannot follow compacted epochs: {shown(output)}: read it without follow=True, or have its stream "
                "write to a second folder, without compact="
            )
