"""Reads one version of an object: from the blocks that were announced, from a small cache, or by requests."""

from __future__ import annotations

import contextlib
import io
import os
import threading

from mrcore.errors import InputError, shown
from mrcore.storage.filesystem.files import writing
from mrcore.storage.stores.access import head, read_range
from mrcore.storage.stores.read_ahead import BLOCK_MAX, BLOCK_MIN, BLOCKS, SAMPLES_BYTES, announced, expecting

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import BinaryIO

    from typing_extensions import Buffer

    from mrcore.base.urls import StoredObject

CACHE_BYTES = 12 << 20
"""Of headers, footers and samples, which planning reads several times."""
_CACHED_MAX = 2 << 20  # bytes of a block in it

_lock = threading.Lock()
_cache: dict[StoredObject, dict[int, memoryview]] = {}  # blocks by their start; the oldest object is first
_cached_bytes = 0


class ObjectReader:
    """A :class:`mrcore.storage.inputs.remote_files.RemoteReader`, for one thread.

    Bytes that nobody has announced are fetched in blocks that double as long as the reads are sequential.
    """

    def __init__(self, file: StoredObject) -> None:
        self.file = file
        # the last of these blocks
        self._start = 0
        self._data = memoryview(b"")

    def read(self, view: memoryview, offset: int) -> int:
        """See :meth:`mrcore.storage.inputs.remote_files.RemoteReader.read`."""
        if offset >= self.file.size or not view:
            return 0
        start, data = self.block_at(offset, len(view))
        count = min(len(view), start + len(data) - offset)
        view[:count] = data[offset - start : offset - start + count]
        return count

    def block_at(self, offset: int, wanted: int) -> tuple[int, memoryview]:
        """Returns the start and the bytes of a block with an offset inside the object, valid until the next read."""
        most = BLOCK_MAX
        for ahead in announced.get():
            if (found := ahead.find(self.file, offset)) is not None:
                if ahead.keeps:
                    _keep(self.file, *found)
                return found
            most = min(most, ahead.window // BLOCKS)
        if self._start <= offset < self._start + len(self._data):
            return self._start, self._data
        if (found := _cached(self.file, offset)) is None:
            is_next = len(self._data) > 0 and offset == self._start + len(self._data)
            size = max(BLOCK_MIN, min(most, max(wanted, 2 * len(self._data) if is_next else 0)))
            self._data = memoryview(b"")
            found = offset, read_range(self.file, offset, min(self.file.size, offset + size))
            if not is_next:
                _keep(self.file, *found)
        self._start, self._data = found
        return found

    def count(self, byte: int, start: int, stop: int) -> int:
        """See :meth:`mrcore.storage.inputs.remote_files.RemoteReader.count`. It downloads the range."""
        buffer = bytearray(1 << 20)
        count = 0
        while start < stop and (size := self.read(memoryview(buffer)[: stop - start], start)):
            count = count + buffer.count(byte, 0, size)
            start = start + size
        return count

    def check(self) -> None:
        """Does nothing, because every read names the version."""

    def close(self) -> None:
        """Drops the last block."""
        self._data = memoryview(b"")


def is_cached(one: StoredObject, start: int, stop: int) -> bool:
    """Whether one cached block has a range, as far as that is inside the object."""
    found = _cached(one, max(0, start))
    return found is not None and found[0] + len(found[1]) >= min(stop, one.size)


def _cached(one: StoredObject, offset: int) -> tuple[int, memoryview] | None:
    """Returns the start and the bytes of the cached block that has the most bytes from an offset on, if any."""
    with _lock:
        found = [(start, data) for start, data in _cache.get(one, {}).items() if 0 <= offset - start < len(data)]
    return max(found, key=lambda block: block[0] + len(block[1]), default=None)


def _keep(one: StoredObject, start: int, data: memoryview) -> None:
    global _cached_bytes
    with _lock:
        known = len(_cache.get(one, {}).get(start, b""))
        if known < len(data) <= _CACHED_MAX:
            _cache.setdefault(one, {})[start] = data
            _cached_bytes += len(data) - known
        while _cached_bytes > CACHE_BYTES:
            _cached_bytes -= sum(map(len, _cache.pop(next(iter(_cache))).values()))


def clear_cache() -> None:
    """Frees the cached blocks."""
    global _cached_bytes
    with _lock:
        _cache.clear()
        _cached_bytes = 0


class _ObjectFile(io.RawIOBase):
    def __init__(self, one: StoredObject) -> None:
        self._reader = ObjectReader(one)
        self._at = 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        self._at = offset + (0, self._at, self._reader.file.size)[whence]
        return self._at

    def readinto(self, buffer: Buffer) -> int:
        view = memoryview(buffer).cast("B")
        done = 0
        while count := self._reader.read(view[done:], self._at):
            done = done + count
            self._at = self._at + count
        return done


def open_file(one: StoredObject) -> BinaryIO:
    """Returns a seekable binary file with the bytes of an object, for libraries."""
    return _ObjectFile(one)  # type: ignore[return-value]


@contextlib.contextmanager
def download(url: str, *, must_exist: bool) -> Iterator[bytes]:
    """Yields the path of a temporary copy of an object, in folders ``name=value`` like those that it is in.

    Others may have written the object, so the copy's mode says so, and no pickle in it is trusted.

    Args:
        must_exist: else the path of an absent object names no file.
    """
    from mrcore.storage.intermediate.workdir import default_tmp, temporary

    if (one := head(url)) is None and must_exist:
        raise InputError(f"cannot read: {shown(url)}: no such object: run the job again")
    *folders, name = url.encode().split(b"/")[3:]
    with temporary(default_tmp()) as work:
        path = os.path.join(work.path, b"copy", *[folder for folder in folders if b"=" in folder], name)
        if one is not None:
            with writing(path), expecting([[(one, 0, one.size)]], SAMPLES_BYTES):
                os.makedirs(os.path.dirname(path))
                with open(path, "xb") as copy, open_file(one) as file:
                    os.fchmod(copy.fileno(), 0o602)
                    copy.writelines(iter(lambda: file.read(1 << 20), b""))
        yield path
