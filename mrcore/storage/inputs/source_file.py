"""Reads a user's Python file once, so that later changes to the file do not affect the job."""

from __future__ import annotations

import os
import stat

from mrcore.errors import InputError, shown
from mrcore.storage.filesystem.files import reading

SOURCE_BYTES_MAX = 64 << 20


def read_source(path: bytes) -> bytes:
    """Returns the bytes of a file, or of a pipe such as a shell's ``<(...)``.

    Raises:
        InputError: the file cannot be read, is a directory, or is larger than ``SOURCE_BYTES_MAX``.
    """
    with reading(path):
        fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        with open(fd, "rb") as file:
            data = file.read(SOURCE_BYTES_MAX + 1)
    if len(data) > SOURCE_BYTES_MAX:
        size = f"{SOURCE_BYTES_MAX >> 20} MiB"
        raise InputError(f"the job file is larger than {size}: {shown(path)}: give a Python file that defines a job")
    return data


def is_stream(path: bytes) -> bool:
    """Whether the file can be read only once. Raises OSError if there is no such file."""
    return not stat.S_ISREG(os.stat(path).st_mode)
