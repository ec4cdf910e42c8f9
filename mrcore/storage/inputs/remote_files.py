"""Input files elsewhere: objects in stores, ``HOST:PATH``, and ``cluster:NAME``, a dataset that workers keep.

Objects are read by :mod:`mrcore.storage.stores`, which only jobs with a URL load. The other files are on the disk of
another machine. The worker of a cluster there gives them by its data port (``docs/reference/formats/fetch.md``). It has
looked at the files and keeps a list of them, so a file is named by the list and its number there. Whoever knows the key
of the list may read its files.

:func:`mrcore.storage.inputs.mapped.open_input` opens such a file, too, and then gives a descriptor that only stands for
it. The functions here read from descriptors of both kinds. From this one, the system lets nobody read anything. So code
that does not use these functions gets an error, and never other bytes than those of the file.

Which files were found is known to the whole process, as with streams: this module has global state.
"""

from __future__ import annotations

import contextlib
import os
import re
from typing import Protocol, TypeAlias

from mrcore.base.tuples import NamedTuple
from mrcore.base.urls import OBJECT, StoredObject, is_url, refuse_folded
from mrcore.errors import InputError, shown, suppress_unless_outage

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

_GIVEN = rb"(?s)([A-Za-z0-9][A-Za-z0-9._-]*):(/(?!/).*)"  # with two slashes, it is a URL
_DATASET = rb"(?s)cluster:((?!/).*)"  # also what cannot be a name, so that somebody says so
_PARTIAL = rb"[A-Za-z0-9][A-Za-z0-9._-]*:[^/]"
CLUSTER = "cluster"
"""Stands in the place of a host before the name of a dataset."""
_REFERENCE = b"\0"  # begins no path of a file
VIRTUAL = b"virtual\0"  # begins the path of a virtual file, before its descriptor
_PIECE_BYTES = 1 << 20  # read at a time


class RemoteFile(NamedTuple):
    """Where a file is, and how it can be read.

    Attributes:
        host: the machine, by the name that its worker registers with.
        place: the path there.
        addresses: of the worker's data port.
        list, key: the list that has the file, and what proves that somebody may read it.
        number: of the file in the list.
        size, mtime_ns: when it was found.
        hosts: of a part of a dataset: all that have it. Each address leads to one of them then.
        stored: the part on this machine, if it is there.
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
    """Reads one remote file. Several threads may call that of a worker's file."""

    @property
    def file(self) -> RemoteFile | StoredObject:
        """What it reads."""

    def read(self, view: memoryview, offset: int) -> int:
        """Reads some bytes from an offset on, and returns how many; 0 only at the end.

        Raises:
            InputError: the file has changed, or its machine does not answer.
        """

    def count(self, byte: int, start: int, stop: int) -> int:
        """Returns how often a byte occurs in a range of the file, which stays where it is. Errors are those of read."""

    def check(self) -> None:
        """Checks that the file is as it was found. If its machine does not answer, it counts as unchanged.

        Raises:
            InputError: it was replaced, or somebody has written to it.
        """

    def close(self) -> None:
        """Ends the connection."""


class FoundFile(NamedTuple):
    """A remote file that was found; ``packing`` is the format in which it is compressed, if it is."""

    file: RemoteFile
    inode: int
    packing: str


Finder: TypeAlias = "Callable[[str, bytes, bool], list[FoundFile]]"
"""Returns the files that a path stands for on a host. If the last argument is true, they are not to be unpacked."""

_finders: list[Finder] = []  # one at most
_makers: list[Callable[[RemoteFile, bytes], RemoteReader]] = []  # of readers; one at most
_found: dict[bytes, RemoteFile] = {}  # by the path that the user sees
_objects: dict[bytes, StoredObject] = {}  # by URL, as the latest listing has them
_open: dict[int, RemoteReader] = {}  # by descriptor
_virtual: dict[int, Callable[[memoryview, int], int]] = {}  # likewise


def host_and_place(given: bytes) -> tuple[str, bytes] | None:
    """Returns the two parts of ``HOST:PATH``; None if the text has another form, or names something on this machine.

    Of ``cluster:NAME`` or ``cluster:NAME/PART``, the second one has no slash at its beginning.
    """
    if (dataset := dataset_of(given)) is not None:
        return CLUSTER, dataset
    found = re.fullmatch(_GIVEN, given) if b":" in given else None  # so that most programs compile no pattern
    return None if found is None or os.path.lexists(given) else (found[1].decode(), found[2])


