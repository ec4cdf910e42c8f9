"""A file with the state of Python code, which is only read again as it was written."""

from __future__ import annotations

from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.sealed import read_sealed, seal
from mrcore.storage.filesystem.small_files import replace_file


def write_state(path: bytes, data: bytes) -> None:
    """Writes a new file. It is not durable yet."""
    replace_file(path, seal(data), sync=False)


def read_state(path: bytes) -> bytes:
    """Returns what :func:`write_state` wrote.

    Raises:
        CorruptionError: the file is damaged or gone.
    """
    data = read_sealed(path)
    if data is None:
        raise CorruptionError(f"stream state is missing: {shown(path)}: start over with a new state and output")
    return data
