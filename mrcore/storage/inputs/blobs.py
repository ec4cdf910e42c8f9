"""Blobs: files that are named by the SHA-256 of their bytes.

A driver sends the data that remote tasks need (programs, documents, specs) as blobs. The coordinator keeps the blobs of
all drivers, and each worker keeps the blobs that its tasks have used, so the same bytes are sent to a machine only
once. A blob becomes visible when it is complete and, except in a worker's cache, durable. A full store evicts the least
recently used blobs that no job has pinned.

An *unwritten* blob is kept only in memory, because it may hold a password. No step lists it, so a restarted coordinator
does not depend on having it. The driver pushes it in one piece before each step and after each reconnection::

    blob := UNWRITTEN salt:16 data
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import re
import sys
import threading

from mrcore.errors import BudgetError, CorruptionError, MrcoreError, shown
from mrcore.storage.filesystem.files import closing_fd, publish, reading, sync_directory, writing
from mrcore.storage.filesystem.mapping import map_read_only
from mrcore.storage.filesystem.ownership import open_own_file, open_plain_file, own_opener
from mrcore.storage.outputs.partfile import CHECK_BYTES

TYPE_CHECKING = False
if TYPE_CHECKING:
    import mmap
    from collections.abc import Iterable

    from mrcore.storage.intermediate.budget import DiskBudget

_NAME = re.compile(r"[0-9a-f]{64}")
PRIVATE = b"\0mrcore private\0"
"""The prefix of a blob that may hold secrets and is not kept for later jobs."""
UNWRITTEN = b"\0mrcore unwritten\0"
"""The prefix of a blob that stays in memory because it may hold passwords: ``UNWRITTEN salt:16 data``.

