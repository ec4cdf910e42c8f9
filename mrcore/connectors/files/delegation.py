"""Lets worker processes read file partitions while the coordinator tracks all files.

The reader of a partition (a lineage) reports to a tracker, :class:`mrcore.connectors.files.lineage.FileTracker`. In a
worker, :class:`FilesProxy` turns these calls into messages, which :class:`LineageDelegator` handles in the coordinator.
Few messages need a reply: only a reader that searches for its next file must know whether another reader has it.
"""

from __future__ import annotations

import io
import pickle
from typing import NamedTuple

from mrcore.connectors.files.active_partitions import ActivePartitions
from mrcore.connectors.files.compressed_file import DecompressorPool
from mrcore.connectors.files.descriptors import DescriptorPool
from mrcore.connectors.files.identity import FileStatus, Key, Position, status_of
from mrcore.connectors.files.writers import Writer, WriterDetector

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.connectors.files.lineage import Lineage
    from mrcore.connectors.files.wake_up import InotifyWatcher


class IsFree(NamedTuple):
    """Asks whether the reader of ``origin`` may open a file next. The reply is a bool."""

    origin: bytes
    status: FileStatus


class FileOpened(NamedTuple):
    """Reports that a partition's reader has opened a file."""

    origin: bytes
    key: Key | None


class Reached(NamedTuple):
    """Reports that a partition's reader has read its file at least up to a position."""

    origin: bytes
    position: Position | None


class Completed(NamedTuple):
    """Reports that a partition's reader has read a file to its end."""

    origin: bytes
    position: Position
    changed_ns: int


class RenamedFileLeft(NamedTuple):
    """Reports that a partition's reader has moved on from a renamed file to a newer file."""

    origin: bytes
    position: Position
    handle: bytes


class FileTruncated(NamedTuple):
    """Reports that a file was truncated or replaced after it was read up to a position."""

    position: Position


class CopySkipped(NamedTuple):
    """Reports that a rotated file was skipped as a copy, although it may hold different rows."""

    origin: bytes
    path: bytes


class GapSkipped(NamedTuple):
    """Reports that data disappeared before it was read."""


class SwitchedToCopy(NamedTuple):
    """Reports that reading continues after a position in a copy of the file."""

    position: Position


class Ended(NamedTuple):
    """Reports that a partition has ended at a position.

    Attributes:
        is_last: whether its reader had been notified that all partitions are to end. If not, its file may have grown
            before the notification.
    """

    origin: bytes
    position: Position | None
    is_last: bool = False


TrackerMessage = (
    IsFree
    | FileOpened
    | Reached
    | Completed
    | RenamedFileLeft
    | FileTruncated
    | CopySkipped
    | GapSkipped
    | SwitchedToCopy
    | Ended
)


# ---- in the worker ----


class FilesProxy:
    """Forwards the events and requests of a worker's file readers to the tracker in the coordinator.

    It implements :class:`mrcore.connectors.files.lineage.FileTracker`.

    Args:
        send: sends a message, and returns the reply if the message is a request.
    """

    def __init__(self, send: Callable[[TrackerMessage], bool], wake_up: InotifyWatcher) -> None:
        self._send = send
        self._watcher = wake_up
        self.decompressors = DecompressorPool()
        self.descriptors = DescriptorPool()
        self._writers = WriterDetector()
        self._lineages: dict[bytes, Lineage] = {}
        self._watches: dict[bytes, int] = {}
        self._reached: dict[bytes, Position | None] = {}

    def receive(self, data: bytes) -> Lineage:
        """Unpickles, registers and returns a partition reader that :meth:`LineageDelegator.delegate` has sent."""
        lineage: Lineage = _Unpickler(data, self).load()  # trusted: it comes from the parent process
        self._lineages[lineage.origin] = lineage
        return lineage

    def finish(self, origin: bytes) -> None:
        """Makes the partition of ``origin`` finish at the current end of its files."""
        if origin in self._lineages:
            self._lineages[origin].finish()

    def report_progress(self) -> None:
        """Reports the read positions that have changed to the coordinator. Call it when there is nothing to read."""
        for origin, lineage in self._lineages.items():
            if (reached := lineage.reached) != self._reached.get(origin):
                self._reached[origin] = reached
                self._send(Reached(origin, reached))

    def is_free(self, lineage: Lineage, status: FileStatus) -> bool:
        """Asks the coordinator whether a reader may open a file next."""
        return self._send(IsFree(lineage.origin, status))

    def record_opened(self, lineage: Lineage) -> None:
        """Watches the file that a reader has opened, and reports it to the coordinator."""
        self._watcher.end_watch(self._watches.pop(lineage.origin, -1))
        self._watches[lineage.origin] = self._watcher.watch_file(lineage.fd)
        self._send(FileOpened(lineage.origin, lineage.key))

    def writer(self, lineage: Lineage, device: int) -> Writer:
        """Returns OPEN if a process has the reader's current file open for writing, NONE if not, or else UNKNOWN."""
        return self._writers.of(lineage.fd, device, self._watcher.was_closed(self._watches[lineage.origin]))

    def watch_renamed(self, lineage: Lineage, position: Position, handle: bytes) -> None:
        """Asks the coordinator to watch a renamed log, and waits until it has opened the file through ``handle``."""
        self._send(RenamedFileLeft(lineage.origin, position, handle))
        if handle and (status := status_of(handle)) is not None:
            self.is_free(lineage, status)  # the reply arrives only after the coordinator has opened the file

    def record_completed(self, lineage: Lineage, position: Position, changed_ns: int) -> None:
        self._send(Completed(lineage.origin, position, changed_ns))

    def record_truncation(self, position: Position) -> None:
        self._send(FileTruncated(position))

    def warn_skipped_copy(self, lineage: Lineage, path: bytes) -> None:
        self._send(CopySkipped(lineage.origin, path))

    def record_gap(self) -> None:
        self._send(GapSkipped())

    def replace(self, position: Position) -> None:
        self._send(SwitchedToCopy(position))

    def end(self, lineage: Lineage) -> None:
        """Stops tracking a partition that has ended, and reports its end position to the coordinator."""
        self._watcher.end_watch(self._watches.pop(lineage.origin, -1))
        self._reached.pop(lineage.origin, None)
        del self._lineages[lineage.origin]
        self._send(Ended(lineage.origin, lineage.position(0), lineage.is_last))


