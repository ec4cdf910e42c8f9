"""Expands glob patterns.

Patterns work as in Python's ``glob`` with ``recursive=True``: ``*``, ``?`` and ``[...]`` match inside a name, ``**``
matches any number of directories, and no wildcard matches the leading dot of a name. Each component of a pattern visits
a directory once, however many symlinks lead to it (:mod:`mrcore.formats.discovery.links`). No pattern enters a report
directory. An unreadable directory is an error, because skipping it would change the result.
"""

from __future__ import annotations

import fnmatch
import glob
import os

from mrcore.formats.discovery.links import FolderQueue
from mrcore.formats.discovery.paths import options_of
from mrcore.formats.discovery.report_folders import is_report_folder
from mrcore.formats.discovery.skipping import Skipping
from mrcore.storage.epochs.replaced import with_replaced_fallback
from mrcore.storage.filesystem.files import reading

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence


def find_matches(pattern: bytes, skipping: Skipping | None = None) -> Iterator[bytes]:
    """Yields the files, directories and links that match a glob, in no particular order and possibly repeated.

    Args:
        skipping: decides whether links are followed, and is told of dangling links and report directories.

    Raises:
        InputError: a directory cannot be read, or a link leads outside the directories that the service allows.
    """
    skipping = skipping or Skipping(options_of(()))
    parts = pattern.split(b"/")
    first = next(index for index, part in enumerate(parts) if glob.has_magic(part))
    literal_prefix = b"".join(part + b"/" for part in parts[:first])  # as the user typed it
    if not os.path.isdir(literal_prefix or b"."):
        return
    if is_report_folder(literal_prefix):
        skipping.reports.append(literal_prefix.rstrip(b"/") or b".")
        return
    *inner, last = [part for part in parts[first:] if part]
    folders = [literal_prefix]
    for part in inner:
        # Two ** in a pattern can reach a directory several times.
        folders = list(dict.fromkeys(_subfolders(folders, part, skipping)))
    for folder in folders:
        for path in _last(folder, last):
            if not pattern.endswith(b"/") or os.path.isdir(path):
                yield path


def _last(folder: bytes, part: bytes) -> Iterator[bytes]:
    """Yields the paths in a directory that the last component of a glob matches.

    ``**`` matches the directory itself or, if it is the only component, the entries of the working directory.
    """
    if part == b"**" and folder:
        yield folder
    elif not glob.has_magic(part):
        if os.path.lexists(folder + part):
            yield folder + part
    else:
        yield from (folder + entry.name for entry in _entries(folder, part))


def _subfolders(folders: Sequence[bytes], part: bytes, skipping: Skipping) -> Iterator[bytes]:
    """Yields the directories below ``folders`` that an inner glob component matches, each with a trailing slash."""
    queue = FolderQueue(folders if part == b"**" else ())
    if part != b"**":
        for folder in folders:
            _add_children(queue, folder, part, skipping)
    for folder in queue:
        yield folder
        if part == b"**":
            _add_children(queue, folder, part, skipping)


def _add_children(queue: FolderQueue, folder: bytes, part: bytes, skipping: Skipping) -> None:
    """Adds the subdirectories that match a glob component, and the links to directories, to ``queue``."""
    if glob.has_magic(part):
        entries = [entry for entry in _entries(folder, part) if entry.is_symlink() or entry.is_dir()]
        children = [(folder + entry.name, entry.is_symlink()) for entry in entries]
    elif (is_link := os.path.islink(folder + part)) or os.path.isdir(folder + part):
        children = [(folder + part, is_link)]
    else:
        return
    for path, is_link in children:
        if is_link and not (skipping.follows_links and os.path.isdir(path)):
            # With an extension, the link stood for a file, which this component would not match.
            if not os.path.exists(path) and not os.path.splitext(path)[1][1:2].isalpha():
                skipping.add_dangling(path)
        elif is_report_folder(path):
            skipping.reports.append(path)
        else:
            queue.add(path + b"/", is_link=is_link)


def _entries(folder: bytes, part: bytes) -> list[os.DirEntry[bytes]]:
    """Returns the directory entries that match a glob component. Hidden names match only a leading dot."""
    with reading(folder or b"."), with_replaced_fallback(folder or b".", os.scandir) as entries:
        matches_hidden = part.startswith(b".")
        return [
            entry
            for entry in entries
            if fnmatch.fnmatchcase(entry.name, part) and (matches_hidden or not entry.name.startswith(b"."))
        ]
