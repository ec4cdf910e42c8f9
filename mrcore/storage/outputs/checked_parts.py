"""Long-lived files with a checksum per block, which is verified on every read, so readers never get corrupt bytes.

The checksums of ``NAME`` are in the sealed file ``NAME.sums`` (:mod:`mrcore.storage.filesystem.sealed`). That file is
written last: without it, ``NAME`` counts as incomplete. ``docs/reference/formats/parts.md`` has its grammar.
"""

from __future__ import annotations

import contextlib
import os

import msgspec
from xxhash import xxh3_64, xxh3_64_digest

from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.files import link_or_copy, publish, reading, sync_file, writing
from mrcore.storage.filesystem.ownership import open_own_file
from mrcore.storage.filesystem.sealed import read_sealed, write_sealed
from mrcore.storage.outputs.partfile import PartWriter, pieces_of_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.intermediate.budget import DiskBudget

BLOCK_BYTES = 256 << 10
"""The size of a checksummed block, and so of the smallest disk read. The checksums take 32 KiB per GiB."""
SUMS = b".sums"
_SUM_BYTES = 8


class PartSums(msgspec.Struct, frozen=True, array_like=True):
    """The content of a ``.sums`` file.

    Attributes:
        size: the size of the data file in bytes.
        check: the 8-byte XXH3-64 digest of the whole data file.
        block_bytes: the size of each block except the last.
        sums: the concatenated XXH3-64 digests of the blocks.
    """

    size: int
    check: bytes
    block_bytes: int
    sums: bytes


class _BlockChecksummer:
    """Incrementally computes the checksums of a whole file and of each of its blocks."""

    def __init__(self) -> None:
        self._size = 0
        self._file_hasher = xxh3_64()
        self._sums = bytearray()
        self._block = xxh3_64()
        self._block_bytes_left = BLOCK_BYTES

    def add(self, data: bytes | memoryview) -> None:
        view = memoryview(data)
        self._size += len(view)
        self._file_hasher.update(view)
        while view:
            chunk = view[: self._block_bytes_left]
            view = view[self._block_bytes_left :]
            self._block.update(chunk)
            self._block_bytes_left -= len(chunk)
            if not self._block_bytes_left:
                self._end_block()

    def _end_block(self) -> None:
        self._sums += self._block.digest()
        self._block = xxh3_64()
        self._block_bytes_left = BLOCK_BYTES

    def end(self) -> PartSums:
        if self._block_bytes_left < BLOCK_BYTES:
            self._end_block()
        return PartSums(self._size, self._file_hasher.digest(), BLOCK_BYTES, bytes(self._sums))


class CheckedWriter:
    """Writes a file with block checksums, and renames it into place only when it is complete and durable.

    It raises the errors of :class:`mrcore.storage.outputs.partfile.PartWriter`.

    Args:
        path: the temporary path of the file.
        disk: the disk budget that the file counts against.
    """

    def __init__(self, path: bytes, disk: DiskBudget | None = None) -> None:
        self._part = PartWriter(path, disk=disk)
        self._checksummer = _BlockChecksummer()
        self._disk = disk

    @property
    def size(self) -> int:
        """The number of bytes written so far."""
        return self._part.size

    def write(self, data: bytes | memoryview) -> None:
        """Appends all of ``data``."""
        self._part.write(data)
        self._checksummer.add(data)

    def finish(self, target: bytes, size: int, check: bytes) -> None:
        """Verifies the file, renames it to ``target``, replacing any existing file, and writes its checksums.

        On an error, the new file is removed.

        Raises:
            CorruptionError: the written bytes do not match ``size`` and ``check``.
            MrcoreError: the file cannot be written.
        """
        sums = self._checksummer.end()
        if (sums.size, sums.check) != (size, check):
            self.abandon()
            raise CorruptionError(f"corrupt part: {shown(target)}: its {size} bytes were damaged in transfer")
        self._part.__exit__(None, None, None)
        path = self._part.path
        replaced_bytes = _counted_bytes(target)
        freed_bytes = replaced_bytes
        try:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(target + SUMS)  # keep readers from checking the new bytes against the old checksums
            publish(path, target)
            path = target
            write_sealed(target + SUMS, msgspec.msgpack.encode(sums))
        except BaseException:
            with contextlib.suppress(OSError):
                os.unlink(path)
            freed_bytes = size + (replaced_bytes if path == target else 0)
            raise
        finally:
            if self._disk is not None:
                self._disk.give(freed_bytes)

    def abandon(self) -> None:
        """Removes the file."""
        error = InterruptedError()
        self._part.__exit__(type(error), error, None)


def _counted_bytes(path: bytes) -> int:
    """Returns the bytes that a file takes from the disk budget: 0 if it is missing or has another hard link."""
    try:
        status = os.stat(path)
    except OSError:
        return 0
    return status.st_size if status.st_nlink == 1 else 0


