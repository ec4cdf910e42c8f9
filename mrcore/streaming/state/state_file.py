"""Checksummed files for the state of Python code."""

from __future__ import annotations

from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.sealed import read_sealed, seal
from mrcore.storage.filesystem.small_files import replace_file


def write_state(path: bytes, data: bytes) -> None:
    """Writes data and its checksum to a new file, without syncing it."""
    replace_file(path, seal(data), sync=False)


def read_state(path: bytes) -> bytes:
    """Returns the data that :func:`write_state` wrote.

    Raises:
        CorruptionError: the file is corrupt or missing.
    """
    data = read_sealed(path)
    if data is None:
        raise CorruptionError(f"stream state is missing: {shown(path)}: start over with a new state and output")
    return data
