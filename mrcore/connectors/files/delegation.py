"""Lets another process read a partition, while this one keeps account of all files.

A lineage asks and tells whoever keeps account of files (:class:`mrcore.connectors.files.lineage.Files`). In the
process that reads, :class:`FilesProxy` makes notes of that, and :class:`LineageDelegator` takes them here. Questions
are rare: only who looks for the next file of a lineage has to know whether another one reads it.
"""

from __future__ import annotations

import io
import pickle
from typing import NamedTuple

from mrcore.connectors.files.at_work import AtWork
from mrcore.connectors.files.descriptors import Descriptors
from mrcore.connectors.files.identity import FileStatus, Key, Position, status_of
from mrcore.connectors.files.packed_file import Decompressors
from mrcore.connectors.files.writers import Writer, Writers

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.connectors.files.lineage import Lineage
    from mrcore.connectors.files.wake_up import WakeUp


class IsFree(NamedTuple):
    """Asks whether a file may come next in the lineage of a path. The answer is a bool."""

    origin: bytes
    status: FileStatus


class Taken(NamedTuple):
    """A lineage has opened a file."""

    origin: bytes
    key: Key | None


class Reached(NamedTuple):
    """A lineage has read its file at least up to a position."""

    origin: bytes
    position: Position | None


class Completed(NamedTuple):
    """A lineage has read a file to its end."""

    origin: bytes
    position: Position
    changed_ns: int


class Left(NamedTuple):
    """A lineage has left a renamed file for a newer one."""

    origin: bytes
    position: Position
    handle: bytes


class Emptied(NamedTuple):
    """Somebody has emptied or replaced a file behind a position."""

    position: Position


class Doubted(NamedTuple):
    """A lineage has left out a rotated file as a copy, although it may hold other rows."""

    origin: bytes
    path: bytes


class LostSome(NamedTuple):
    """Something was gone before a lineage has read it."""


class Replaced(NamedTuple):
    """A lineage goes on behind a position in a copy."""

    position: Position


class Ended(NamedTuple):
    """Nothing comes any more in a lineage, which has ended at a position.

    Attributes:
        is_last: whether it has heard that all lineages are to end. If not, its file may have grown before that.
    """

    origin: bytes
    position: Position | None
    is_last: bool = False


Note = IsFree | Taken | Reached | Completed | Left | Emptied | Doubted | LostSome | Replaced | Ended


# ---- in the process that reads --------------------------------------------------------------------


class FilesProxy:
    """What the lineages of this process ask and tell.

    Args:
        tell: passes on a note, and returns the answer if it asks something.
    """

    def __init__(self, tell: Callable[[Note], bool], wake_up: WakeUp) -> None:
        self._tell = tell
        self._wake_up = wake_up
        self.decompressors = Decompressors()
        self.descriptors = Descriptors()
        self._writers = Writers()
        self._lineages: dict[bytes, Lineage] = {}
        self._watches: dict[bytes, int] = {}
        self._reached: dict[bytes, Position | None] = {}

    def receive(self, data: bytes) -> Lineage:
        """Returns a lineage that :meth:`LineageDelegator.delegate` has sent."""
        lineage: Lineage = _Unpickler(data, self).load()  # it comes from our own parent
        self._lineages[lineage.origin] = lineage
        return lineage

    def finish(self, origin: bytes) -> None:
        """Makes a lineage end where its files end now."""
        if origin in self._lineages:
            self._lineages[origin].finish()

    def tell_reached(self) -> None:
        """Says how far files were read, as far as that has changed; to be called when there is nothing to read."""
        for origin, lineage in self._lineages.items():
            if (reached := lineage.reached) != self._reached.get(origin):
                self._reached[origin] = reached
                self._tell(Reached(origin, reached))

    def is_free(self, lineage: Lineage, status: FileStatus) -> bool:
        """See :class:`mrcore.connectors.files.lineage.Files`, as for the other methods."""
        return self._tell(IsFree(lineage.origin, status))

    def take(self, lineage: Lineage) -> None:
        self._wake_up.end_watch(self._watches.pop(lineage.origin, -1))
        self._watches[lineage.origin] = self._wake_up.watch_file(lineage.fd)
        self._tell(Taken(lineage.origin, lineage.key))

    def writer(self, lineage: Lineage, device: int) -> Writer:
        return self._writers.of(lineage.fd, device, self._wake_up.was_closed(self._watches[lineage.origin]))

    def leave(self, lineage: Lineage, position: Position, handle: bytes) -> None:
        self._tell(Left(lineage.origin, position, handle))
        if handle and (status := status_of(handle)) is not None:
            self.is_free(lineage, status)  # the answer comes when the other process has opened the file

    def complete(self, lineage: Lineage, position: Position, changed_ns: int) -> None:
        self._tell(Completed(lineage.origin, position, changed_ns))

    def empty(self, position: Position) -> None:
        self._tell(Emptied(position))

    def doubt(self, lineage: Lineage, path: bytes) -> None:
        self._tell(Doubted(lineage.origin, path))

    def lose(self) -> None:
        self._tell(LostSome())

    def replace(self, position: Position) -> None:
        self._tell(Replaced(position))

    def end(self, lineage: Lineage) -> None:
        self._wake_up.end_watch(self._watches.pop(lineage.origin, -1))
        self._reached.pop(lineage.origin, None)
        del self._lineages[lineage.origin]
        self._tell(Ended(lineage.origin, lineage.position(0), lineage.is_last))


