"""Small files with secrets, such as tokens and keys. Only their owner may read them."""

from __future__ import annotations

import os
import stat

from mrcore.errors import InputError, OutputExistsError, shown
from mrcore.storage.filesystem.files import PRIVATE, reading, write_atomically, writing

SIZE_MAX = 1 << 20
"""Bytes that are read at most. No secret is as long; a file that was named by mistake may be."""


def read_secret(path: bytes) -> bytes:
    """Returns the content of a file that nobody else may read. It may be a pipe, as ``<(command)`` of a shell is.

    If the file belongs to somebody else, our group may read it: that is how Kubernetes gives a secret to a process.

    Raises:
        InputError: there is no such file, it cannot be read, or others may read it.
    """
    with reading(path), open(path, "rb") as file:
        status = os.fstat(file.fileno())
        others = stat.S_IRWXO | (stat.S_IRWXG if status.st_uid == os.geteuid() else 0)
        if status.st_mode & others:
            raise InputError(f"secret file is accessible to other users: {shown(path)}: run 'chmod 600' on it")
        return file.read(SIZE_MAX)


def read_public(path: bytes, size_max: int = SIZE_MAX) -> bytes:
    """Returns the content of a file that goes with a secret and is none, such as a certificate.

    Raises:
        InputError: it cannot be read.
    """
    with reading(path), open(path, "rb") as file:
        return file.read(size_max)


def write_secret(path: bytes, data: bytes, *, replace: bool = False) -> None:
    """Writes a file that only we may read. It appears as a whole, and its folder is made if there is none.

    Args:
        replace: whether it may take the place of one that is there.

    Raises:
        OutputExistsError: the file is there already, or cannot be written.
        DiskFullError: no space is left.
    """
    if not replace and os.path.lexists(path):
        raise OutputExistsError(f"file exists: {shown(path)}: choose another name, or replace it (--replace)")
    with writing(path):
        os.makedirs(os.path.dirname(path) or b".", mode=0o700, exist_ok=True)
        write_atomically(path, data, mode=PRIVATE, concurrent=True)
