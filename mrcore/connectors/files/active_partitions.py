"""Tracks the file partitions that have been discovered and have not ended, and the files that they read."""

from __future__ import annotations

import os

import msgspec

from mrcore.base.notes import note
from mrcore.connectors.files.compressed_file import DecompressorPool
from mrcore.connectors.files.cut import with_log
from mrcore.connectors.files.descriptors import DescriptorPool
from mrcore.connectors.files.identity import FileStatus, Key, Position, name_of, status_of
from mrcore.connectors.files.known_files import Finished, KnownFiles, Place
from mrcore.connectors.files.lineage import Lineage
from mrcore.connectors.files.renamed_logs import RenamedLogs, log_of
from mrcore.connectors.files.wake_up import InotifyWatcher
from mrcore.connectors.files.writers import Writer, WriterDetector

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.connectors.files.delegation import RemoteLineage

StartedPartition = tuple[Place, Key | None, Key]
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


class ActivePartitions:
    """Tracks the active file partitions.

    Implements :class:`mrcore.connectors.files.lineage.FileTracker` for their readers.

    Attributes:
        partitions: the active partitions, by the path at which each was found.
        ended: the end positions of files that the user named directly, by path, until reading resumes there.
        decompressors: the pool of decompressors for compressed files.
        descriptors: the pool of file descriptors.
        writers: detects whether a file is open for writing.
        renamed: the renamed logs whose readers have moved on to a newer file.
        truncation_count: how many times a file was truncated or replaced.
        gap_count: how many times data disappeared before it was read.
        wants_snapshot: whether a checkpoint is needed, because rows that were read may no longer be in any file and a
            replay would fail.
        has_early_end: whether, since the last scan, another process finished a partition before it was notified that
            all partitions are to end.
    """

    def __init__(
        self,
        known_files: KnownFiles,
        wake_up: InotifyWatcher,
        ended: dict[bytes, Position],
        olddirs: Sequence[bytes] = (),
    ) -> None:
        self.has_early_end = False
        self.truncation_count = 0
        self.gap_count = 0
        self.wants_snapshot = False
        self.partitions: dict[bytes, Partition] = {}
        self.ended = ended
        self.decompressors = DecompressorPool()
        self.descriptors = DescriptorPool()
        self.writers = WriterDetector()
        self.renamed = RenamedLogs(self.writers, self.descriptors, olddirs)
        self._known_files = known_files
        self._watcher = wake_up
        self._warned_logs: set[bytes] = set()  # logs for which a skipped copy was already reported

    def begun(self) -> list[StartedPartition]:
        """Returns the partitions that have opened a file."""
        return sorted(
            (partition.place, partition.folder, partition.key)
            for partition in self.partitions.values()
            if partition.key is not None
        )

    def is_free(self, lineage: Lineage | RemoteLineage, status: FileStatus) -> bool:
        """Whether a reader may open a file next: no other reader has it, and its current content is not yet read."""
        finished = self._known_files.find(status.key)
        if status.key in self.renamed or (finished is not None and finished.is_unchanged(status)):
            return False
        key = status.key
        return all(
            partition.lineage is lineage
            for partition in self.partitions.values()
            if (partition.key or partition.found) == key
        )

    def record_opened(self, lineage: Lineage | RemoteLineage) -> None:
        """Records that a partition's reader has opened a file, and watches that file for changes."""
        partition = self.partitions[lineage.origin]
        partition.key = lineage.key
        self.ended.pop(lineage.origin, None)
        self._known_files.begin(partition.place)
        self._watcher.end_watch(partition.watch)
        partition.watch = self._watcher.watch_file(lineage.fd)

    def writer(self, lineage: Lineage, device: int) -> Writer:
        """Returns OPEN if a process has the reader's current file open for writing, NONE if not, or else UNKNOWN."""
        return self.writers.of(lineage.fd, device, self._watcher.was_closed(self.partitions[lineage.origin].watch))

    def watch_renamed(self, lineage: Lineage | RemoteLineage, position: Position, handle: bytes) -> None:
        """Starts watching a renamed log for late writes, after its reader has moved on to a newer file."""
        self.renamed.add(lineage.origin, position, handle)
        if (finished := self._known_files.find(position.file.key)) is not None and finished.position.number >= 0:
            # A replay may already have read the file's later rows in another partition.
            self.renamed.advance(finished.position)
        self.wants_snapshot |= not handle or (status := status_of(handle)) is None or not status.links

    def record_completed(self, lineage: Lineage | RemoteLineage, position: Position, changed_ns: int) -> None:
        """Records that a partition's reader has read a file to its end."""
        partition = self.partitions[lineage.origin]
        place = None if partition.folder is None else partition.place
        position = with_log(position, name_of(lineage.origin), self.renamed.position_of(lineage.origin))
        position = self.renamed.advance(position)
        if place is not None and not os.path.islink(place[1]):  # a new file at this path is treated as its successor
            position = msgspec.structs.replace(position, path=place[1])
        self._known_files.add(Finished(position, place, partition.folder, changed_ns))

    def record_truncation(self, position: Position) -> None:
        """Records that another process truncated or replaced a file after it was read up to the given position."""
        self._known_files.emptied.append(position)
        self.truncation_count = self.truncation_count + 1
        self.wants_snapshot = True

    def warn_skipped_copy(self, lineage: Lineage | RemoteLineage, path: bytes) -> None:
        """Warns, once per log, that a rotated file was skipped because it appears to be a copy."""
        self.wants_snapshot = True  # a replay after the next rotation might decide otherwise
        if lineage.origin not in self._warned_logs:
            self._warned_logs.add(lineage.origin)
            note(
                f"skipped as a copy: {os.fsdecode(path)}: the followed log starts with the same bytes as this file, "
                "as happens with logrotate's 'copy'. If the log was truncated and got the same rows again, read the "
                "rotated files with a batch job"
            )

    def record_gap(self) -> None:
        """Records that data disappeared before it was read."""
        self.gap_count += 1

    def replace(self, position: Position) -> None:
        """Records that reading continues in a copy of a file, so that no other copy is read from the same position."""
        self._known_files.forget(position)

    def end(self, lineage: Lineage | RemoteLineage) -> None:
        """Removes a partition that has ended. If the user named its file directly, saves the end position."""
        partition = self.partitions.pop(lineage.origin)
        self._watcher.end_watch(partition.watch)
        position = lineage.position(0)
        self.renamed.end(lineage.origin)
        if partition.folder is None and position is not None and log_of(lineage.origin) is None:
            self.ended[lineage.origin] = position
