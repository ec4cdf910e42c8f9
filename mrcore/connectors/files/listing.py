"""Which files a folder or a pattern means now, in the order of a batch job.

The rules are those of a batch job (:mod:`mrcore.formats.discovery.inputs`), but what somebody may still be making is
skipped, too (:mod:`mrcore.formats.discovery.skipping`).
"""

from __future__ import annotations

import fnmatch
import glob
import os

from mrcore.connectors.files.identity import FileStatus, status_of
from mrcore.errors import InputError, shown
from mrcore.formats.discovery.epoch_folders import outputs_of
from mrcore.formats.discovery.inputs import expand_pattern, find_inputs, walk_folder
from mrcore.formats.discovery.paths import followed_paths
from mrcore.formats.discovery.skipping import Skipping
from mrcore.storage.epochs.replaced import CURRENT

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable


def list_files(path: bytes, skipping: Skipping, *, is_bounded: bool) -> list[tuple[bytes, FileStatus]]:
    """Returns the regular files that a folder or a pattern means, by the bytes of their paths.

    Args:
        is_bounded: take just the files that a batch job takes, with the errors that it has.

    Raises:
        InputError: a folder or file cannot be read. Its cause is a FileNotFoundError if it was removed just now.
    """
    if is_bounded:
        paths = [source.path for source in find_inputs((path,))]
    else:
        paths = sorted(walk_folder(path, skipping) if os.path.isdir(path) else expand_pattern(path, skipping))
        _check_epochs(paths)
    found = [(each, status_of(each)) for each in paths]
    return [(each, status) for each, status in found if status is not None and status.is_regular]


def covers(path: bytes, place: bytes, given: Iterable[str | bytes] = ()) -> bool:
    """Whether files that come into a folder would be found. It need not be there yet.

    Args:
        path: a folder or a pattern, absolute as the other one.
        place: the folder.
        given: the paths of the reader, with its options.
    """
    names = place.split(b"/")
    skipping = Skipping(followed_paths(given, ()))
    if os.path.isdir(path) or not glob.has_magic(path):
        parts = os.path.realpath(path).rstrip(b"/").split(b"/")
        names = os.path.realpath(place).split(b"/")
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
    """Checks that no stream merges these files, because nobody could tell which rows of the new ones were read."""
    for output in outputs_of(paths):
        if os.path.lexists(os.path.join(output, CURRENT)):
            raise InputError(
                f"cannot follow compacted epochs: {shown(output)}: read it without follow=True, or have its stream "
                "write to a second folder, without compact="
            )
