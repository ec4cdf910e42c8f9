"""Sealed files: a few bytes that are written as a whole, durably, and are read back as written or not at all.

Grammar, all integers little-endian::

    file    := "mrcsld" version:u16 length:u64 check:u64 bytes
               length is the number of the bytes, check is XXH3-64 of all that is not check itself:
               the 16 bytes before it, then the bytes
    version := 1

A sealed file is replaced, never changed. The writer makes a new one beside it as ``NAME.new``, syncs and renames it,
and syncs the directory. So a crash leaves the old file or the new one, and perhaps a ``NAME.new`` that nobody reads and
the next writer replaces. Only one process may write a name at a time.
"""

from __future__ import annotations

import os
import struct

from xxhash import xxh3_64

from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.files import PRIVATE, reading, write_atomically, writing
from mrcore.storage.filesystem.ownership import open_plain_file, own_opener

VERSION = 1
HEAD_SIZE = 24

_MAGIC = b"mrcsld"
_NUMBERS = struct.Struct("<6sHQ")
_CHECK = struct.Struct("<Q")


def write_sealed(path: bytes, data: bytes) -> None:
    """Replaces a sealed file. The new one is durable when this returns.

    Raises:
        OutputExistsError: the place cannot be written.
        DiskFullError: no space is left. The old file is still there.
    """
    with writing(path):
        write_atomically(path, seal(data), mode=PRIVATE)


def seal(data: bytes) -> bytes:
    """Returns the bytes of a sealed file that holds ``data``."""
    numbers = _NUMBERS.pack(_MAGIC, VERSION, len(data))
    return numbers + _CHECK.pack(_check_of(numbers, data)) + data


def read_sealed(path: bytes, *, own: bool = True) -> bytes | None:
    """Returns the content of a sealed file; None if there is no such file.

    Args:
        own: refuse a file of another user.

    Raises:
        CorruptionError: the file is not as it was written. The error names file and byte.
        InputError: the file cannot be read.
    """
    with reading(path):
        try:
            file = open(path, "rb", opener=own_opener if own else open_plain_file)  # noqa: SIM115 - closed just below
        except FileNotFoundError:
            return None
        with file:
            head = file.read(HEAD_SIZE)
            length = _read_head(path, head)
            size = os.fstat(file.fileno()).st_size - HEAD_SIZE
            if size != length:  # checked before memory is allocated for what may be a damaged length
                what = f"it has {size} bytes after its header, expected {length}"
                raise _corrupt(path, HEAD_SIZE + min(size, length), what)
            data = file.read(length + 1)
    if len(data) != length or _CHECK.unpack_from(head, _NUMBERS.size)[0] != _check_of(head[: _NUMBERS.size], data):
        raise _corrupt(path, _NUMBERS.size, "its bytes fail their checksum")
    return data


def _read_head(path: bytes, head: bytes) -> int:
    """Returns the number of bytes that follow the head."""
    for at, (byte, wanted) in enumerate(zip(head, _MAGIC, strict=False)):
        if byte != wanted:
            raise _corrupt(path, at, "unrecognized file header")
    if len(head) < HEAD_SIZE:
        raise _corrupt(path, len(head), f"it ends inside its header of {HEAD_SIZE} bytes")
    _, version, length = _NUMBERS.unpack_from(head)
    if version != VERSION:
        raise _corrupt(path, len(_MAGIC), f"version {version}, but this release reads version {VERSION}")
    return int(length)


def _check_of(numbers: bytes, data: bytes) -> int:
    check = xxh3_64(numbers)
    check.update(data)
    return check.intdigest()


def _corrupt(path: bytes, at: int, what: str) -> CorruptionError:
    return CorruptionError(f"corrupt file: {shown(path)}, byte {at}: {what}")
