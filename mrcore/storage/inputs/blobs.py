"""Blobs: files that are named by the SHA-256 of their bytes.

What tasks on other machines need of a driver (programs, documents, specs) is sent as blobs. A coordinator keeps those
of all drivers, and each worker those that its tasks have needed, so the same bytes are sent to a machine once. A blob
appears when it is complete and, except in a worker's cache, durable. If there is no room for a new one, the store
removes those that were not used for the longest time, but none that a job has pinned.

An *unwritten* blob is kept in memory alone, because it may hold a password. No step lists it, so no coordinator depends
on having it after a restart. A driver sends it unasked, as one piece, before each step and after each reconnection::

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
"""Begins a blob that may hold secrets, and is not kept for later jobs."""
UNWRITTEN = b"\0mrcore unwritten\0"
"""Begins a blob that stays in memory, because it may hold passwords: ``UNWRITTEN salt:16 data``. The driver sends it
unasked before each step and after each reconnection, so a detached job can fail if its coordinator restarts."""
UNWRITTEN_MAX = 256
"""How many such blobs a store keeps: those that came last."""
UNSYNCED_BYTES_MAX = 1 << 20  # of a blob in a cache; sending it again costs about as much as a sync
_SALT_BYTES = 16  # which keep the name of a blob from giving a password away
_PART = ".part-"  # between the name of a blob that is being written, and a number


def is_blob_name(name: str) -> bool:
    """Whether a blob can have this name, which may come from another machine."""
    return _NAME.fullmatch(name) is not None


def name_of_bytes(data: bytes) -> str:
    """Returns the name of the blob with these bytes."""
    return hashlib.sha256(data).hexdigest()


def name_of_file(path: bytes, size: int = sys.maxsize) -> str:
    """Returns the name of the blob with the bytes of a file, which may be anybody's, or with its first ``size``."""
    digest = hashlib.sha256()
    with open(open_plain_file(path), "rb", buffering=0) as file:
        while data := file.read(min(size, 1 << 18)):
            digest.update(data)
            size -= len(data)
    return digest.hexdigest()


def read_piece(path: bytes, offset: int, size: int) -> bytes:
    """Returns up to so many bytes of a file, from an offset on."""
    with closing_fd(open_plain_file(path)) as fd:
        return os.pread(fd, size, offset)


def unwritten_blob(data: bytes) -> bytes:
    """Returns a blob with some data, which stores keep in memory alone."""
    return UNWRITTEN + os.urandom(_SALT_BYTES) + data


def data_of_unwritten(blob: bytes) -> bytes:
    """Returns what :func:`unwritten_blob` was given."""
    return blob[len(UNWRITTEN) + _SALT_BYTES :]


def write_blob(folder: bytes, data: bytes) -> tuple[str, bytes]:
    """Writes a blob into a folder that is no store, from where it will be sent; returns its name and its path."""
    name = name_of_bytes(data)
    path = os.path.join(folder, b"sent-" + name.encode())
    # Steps may share a blob, and another thread may be sending it. So the file is overwritten, but never truncated.
    with writing(path), open(path, "wb", opener=lambda path, flags: own_opener(path, flags & ~os.O_TRUNC)) as file:
        file.write(data)
    return name, path