The driver pushes it before each step and after each reconnection, so a detached job can fail if its coordinator
restarts.
"""
UNWRITTEN_MAX = 256
"""The number of most recent memory-only blobs that a store keeps."""
# A cache does not sync blobs up to this size: resending one costs about as much as a sync.
UNSYNCED_BYTES_MAX = 1 << 20
_SALT_BYTES = 16  # the salt prevents guessing a password from the blob's hash
_PART = ".part-"  # an incomplete blob is stored as NAME.part-NUMBER


def is_blob_name(name: str) -> bool:
    """Returns whether ``name``, which may come from another machine, is a valid blob name."""
    return _NAME.fullmatch(name) is not None


def name_of_bytes(data: bytes) -> str:
    """Returns the name of the blob with these bytes."""
    return hashlib.sha256(data).hexdigest()


def name_of_file(path: bytes, size: int = sys.maxsize) -> str:
    """Returns the blob name (SHA-256) of a file of any owner, or of its first ``size`` bytes."""
    digest = hashlib.sha256()
    with open(open_plain_file(path), "rb", buffering=0) as file:
        while data := file.read(min(size, 1 << 18)):
            digest.update(data)
            size -= len(data)
    return digest.hexdigest()


def read_piece(path: bytes, offset: int, size: int) -> bytes:
    """Returns up to ``size`` bytes of a file, starting at ``offset``."""
    with closing_fd(open_plain_file(path)) as fd:
        return os.pread(fd, size, offset)


def unwritten_blob(data: bytes) -> bytes:
    """Returns ``data`` wrapped in a blob that stores keep only in memory."""
    return UNWRITTEN + os.urandom(_SALT_BYTES) + data


def data_of_unwritten(blob: bytes) -> bytes:
    """Returns the payload of a blob created by :func:`unwritten_blob`."""
    return blob[len(UNWRITTEN) + _SALT_BYTES :]


def write_blob(folder: bytes, data: bytes) -> tuple[str, bytes]:
    """Writes a blob that is about to be sent into a plain directory, and returns its name and path."""
    name = name_of_bytes(data)
    path = os.path.join(folder, b"sent-" + name.encode())
    # Steps may share a blob, and another thread may be sending it. So the file is overwritten, but never truncated.
    with writing(path), open(path, "wb", opener=lambda path, flags: own_opener(path, flags & ~os.O_TRUNC)) as file:
        file.write(data)
    return name, path


class BlobStore:
    """A thread-safe, size-limited store of blobs in a directory that it owns exclusively.

    Args:
        folder: the directory, which must exist.
        limit: the maximum total size of the blobs in bytes.
        budget: a disk budget that the blobs share with other files, or None.
        is_cache: lost blobs can be fetched again. Small ones are then not synced, which takes seconds on a busy disk
            and would delay each step's first task. The next process discards them, since they may be torn.
    """

    def __init__(self, folder: bytes, limit: int, budget: DiskBudget | None = None, *, is_cache: bool = False) -> None:
        self._is_cache = is_cache
        self._folder = folder
        self._limit = limit
        self._budget = budget
        self._lock = threading.RLock()
        self._sizes: dict[str, int] = {}  # least recently used first
        self._pins: dict[str, set[str]] = {}  # by owner
        self._unwritten: dict[str, bytes] = {}  # memory-only blobs, oldest first
        self._writes_started = 0  # makes temporary file names unique
        self._incomplete_bytes = 0  # bytes received so far for incomplete blobs
        existing_blobs = []
        for entry in os.scandir(os.fsdecode(folder)):
            if _PART in entry.name:  # left by a process that died
                os.unlink(entry.path)
            elif is_blob_name(entry.name):
                status = entry.stat()
                if self.is_synced(status.st_size):
                    existing_blobs.append((status.st_mtime_ns, entry.name, status.st_size))
                else:
                    os.unlink(entry.path)
        self._sizes = {name: size for _, name, size in sorted(existing_blobs)}
        self.release_budget(-self.held)

    @property
    def held(self) -> int:
        """The total size of all blobs in bytes."""
        return sum(self._sizes.values())

    def is_synced(self, size: int) -> bool:
        """Whether a blob of this size is made durable."""
        return not self._is_cache or size > UNSYNCED_BYTES_MAX

    def release_budget(self, size: int) -> None:
        """Releases ``size`` bytes of the disk budget, if there is one. A negative size reserves bytes."""
        if self._budget is not None:
            self._budget.give(size)

    def __contains__(self, name: str) -> bool:
        return name in self._sizes

    def size(self, name: str) -> int:
        """Returns the size of a blob in bytes, or 0 if the store does not have it."""
        return self._sizes.get(name, 0)

    def path(self, name: str) -> bytes:
        """Returns the path of an existing blob, and marks it as most recently used."""
        with self._lock:
            self._sizes[name] = self._sizes.pop(name)
            path = self._path(name)
            with contextlib.suppress(OSError):  # the time only affects the eviction order after a restart
                os.utime(path)
            return path

    def read(self, name: str) -> bytes:
        """Returns the content of an existing blob."""
        path = self.path(name)
        with reading(path), open(path, "rb", opener=own_opener) as file:
            return file.read()

    def map(self, name: str) -> mmap.mmap | bytes:
        """Returns a mapping of an existing blob, which stays readable after the blob is evicted."""
        path = self.path(name)
        with reading(path), open(path, "rb", opener=own_opener) as file:
            return map_read_only(file.fileno()) if self._sizes[name] else b""

    def keep_unwritten(self, name: str, blob: bytes) -> None:
        """Keeps a blob in memory. Only :meth:`unwritten` finds it."""
        with self._lock:
            self._unwritten.pop(name, None)
            self._unwritten[name] = blob
            if len(self._unwritten) > UNWRITTEN_MAX:
                del self._unwritten[next(iter(self._unwritten))]

    def unwritten(self, name: str) -> bytes:
        """Returns a memory-only blob, or empty bytes if the store does not have it."""
        return self._unwritten.get(name, b"")

    def pin(self, owner: str, names: Iterable[str]) -> None:
        """Protects blobs from eviction until ``owner`` unpins them. They need not have arrived yet."""
        with self._lock:
            self._pins.setdefault(owner, set()).update(names)

    def unpin(self, owner: str) -> None:
        """Makes the blobs of an owner evictable, and removes its private and memory-only blobs immediately.

        An unknown owner is ignored.
        """
        with self._lock:
            names = self._pins.pop(owner, set())
            for name in sorted(names & self._unwritten.keys()):
                del self._unwritten[name]
            for name in sorted(names & self._sizes.keys()):
                with contextlib.suppress(OSError):  # on failure, the blob stays until it is evicted
                    if read_piece(self._path(name), 0, len(PRIVATE)) == PRIVATE and name not in self.pinned:
                        os.unlink(self._path(name))
                        self.release_budget(self._sizes.pop(name))

    @property
    def pinned(self) -> set[str]:
        """The names of the blobs that any owner has pinned."""
        return set().union(*self._pins.values())

    def begin(self, name: str, size: int) -> BlobWriter:
        """Reserves space for a new blob and returns a writer for it.

        Raises:
            BudgetError, DiskFullError: there is not enough space.
            CorruptionError: the name or size is invalid.
        """
        with self._lock:
            if not is_blob_name(name) or size < 0:
                raise CorruptionError(
                    f"invalid blob: its name is malformed or its size is negative: name {name!r:.100}, size {size} "
                    "bytes"
                )
            self._evict_to_fit(size)
            self._reserve_budget(size)
            self._writes_started += 1
            self.release_budget(self._sizes.pop(name, 0))
            try:
                return BlobWriter(self, name, size, self._path(f"{name}{_PART}{self._writes_started}"))
            except BaseException:
                self.release_budget(size)
                raise

    def put(self, name: str, data: bytes) -> None:
        """Writes a whole blob, unless the store already has it."""
        if name not in self:
            with self.begin(name, len(data)) as writer:
                writer.write(data)

    def count_incomplete_bytes(self, size: int) -> None:
        """Adds ``size``, which may be negative, to the bytes of incomplete blobs. Only for :class:`BlobWriter`.

        Raises:
            BudgetError: there is not enough space, because several blobs are arriving concurrently.
        """
        with self._lock:
            if size > 0:
                self._evict_to_fit(size)
            self._incomplete_bytes += size

    def add(self, name: str, size: int, path: bytes) -> None:
        """Moves a complete blob from its temporary path into the store. Only for :class:`BlobWriter`."""
        with self._lock:
            publish(path, self._path(name))
            if self.is_synced(size):
                with writing(self._folder):
                    sync_directory(self._folder)
            self._sizes[name] = size

    def _evict_to_fit(self, size: int) -> None:
        """Evicts blobs until ``size`` more bytes fit within the limit, or raises BudgetError."""
        while self.held + self._incomplete_bytes + size > self._limit:
            if not self._remove_oldest():
                usage = f"running jobs use {self.held:,} of {self._limit:,} bytes in {shown(self._folder)}"
                remedy = "run fewer jobs at a time, or send less data with the job"
                raise BudgetError(f"no space for {size:,} bytes of job files: {usage}: {remedy}")

    def _remove_oldest(self) -> bool:
        """Evicts the least recently used unpinned blob, and returns whether there was one."""
        pinned = self.pinned
        name = next((name for name in self._sizes if name not in pinned), None)
        if name is None:
            return False
        self.release_budget(self._sizes.pop(name))
        os.unlink(self._path(name))
        return True

    def _reserve_budget(self, size: int) -> None:
        """Reserves exactly ``size`` bytes of the disk budget, evicting unpinned blobs as needed."""
        while self._budget is not None:
            try:
                self._budget.give(self._budget.take(size, self._folder) - size)
                return
            except MrcoreError:
                if not self._remove_oldest():
                    raise

    def _path(self, name: str) -> bytes:
        return os.path.join(self._folder, name.encode())


class BlobWriter:
    """A context manager that writes a blob, adds it to the store on a clean exit and discards it on an error.

    Attributes:
        name, size: the expected SHA-256 and size of the blob.
        written: the number of bytes written so far.
    """

    def __init__(self, store: BlobStore, name: str, size: int, path: bytes) -> None:
        self.name = name
        self.size = size
        self.written = 0
        self._store = store
        self._path = path
        self._digest = hashlib.sha256()
        with writing(path):
            fd = open_own_file(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
            self._file = open(fd, "wb", CHECK_BYTES)  # noqa: SIM115 - the writer owns the file

    def write(self, data: bytes) -> None:
        """Appends bytes.

        Raises:
            CorruptionError: the data exceeds the blob's declared size.
            BudgetError, DiskFullError: there is not enough space.
        """
        self._store.count_incomplete_bytes(len(data))
        self.written += len(data)
        if self.written > self.size:
            raise self._mismatch_error()
        self._digest.update(data)
        with writing(self._path):
            self._file.write(data)

    def finish(self) -> None:
        """Adds the blob to its store.

        Raises:
            CorruptionError: the data does not match the blob's size or hash.
        """
        if self.written != self.size or self._digest.hexdigest() != self.name:
            raise self._mismatch_error()
        with writing(self._path):
            self._file.flush()
            if self._store.is_synced(self.size):
                os.fsync(self._file.fileno())
        self._store.add(self.name, self.size, self._path)

    def clean_up(self) -> None:
        """Closes the temporary file, and removes it unless it was added to the store."""
        received_bytes = self.written
        self.written = 0
        self._store.count_incomplete_bytes(-received_bytes)
        # close() retries a flush that failed on a full disk, which was already reported.
        with contextlib.suppress(OSError):
            self._file.close()
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self._path)
            self._store.release_budget(self.size)

    def _mismatch_error(self) -> CorruptionError:
        return CorruptionError(f"received data does not match blob {self.name}, {self.size:,} bytes: send it again")

    def __enter__(self) -> BlobWriter:
        return self

    def __exit__(self, *error: object) -> None:
        try:
            if error[0] is None:
                self.finish()
        finally:
            self.clean_up()
