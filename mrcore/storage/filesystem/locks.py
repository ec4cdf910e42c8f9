"""File locks, which the system releases when their process dies. All of mrcore locks through this module.

A lock is an ``flock``. On file systems without ``flock``, it is an open file description lock (``F_OFD_SETLK``), which
has the same owner and lifetime. If neither is supported, locking fails: nothing else distinguishes a running job from a
dead one, and two jobs in one directory would corrupt it.

On NFS, an exclusive lock needs a descriptor that is open for writing, and a shared lock one that is open for reading.
"""

from __future__ import annotations

import errno
import fcntl
import os
import struct

_UNSUPPORTED = (errno.ENOSYS, errno.ENOLCK, errno.EOPNOTSUPP, errno.EINVAL, 524)  # 524: the kernel's own ENOTSUPP
_RANGE_TYPES = {fcntl.LOCK_EX: fcntl.F_WRLCK, fcntl.LOCK_SH: fcntl.F_RDLCK, fcntl.LOCK_UN: fcntl.F_UNLCK}


class NoLocksError(OSError):
    """The file system does not support locks. The message includes the remedy."""


def lock_file(fd: int, *, wait: bool = False) -> None:
    """Takes the exclusive lock of a file that is open for writing. Closing the descriptor releases it.

    Raises:
        BlockingIOError: the lock is already held, and ``wait`` is false.
        NoLocksError: the file system has no locks.
    """
    _apply(fd, fcntl.LOCK_EX, wait=wait)


def try_lock(fd: int) -> bool:
    """Tries to take a file's exclusive lock without waiting, and returns whether it succeeded."""
    try:
        lock_file(fd)
    except BlockingIOError:
        return False
    return True


def unlock_file(fd: int) -> None:
    """Releases a lock, also for forked children that have a copy of the descriptor."""
    _apply(fd, fcntl.LOCK_UN, wait=True)


def release_lock(fd: int) -> None:
    """Releases a lock and closes its descriptor. Children forked while the lock was held lose it too."""
    try:
        unlock_file(fd)
    finally:
        os.close(fd)


def is_held(fd: int) -> bool:
    """Returns whether a file that is open for reading is locked, or False if its file system has no locks."""
    try:
        _apply(fd, fcntl.LOCK_SH, wait=False)
    except BlockingIOError:
        return True
    except NoLocksError:
        return False
    unlock_file(fd)  # FUSE may release it only some time after the close
    return False


def _apply(fd: int, operation: int, *, wait: bool) -> None:
    """Applies an ``flock`` operation, falling back to an open file description lock where that is unsupported."""
    try:
        fcntl.flock(fd, operation if wait else operation | fcntl.LOCK_NB)
        return
    except OSError as error:
        if error.errno not in _UNSUPPORTED:
            raise
    whole_file = struct.pack("hhqqi4x", _RANGE_TYPES[operation], os.SEEK_SET, 0, 0, 0)  # struct flock
    try:
        fcntl.fcntl(fd, fcntl.F_OFD_SETLKW if wait else fcntl.F_OFD_SETLK, whole_file)
    except PermissionError:  # POSIX allows EACCES for a lock that is held
        raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN)) from None
    except OSError as error:
        if error.errno not in _UNSUPPORTED:
            raise
        remedy = "mount it with locks (-o flock, or -o local_lock=all), or use a directory on another file system"
        raise NoLocksError(errno.ENOLCK, f"the file system has no file locks ({error.strerror}): {remedy}") from error
