"""Finds the paths that a glob pattern matches, without following links to folders that it does not name.

Patterns work as in Python's ``glob`` with ``recursive=True``: ``*``, ``?`` and ``[...]`` match inside a name, ``**``
matches any number of folders, and no wildcard matches the leading dot of a name. The pattern names the folders before
the first wildcard, so these may be links. After it, no link to a folder is entered, so that loops of links and second
ways to a file do not matter. A folder that cannot be read is an error, because to leave it out would change the answer.
"""

from __future__ import annotations

import fnmatch
import glob
import os

from mrcore.storage.epochs.replaced import where_it_is
from mrcore.storage.filesystem.files import reading

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator


def find_matches(pattern: bytes) -> Iterator[bytes]:
    """Yields the files, folders and links that match, in no particular order, and some perhaps more than once.

    Raises:
        InputError: a folder cannot be read.
    """
    parts = pattern.split(b"/")
    first = next(index for index, part in enumerate(parts) if glob.has_magic(part))
    named = b"".join(part + b"/" for part in parts[:first])  # as the user typed it
    if not os.path.isdir(named or b"."):
        return
    *inner, last = [part for part in parts[first:] if part]
    folders = [named]
    for part in inner:
        folders = [inside for folder in folders for inside in _folders(folder, part)]
        folders = list(dict.fromkeys(folders))  # two ** in a pattern find a folder several times
    for folder in folders:
        for path in _last(folder, last):
            if not pattern.endswith(b"/") or os.path.isdir(path):
                yield path


def _last(folder: bytes, part: bytes) -> Iterator[bytes]:
    """Yields what the last part of a pattern matches in a folder.

    ``**`` matches the folder itself, or the entries of the current folder if no other part comes before it.
    """
    if part == b"**" and folder:
        yield folder
    elif not glob.has_magic(part):
        if os.path.lexists(folder + part):
            yield folder + part
    else:
        yield from (folder + entry.name for entry in _entries(folder, part))


def _folders(folder: bytes, part: bytes) -> Iterator[bytes]:
    """Yields the folders that an inner part of a pattern leads to, each with a slash at its end, but no links."""
    if part == b"**":
        waiting = [folder]
        while waiting:  # without recursion, because paths can be 2,000 folders deep
            at = waiting.pop()
            yield at
            waiting.extend(_folders(at, b"*"))
    elif glob.has_magic(part):
        for entry in _entries(folder, part):
            if entry.is_dir(follow_symlinks=False):
                yield folder + entry.name + b"/"
    elif os.path.isdir(folder + part) and not os.path.islink(folder + part):
        yield folder + part + b"/"


def _entries(folder: bytes, part: bytes) -> list[os.DirEntry[bytes]]:
    with reading(folder or b"."), where_it_is(folder or b".", os.scandir) as entries:
        hidden = part.startswith(b".")
        return [
            entry
            for entry in entries
            if fnmatch.fnmatchcase(entry.name, part) and (hidden or not entry.name.startswith(b"."))
        ]
