"""Sealed files: small files that are written atomically and durably, and verified by a checksum when read.

Grammar, all integers little-endian::

    file    := "mrcsld" version:u16 length:u64 check:u64 bytes
               length is the size of bytes; check is the XXH3-64 of the 16 bytes before it, followed by bytes
    version := 1

A sealed file is replaced, never modified. The writer creates ``NAME.new``, syncs and renames it, and syncs the
directory. So a crash leaves the old file or the new one, and perhaps a ``NAME.new`` that is never read and that the
next writer replaces. Only one process may write a given path at a time.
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
    """Atomically replaces a file with ``data`` and a checksum. The new file is durable when this returns.

    Raises:
        OutputExistsError: the path cannot be written.
        DiskFullError: no space is left. The old file is still there.
    """
    with writing(path):
        write_atomically(path, seal(data), mode=PRIVATE)


def seal(data: bytes) -> bytes:
    """Returns the content of a sealed file: a header with the length and checksum, followed by ``data``."""
    header = _NUMBERS.pack(_MAGIC, VERSION, len(data))
    return header + _CHECK.pack(_checksum(header, data)) + data


def read_sealed(path: bytes, *, own: bool = True) -> bytes | None:
    """Returns the verified payload of a file written by :func:`write_sealed`, or None if the file does not exist.

    Args:
        own: whether to reject a file owned by another user.

    Raises:
        CorruptionError: the file is corrupt. The message names the file and the byte offset.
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
            if size != length:  # check first, so that a corrupt length cannot cause a huge allocation
                problem = f"it has {size} bytes after its header, expected {length}"
                raise _corrupt(path, HEAD_SIZE + min(size, length), problem)
            data = file.read(length + 1)
    if len(data) != length or _CHECK.unpack_from(head, _NUMBERS.size)[0] != _checksum(head[: _NUMBERS.size], data):
        raise _corrupt(path, _NUMBERS.size, "its bytes fail their checksum")
    return data


def _read_head(path: bytes, head: bytes) -> int:
    """Validates the header of a sealed file and returns the length of its payload."""
    for offset, (byte, expected) in enumerate(zip(head, _MAGIC, strict=False)):
        if byte != expected:
            raise _corrupt(path, offset, "unrecognized file header")
    if len(head) < HEAD_SIZE:
        raise _corrupt(path, len(head), f"it ends inside its header of {HEAD_SIZE} bytes")
    _, version, length = _NUMBERS.unpack_from(head)
    if version != VERSION:
        raise _corrupt(
            path, len(_MAGIC), f"the file has format version {version}, but this release reads version {VERSION}"
        )
    return int(length)


def _checksum(header: bytes, data: bytes) -> int:
    hasher = xxh3_64(header)
    hasher.update(data)
    return hasher.intdigest()


def _corrupt(path: bytes, offset: int, problem: str) -> CorruptionError:
    return CorruptionError(f"corrupt file: {shown(path)}, byte {offset}: {problem}")
