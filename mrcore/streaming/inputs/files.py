"""Followed files as a stream source.

Each partition is a lineage: a log file together with its rotations. Positions identify files by inode.
"""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.connectors.files.delegation import FilesProxy, IsFree, LineageDelegator
from mrcore.connectors.files.identity import Position
from mrcore.connectors.files.wake_up import InotifyWatcher
from mrcore.connectors.partitions import PartitionEnumerator, PartitionOpener
from mrcore.connectors.sources import StreamSource
from mrcore.streaming.worker.reading import reader_factory_for

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.connectors.files.cut import Cut
    from mrcore.connectors.files.followed import FileFollower
    from mrcore.connectors.files.lineage import Lineage
    from mrcore.connectors.partitions import EnumeratorContext, OpenerContext, PartitionReader
    from mrcore.storage.epochs.epoch_records import FutureRows


class FileSource(StreamSource):
    """A source of growing files. Takes the arguments of :class:`mrcore.connectors.files.followed.FileFollower`."""

    is_local = True

    def __init__(self, paths: tuple[str | bytes, ...], **options: Any) -> None:
        self._paths = paths
        self._options = options

    def __reduce__(self) -> tuple[type[FileSource], tuple[tuple[()]]]:
        return FileSource, ((),)  # a worker gets all that it needs with each lineage

    def open_enumerator(self, place: EnumeratorContext) -> PartitionEnumerator:
        from mrcore.connectors.files.followed import FileFollower

        return _FileEnumerator(FileFollower(self._paths, on_gap=place.on_gap, state=place.state, **self._options))

    def open_partitions(self, place: OpenerContext) -> PartitionOpener:
        return FileOpener(place)


class _FileEnumerator(PartitionEnumerator):
    def __init__(self, followed: FileFollower) -> None:
        self._followed = followed
        self._delegator = LineageDelegator(followed.files)
        self._found: dict[str, Lineage] = {}  # discovered, but not yet assigned to a worker

    def fileno(self) -> int:
        return self._followed.fileno()

    def clear(self) -> bool:
        return self._followed.clear()

    def discover(self, now_s: float) -> Sequence[str]:
        self._found |= {lineage.name: lineage for lineage in self._followed.discover(now_s)}
        return list(self._found)

    def hand_over(self, name: str, send: Callable[[Any], None], *, is_remote: bool) -> Lineage | bytes:
        """Returns the handle with which a worker reads a log file and its rotations; serialized if ``is_remote``."""
        lineage = self._found.pop(name, None) or self._followed.find_again(name)
        return self._delegator.delegate(lineage, send) if is_remote else lineage

    def on_worker_message(self, worker: int, note: Any) -> bool:
        return self._delegator.on_worker_message(worker, note)

    def finish(self) -> None:
        self._followed.finish()

    def counters(self) -> dict[str, int]:
        return self._followed.counters()

    def cut(self, epoch: int, positions: Sequence[tuple[str, bytes]], future: Sequence[FutureRows]) -> Cut:
        from mrcore.connectors.files.cut import cut_of

        return cut_of(epoch, self._followed.complete(), positions, future)

    def wants_snapshot(self) -> bool:
        return self._followed.wants_snapshot()

    def state(self) -> bytes:
        return self._followed.state()

    def close(self) -> None:
        self._followed.close()


class FileOpener(PartitionOpener):
    """Opens a :class:`mrcore.connectors.files.growing.GrowingFiles`, or a lineage that another process delegated."""

    def __init__(self, place: OpenerContext) -> None:
        self._open = reader_factory_for(place.rows, place.memory)
        self._wake_up = InotifyWatcher() if place.is_remote else None
        self._proxy = None
        if self._wake_up is not None:
            self._proxy = FilesProxy(lambda note: place.tell(note, isinstance(note, IsFree)), self._wake_up)

    def open(self, handle: Any, position: bytes, records: int, *, is_first_cut: bool) -> PartitionReader[Any]:
        start = msgspec.msgpack.decode(position, type=Position) if position else None
        if start is not None and is_first_cut:  # the file may have been renamed since
            start = start.began
        return self._open(handle if self._proxy is None else self._proxy.receive(handle), start, records)

    def on_enumerator_message(self, message: bytes) -> None:
        """Handles the coordinator's request to stop following a path at the current end of its files."""
        assert self._proxy is not None
        self._proxy.finish(message)

    def fileno(self) -> int:
        return -1 if self._wake_up is None else self._wake_up.fd

    def clear(self) -> None:
        if self._wake_up is not None:
            self._wake_up.read_events()

    def on_pause(self) -> None:
        if self._proxy is not None:  # otherwise copies of files that were already read would be treated as new
            self._proxy.report_progress()
