"""Key files: sorted records with an index, in which a reader finds a key without loading anything.

Run files have compressed blocks of 64 KiB, which suit a merge. A look-up wants to touch as few bytes as it can, so
these files have small blocks as they are, and readers map them.

Grammar, all integers little-endian::

    file    := "mrckey" version:u16 kind:u64 block* entry* word* trailer
    version := 1 | 2 (kind 2, in whose states a sum may be stored as its limbs)
    kind    := 0 (values are sums) | 2 (values are bytes)
    block   := record+       of csrc/shuffle/mr_record.h; a block ends with the record that makes it 512 bytes or more
    entry   := offset:u64 check:u64
               one for each block; check is XXH3-64 of the block, with the number of the block as the seed
    word    := byte[8]
               one for each block: what follows the common bytes in its first key, filled with zeros
    trailer := index_offset:u64 blocks:u64 records:u64 common_size:u64 common:byte[24] check:u64
               the first keys of all blocks, filled with zeros, begin with common_size bytes of common;
               check is XXH3-64 of the first 16 bytes of the file and of the trailer before it

Invariants: keys ascend, and none occurs twice. A file never changes. The same records give the same bytes.
"""

from __future__ import annotations

import os
import struct

from xxhash import xxh3_64_intdigest

from mrcore.base.tuples import NamedTuple
from mrcore.errors import CorruptionError, shown
from mrcore.kernels.streaming.key_index import COMMON_MAX, HEAD_SIZE, KeyIndex, index_blocks, whole_records
from mrcore.kernels.streaming.totals import seek
from mrcore.storage.filesystem.files import closing_fd, read_error
from mrcore.storage.filesystem.mapping import map_read_only
from mrcore.storage.filesystem.ownership import open_plain_file
from mrcore.storage.outputs.partfile import PartWriter, pieces_of_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from typing_extensions import Buffer

VERSION_SUMS = 1
VERSION = 2
PIECE_BLOCKS = 4, 256
"""How many blocks a scan reads at first, and at most. Most scans end after a few rows."""

_HEAD = struct.Struct("<6sHQ")
_TRAILER = struct.Struct(f"<QQQQ{COMMON_MAX}sQ")
_ENTRY_SIZE = 16
_WORD_SIZE = 8


class Written(NamedTuple):
    """How many records and bytes a key file has."""

    records: int
    size: int


def write_key_file(path: bytes, pieces: Iterable[Buffer], *, is_sum: bool, sync: bool) -> Written:
    """Writes a new file, or leaves none. It holds the index in memory until the end: an eighth of the records' bytes.

    Args:
        pieces: each has whole records.

    Raises:
        OutputExistsError, DiskFullError: it cannot be written.
    """
    head = _HEAD.pack(b"mrckey", VERSION_SUMS, 0) if is_sum else _HEAD.pack(b"mrckey", VERSION, 2)
    index = bytearray()
    heads = bytearray()
    left = b""
    records = 0
    with PartWriter(path, sync=sync) as file:

        def take(data: bytes, *, is_last: bool) -> bytes:
            nonlocal records
            entries, first, size, count = index_blocks(data, is_sum, file.size, len(index) // _ENTRY_SIZE, is_last)
            file.write(memoryview(data)[:size])
            index.extend(entries)
            heads.extend(first)
            records += count
            return data[size:]

        file.write(head)
        for piece in pieces:
            left = take(b"".join((left, piece)), is_last=False)
        take(left, is_last=True)
        common, words = _words_of(heads)
        trailer = _TRAILER.pack(file.size, len(index) // _ENTRY_SIZE, records, len(common), common, 0)[:-8]
        index += words + trailer + struct.pack("<Q", xxh3_64_intdigest(head + trailer))
        file.write(memoryview(index))
    return Written(records, file.size)


def _words_of(heads: bytearray) -> tuple[bytes, bytearray]:
    """Returns what the sorted beginnings of keys have in common, and the eight bytes behind that of each."""
    first = bytes(heads[:COMMON_MAX])
    last = heads[-HEAD_SIZE:]
    common = first[: next((at for at, byte in enumerate(first) if byte != last[at]), COMMON_MAX)]
    words = bytearray(len(heads) // HEAD_SIZE * _WORD_SIZE)
    for at in range(_WORD_SIZE):
        words[at::_WORD_SIZE] = heads[len(common) + at :: HEAD_SIZE]
    return common, words


def records_of_part(path: bytes, *, is_sum: bool) -> Iterator[bytes]:
    """Yields pieces of whole records, given a part file of ours that has nothing else.

    Raises:
        CorruptionError: it ends inside a record.
        InputError: it cannot be read.
    """
    left = b""
    for piece in pieces_of_part(path):
        left += piece
        size = whole_records(left, is_sum)
        yield left[:size]
        left = left[size:]
    if left:
        raise CorruptionError(f"corrupt part file: {shown(path)}: it ends inside a record")


class KeyFile:
    """A mapped key file. It stays readable when somebody removes it, and is closed when nothing refers to it.

    Args:
        is_sum: what its values must be.
        remedy: the end of the errors that say that it is damaged.

    Attributes:
        index: finds keys.
        records, size: of the file.

    Raises:
        FileNotFoundError: it is not there.
        CorruptionError: it is not as it was written. Reads raise this, too.
        InputError: it cannot be read.
    """

    def __init__(self, path: bytes, *, is_sum: bool, remedy: str) -> None:
        self._kind = "sum" if is_sum else "states"
        damage = f"corrupt key file: {shown(path)}: {remedy}"
        try:
            with closing_fd(open_plain_file(path)) as fd:
                self.size = os.fstat(fd).st_size
                head = os.pread(fd, _HEAD.size, 0)
                trailer = os.pread(fd, _TRAILER.size, max(_HEAD.size, self.size - _TRAILER.size))
                if len(trailer) < _TRAILER.size or len(head) < _HEAD.size or not head.startswith(b"mrckey"):
                    raise CorruptionError(damage)
                data = map_read_only(fd, self.size)
        except FileNotFoundError:
            raise
        except OSError as error:
            raise read_error(path, error) from error
        except ValueError as error:  # it became shorter just now
            raise CorruptionError(damage) from error
        _, version, kind = _HEAD.unpack(head)
        if version not in (VERSION_SUMS, VERSION):
            raise CorruptionError(f"key file has version {version}, expected 1 or 2: {shown(path)}: {remedy}")
        index, blocks, self.records, common_size, common, check = _TRAILER.unpack(trailer)
        is_whole = index + blocks * (_ENTRY_SIZE + _WORD_SIZE) + _TRAILER.size == self.size
        if not is_whole or kind != (0 if is_sum else 2) or check != xxh3_64_intdigest(head + trailer[:-8]):
            raise CorruptionError(damage)
        self.index = KeyIndex(data, index, blocks, common[:common_size], is_sum, damage)

    def scan(self, start: bytes = b"", stop: bytes | None = None) -> Iterator[bytes]:
        """Yields pieces of whole records, from a key on, up to another one without it."""
        block = self.index.block_of(start)
        (count, most) = PIECE_BLOCKS
        last = None if stop is None else self.index.block_of(stop)
        is_first = True
        while piece := self.index.read(block, count if last is None else max(0, min(count, last + 1 - block))):
            block = block + count
            count = min(2 * count, most)
            begin = seek(piece, 0, start, self._kind) if is_first else 0
            is_last = stop is not None and last is not None and block > last
            yield piece[begin : seek(piece, begin, stop or b"", self._kind) if is_last else None]
            is_first = False
