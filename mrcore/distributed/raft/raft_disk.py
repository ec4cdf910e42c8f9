"""A Raft node's durable state: its term, its vote and its log.

Each journal record is a :class:`Written`, and the journal's snapshot is a :class:`Kept`.
``docs/reference/formats/journal.md`` describes the file format.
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
    """The term, the vote, and entries that replace the log from index ``start`` on (0 leaves the log unchanged)."""

    term: Number
    vote: str
    start: Number
    entries: tuple[Entry, ...]


class Kept(msgspec.Struct, frozen=True, array_like=True, tag="raft1"):
    """The complete durable state of a Raft node."""

    snapshot: Snapshot
    term: Number
    vote: str
    entries: tuple[Entry, ...]


_RECORD = msgspec.msgpack.Decoder(Written)
_SNAPSHOT = msgspec.msgpack.Decoder(Kept)


class RaftDisk:
    """Stores a Raft node's term, vote and log in a journal.

    Args:
        disk: the journal's directory. This object takes ownership of it.
        salt: any number below 2**64 that no journal on this disk had before.
        first: returns the group's initial snapshot. It is called only for a new journal.

    Raises:
        MrcoreError: the journal cannot be opened, or another version of mrcore has written it.
    """

    def __init__(self, disk: Disk, salt: int, first: Callable[[], Snapshot]) -> None:
        self._journal, recovery = open_journal(disk, salt)
        try:
            if (snapshot := recovery.snapshot) is None:
                snapshot = msgspec.msgpack.encode(Kept(first(), 0, "", ()))
                self._journal.compact(snapshot)
        except BaseException:
            self._journal.abandon()
            raise
        try:
            state = _SNAPSHOT.decode(snapshot)
            self._log = RaftLog(state.snapshot, state.entries)
            self._term = state.term
            self._vote = state.vote
            for record in recovery.records:
                self._apply(_RECORD.decode(record))
        except msgspec.DecodeError as error:
            self._journal.close()
            problem = f"unknown log record: {shown(self._journal.path)}: {error}"
            raise CorruptionError(f"{problem}: open it with the mrcore that wrote it, or a newer one") from error

    @property
    def state(self) -> Durable:
        """The durable state, from which a node starts."""
        return Durable(self._log.snapshot, self._term, self._vote, self._entries())

    def _entries(self) -> tuple[Entry, ...]:
        return tuple(self._log.entries(self._log.snapshot.index + 1, self._log.last + 1))

    def _apply(self, record: Written) -> None:
        self._term = record.term
        self._vote = record.vote
        if record.start:
            self._log.put(record.start, record.entries)

    def write(self, writes: Sequence[Write]) -> None:
        """Applies the writes and blocks until they are durable. Any thread may call this, but not concurrently.

        Raises:
            MrcoreError: the disk has failed, and the node must stop.
        """
        records = list[bytes]()
        for write in writes:
            if write.snapshot is not None:
                self._log.compact(write.snapshot)
            record = Written(write.term, write.vote, write.start, write.entries)
            self._apply(record)
            if write.snapshot is None:
                records.append(msgspec.msgpack.encode(record))
            else:
                state = Kept(self._log.snapshot, self._term, self._vote, self._entries())
                self._journal.compact(msgspec.msgpack.encode(state))
                records.clear()  # the snapshot includes them
        self._journal.append(records)

    def close(self) -> None:
        """Closes the journal."""
        self._journal.close()