class BlobStore:
    """The blobs in a directory, which belongs to this object alone. Any thread may call this.

    Args:
        folder: the directory; it exists.
        limit: bytes that all blobs may have together.
        budget: counts them beside other files; None: nobody does.
        is_cache: lost blobs can be fetched again. Small ones are then not synced, which takes seconds on a busy disk
            and would delay each step's first task. The next process discards them, since they may be torn.
    """

    def __init__(self, folder: bytes, limit: int, budget: DiskBudget | None = None, *, is_cache: bool = False) -> None:
        self._is_cache = is_cache
        self._folder = folder
        self._limit = limit
        self._budget = budget
        self._lock = threading.RLock()
        self._sizes: dict[str, int] = {}  # the blob that was not used for the longest time is in front
        self._pins: dict[str, set[str]] = {}  # by owner
        self._unwritten: dict[str, bytes] = {}  # the oldest is in front
        self._written = 0  # number of blobs that were begun
        self._arrived = 0  # bytes of those that are not complete
        found = []
        for entry in os.scandir(os.fsdecode(folder)):
            if _PART in entry.name:  # left by a process that died
                os.unlink(entry.path)
            elif is_blob_name(entry.name):
                status = entry.stat()
                if self.is_synced(status.st_size):
                    found.append((status.st_mtime_ns, entry.name, status.st_size))
                else:
                    os.unlink(entry.path)
        self._sizes = {name: size for _, name, size in sorted(found)}
        self.give(-self.held)

    @property
    def held(self) -> int:
        """Bytes of all blobs."""
        return sum(self._sizes.values())

    def is_synced(self, size: int) -> bool:
        """Whether a blob of this size is made durable."""
        return not self._is_cache or size > UNSYNCED_BYTES_MAX

    def give(self, size: int) -> None:
        """Gives bytes back to the budget, if there is one."""
        if self._budget is not None:
            self._budget.give(size)

    def __contains__(self, name: str) -> bool:
        return name in self._sizes

    def size(self, name: str) -> int:
        """Returns the bytes of a blob; 0 if it is not there."""
        return self._sizes.get(name, 0)

    def path(self, name: str) -> bytes:
        """Returns the path of a blob that is there, and counts it as used now."""
        with self._lock:
            self._sizes[name] = self._sizes.pop(name)
            path = self._path(name)
            with contextlib.suppress(OSError):  # it matters only to the next process
                os.utime(path)
            return path

    def read(self, name: str) -> bytes:
        """Returns a blob that is there."""
        path = self.path(name)
        with reading(path), open(path, "rb", opener=own_opener) as file:
            return file.read()

    def map(self, name: str) -> mmap.mmap | bytes:
        """Returns the bytes of a blob that is there. They stay readable when it has gone."""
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
        """Returns a blob that is kept in memory; no bytes if there is none."""
        return self._unwritten.get(name, b"")

    def pin(self, owner: str, names: Iterable[str]) -> None:
        """Keeps blobs, also such that will come, until their owner is done."""
        with self._lock:
            self._pins.setdefault(owner, set()).update(names)

    def unpin(self, owner: str) -> None:
        """Lets the blobs of an owner go, as soon as their room is needed. Private ones go at once.

        An unknown owner is no error.
        """
        with self._lock:
            names = self._pins.pop(owner, set())
            for name in sorted(names & self._unwritten.keys()):
                del self._unwritten[name]
            for name in sorted(names & self._sizes.keys()):
                with contextlib.suppress(OSError):  # then it stays until its room is needed
                    if read_piece(self._path(name), 0, len(PRIVATE)) == PRIVATE and name not in self.pinned:
                        os.unlink(self._path(name))
                        self.give(self._sizes.pop(name))

    @property
    def pinned(self) -> set[str]:
        """The blobs that somebody needs."""
        return set().union(*self._pins.values())

    def begin(self, name: str, size: int) -> BlobWriter:
        """Begins to write a blob that is not there yet.

        Raises:
            BudgetError, DiskFullError: there is no room for it.
            CorruptionError: no blob can have this name or size.
        """
        with self._lock:
            if not is_blob_name(name) or size < 0:
                raise CorruptionError(f"invalid blob: name {name!r:.100}, size {size} bytes")
            self._make_room(size)
            self._take(size)
            self._written += 1
            self.give(self._sizes.pop(name, 0))
            try:
                return BlobWriter(self, name, size, self._path(f"{name}{_PART}{self._written}"))
            except BaseException:
                self.give(size)
                raise

    def put(self, name: str, data: bytes) -> None:
        """Writes a whole blob, unless it is there."""
        if name not in self:
            with self.begin(name, len(data)) as writer:
                writer.write(data)

    def arrive(self, size: int) -> None:
        """Counts bytes that a blob takes before it is complete, or gives back; for :class:`BlobWriter` alone.

        Raises:
            BudgetError: there is no room for them, because several blobs come at a time.
        """
        with self._lock:
            if size > 0:
                self._make_room(size)
            self._arrived += size

    def add(self, name: str, size: int, path: bytes) -> None:
        """Takes a blob that :class:`BlobWriter` has written; for that class alone."""
        with self._lock:
            publish(path, self._path(name))
            if self.is_synced(size):
                with writing(self._folder):
                    sync_directory(self._folder)
            self._sizes[name] = size

    def _make_room(self, size: int) -> None:
        while self.held + self._arrived + size > self._limit:
            if not self._remove_oldest():
                what = f"running jobs use {self.held:,} of {self._limit:,} bytes in {shown(self._folder)}"
                how = "run fewer jobs at a time, or send less data with the job"
                raise BudgetError(f"no space for {size:,} bytes of job files: {what}: {how}")

    def _remove_oldest(self) -> bool:
        """Removes the blob that was not used for the longest time; returns whether there was one that nobody needs."""
        pinned = self.pinned
        name = next((name for name in self._sizes if name not in pinned), None)
        if name is None:
            return False
        self.give(self._sizes.pop(name))
        os.unlink(self._path(name))
        return True

    def _take(self, size: int) -> None:
        """Takes bytes from the budget. Blobs that nobody needs make room."""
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
    """Writes a blob; a context manager. Its store has the blob after a clean exit, and nothing of it after an error.

    Attributes:
        name, size: of the blob.
        written: bytes so far.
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
            self._file = open(fd, "wb", CHECK_BYTES)  # noqa: SIM115 - closed in leave()

    def write(self, data: bytes) -> None:
        """Appends bytes.

        Raises:
            CorruptionError: these are more than the blob has.
            BudgetError, DiskFullError: there is no room for them.
        """
        self._store.arrive(len(data))
        self.written += len(data)
        if self.written > self.size:
            raise self._wrong()
        self._digest.update(data)
        with writing(self._path):
            self._file.write(data)

    def finish(self) -> None:
        """Adds the blob to its store.

        Raises:
            CorruptionError: the bytes are not those of the blob.
        """
        if self.written != self.size or self._digest.hexdigest() != self.name:
            raise self._wrong()
        with writing(self._path):
            self._file.flush()
            if self._store.is_synced(self.size):
                os.fsync(self._file.fileno())
        self._store.add(self.name, self.size, self._path)

    def leave(self) -> None:
        """Closes the file, and removes it if the store has not taken it."""
        arrived = self.written
        self.written = 0
        self._store.arrive(-arrived)
        with contextlib.suppress(OSError):  # what a full disk did not take was told by then, and is tried once more
            self._file.close()
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self._path)
            self._store.give(self.size)

    def _wrong(self) -> CorruptionError:
        return CorruptionError(f"received data does not match blob {self.name}, {self.size:,} bytes: send it again")

    def __enter__(self) -> BlobWriter:
        return self

    def __exit__(self, *error: object) -> None:
        try:
            if error[0] is None:
                self.finish()
        finally:
            self.leave()
