"""A temporary directory that lives as long as an object of the program, and at most as long as the program."""

from __future__ import annotations

import os
import weakref

from mrcore.storage.intermediate.workdir import WorkDir, temporary


class OwnedFolder:
    """A new directory under ``tmp``. The next job removes that of a program that was killed.

    Raises:
        OutputExistsError, DiskFullError: it cannot be made.
    """

    def __init__(self, tmp: bytes) -> None:
        folder = temporary(os.path.abspath(tmp))  # the program may change its working directory
        self.file = folder.file
        self.remove = weakref.finalize(self, _remove, folder, os.getpid())


def _remove(folder: WorkDir, owner: int) -> None:
    """Removes the directory, except in a process that the program has forked."""
    if os.getpid() == owner:
        folder.remove()
