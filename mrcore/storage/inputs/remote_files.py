"""Remote input files: objects in stores, ``HOST:PATH``, and cluster datasets (``cluster:NAME``).

Objects are read by :mod:`mrcore.storage.stores`, which is imported only for jobs with a URL. The other files are on
another machine's disk, and the cluster worker there serves them through its data port
(``docs/reference/formats/fetch.md``). That worker keeps a list of the files that it has discovered, so a file is
identified by the list and its index in it. The key of a list grants read access to its files.

For a remote file, :func:`mrcore.storage.inputs.mapped.open_input` returns a *placeholder descriptor*. The functions
here read from both real and placeholder descriptors. The OS rejects reads from a placeholder, so code that bypasses
these functions gets an error rather than wrong bytes.

This module has global state: as with pipes, the discovered files are registered for the whole process.
"""

from __future__ import annotations

import contextlib
import os
import re
from typing import Protocol, TypeAlias

from mrcore.base.tuples import NamedTuple
from mrcore.base.urls import OBJECT, StoredObject, is_url, refuse_collapsed_url
from mrcore.errors import InputError, shown, suppress_unless_outage, unreadable

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

_HOST_PATH_PATTERN = rb"(?s)([A-Za-z0-9][A-Za-z0-9._-]*):(/(?!/).*)"  # with two slashes, it is a URL
_DATASET = rb"(?s)cluster:((?!/).*)"  # also matches invalid names, so that they get a specific error
_RELATIVE_HOST_PATH_PATTERN = rb"[A-Za-z0-9][A-Za-z0-9._-]*:[^/]"
CLUSTER = "cluster"
"""The pseudo host name in ``cluster:NAME``."""
_REFERENCE = b"\0"  # the prefix of an encoded reference, which no real path can have
VIRTUAL = b"virtual\0"  # the path of a virtual file is this prefix and its descriptor
_PIECE_BYTES = 1 << 20  # read at a time


class RemoteFile(NamedTuple):
    """The location of a file on another machine, and the credentials to read it.

    Attributes:
        host: the name under which the machine's worker registers.
        place: the path on that machine.
        addresses: the addresses of the worker's data port.
        list, key: the ID of the worker's file list, and the key that grants read access to it.
        number: the index of the file in the list.
        size, mtime_ns: the size and modification time when the file was listed.
        hosts: for a part of a cluster dataset, all hosts with a replica. Each address then leads to one of them.
        stored: the path of the part's replica on this machine, if there is one.
    """

    host: str
    place: bytes
    addresses: tuple[str, ...]
    list: str
    key: bytes
    number: int
    size: int
    mtime_ns: int
    hosts: tuple[str, ...] = ()
    stored: bytes = b""

    def __repr__(self) -> str:
        return f"RemoteFile({self.host!r}, {self.place!r})"  # without the key

    def reference(self) -> bytes:
        """Returns a path under which any process can open the file with the functions of this package."""
        import msgspec

        return _REFERENCE + msgspec.msgpack.encode(self)


class RemoteReader(Protocol):
    """Reads one remote file. The reader for a file on a worker is thread-safe."""

    @property
    def file(self) -> RemoteFile | StoredObject:
        """The file or object being read."""

    def read(self, view: memoryview, offset: int) -> int:
        """Reads into ``view`` from ``offset``, and returns the number of bytes read, which is 0 only at the end.

        Raises:
            InputError: the file has changed, or its machine does not answer.
        """

    def count(self, byte: int, start: int, stop: int) -> int:
        """Returns how often a byte occurs in a range, without copying the file. Raises as :meth:`read` does."""

    def check(self) -> None:
        """Checks that the file is unchanged since it was listed. It counts as unchanged if its machine is unreachable.

        Raises:
            InputError: the file was replaced or modified.
        """

    def close(self) -> None:
        """Closes the connection."""


class FoundFile(NamedTuple):
    """An entry in a listing of remote files. ``packing`` is the file's compression format, if any."""

    file: RemoteFile
    inode: int
    packing: str


Finder: TypeAlias = "Callable[[str, bytes, bool], list[FoundFile]]"
"""Lists the files that match a path on a host. The last argument is true if they will not be decompressed."""

_finders: list[Finder] = []  # one at most
_reader_factories: list[Callable[[RemoteFile, bytes], RemoteReader]] = []  # one at most
_listed_files: dict[bytes, RemoteFile] = {}  # by the path that the user sees
_objects: dict[bytes, StoredObject] = {}  # by URL, from the latest listing
_open: dict[int, RemoteReader] = {}  # by descriptor
_virtual: dict[int, Callable[[memoryview, int], int]] = {}  # the read functions of virtual files, by descriptor


