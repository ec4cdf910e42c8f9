"""Maps files into memory, also on file systems without shared mappings, such as FUSE with ``direct_io``."""

from __future__ import annotations

import errno
import mmap

_UNSUPPORTED = (errno.ENODEV, errno.ENOSYS, errno.EOPNOTSUPP, errno.EINVAL)


class NoMappingError(OSError):
    """The file system cannot map files at all. The message includes the remedy."""


def map_read_only(fd: int, size: int = 0) -> mmap.mmap:
    """Maps the first ``size`` bytes of a file, or all of it.

    The mapping is private, which more file systems support. Because it is read-only, its pages stay shared with the
    page cache.

    Raises:
        NoMappingError: the file system has no mappings.
        ValueError: the file is empty, or shorter than ``size``.
    """
    try:
        return mmap.mmap(fd, size, flags=mmap.MAP_PRIVATE, prot=mmap.PROT_READ)
    except OSError as error:
        if error.errno not in _UNSUPPORTED:
            raise
        message = f"the file system does not support mmap ({error.strerror}): use a directory on another one"
        raise NoMappingError(errno.ENODEV, message) from error


def map_shared(fd: int, size: int) -> mmap.mmap | None:
    """Maps a file so that all processes see each other's writes; returns None if the file system cannot do that."""
    try:
        return mmap.mmap(fd, size)
    except OSError as error:
        if error.errno not in _UNSUPPORTED:
            raise
        return None
