"""Tests the capabilities of a file system in a scratch directory, for ``mrcore doctor``."""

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
    """Yields a new hidden directory in ``parent``, and removes it afterwards.

    Raises:
        MrcoreError: the directory cannot be created.
    """
    with writing(parent):
        folder = tempfile.mkdtemp(prefix=b".mrcore-doctor-", dir=parent)
    try:
        yield folder
    finally:
        remove_tree(folder, ignore_errors=True)


def check_publishing(folder: bytes) -> None:
    """Writes, syncs and replaces a file, and renames a directory, as jobs and streams do. Raises OSError."""
    inner = os.path.join(folder, b"staged")
    os.mkdir(inner)
    with _new_file(inner) as (_, old), _new_file(inner) as (fd, new):
        os.fsync(fd)
    os.rename(new, old)
    os.rename(inner, os.path.join(folder, b"published"))


def locks_exclude(folder: bytes) -> bool:
    """Returns whether file locks are mutually exclusive. Raises OSError if locks are unsupported."""
    with _new_file(folder) as (fd, path), open(path, "r+b") as second:
        lock_file(fd)
        return not try_lock(second.fileno())


def has_mappings(folder: bytes, *, shared: bool) -> bool:
    """Returns whether files can be memory-mapped: shared and writable if ``shared``, else private and read-only."""
    with _new_file(folder) as (fd, _), contextlib.suppress(NoMappingError):
        if (mapped := (map_shared if shared else map_read_only)(fd, len(_CONTENT))) is not None:
            mapped.close()
            return True
    return False


def has_hard_links(folder: bytes) -> bool:
    """Returns whether the file system supports hard links."""
    with _new_file(folder) as (_, path), contextlib.suppress(OSError):
        os.link(path, path + b".link")
        return True
    return False


def syncs_directories(folder: bytes) -> bool:
    """Returns whether ``fsync`` works on a directory."""
    with closing_fd(os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)) as fd:
        return sync_descriptor(fd)


def deletes_open_files(folder: bytes) -> bool:
    """Returns whether an open file can be deleted without leaving a placeholder such as ``.nfsXXXX``."""
    with _new_file(folder) as (_, path):
        os.unlink(path)
        return not any(map(is_leftover, os.listdir(folder)))


def has_private_folders(folder: bytes) -> bool:
    """Returns whether the scratch directory got the requested permissions, so that other users cannot write to it."""
    return not os.stat(folder).st_mode & (stat.S_IWGRP | stat.S_IWOTH)


@contextlib.contextmanager
def _new_file(folder: bytes) -> Iterator[tuple[int, bytes]]:
    """Creates a small test file, and yields its descriptor and path."""
    fd, path = tempfile.mkstemp(dir=folder)
    with closing_fd(fd):
        os.write(fd, _CONTENT)
        yield fd, path