def split_host_path(path: bytes) -> tuple[str, bytes] | None:
    """Splits ``HOST:PATH`` into host and path. Returns None if the text has another form or exists as a local path.

    For ``cluster:NAME`` and ``cluster:NAME/PART``, the returned path has no leading slash.
    """
    if (dataset := dataset_of(path)) is not None:
        return CLUSTER, dataset
    match = re.fullmatch(_HOST_PATH_PATTERN, path) if b":" in path else None  # so that most programs compile no pattern
    return None if match is None or os.path.lexists(path) else (match[1].decode(), match[2])


def dataset_of(path: bytes) -> bytes | None:
    """Returns the text after ``cluster:``, or None if the path has another form or exists locally."""
    match = re.fullmatch(_DATASET, path) if b":" in path else None
    return None if match is None or os.path.lexists(path) else match[1]


def reject_relative_host_path(path: bytes) -> None:
    """Rejects ``HOST:PATH`` with a relative path, because a worker does not share the user's current directory.

    Raises:
        InputError: the path has this form and does not exist locally.
    """
    if _finders and re.match(_RELATIVE_HOST_PATH_PATTERN, path) and not os.path.lexists(path):
        remedy = f"give the absolute path of a file on a worker, as in {shown(path.partition(b':')[0])}:/var/log"
        raise unreadable(f"cannot read: {shown(path)}: no such file or directory: {remedy}")


def has_finder() -> bool:
    """Whether this process can find remote files."""
    return bool(_finders)


def set_reader(factory: Callable[[RemoteFile, bytes], RemoteReader]) -> None:
    """Registers the function that creates readers of remote files. It receives a file, and its path for messages."""
    _reader_factories[:] = [factory]


def set_finder(finder: Finder) -> None:
    """Registers the function that lists remote files for this process."""
    _finders[:] = [finder]


def list_remote_files(host: str, remote_path: bytes, *, is_raw: bool) -> list[tuple[bytes, FoundFile]]:
    """Lists and registers the files that match a path on a host, and returns each with its name ``HOST:PATH``.

    Raises:
        InputError: no file matches, or no cluster is configured.
    """
    if not _finders:
        refuse_collapsed_url(f"{host}:{os.fsdecode(remote_path)}")
        raise InputError(
            f"no such file, and no cluster is configured to look for it on host {host}: "
            f"{shown(b'%s:%s' % (host.encode(), remote_path))}: add --executor cluster, or set MRCORE_COORDINATOR"
        )
    listing = [
        (b"%s:%s" % (host.encode(), entry.file.place), entry) for entry in _finders[-1](host, remote_path, is_raw)
    ]
    _listed_files.update((path, entry.file) for path, entry in listing)
    return listing


def remember_object(stored_object: StoredObject) -> bytes:
    """Registers an object so that this process can open it by its URL, and returns the URL."""
    _objects[path := stored_object.url.encode()] = stored_object
    return path


def find_object(path: bytes) -> StoredObject | None:
    """Returns the object for a registered URL or an encoded reference, or None for other paths."""
    if not path.startswith(OBJECT):
        return _objects.get(path)
    size, url, version = path[len(OBJECT) :].decode().split("\0", 2)
    return StoredObject(url, int(size), version)


def is_object(reference: bytes) -> bool:
    """Returns whether a path is an encoded reference to an object in a store."""
    return reference.startswith(OBJECT)


def is_remote(path: bytes) -> bool:
    """Returns whether a path refers to an object in a store or to a file on another machine."""
    return path.startswith(_REFERENCE) or path in _objects or path in _listed_files


def expect_samples(samples: Iterable[tuple[bytes, int, int]]) -> contextlib.AbstractContextManager[None]:
    """Returns a context manager that prefetches ranges of objects in parallel. Its body must read them in order.

    Args:
        samples: tuples of path, start and stop. Paths that are not objects are ignored. If this process has only local
            files, the iterable is not consumed.
    """
    if not _objects and not _open:
        return contextlib.nullcontext()
    if not (
        ranges := [
            (stored_object, start, stop)
            for path, start, stop in samples
            if (stored_object := find_object(path)) is not None
        ]
    ):
        return contextlib.nullcontext()
    from mrcore.storage.stores.object_reader import is_cached
    from mrcore.storage.stores.read_ahead import SAMPLES_BYTES, prefetching

    return prefetching(
        [[object_range] for object_range in ranges if not is_cached(*object_range)], SAMPLES_BYTES, keeps=True
    )


def sidecar_file_exists(path: bytes) -> bool:
    """Returns whether a file like ``_manifest.json`` exists. An object is also registered for opening by URL."""
    if not is_url(path):
        return os.path.isfile(path)
    from mrcore.storage.stores.access import head

    with suppress_unless_outage(InputError):  # the credentials may not cover this object
        return (stored_object := head(path.decode())) is not None and bool(remember_object(stored_object))
    return False


def local_copy(path: bytes, *, must_exist: bool = False) -> contextlib.AbstractContextManager[bytes]:
    """Returns a context manager that yields a local path for ``path``, downloading it first if it is a URL.

    See :func:`mrcore.storage.stores.object_reader.download`.
    """
    if not is_url(path):
        return contextlib.nullcontext(path)
    from mrcore.storage.stores.object_reader import download

    return download(path.decode(), must_exist=must_exist)


