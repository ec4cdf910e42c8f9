"""A table file holds the table of a broadcast hash join, which all workers of a host map.

::

    file = "MRJOIN" version:u16 zero:u8[56] table check:u64      XXH3-64 of all bytes before it

The zeros align the table to a cache line. ``csrc/join/mr_lookup.h`` explains its kinds of index. Each of its sections
begins at a multiple of 64 bytes from its start, and may be empty::

    table    = shape coding* bitmap ranks bloom slot* key_ends key_text starts entry* text row*
    shape    = u64[13]                      mr_lookup_shape: the kind of index, and the size of every section
    coding   = first:u32 count:u32          the dictionary entries of a value column; count is 0 if it has none
    bitmap   = bit*                         direct and ranked index: one for each int from the least key to the largest
    ranks    = u32*                         ranked index: for each 64 bits of the bitmap, the number of earlier keys
    bloom    = u64*                         a Bloom filter, with four bits of one word for each key
    slot     = key:u64 number:u32           hashed index: a numeric key or else the key's hash; the key's number + 1
    key_ends = u32*                         hashed index of text or of several columns: offsets in key_text
    starts   = u32*                         if keys repeat: the first row of each key
    entry    = offset:u32 size:u32          a dictionary string's location in text, which holds all strings
    row      = u64* null_bits?              for each value a number, a dictionary code, or a text's offset and size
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
) -> PartWriter:
    """Writes a join table to a file and returns the closed writer. Raises the errors of :class:`PartWriter`."""
    view = table.view()
    first_block_size = WRITE_BYTES - len(HEADER)
    with PartWriter(path, sync=sync, disk=disk) as file:
        file.write(HEADER + view[:first_block_size])
        for start in range(first_block_size, len(view), WRITE_BYTES):
            file.write(view[start : start + WRITE_BYTES])
            progress(0)
        file.write(int(file.check, 16).to_bytes(CHECK_BYTES, "little"))
    return file


def map_table(path: bytes, key_types: Sequence[str], value_types: Sequence[str], sharers: int = 1) -> LookupTable:
    """Returns the join table in a file. The file is mapped, or read if the file system cannot map it.

    Args:
        sharers: the number of processes among which the memory of a mapping is divided.

    Raises:
        CorruptionError: the file is corrupt, or its table has other columns.
        InputError: the file cannot be read.
    """
    with reading(path), open(path, "rb", opener=own_opener) as file:
        if os.fstat(file.fileno()).st_size < len(HEADER) + CHECK_BYTES:
            raise _corrupt(path, "the file is truncated")
        try:
            view = memoryview(map_read_only(file.fileno()))
        except NoMappingError:
            view = memoryview(file.read())
            sharers = 1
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


def _corrupt(path: bytes, problem: str) -> CorruptionError:
    return CorruptionError(f"corrupt table file: {shown(path)}: {problem}")
