"""Expands glob patterns, without following directory symlinks that the pattern does not name.

Patterns work as in Python's ``glob`` with ``recursive=True``: ``*``, ``?`` and ``[...]`` match inside a name, ``**``
matches any number of directories, and no wildcard matches the leading dot of a name. Directories before the first
wildcard are named explicitly, so they may be symlinks. After it, directory symlinks are not entered, which avoids loops
and duplicate paths to a file. An unreadable directory is an error, because skipping it would change the result.
"""

from __future__ import annotations

import fnmatch
import glob
import os

from mrcore.storage.epochs.replaced import with_replaced_fallback
from mrcore.storage.filesystem.files import reading

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator


def find_matches(pattern: bytes) -> Iterator[bytes]:
    """Yields the files, directories and links that match a glob, in no particular order and possibly repeated.

    Raises:
        InputError: a directory cannot be read.
    """
    parts = pattern.split(b"/")
    first = next(index for index, part in enumerate(parts) if glob.has_magic(part))
    literal_prefix = b"".join(part + b"/" for part in parts[:first])  # as the user typed it
    if not os.path.isdir(literal_prefix or b"."):
        return
    *inner, last = [part for part in parts[first:] if part]
    folders = [literal_prefix]
    for part in inner:
        folders = [subfolder for folder in folders for subfolder in _folders(folder, part)]
        folders = list(dict.fromkeys(folders))  # two ** in a pattern can reach a directory several times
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


def _folders(folder: bytes, part: bytes) -> Iterator[bytes]:
    """Yields the directories that an inner glob component matches, each with a trailing slash. Skips symlinks."""
    if part == b"**":
        pending = [folder]
        while pending:  # no recursion, because paths can be 2,000 directories deep
            current = pending.pop()
            yield current
            pending.extend(_folders(current, b"*"))
    elif glob.has_magic(part):
        for entry in _entries(folder, part):
            if entry.is_dir(follow_symlinks=False):
                yield folder + entry.name + b"/"
    elif os.path.isdir(folder + part) and not os.path.islink(folder + part):
        yield folder + part + b"/"


def _entries(folder: bytes, part: bytes) -> list[os.DirEntry[bytes]]:
    """Returns the directory entries that match a glob component. Hidden names match only a leading dot."""
    with reading(folder or b"."), with_replaced_fallback(folder or b".", os.scandir) as entries:
        matches_hidden = part.startswith(b".")
        return [
            entry
            for entry in entries
            if fnmatch.fnmatchcase(entry.name, part) and (matches_hidden or not entry.name.startswith(b"."))
        ]