def find_remote(path: bytes) -> RemoteFile | None:
    """Returns the file on another machine that a path refers to, or None for other paths."""
    if not path.startswith(_REFERENCE) or path.startswith(OBJECT):
        return _listed_files.get(path)
    import msgspec

    return msgspec.msgpack.decode(path[len(_REFERENCE) :], type=RemoteFile)


# ---- real and placeholder descriptors -----------------------------------------------------------


def open_remote(path: bytes, file: RemoteFile | StoredObject) -> int:
    """Opens a remote file and returns a placeholder descriptor, which is valid until :func:`close_remote`.

    Only this module's functions, such as :func:`read_at`, can read from that descriptor.
    """
    reader = _reader_of(path, file)
    _open[fd := os.open("/", os.O_PATH | os.O_CLOEXEC)] = reader
    return fd


@contextlib.contextmanager
def virtual_file(read: Callable[[memoryview, int], int]) -> Iterator[bytes]:
    """Yields the path of an input whose bytes come from ``read(view, offset)``, which fills the view if it can."""
    fd = os.open("/", os.O_PATH | os.O_CLOEXEC)
    try:
        _virtual[fd] = read
        yield b"%b%d" % (VIRTUAL, fd)
    finally:
        _virtual.pop(fd, None)
        os.close(fd)


def object_of(fd: int) -> StoredObject | None:
    """Returns the object that a placeholder descriptor refers to, or None for any other descriptor."""
    return reader.file if (reader := _open.get(fd)) is not None and isinstance(reader.file, StoredObject) else None


def size_of(fd: int) -> int:
    """Returns the size in bytes of an open local or remote input file."""
    return os.fstat(fd).st_size if (reader := _open.get(fd)) is None else reader.file.size


def _reader_of(path: bytes, file: RemoteFile | StoredObject) -> RemoteReader:
    """Returns a new reader for an object or for a file on another machine."""
    if isinstance(file, StoredObject):
        from mrcore.storage.stores.object_reader import ObjectReader

        return ObjectReader(file)
    return _reader_factories[0](file, b"%s:%s" % (file.host.encode(), file.place) if path[:1] == _REFERENCE else path)


def check_remote(path: bytes, file: RemoteFile) -> None:
    """Checks that a remote file is unchanged since it was listed: see :meth:`RemoteReader.check`."""
    _reader_of(path, file).check()


def close_remote(fd: int) -> None:
    """Closes a placeholder descriptor and the connection of its reader."""
    _open.pop(fd).close()
    os.close(fd)


def read_into(fd: int, view: memoryview, offset: int) -> int:
    """Reads an input into ``view`` from ``offset``. Returns the number of bytes read, which is 0 only at the end.

    For a remote file, it raises as :meth:`RemoteReader.read` does.
    """
    if _open and (remote := _open.get(fd)) is not None:
        return remote.read(view, offset)
    if fd in _virtual:
        return _virtual[fd](view, offset)
    return os.preadv(fd, [view], offset)


def block_at(fd: int, offset: int) -> tuple[int, memoryview]:
    """Returns the start and the bytes of the object's block that contains ``offset``.

    The view is valid until the next read. It is empty if the descriptor does not refer to an object.
    """
    get_block = getattr(_open.get(fd), "block_at", None)
    return (offset, memoryview(b"")) if get_block is None else get_block(offset, 1)


def read_at(fd: int, size: int, offset: int) -> bytes:
    """Returns up to ``size`` bytes of an input file, starting at ``offset``; see :func:`read_into`."""
    if fd in _virtual:
        with memoryview(bytearray(size)) as view:
            return bytes(view[: _virtual[fd](view, offset)])
    if not _open or (remote := _open.get(fd)) is None:
        return os.pread(fd, size, offset)
    data = bytearray(max(0, min(size, remote.file.size - offset)))
    filled = 0
    with memoryview(data) as view:
        while filled < len(data):
            filled += remote.read(view[filled:], offset + filled)
    return bytes(data)


def reader_from(fd: int) -> Callable[[memoryview], int] | None:
    """Returns a function that reads a remote file sequentially from its start, or None for a local file."""
    if fd not in _open:
        return None
    offset = 0

    def read(view: memoryview) -> int:
        nonlocal offset
        count = read_into(fd, view, offset)
        offset += count
        return count

    return read


def count_byte(fd: int, byte: bytes, start: int, stop: int) -> int:
    """Returns how often a byte occurs in a range of an input file. A file on a worker is counted by that worker."""
    if (remote := _open.get(fd)) is not None:
        return remote.count(byte[0], start, stop)
    count = 0
    while start < stop and (piece := read_at(fd, min(_PIECE_BYTES, stop - start), start)):
        count += piece.count(byte) if byte in piece else 0  # an unsuccessful search is three times as fast as count()
        start += len(piece)
    return count
