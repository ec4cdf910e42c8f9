"""Files that lie on a disk for long and are read in pieces: each block has a checksum, which is compared when a reader
gets bytes of it. So a reader never gets other bytes than those that were written.

Beside a file ``NAME`` there is a sealed file ``NAME.sums`` (:mod:`mrcore.storage.filesystem.sealed`), written last:
without it, the file is not whole. ``docs/reference/formats/parts.md`` has its grammar.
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
"""A reader of a few bytes reads so many. The checksums take 32 KiB for each GiB."""
SUMS = b".sums"
_SUM_BYTES = 8


class PartSums(msgspec.Struct, frozen=True, array_like=True):
    """What stands beside a file.

    Attributes:
        size: bytes of the file.
        check: XXH3-64 of all of them, in 8 bytes as its digest has them.
        block_bytes: how many bytes a block has, but for the last one.
        sums: XXH3-64 of each block, one after the other.
    """

    size: int
    check: bytes
    block_bytes: int
    sums: bytes


class _Summing:
    """Makes the checksums of bytes that come piece by piece."""

    def __init__(self) -> None:
        self._size = 0
        self._all = xxh3_64()
        self._sums = bytearray()
        self._block = xxh3_64()
        self._left = BLOCK_BYTES

    def add(self, data: bytes | memoryview) -> None:
        view = memoryview(data)
        self._size += len(view)
        self._all.update(view)
        while view:
            some = view[: self._left]
            view = view[self._left :]
            self._block.update(some)
            self._left -= len(some)
            if not self._left:
                self._end_block()

    def _end_block(self) -> None:
        self._sums += self._block.digest()
        self._block = xxh3_64()
        self._left = BLOCK_BYTES

    def end(self) -> PartSums:
        if self._left < BLOCK_BYTES:
            self._end_block()
        return PartSums(self._size, self._all.digest(), BLOCK_BYTES, bytes(self._sums))


class CheckedWriter:
    """Writes a file piece by piece. It has its name only when it is whole, and durable.

    Args:
        path: for the file until then; errors are those of :class:`mrcore.storage.outputs.partfile.PartWriter`.
        disk: its bytes are taken from this budget.
    """

    def __init__(self, path: bytes, disk: DiskBudget | None = None) -> None:
        self._part = PartWriter(path, disk=disk)
        self._summing = _Summing()
        self._disk = disk

    @property
    def size(self) -> int:
        """Bytes so far."""
        return self._part.size

    def write(self, data: bytes | memoryview) -> None:
        """Appends all of ``data``."""
        self._part.write(data)
        self._summing.add(data)

    def finish(self, target: bytes, size: int, check: bytes) -> None:
        """Gives the file its name. It takes the place of one that has the name already.

        Raises:
            CorruptionError: its bytes are others than those that were meant. The file is gone then.
            MrcoreError: the disk does not take it. The file is gone, too.
        """
        sums = self._summing.end()
        if (sums.size, sums.check) != (size, check):
            self.abandon()
            raise CorruptionError(f"corrupt part: {shown(target)}: its {size} bytes were damaged in transfer")
        self._part.__exit__(None, None, None)
        path = self._part.path
        old = _counted_bytes(target)
        free = old
        try:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(target + SUMS)  # so that nobody compares the new bytes with them
            publish(path, target)
            path = target
            write_sealed(target + SUMS, msgspec.msgpack.encode(sums))
        except BaseException:
            with contextlib.suppress(OSError):
                os.unlink(path)
            free = size + (old if path == target else 0)
            raise
        finally:
            if self._disk is not None:
                self._disk.give(free)

    def abandon(self) -> None:
        """Removes the file."""
        error = InterruptedError()
        self._part.__exit__(type(error), error, None)


def _counted_bytes(path: bytes) -> int:
    """Returns how many bytes a budget has for a file: none if it is not there, or has a second name."""
    try:
        status = os.stat(path)
    except OSError:
        return 0
    return status.st_size if status.st_nlink == 1 else 0


def link_checked(source: bytes, target: bytes, size: int, check: bytes) -> None:
    """Gives a finished file a second name, under which its blocks have checksums. Cost: one read of it, and a sync.

    If both names are the same, the file only gets new checksums.

    Raises:
        CorruptionError: it has other bytes than it should have.
        InputError: it cannot be read.
        MrcoreError: it cannot have the name.
    """
    summing = _Summing()
    for piece in pieces_of_part(source):
        summing.add(piece)
    sums = summing.end()
    if (sums.size, sums.check) != (size, check):
        raise CorruptionError(f"corrupt output: {shown(source)}: its {size} bytes did not read back as written")
    with writing(target):
        if source != target:
            link_or_copy(source, target)
        sync_file(target)
    write_sealed(target + SUMS, msgspec.msgpack.encode(sums))


def read_sums(path: bytes) -> PartSums | None:
    """Returns what stands beside a file; None if the file is not whole.

    Raises:
        CorruptionError: it is damaged.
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
    """Reads a file whose blocks have checksums. One thread at a time.

    Attributes:
        size: of the file.

    Raises:
        InputError: the file cannot be read, or is not whole.
        CorruptionError: it is damaged.
    """

    def __init__(self, path: bytes) -> None:
        with reading(path):
            if (sums := read_sums(path)) is None:
                raise FileNotFoundError(2, os.strerror(2))
            self._fd = open_own_file(path)
        self._path = path
        self._sums = sums
        self.size = sums.size
        # the last block of which a reader has got a part
        self._block = bytearray()
        self._number = -1

    def close(self) -> None:
        """Closes the file."""
        os.close(self._fd)

    def drop_cache(self) -> None:
        """Has later reads go to the disk, as far as the system allows."""
        with contextlib.suppress(OSError):
            os.posix_fadvise(self._fd, 0, 0, os.POSIX_FADV_DONTNEED)

    def read_into(self, view: memoryview, offset: int) -> int:
        """Reads bytes from an offset on until the buffer is full or the file ends, and returns how many.

        Raises:
            CorruptionError: a block fails its checksum. The buffer may have bytes of others then.
        """
        size = max(0, min(len(view), self.size - offset))
        done = 0
        while done < size:
            number, start = divmod(offset + done, self._sums.block_bytes)
            whole = min(self._sums.block_bytes, self.size - number * self._sums.block_bytes)
            if not start and whole <= size - done:
                self._read_block(number, view[done : done + whole])
                done += whole
                continue
            if number != self._number:
                self._number = -1
                self._block = bytearray(whole)
                with memoryview(self._block) as block:
                    self._read_block(number, block)
                self._number = number
            count = min(whole - start, size - done)
            view[done : done + count] = self._block[start : start + count]
            done += count
        return done

    def _read_block(self, number: int, view: memoryview) -> None:
        at = 0
        offset = number * self._sums.block_bytes
        with reading(self._path):
            while at < len(view) and (count := os.preadv(self._fd, [view[at:]], offset + at)):
                at += count
        if at < len(view) or xxh3_64_digest(view) != self._sums.sums[number * _SUM_BYTES : (number + 1) * _SUM_BYTES]:
            raise CorruptionError(f"corrupt part: {shown(self._path)}: block {number} fails its checksum")

    def count(self, byte: int, start: int, stop: int) -> int:
        """Returns how often a byte occurs in a range. Errors are those of :meth:`read_into`."""
        found = 0
        piece = bytearray(self._sums.block_bytes)
        with memoryview(piece) as view:
            while start < min(stop, self.size):
                edge = (start // len(piece) + 1) * len(piece)  # so that most blocks are read once
                size = self.read_into(view[: min(edge, stop) - start], start)
                found += piece.count(byte, 0, size)
                start += size
        return found