def dataset_of(given: bytes) -> bytes | None:
    """Returns what follows in ``cluster:NAME``; None if it has another form, or names something on this machine."""
    found = re.fullmatch(_DATASET, given) if b":" in given else None
    return None if found is None or os.path.lexists(given) else found[1]


def check_whole(given: bytes) -> None:
    """Refuses ``HOST:PATH`` with a path that does not begin at the root: a worker has no current folder of the user's.

    Raises:
        InputError: it is one, and names nothing on this machine.
    """
    if _finders and re.match(_PARTIAL, given) and not os.path.lexists(given):
        how = f"give the absolute path of a file on a worker, as in {shown(given.partition(b':')[0])}:/var/log"
        raise InputError(f"cannot read: {shown(given)}: no such file or directory: {how}")


def has_finder() -> bool:
    """Whether this process can find remote files."""
    return bool(_finders)


def set_reader(make: Callable[[RemoteFile, bytes], RemoteReader]) -> None:
    """Says what reads remote files in this process. ``make`` gets a file, and its path for errors."""
    _makers[:] = [make]


def set_finder(finder: Finder) -> None:
    """Says how this process finds remote files from now on."""
    _finders[:] = [finder]


def look_there(host: str, place: bytes, *, is_raw: bool) -> list[tuple[bytes, FoundFile]]:
    """Returns the files that a path stands for on a host, each with its path in this process: ``HOST:PATH``.

    Raises:
        InputError: there are none, or nobody has said in which cluster the host is.
    """
    if not _finders:
        refuse_folded(f"{host}:{os.fsdecode(place)}")
        raise InputError(
            f"no such file, and no cluster with a host {host}: {shown(b'%s:%s' % (host.encode(), place))}: "
            "add --executor cluster, or set MRCORE_COORDINATOR"
        )
    found = [(b"%s:%s" % (host.encode(), one.file.place), one) for one in _finders[-1](host, place, is_raw)]
    _found.update((path, one.file) for path, one in found)
    return found


def remember_object(one: StoredObject) -> bytes:
    """Lets this process open an object by its URL, and returns that."""
    _objects[path := one.url.encode()] = one
    return path


def find_object(path: bytes) -> StoredObject | None:
    """Returns the object that a URL or a reference stands for; None for other paths."""
    if not path.startswith(OBJECT):
        return _objects.get(path)
    size, url, version = path[len(OBJECT) :].decode().split("\0", 2)
    return StoredObject(url, int(size), version)


def is_object(reference: bytes) -> bool:
    """Whether a path is the reference of an object."""
    return reference.startswith(OBJECT)


def is_remote(path: bytes) -> bool:
    """Whether a path stands for an object, or for a file on another machine."""
    return path.startswith(_REFERENCE) or path in _objects or path in _found


def expect_samples(places: Iterable[tuple[bytes, int, int]]) -> contextlib.AbstractContextManager[None]:
    """Fetches in parallel those ranges that are in objects, for a body that reads them in this order.

    Args:
        places: each a path, a start and a stop. They are not even iterated if this process has only local files.
    """
    if not _objects and not _open:
        return contextlib.nullcontext()
    if not (ranges := [(one, start, stop) for path, start, stop in places if (one := find_object(path)) is not None]):
        return contextlib.nullcontext()
    from mrcore.storage.stores.object_reader import is_cached
    from mrcore.storage.stores.read_ahead import SAMPLES_BYTES, expecting

    return expecting([[one] for one in ranges if not is_cached(*one)], SAMPLES_BYTES, keeps=True)


def is_beside_output(path: bytes) -> bool:
    """Whether a file like ``_manifest.json`` exists. One in a store can then be opened by its URL."""
    if not is_url(path):
        return os.path.isfile(path)
    from mrcore.storage.stores.access import head

    with suppress_unless_outage(InputError):  # the rights may not reach so far
        return (found := head(path.decode())) is not None and bool(remember_object(found))
    return False


def local_copy(path: bytes, *, must_exist: bool = False) -> contextlib.AbstractContextManager[bytes]:
    """Gives code that reads only local files a local path; see :func:`mrcore.storage.stores.object_reader.download`."""
    if not is_url(path):
        return contextlib.nullcontext(path)
    from mrcore.storage.stores.object_reader import download

    return download(path.decode(), must_exist=must_exist)


