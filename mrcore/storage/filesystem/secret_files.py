"""Small files with secrets, such as tokens and keys. Only their owner may read them."""

from __future__ import annotations

import os
import stat

from mrcore.errors import InputError, OutputExistsError, shown
from mrcore.storage.filesystem.files import PRIVATE, reading, write_atomically, writing

SIZE_MAX = 1 << 20
"""The maximum number of bytes to read. No secret is this long, but a file given by mistake may be."""


def read_secret(path: bytes) -> bytes:
    """Returns the content of a file that other users must not have access to.

    The file may be a pipe, such as a shell's ``<(command)``. If another user owns the file, group access is allowed,
    because that is how Kubernetes passes a secret to a process.

    Raises:
        InputError: the file is missing, unreadable, or accessible to other users.
    """
    with reading(path), open(path, "rb") as file:
        status = os.fstat(file.fileno())
        forbidden_bits = stat.S_IRWXO | (stat.S_IRWXG if status.st_uid == os.geteuid() else 0)
        if status.st_mode & forbidden_bits:
            raise InputError(f"secret file is accessible to other users: {shown(path)}: run 'chmod 600' on it")
        return file.read(SIZE_MAX)


def read_public(path: bytes, size_max: int = SIZE_MAX) -> bytes:
    """Returns the content of a non-secret file that accompanies a secret, such as a certificate.

    Raises:
        InputError: it cannot be read.
    """
    with reading(path), open(path, "rb") as file:
        return file.read(size_max)


def write_secret(path: bytes, data: bytes, *, replace: bool = False) -> None:
    """Atomically writes a file that only its owner may read, creating its directory if needed.

    Args:
        replace: whether to overwrite an existing file.

    Raises:
        OutputExistsError: the file already exists, or cannot be written.
        DiskFullError: no space is left.
    """
    if not replace and os.path.lexists(path):
        raise OutputExistsError(f"file exists: {shown(path)}: choose another name, or replace it (--replace)")
    with writing(path):
        os.makedirs(os.path.dirname(path) or b".", mode=0o700, exist_ok=True)
        write_atomically(path, data, mode=PRIVATE, concurrent=True)
