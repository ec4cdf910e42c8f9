"""A file being fetched. It is named ``NAME.part``, or ``NAME@PARTITION.part`` for a slice, until it is verified.

The bytes arrive in order, but in several pieces and over several connections. A thread whose connection was abandoned
may still write the bytes that it has received. They are the same bytes at the same offset, so this is harmless.
"""

from __future__ import annotations

import contextlib
import os

from xxhash import xxh3_64

from mrcore.engine.environment import slice_name
from mrcore.errors import CorruptionError, shown
from mrcore.kernels.system.process import allocate, start_writeback
from mrcore.storage.filesystem.files import publish, sync_file, writing
from mrcore.storage.filesystem.ownership import open_own_file
from mrcore.storage.intermediate.runfile import RunReader
from mrcore.storage.outputs.output_digests import check_slice, output_digest
from mrcore.wire.fetch_messages import WHOLE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.transfer.fetch_events import Input

LARGE_PIECE_BYTES = 256 << 10  # a smaller piece is not worth the system calls that prepare its sync
CACHED_BYTES = 16 << 20  # the end of a file that is not evicted, because the disk is probably still writing it


class ArrivingFile:
    """The temporary file of a download, with its progress and running checksum.

    Attributes:
        path: its final path.
        written: the number of bytes written so far.
        taken: the bytes reserved for it from the disk budget.
        proof: the proof of a slice, if workers have agreed on the output
            (:mod:`mrcore.storage.outputs.output_digests`).
    """

    def __init__(self, folder: bytes, wanted: Input, *, sync: bool = False, evict: bool = False) -> None:
        name = (wanted.target or wanted.name).encode()
        self._input = wanted
        self._sync = sync
        self._evict = evict and not wanted.digest  # verify() reads such a file again
        self.path = os.path.join(folder, name if wanted.partition == WHOLE else slice_name(name, *wanted.portion))
        self._part = self.path + b".part"
        self._check = xxh3_64() if wanted.check else None
        self.written = 0
        self.taken = 0
        self.proof = b""

    @property
    def has_checksum(self) -> bool:
        """Whether the file's checksum is known, so that all bytes must be passed to :meth:`add`."""
        return self._check is not None

    def open(self) -> Piece:
        """Opens the temporary file for writing at the first missing byte."""
        with writing(self._part):
            fd = open_own_file(self._part, os.O_WRONLY | os.O_CREAT | (0 if self.written else os.O_TRUNC), mode=0o666)
        return Piece(self.path, fd, self.written, sync=self._sync, evict=self._evict)

    def add(self, count: int, data: memoryview) -> None:
        """Records that ``count`` bytes were appended. ``data`` may be empty if the file has no checksum."""
        if self._check is not None:
            self._check.update(data)
        self.written += count

    def verify(self) -> None:
        """Verifies the complete file, and syncs it if requested.

        A slice (one partition of a sorted run file) must open as a run file with only the requested partition. Its
        blocks have their own checksums, which the reading task verifies. If workers have cross-checked the output, the
        file must match the digest that they agreed on.

        Raises:
            CorruptionError: the content is not the requested data.
            InputError: the file cannot be read.
            MrcoreError: the sync failed.
        """
        if self._check is not None and self._check.digest() != self._input.check:
            raise CorruptionError(f"a fetched file fails its checksum: {shown(self.path)}")
        digest = self._input.digest
        if self._input.partition == WHOLE:
            if digest and output_digest(self._part) != digest:
                raise CorruptionError(f"a fetched file differs from the verified result: {shown(self.path)}")
        else:
            if digest:
                check_slice(self._part, self._input.partition, self.proof, digest)
            with RunReader(self._part) as reader:
                if any(segment.partition != self._input.partition for segment in reader.check_footer()):
                    raise CorruptionError(f"a fetched slice belongs to another partition: {shown(self.path)}")
        if self._sync:
            with writing(self.path):
                sync_file(self._part)

    def publish(self) -> None:
        """Renames the temporary file to its final path."""
        publish(self._part, self.path)

    def remove(self) -> None:
        """Removes the temporary file, if it exists."""
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self._part)


class Piece:
    """Writes the range of a file that arrives in one answer. As a context manager, it closes the file.

    It raises the errors of :func:`mrcore.storage.filesystem.files.writing`, so callers can distinguish disk errors from
    network errors.

    Attributes:
        offset: the file offset of the next byte.
    """

    def __init__(self, path: bytes, fd: int, offset: int, *, sync: bool, evict: bool) -> None:
        self._path = path
        self._fd = fd
        self._sync = sync
        self._evict = evict
        self.offset = offset

    def __enter__(self) -> Piece:
        return self

    def __exit__(self, *error: object) -> None:
        os.close(self._fd)

    @contextlib.contextmanager
    def receiving(self, size: int) -> Iterator[None]:
        """Wraps the writing of ``size`` bytes, to make a later sync cheap.

        For a large piece that will be synced, it preallocates the space before and starts writeback afterwards, so the
        disk works while the next piece arrives. With ``evict``, it also drops older pages from the cache.
        """
        start = self.offset
        prepares_sync = self._sync and size >= LARGE_PIECE_BYTES
        if prepares_sync:
            with writing(self._path):
                allocate(self._fd, start, size)  # ext4 then needs a third less processor time for the writes
        yield
        if prepares_sync:
            start_writeback(self._fd, start, size)
        if prepares_sync and self._evict and start > CACHED_BYTES:
            with contextlib.suppress(OSError):  # it is only advice
                os.posix_fadvise(self._fd, 0, start - CACHED_BYTES, os.POSIX_FADV_DONTNEED)

    def write(self, data: memoryview) -> None:
        """Writes all of ``data`` at the current offset, and advances the offset."""
        with writing(self._path):
            while data:
                written = os.pwrite(self._fd, data, self.offset)
                data = data[written:]
                self.offset = self.offset + written

    def drain(self, pipe: int, count: int) -> None:
        """Moves ``count`` bytes from a pipe into the file, with splice(2) if the file system supports it."""
        while count:
            try:
                written = os.splice(pipe, self._fd, count, offset_dst=self.offset)
                self.offset += written
            except OSError:  # fall back to a write, which also reports a full disk
                data = os.read(pipe, count)
                written = len(data)
                self.write(memoryview(data))
            count -= written
