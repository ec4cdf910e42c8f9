"""What one coordinator of a group has promised and learnt: its term, its vote and its part of the log, on its disk.

Each record of the journal is a :class:`Written`, and its snapshot a :class:`Kept`.
``docs/reference/formats/journal.md`` has the file around them.
"""

from __future__ import annotations

import msgspec

from mrcore.cluster.raft.entries import Entry, Number
from mrcore.cluster.raft.log import RaftLog, Snapshot
from mrcore.cluster.raft.node import Durable
from mrcore.errors import CorruptionError, shown
from mrcore.storage.journals.journal import open_journal

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.cluster.raft.actions import Write
    from mrcore.storage.journals.disk import Disk


class Written(msgspec.Struct, frozen=True, array_like=True, gc=False, tag="raft1"):
    """The term and the vote, and the entries that take the place of those from ``start`` on; 0: the log stays."""

    term: Number
    vote: str
    start: Number
    entries: tuple[Entry, ...]


class Kept(msgspec.Struct, frozen=True, array_like=True, tag="raft1"):
    """All that counts at a moment."""

    snapshot: Snapshot
    term: Number
    vote: str
    entries: tuple[Entry, ...]


_RECORD = msgspec.msgpack.Decoder(Written)
_SNAPSHOT = msgspec.msgpack.Decoder(Kept)


class RaftDisk:
    """See the module.

    Args:
        disk: a directory, which belongs to this object from now on.
        salt: any number below 2**64 that no journal on this disk had before.
        first: returns the snapshot with which the group began. It is only asked when this coordinator begins.

    Raises:
        MrcoreError: the journal cannot be opened, or another version of mrcore has written it.
    """

    def __init__(self, disk: Disk, salt: int, first: Callable[[], Snapshot]) -> None:
        self._journal, found = open_journal(disk, salt)
        try:
            if (snapshot := found.snapshot) is None:
                snapshot = msgspec.msgpack.encode(Kept(first(), 0, "", ()))
                self._journal.compact(snapshot)
        except BaseException:
            self._journal.abandon()
            raise
        try:
            kept = _SNAPSHOT.decode(snapshot)
            self._log = RaftLog(kept.snapshot, kept.entries)
            self._term = kept.term
            self._vote = kept.vote
            for record in found.records:
                self._apply(_RECORD.decode(record))
        except msgspec.DecodeError as error:
            self._journal.close()
            what = f"unknown log record: {shown(self._journal.path)}: {error}"
            raise CorruptionError(f"{what}: open it with the mrcore that wrote it, or a newer one") from error

    @property
    def state(self) -> Durable:
        """What a node begins with."""
        return Durable(self._log.snapshot, self._term, self._vote, self._entries())

    def _entries(self) -> tuple[Entry, ...]:
        return tuple(self._log.entries(self._log.snapshot.index + 1, self._log.last + 1))

    def _apply(self, written: Written) -> None:
        self._term = written.term
        self._vote = written.vote
        if written.start:
            self._log.put(written.start, written.entries)

    def write(self, writes: Sequence[Write]) -> None:
        """Returns when all this is durable. Any thread may call this, one at a time.

        Raises:
            MrcoreError: the disk has failed. The node must not go on.
        """
        records = list[bytes]()
        for write in writes:
            if write.snapshot is not None:
                self._log.compact(write.snapshot)
            written = Written(write.term, write.vote, write.start, write.entries)
            self._apply(written)
            if write.snapshot is None:
                records.append(msgspec.msgpack.encode(written))
            else:
                kept = Kept(self._log.snapshot, self._term, self._vote, self._entries())
                self._journal.compact(msgspec.msgpack.encode(kept))
                records.clear()  # it has them
        self._journal.append(records)

    def close(self) -> None:
        """Closes the journal."""
        self._journal.close()