class _Unpickler(pickle.Unpickler):
    def __init__(self, data: bytes, files: FilesProxy) -> None:
        super().__init__(io.BytesIO(data))
        self._files = files

    def persistent_load(self, name: str) -> FilesProxy:
        return self._files


# ---- in the process that keeps account ------------------------------------------------------------


class RemoteLineage:
    """Stands for a lineage that another process reads.

    Attributes:
        reached: as far as that process has said.
    """

    fd = -1

    def __init__(self, origin: bytes, finish: Callable[[bytes], None]) -> None:
        self.origin = origin
        self._finish = finish
        self.key: Key | None = None
        self.reached: Position | None = None
        self.ended: Position | None = None

    def position(self, offset: int) -> Position | None:
        """Returns where the lineage has ended."""
        return self.ended

    def finish(self) -> None:
        """Makes the lineage end where its files end now."""
        self._finish(self.origin)

    def close(self) -> None:
        """Does nothing: the other process has the files open."""


class LineageDelegator:
    """Keeps account of the files that other processes read."""

    def __init__(self, files: AtWork) -> None:
        self._files = files
        self._delegated: dict[bytes, RemoteLineage] = {}
        self._promised: dict[int, tuple[bytes, Key]] = {}  # by worker: what it was told is free, and may open next

    def delegate(self, lineage: Lineage, finish: Callable[[bytes], None]) -> bytes:
        """Returns a lineage that nobody has opened, for another process.

        Args:
            finish: has that process call :meth:`FilesProxy.finish`.
        """
        data = io.BytesIO()
        _Pickler(data, protocol=pickle.HIGHEST_PROTOCOL).dump(lineage)
        remote = RemoteLineage(lineage.origin, finish)
        self._delegated[lineage.origin] = remote
        self._files.partitions[lineage.origin].lineage = remote
        return data.getvalue()

    def take(self, worker: int, note: Note) -> bool:
        """Takes a note of a worker. Returns the answer, if it asks something."""
        self._promised.pop(worker, None)
        match note:
            case IsFree(origin, status):
                is_promised = any(one != origin and key == status.key for one, key in self._promised.values())
                is_free = not is_promised and self._files.is_free(self._delegated[origin], status)
                if is_free:
                    self._promised[worker] = origin, status.key
                return is_free
            case Taken(origin, key):
                self._delegated[origin].key = key
                self._files.take(self._delegated[origin])
            case Reached(origin, position):
                self._delegated[origin].reached = position
            case Completed(origin, position, changed_ns):
                self._files.complete(self._delegated[origin], position, changed_ns)
            case Left(origin, position, handle):
                self._files.leave(self._delegated[origin], position, handle)
            case Emptied(position):
                self._files.empty(position)
            case Doubted(origin, path):
                self._files.doubt(self._delegated[origin], path)
            case LostSome():
                self._files.lose()
            case Replaced(position):
                self._files.replace(position)
            case Ended(origin, position, is_last):
                self._files.has_early_end |= not is_last
                remote = self._delegated.pop(origin)
                remote.ended = position
                self._files.end(remote)
        return True


class _Pickler(pickle.Pickler):
    def persistent_id(self, value: object) -> str | None:
        return "files" if isinstance(value, AtWork) else None
