"""A table file holds the table of a broadcast hash join, which all workers of a host map.

::

    file = "MRJOIN" version:u16 zero:u8[56] table check:u64      XXH3-64 of all bytes before it

``csrc/join/mr_lookup.h`` has the layout of the table. The zeros align it to a cache line.
"""

from __future__ import annotations

import os

from xxhash import xxh3_64_intdigest

from mrcore.errors import CorruptionError, shown
from mrcore.kernels.join.lookup import LookupTable
from mrcore.storage.filesystem.files import reading
from mrcore.storage.filesystem.mapping import NoMappingError, map_read_only
from mrcore.storage.filesystem.ownership import own_opener
from mrcore.storage.outputs.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.storage.intermediate.budget import DiskBudget

VERSION = 1
HEADER = (b"MRJOIN" + VERSION.to_bytes(2, "little")).ljust(64, b"\0")
CHECK_BYTES = 8
WRITE_BYTES = 2 << 20  # where writes are aligned to this, Linux may map the file with huge pages


def write_table(
    path: bytes, table: LookupTable, progress: Callable[[int], None], *, sync: bool, disk: DiskBudget | None
) -> PartWriter:  # fmt: skip
    """Writes a table file; returns the closed writer, whose errors it raises."""
    view, first = table.view(), WRITE_BYTES - len(HEADER)
    with PartWriter(path, sync=sync, disk=disk) as file:
        file.write(HEADER + view[:first])
        for start in range(first, len(view), WRITE_BYTES):
            file.write(view[start : start + WRITE_BYTES])
            progress(0)
        file.write(int(file.check, 16).to_bytes(CHECK_BYTES, "little"))
    return file


def map_table(path: bytes, key_types: Sequence[str], value_types: Sequence[str], sharers: int = 1) -> LookupTable:
    """Maps a table file, or reads it where the file system has no mappings.

    Args:
        sharers: the number of processes among which the memory of a mapping is divided.

    Raises:
        CorruptionError: the file is damaged, or has a table of other columns.
        InputError: it cannot be read.
    """
    with reading(path), open(path, "rb", opener=own_opener) as file:
        if os.fstat(file.fileno()).st_size < len(HEADER) + CHECK_BYTES:
            raise _corrupt(path, "it is cut off")
        try:
            view = memoryview(map_read_only(file.fileno()))
        except NoMappingError:
            view, sharers = memoryview(file.read()), 1
    if view[: len(HEADER)] != HEADER:
        raise _corrupt(path, f"not a table file of version {VERSION}")
    if xxh3_64_intdigest(view[:-CHECK_BYTES]) != int.from_bytes(view[-CHECK_BYTES:], "little"):
        raise _corrupt(path, "it fails its checksum")
    try:
        table = LookupTable(view[len(HEADER) : -CHECK_BYTES], key_types, value_types)
    except ValueError as error:
        raise _corrupt(path, str(error)) from None
    table.memory_bytes //= sharers
    return table


def _corrupt(path: bytes, what: str) -> CorruptionError:
    return CorruptionError(f"corrupt table file: {shown(path)}: {what}")