def link_checked(source: bytes, target: bytes, size: int, check: bytes) -> None:
    """Verifies a finished file, links or copies it to ``target``, and writes block checksums for ``target``.

    If both paths are equal, the file only gets new checksums. This costs one full read and a sync.

    Raises:
        CorruptionError: the file does not match ``size`` and ``check``.
        InputError: the file cannot be read.
        MrcoreError: the target cannot be created.
    """
    checksummer = _BlockChecksummer()
    for piece in pieces_of_part(source):
        checksummer.add(piece)
    sums = checksummer.end()
    if (sums.size, sums.check) != (size, check):
        raise CorruptionError(f"corrupt output: {shown(source)}: its {size} bytes did not read back as written")
    with writing(target):
        if source != target:
            link_or_copy(source, target)
        sync_file(target)
    write_sealed(target + SUMS, msgspec.msgpack.encode(sums))


def read_sums(path: bytes) -> PartSums | None:
    """Returns the checksums in ``PATH.sums``, or None if that is missing, which means that the file is incomplete.

    Raises:
        CorruptionError: the checksum file is corrupt.
    """
    data = read_sealed(path + SUMS)
    if data is None:
        return None
    try:
        sums = msgspec.msgpack.decode(data, type=PartSums)
    except msgspec.DecodeError as error:
        raise CorruptionError(f"corrupt checksums: {shown(path + SUMS)}: {error}") from error
    if sums.block_bytes < 1 or len(sums.sums) != -(-sums.size // sums.block_bytes) * _SUM_BYTES:
        raise CorruptionError(f"corrupt checksums: {shown(path + SUMS)}: they do not match a size of {sums.size} bytes")
    return sums


class CheckedFile:
    """Reads a file and verifies its block checksums. Not thread-safe.

    Attributes:
        size: the size of the file in bytes.

    Raises:
        InputError: the file cannot be read, or is incomplete.
        CorruptionError: the file or its checksums are corrupt.
    """

    def __init__(self, path: bytes) -> None:
        with reading(path):
            if (sums := read_sums(path)) is None:
                raise FileNotFoundError(2, os.strerror(2))
            self._fd = open_own_file(path)
        self._path = path
        self._sums = sums
        self.size = sums.size
        # A cache of the last block that was read only in part, and its number.
        self._block = bytearray()
        self._number = -1

    def close(self) -> None:
        """Closes the file."""
        os.close(self._fd)

    def drop_cache(self) -> None:
        """Asks the OS to evict the file from the page cache, so that later reads go to the disk."""
        with contextlib.suppress(OSError):
            os.posix_fadvise(self._fd, 0, 0, os.POSIX_FADV_DONTNEED)

    def read_into(self, view: memoryview, offset: int) -> int:
        """Reads from ``offset`` until the buffer is full or the file ends, and returns the number of bytes read.

        Raises:
            CorruptionError: a block fails its checksum. The buffer may then be partly overwritten.
        """
        size = max(0, min(len(view), self.size - offset))
        filled = 0
        while filled < size:
            block_number, start = divmod(offset + filled, self._sums.block_bytes)
            block_size = min(self._sums.block_bytes, self.size - block_number * self._sums.block_bytes)
            if not start and block_size <= size - filled:
                self._read_block(block_number, view[filled : filled + block_size])
                filled += block_size
                continue
            if block_number != self._number:
                self._number = -1
                self._block = bytearray(block_size)
                with memoryview(self._block) as block:
                    self._read_block(block_number, block)
                self._number = block_number
            count = min(block_size - start, size - filled)
            view[filled : filled + count] = self._block[start : start + count]
            filled += count
        return filled

    def _read_block(self, number: int, view: memoryview) -> None:
        """Reads one whole block into ``view`` and verifies its checksum."""
        filled = 0
        offset = number * self._sums.block_bytes
        with reading(self._path):
            while filled < len(view) and (count := os.preadv(self._fd, [view[filled:]], offset + filled)):
                filled += count
        if (
            filled < len(view)
            or xxh3_64_digest(view) != self._sums.sums[number * _SUM_BYTES : (number + 1) * _SUM_BYTES]
        ):
            raise CorruptionError(f"corrupt part: {shown(self._path)}: block {number} fails its checksum")

    def count(self, byte: int, start: int, stop: int) -> int:
        """Returns how often a byte occurs in a range. Raises as :meth:`read_into` does."""
        total = 0
        piece = bytearray(self._sums.block_bytes)
        with memoryview(piece) as view:
            while start < min(stop, self.size):
                block_end = (start // len(piece) + 1) * len(piece)  # align the reads, so that most blocks are read once
                size = self.read_into(view[: min(block_end, stop) - start], start)
                total += piece.count(byte, 0, size)
                start += size
        return total
