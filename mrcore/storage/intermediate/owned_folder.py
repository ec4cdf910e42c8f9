"""A temporary directory that is removed when its object is garbage-collected or the program exits."""

from __future__ import annotations

import os
import weakref

from mrcore.storage.intermediate.workdir import WorkDir, temporary


class OwnedFolder:
    """Owns a new directory under ``tmp``. If the program is killed, a later job removes the directory.

    Raises:
        OutputExistsError, DiskFullError: the directory cannot be created.
    """

    def __init__(self, tmp: bytes) -> None:
        folder = temporary(os.path.abspath(tmp))  # the program may change its working directory
        self.file = folder.file
        self.remove = weakref.finalize(self, _remove, folder, os.getpid())


def _remove(folder: WorkDir, owner_pid: int) -> None:
    """Removes the directory, except in a process that the program has forked."""
    if os.getpid() == owner_pid:
        folder.remove()
