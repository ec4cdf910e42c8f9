"""The partitions that were found and have not ended, and the files that they read."""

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
"""A partition that has opened a file: its place, the folder in which it was found, and what its file is known by."""


class Partition(msgspec.Struct):
    """A partition that has not ended."""

    lineage: Lineage | RemoteLineage  # the second one if another process reads it
    place: Place
    folder: Key | None  # None: the user named the file itself
    found: Key | None = None  # the file for which it was made
    key: Key | None = None  # of its present file; None: it has not opened any
    watch: int = -1
    is_continued: bool = False  # whether it goes on behind a position


class AtWork:
    """Keeps account of partitions, as their lineages ask for it (:class:`mrcore.connectors.files.lineage.Files`).

    Attributes:
        partitions: by the path at which each was found.
        ended: where the files that the user named have ended, by the same, until somebody reads on there.
        decompressors: of the files that are compressed.
        descriptors, writers: of all files.
        renamed: the logs that lineages have left.
        emptied, lost: how often somebody has emptied or replaced a file, and how often something was gone before it was
            read.
        wants_snapshot: whether rows that were read may be in no file any more, so that a replay would fail.
        has_early_end: whether another process has read a partition to its end since the last look at all files, and had
            not heard then that this is the last one.
    """

    def __init__(
        self, known: KnownFiles, wake_up: WakeUp, ended: dict[bytes, Position], olddirs: Sequence[bytes] = ()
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
        self._known = known
        self._wake_up = wake_up
        self._doubted: set[bytes] = set()  # logs

    def begun(self) -> list[Begun]:
        """Returns the partitions that have opened a file."""
        return sorted((each.place, each.folder, each.key) for each in self.partitions.values() if each.key is not None)

    def is_free(self, lineage: Lineage | RemoteLineage, status: FileStatus) -> bool:
        """Whether a file may come next in a lineage."""
        known = self._known.find(status.key)
        if status.key in self.renamed or (known is not None and known.is_still(status)):
            return False
        key = status.key
        return all(each.lineage is lineage for each in self.partitions.values() if (each.key or each.found) == key)

    def take(self, lineage: Lineage | RemoteLineage) -> None:
        """Takes note that a lineage has opened a file."""
        partition = self.partitions[lineage.origin]
        partition.key = lineage.key
        self.ended.pop(lineage.origin, None)
        self._known.begin(partition.place)
        self._wake_up.end_watch(partition.watch)
        partition.watch = self._wake_up.watch_file(lineage.fd)

    def writer(self, lineage: Lineage, device: int) -> Writer:
        """Returns what is known about the writers of the file of a lineage."""
        return self.writers.of(lineage.fd, device, self._wake_up.was_closed(self.partitions[lineage.origin].watch))

    def leave(self, lineage: Lineage | RemoteLineage, position: Position, handle: bytes) -> None:
        """Takes note that a lineage has left a renamed file for a newer one."""
        self.renamed.add(lineage.origin, position, handle)
        if (known := self._known.find(position.file.key)) is not None and known.position.number >= 0:
            self.renamed.advance(known.position)  # in a replay, the partition of its later rows may have been first
        self.wants_snapshot |= not handle or (status := status_of(handle)) is None or not status.links

    def complete(self, lineage: Lineage | RemoteLineage, position: Position, changed_ns: int) -> None:
        """Takes note that a lineage has read a file to its end."""
        partition = self.partitions[lineage.origin]
        place = None if partition.folder is None else partition.place
        position = with_log(position, name_of(lineage.origin), self.renamed.position_of(lineage.origin))
        position = self.renamed.advance(position)
        if place is not None and not os.path.islink(place[1]):  # a new file at this path goes on behind it
            position = msgspec.structs.replace(position, path=place[1])
        self._known.add(Finished(position, place, partition.folder, changed_ns))

    def empty(self, position: Position) -> None:
        """Takes note that somebody has emptied or replaced a file behind a position."""
        self._known.emptied.append(position)
        self.emptied = self.emptied + 1
        self.wants_snapshot = True

    def doubt(self, lineage: Lineage | RemoteLineage, path: bytes) -> None:
        """Says that a rotated file is left out as a copy; once for each log."""
        self.wants_snapshot = True  # a replay after the next rotation might decide otherwise
        if lineage.origin not in self._doubted:
            self._doubted.add(lineage.origin)
            note(
                f"skipped as a copy: {os.fsdecode(path)}: the log starts with the same bytes, as after logrotate's "
                "'copy'. If the log was truncated and got the same rows again, read the rotated files with a batch job"
            )

    def lose(self) -> None:
        """Takes note that something was gone before it was read."""
        self.lost += 1

    def replace(self, position: Position) -> None:
        """Takes note that a copy is read in the place of a file. No other copy is behind its position."""
        self._known.forget(position)

    def end(self, lineage: Lineage | RemoteLineage) -> None:
        """Forgets a lineage to which nothing comes any more."""
        partition = self.partitions.pop(lineage.origin)
        self._wake_up.end_watch(partition.watch)
        position = lineage.position(0)
        self.renamed.end(lineage.origin)
        if partition.folder is None and position is not None and log_of(lineage.origin) is None:
            self.ended[lineage.origin] = position