class _Unpickler(pickle.Unpickler):
    """Unpickles a partition reader, and connects it to this worker's proxy of the file tracker."""

    def __init__(self, data: bytes, files: FilesProxy) -> None:
        super().__init__(io.BytesIO(data))
        self._files = files

    def persistent_load(self, name: str) -> FilesProxy:
        return self._files


# ---- in the coordinator ----


class RemoteLineage:
    """The coordinator's stand-in for a partition reader that runs in a worker process.

    Attributes:
        reached: the last read position that the worker reported.
    """

    fd = -1

    def __init__(self, origin: bytes, finish: Callable[[bytes], None]) -> None:
        self.origin = origin
        self._finish = finish
        self.key: Key | None = None
        self.reached: Position | None = None
        self.ended: Position | None = None

    def position(self, offset: int) -> Position | None:
        """Returns the position at which the partition ended, or None. ``offset`` is ignored."""
        return self.ended

    def finish(self) -> None:
        """Asks the worker to finish the partition at the current end of its files."""
        self._finish(self.origin)

    def close(self) -> None:
        """Does nothing: the other process has the files open."""


class LineageDelegator:
    """Hands partition readers to worker processes, and applies their messages to the file tracker."""

    def __init__(self, files: ActivePartitions) -> None:
        self._files = files
        self._delegated: dict[bytes, RemoteLineage] = {}
        # By worker: the partition and the file that it was allowed to open next.
        self._reserved: dict[int, tuple[bytes, Key]] = {}

    def delegate(self, lineage: Lineage, finish: Callable[[bytes], None]) -> bytes:
        """Returns an unopened partition reader pickled for a worker, and replaces it locally with a stand-in.

        Args:
            finish: makes that worker call :meth:`FilesProxy.finish`.
        """
        data = io.BytesIO()
        _Pickler(data, protocol=pickle.HIGHEST_PROTOCOL).dump(lineage)
        remote = RemoteLineage(lineage.origin, finish)
        self._delegated[lineage.origin] = remote
        self._files.partitions[lineage.origin].lineage = remote
        return data.getvalue()

    def on_worker_message(self, worker: int, note: TrackerMessage) -> bool:
        """Applies a worker's message to the file tracker. Returns the reply to a request, and otherwise True."""
        self._reserved.pop(worker, None)
        match note:
            case IsFree(origin, status):
                is_reserved = any(owner != origin and key == status.key for owner, key in self._reserved.values())
                is_free = not is_reserved and self._files.is_free(self._delegated[origin], status)
                if is_free:
                    self._reserved[worker] = origin, status.key
                return is_free
            case FileOpened(origin, key):
                self._delegated[origin].key = key
                self._files.record_opened(self._delegated[origin])
            case Reached(origin, position):
                self._delegated[origin].reached = position
            case Completed(origin, position, changed_ns):
                self._files.record_completed(self._delegated[origin], position, changed_ns)
            case RenamedFileLeft(origin, position, handle):
                self._files.watch_renamed(self._delegated[origin], position, handle)
            case FileTruncated(position):
                self._files.record_truncation(position)
            case CopySkipped(origin, path):
                self._files.warn_skipped_copy(self._delegated[origin], path)
            case GapSkipped():
                self._files.record_gap()
            case SwitchedToCopy(position):
                self._files.replace(position)
            case Ended(origin, position, is_last):
                self._files.has_early_end |= not is_last
                remote = self._delegated.pop(origin)
                remote.ended = position
                self._files.end(remote)
        return True


class _Pickler(pickle.Pickler):
    """Pickles a partition reader with a placeholder for the file tracker, which stays in this process."""

    def persistent_id(self, value: object) -> str | None:
        return "files" if isinstance(value, ActivePartitions) else None
