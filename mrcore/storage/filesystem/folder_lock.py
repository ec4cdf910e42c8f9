"""Folders that belong to one process at a time: the state of a coordinator, and the files of a worker."""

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
PATIENCE_S = 60.0
"""How long a process waits for its turn. Others need theirs for a few syncs, unless somebody has stopped them."""


def lock_folder(folder: bytes) -> int | None:
    """Makes a folder if it is not there, and locks its file ``lock``; returns None if another process has the lock.

    The caller owns the descriptor, with which it may also read and write the file. To close it ends the lock.

    Raises:
        MrcoreError: the folder cannot be made or opened.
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
def taking_turn(folder: bytes) -> Iterator[None]:
    """Runs the body while no other process or thread runs such a body for the folder. :func:`lock_folder` is apart.

    Raises:
        OutputExistsError: the folder cannot be locked, or somebody else does not end their turn.
    """
    with writing(folder):
        fd = _take_turn(folder)
    try:
        yield
    finally:
        release_lock(fd)


def _take_turn(folder: bytes) -> int:
    """Locks the folder itself. Where such a lock is refused, or unseen by other machines, it locks a file in it."""
    if not is_network_file_system(folder):
        try:
            return _wait_for_lock(folder, os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC))
        except OSError as error:
            if error.errno not in (errno.EBADF, errno.EISDIR, errno.ENOLCK):
                raise
    flags = os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC
    return _wait_for_lock(folder, os.open(os.path.join(folder, TURN), flags, 0o666))


def _wait_for_lock(folder: bytes, fd: int) -> int:
    with contextlib.ExitStack() as undo:
        undo.callback(os.close, fd)
        until_s = time.monotonic() + PATIENCE_S
        while not try_lock(fd):
            if time.monotonic() > until_s:
                raise OutputExistsError(f"locked by another process: {shown(folder)}: stop or resume that process")
            time.sleep(0.002)
        undo.pop_all()
    return fd