def find_remote(path: bytes) -> RemoteFile | None:
    """Returns the file on another machine that a path stands for; None for other paths."""
    if not path.startswith(_REFERENCE) or path.startswith(OBJECT):
        return _found.get(path)
    import msgspec

    return msgspec.msgpack.decode(path[len(_REFERENCE) :], type=RemoteFile)


# ---- descriptors of both kinds ------------------------------------------------------------------


def open_remote(path: bytes, file: RemoteFile | StoredObject) -> int:
    """Returns a descriptor that stands for a remote file until :func:`close_remote`."""
    reader = _reader_of(path, file)
    _open[fd := os.open("/", os.O_PATH | os.O_CLOEXEC)] = reader
    return fd


@contextlib.contextmanager
def virtual_file(read: Callable[[memoryview, int], int]) -> Iterator[bytes]:
    """Yields the path of an input whose bytes a function makes. ``read(view, offset)`` fills the view if it can."""
    fd = os.open("/", os.O_PATH | os.O_CLOEXEC)
    try:
        _virtual[fd] = read
        yield b"%b%d" % (VIRTUAL, fd)
    finally:
        _virtual.pop(fd, None)
        os.close(fd)


def object_of(fd: int) -> StoredObject | None:
    """Returns the object that a descriptor stands for, if it does."""
    return reader.file if (reader := _open.get(fd)) is not None and isinstance(reader.file, StoredObject) else None


def size_of(fd: int) -> int:
    """Returns the bytes of an input file."""
    return os.fstat(fd).st_size if (reader := _open.get(fd)) is None else reader.file.size


def _reader_of(path: bytes, file: RemoteFile | StoredObject) -> RemoteReader:
    if isinstance(file, StoredObject):
        from mrcore.storage.stores.object_reader import ObjectReader

        return ObjectReader(file)
    return _makers[0](file, b"%s:%s" % (file.host.encode(), file.place) if path[:1] == _REFERENCE else path)


def check_remote(path: bytes, file: RemoteFile) -> None:
    """Checks that a remote file is as it was found: see :meth:`RemoteReader.check`."""
    _reader_of(path, file).check()


def close_remote(fd: int) -> None:
    """Closes the descriptor, and the connection that it has needed."""
    _open.pop(fd).close()
    os.close(fd)


def read_into(fd: int, view: memoryview, offset: int) -> int:
    """Reads some bytes of an input file from an offset on, and returns how many; 0 only at its end.

    Its errors for a remote file are those of :meth:`RemoteReader.read`.
    """
    if _open and (remote := _open.get(fd)) is not None:
        return remote.read(view, offset)
    if fd in _virtual:
        return _virtual[fd](view, offset)
    return os.preadv(fd, [view], offset)


def block_at(fd: int, offset: int) -> tuple[int, memoryview]:
    """Returns the start and the bytes of an object's block with an offset, valid until the next read; else no bytes."""
    lend = getattr(_open.get(fd), "block_at", None)
    return (offset, memoryview(b"")) if lend is None else lend(offset, 1)


def read_at(fd: int, size: int, offset: int) -> bytes:
    """Returns up to so many bytes of an input file from an offset on; see :func:`read_into`."""
    if fd in _virtual:
        with memoryview(bytearray(size)) as view:
            return bytes(view[: _virtual[fd](view, offset)])
    if not _open or (remote := _open.get(fd)) is None:
        return os.pread(fd, size, offset)
    data = bytearray(max(0, min(size, remote.file.size - offset)))
    at = 0
    with memoryview(data) as view:
        while at < len(data):
            at += remote.read(view[at:], offset + at)
    return bytes(data)


def reader_from(fd: int) -> Callable[[memoryview], int] | None:
    """Returns what reads a remote file from its beginning, one piece after the other; None: the file is not remote."""
    if fd not in _open:
        return None
    at = 0

    def read(view: memoryview) -> int:
        nonlocal at
        count = read_into(fd, view, at)
        at += count
        return count

    return read


def count_byte(fd: int, byte: bytes, start: int, stop: int) -> int:
    """Returns how often a byte occurs in a range of an input file. A worker that has the file counts itself."""
    if (remote := _open.get(fd)) is not None:
        return remote.count(byte[0], start, stop)
    count = 0
    while start < stop and (piece := read_at(fd, min(_PIECE_BYTES, stop - start), start)):
        count += piece.count(byte) if byte in piece else 0  # to find none is three times as fast as to count
        start += len(piece)
    return count
