"""Bytes that have no room in memory, but are still looked at: they are in a file without a name, which is mapped."""

from __future__ import annotations

import os
import tempfile

from mrcore.storage.files import writing
from mrcore.storage.mapping import map_read_only

TYPE_CHECKING = False
if TYPE_CHECKING:
    import mmap

    from typing_extensions import Buffer


def map_out(data: Buffer, folder: bytes) -> mmap.mmap:
    """Writes bytes into a file in a folder, and returns them as its mapping. It is gone with that.

    Raises:
        DiskFullError: no space is left.
    """
    with writing(folder), tempfile.TemporaryFile(dir=os.fsdecode(folder)) as file:
        file.write(data)
        file.flush()
        return map_read_only(file.fileno())
