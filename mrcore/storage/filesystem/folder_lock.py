"""Locks directories for one process at a time, such as a coordinator's state or a worker's files."""

from __future__ import annotations

import contextlib
import errno
import os
import time

from mrcore.errors import OutputExistsError, shown
from mrcore.resources import is_network_file_system
from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.locks import release_lock, try_lock

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

TURN = b".turn"
MUTEX_TIMEOUT_S = 60.0
"""How long to wait for a directory's mutex. A process holds it for only a few syncs, unless it was suspended."""


def lock_folder(folder: bytes) -> int | None:
    """Creates a directory if needed, and locks the file ``lock`` in it.

    Returns:
        The file's descriptor, or None if another process holds the lock. The caller owns the descriptor and may also
        read and write through it. Closing it releases the lock.

    Raises:
        MrcoreError: the directory cannot be created or opened.
    """
    with writing(folder), contextlib.ExitStack() as undo:
        os.makedirs(folder, 0o700, exist_ok=True)
        lock = os.open(os.path.join(folder, b"lock"), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        undo.callback(os.close, lock)
        if not try_lock(lock):
            return None
        undo.pop_all()
    return lock


@contextlib.contextmanager
def directory_mutex(folder: bytes) -> Iterator[None]:
    """Runs the body under a per-directory mutex that excludes other processes and threads.

    The mutex is independent of the lock of :func:`lock_folder`.

    Raises:
        OutputExistsError: the directory cannot be locked, or the wait for the mutex timed out.
    """
    with writing(folder):
        fd = _acquire_mutex(folder)
    try:
        yield
    finally:
        release_lock(fd)


def _acquire_mutex(folder: bytes) -> int:
    """Locks a directory and returns the descriptor that holds the lock.

    Where directory locks are unsupported or invisible to other machines, a file in the directory is locked instead.
    """
    if not is_network_file_system(folder):
        try:
            return _wait_for_lock(folder, os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC))
        except OSError as error:
            if error.errno not in (errno.EBADF, errno.EISDIR, errno.ENOLCK):
                raise
    flags = os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC
    return _wait_for_lock(folder, os.open(os.path.join(folder, TURN), flags, 0o666))


def _wait_for_lock(folder: bytes, fd: int) -> int:
    """Polls until it has locked ``fd``, and returns it. On a timeout, closes it and raises OutputExistsError."""
    with contextlib.ExitStack() as undo:
        undo.callback(os.close, fd)
        deadline_s = time.monotonic() + MUTEX_TIMEOUT_S
        while not try_lock(fd):
            if time.monotonic() > deadline_s:
                raise OutputExistsError(f"locked by another process: {shown(folder)}: stop or resume that process")
            time.sleep(0.002)
        undo.pop_all()
    return fd
