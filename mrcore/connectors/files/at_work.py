"""Tracks the file partitions that have been discovered and have not ended, and the files that they read."""

from __future__ import annotations

import os

import msgspec

from mrcore.base.notes import note
from mrcore.connectors.files.cut import with_log
from mrcore.connectors.files.descriptors import Descriptors
from mrcore.connectors.files.identity import FileStatus, Key, Position, name_of, status_of
from mrcore.connectors.files.known_files import Finished, KnownFiles, Place
from mrcore.connectors.files.lineage import Lineage
from mrcore.connectors.files.packed_file import Decompressors
from mrcore.connectors.files.renamed_logs import RenamedLogs, log_of
from mrcore.connectors.files.wake_up import WakeUp
from mrcore.connectors.files.writers import Writer, Writers

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.connectors.files.delegation import RemoteLineage

Begun = tuple[Place, Key | None, Key]
"""A partition that has opened a file: its input number and path, its directory's key, and its file's key."""


class Partition(msgspec.Struct):
    """A partition that has not ended."""

    lineage: Lineage | RemoteLineage  # a RemoteLineage if another process reads the partition
    place: Place
    folder: Key | None  # None if the user named the file directly
    found: Key | None = None  # the key of the file for which the partition was created
    key: Key | None = None  # the key of its current file, or None if it has not opened a file
    watch: int = -1
    is_continued: bool = False  # whether it resumes from an earlier position


class AtWork:
    """Tracks the active file partitions. Implements :class:`mrcore.connectors.files.lineage.Files` for their readers.

    Attributes:
        partitions: the active partitions, by the path at which each was found.
        ended: the end positions of files that the user named directly, by path, until reading resumes there.
        decompressors: the pool of decompressors for compressed files.
        descriptors: the pool of file descriptors.
        writers: detects whether a file is open for writing.
        renamed: the renamed logs whose readers have moved on to a newer file.
        emptied: how many times a file was truncated or replaced.
        lost: how many times data disappeared before it was read.
        wants_snapshot: whether a checkpoint is needed, because rows that were read may no longer be in any file and a
            replay would fail.
        has_early_end: whether, since the last scan, another process finished a partition before it was notified that
            all partitions are to end.
    """

    def __init__(
        self, known_files: KnownFiles, wake_up: WakeUp, ended: dict[bytes, Position], olddirs: Sequence[bytes] = ()
    ) -> None:
        self.has_early_end = False
        self.emptied = 0
        self.lost = 0
        self.wants_snapshot = False
        self.partitions: dict[bytes, Partition] = {}
        self.ended = ended
        self.decompressors = Decompressors()
        self.descriptors = Descriptors()
        self.writers = Writers()
        self.renamed = RenamedLogs(self.writers, self.descriptors, olddirs)
        self._known = known_files
        self._wake_up = wake_up
        self._doubted: set[bytes] = set()  # logs for which a skipped copy was already reported

    def begun(self) -> list[Begun]:
        """Returns the partitions that have opened a file."""
        return sorted(
            (partition.place, partition.folder, partition.key)
            for partition in self.partitions.values()
            if partition.key is not None
        )

    def is_free(self, lineage: Lineage | RemoteLineage, status: FileStatus) -> bool:
        """Whether a reader may open a file next: no other reader has it, and its current content is not yet read."""
        finished = self._known.find(status.key)
        if status.key in self.renamed or (finished is not None and finished.is_still(status)):
            return False
        key = status.key
        return all(
            partition.lineage is lineage
            for partition in self.partitions.values()
            if (partition.key or partition.found) == key
        )

    def take(self, lineage: Lineage | RemoteLineage) -> None:
        """Records that a partition's reader has opened a file, and watches that file for changes."""
        partition = self.partitions[lineage.origin]
        partition.key = lineage.key
        self.ended.pop(lineage.origin, None)
        self._known.begin(partition.place)
        self._wake_up.end_watch(partition.watch)
        partition.watch = self._wake_up.watch_file(lineage.fd)

    def writer(self, lineage: Lineage, device: int) -> Writer:
        """Returns whether a process has the reader's current file open for writing, as far as is known."""
        return self.writers.of(lineage.fd, device, self._wake_up.was_closed(self.partitions[lineage.origin].watch))

    def leave(self, lineage: Lineage | RemoteLineage, position: Position, handle: bytes) -> None:
        """Starts watching a renamed log for late writes, after its reader has moved on to a newer file."""
        self.renamed.add(lineage.origin, position, handle)
        if (finished := self._known.find(position.file.key)) is not None and finished.position.number >= 0:
            # A replay may already have read the file's later rows in another partition.
            self.renamed.advance(finished.position)
        self.wants_snapshot |= not handle or (status := status_of(handle)) is None or not status.links

    def complete(self, lineage: Lineage | RemoteLineage, position: Position, changed_ns: int) -> None:
        """Records that a partition's reader has read a file to its end."""
        partition = self.partitions[lineage.origin]
        place = None if partition.folder is None else partition.place
        position = with_log(position, name_of(lineage.origin), self.renamed.position_of(lineage.origin))
        position = self.renamed.advance(position)
        if place is not None and not os.path.islink(place[1]):  # a new file at this path is treated as its successor
            position = msgspec.structs.replace(position, path=place[1])
        self._known.add(Finished(position, place, partition.folder, changed_ns))

    def empty(self, position: Position) -> None:
        """Records that another process truncated or replaced a file after it was read up to the given position."""
        self._known.emptied.append(position)
        self.emptied = self.emptied + 1
        self.wants_snapshot = True

    def doubt(self, lineage: Lineage | RemoteLineage, path: bytes) -> None:
        """Warns, once per log, that a rotated file was skipped because it appears to be a copy."""
        self.wants_snapshot = True  # a replay after the next rotation might decide otherwise
        if lineage.origin not in self._doubted:
            self._doubted.add(lineage.origin)
            note(
                f"skipped as a copy: {os.fsdecode(path)}: the followed log starts with the same bytes as this file, "
                "as happens with logrotate's 'copy'. If the log was truncated and got the same rows again, read the "
                "rotated files with a batch job"
            )

    def lose(self) -> None:
        """Records that data disappeared before it was read."""
        self.lost += 1

    def replace(self, position: Position) -> None:
        """Records that reading continues in a copy of a file, so that no other copy is read from the same position."""
        self._known.forget(position)

    def end(self, lineage: Lineage | RemoteLineage) -> None:
        """Removes a partition that has ended. If the user named its file directly, saves the end position."""
        partition = self.partitions.pop(lineage.origin)
        self._wake_up.end_watch(partition.watch)
        position = lineage.position(0)
        self.renamed.end(lineage.origin)
        if partition.folder is None and position is not None and log_of(lineage.origin) is None:
            self.ended[lineage.origin] = position
