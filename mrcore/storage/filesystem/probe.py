"""Finds out what a file system can do by trying it in a scratch folder, for ``mrcore doctor``."""

from __future__ import annotations

import contextlib
import os
import stat
import tempfile

from mrcore.storage.filesystem.files import closing_fd, sync_descriptor, writing
from mrcore.storage.filesystem.locks import lock_file, try_lock
from mrcore.storage.filesystem.mapping import NoMappingError, map_read_only, map_shared
from mrcore.storage.filesystem.removal import is_leftover, remove_tree

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

_CONTENT = b"mrcore doctor\n"


@contextlib.contextmanager
def scratch_folder(parent: bytes) -> Iterator[bytes]:
    """Yields a new hidden folder in ``parent``, and removes it afterwards.

    Raises:
        MrcoreError: it cannot be made.
    """
    with writing(parent):
        folder = tempfile.mkdtemp(prefix=b".mrcore-doctor-", dir=parent)
    try:
        yield folder
    finally:
        remove_tree(folder, ignore_errors=True)


def check_publishing(folder: bytes) -> None:
    """Writes, syncs and replaces a file, and renames a folder, as jobs and streams do. Raises OSError."""
    inner = os.path.join(folder, b"staged")
    os.mkdir(inner)
    with _new_file(inner) as (_, old), _new_file(inner) as (fd, new):
        os.fsync(fd)
    os.rename(new, old)
    os.rename(inner, os.path.join(folder, b"published"))


def locks_exclude(folder: bytes) -> bool:
    """Whether a lock keeps out a second one. Raises OSError if there are no locks."""
    with _new_file(folder) as (fd, path), open(path, "r+b") as second:
        lock_file(fd)
        return not try_lock(second.fileno())


def has_mappings(folder: bytes, *, shared: bool) -> bool:
    """Whether files can be mapped into memory: shared and writable, or else privately for reading."""
    with _new_file(folder) as (fd, _), contextlib.suppress(NoMappingError):
        if (mapped := (map_shared if shared else map_read_only)(fd, len(_CONTENT))) is not None:
            mapped.close()
            return True
    return False


def has_hard_links(folder: bytes) -> bool:
    """Whether a file can have two names."""
    with _new_file(folder) as (_, path), contextlib.suppress(OSError):
        os.link(path, path + b".link")
        return True
    return False


def syncs_directories(folder: bytes) -> bool:
    """Whether ``fsync`` works on a folder."""
    with closing_fd(os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)) as fd:
        return sync_descriptor(fd)


def deletes_open_files(folder: bytes) -> bool:
    """Whether the name of a file that is deleted while it is open goes at once."""
    with _new_file(folder) as (_, path):
        os.unlink(path)
        return not any(map(is_leftover, os.listdir(folder)))


def has_private_folders(folder: bytes) -> bool:
    """Whether the scratch folder has got the permissions that it was made with, so that others cannot write to it."""
    return not os.stat(folder).st_mode & (stat.S_IWGRP | stat.S_IWOTH)


@contextlib.contextmanager
def _new_file(folder: bytes) -> Iterator[tuple[int, bytes]]:
    fd, path = tempfile.mkstemp(dir=folder)
    with closing_fd(fd):
        os.write(fd, _CONTENT)
        yield fd, path
