"""A Raft node's in-memory log: a snapshot of older committed entries, and the entries after it."""

from __future__ import annotations

import msgspec

from mrcore.cluster.raft.entries import Entry, Group, Kind, Number, decode_group

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


class Snapshot(msgspec.Struct, frozen=True, array_like=True):
    """The state after applying all entries up to ``index``."""

    index: Number  # the last included entry; 0 if there is none
    term: Number  # the term of that entry
    group: Group  # the members as of that entry
    data: bytes  # opaque


class RaftLog:
    """A snapshot and the entries after it, addressed by log index.

    Args:
        snapshot: the state before the first entry.
        entries: the entries after the snapshot.

    Attributes:
        snapshot: the latest snapshot.
        last: the index of the last entry.
    """

    __slots__ = ("_entries", "_groups", "last", "snapshot")

    def __init__(self, snapshot: Snapshot, entries: Sequence[Entry] = ()) -> None:
        self.snapshot = snapshot
        self._entries = list(entries)
        self.last = snapshot.index + len(entries)
        self._groups = _groups_in(entries, snapshot.index + 1)

    @property
    def last_term(self) -> int:
        """The term of the last entry."""
        return self._entries[-1].term if self._entries else self.snapshot.term

    @property
    def group(self) -> Group:
        """The latest membership, which applies as soon as it is appended, committed or not (section 4.1)."""
        return self._groups[-1][1] if self._groups else self.snapshot.group

    @property
    def group_index(self) -> int:
        """The index of the latest membership entry, or 0 if the membership comes from the snapshot."""
        return self._groups[-1][0] if self._groups else 0

    def group_at(self, index: int) -> Group:
        """Returns the membership that was in effect at a log index."""
        return next(
            (group for group_index, group in reversed(self._groups) if group_index <= index), self.snapshot.group
        )

    def term_at(self, index: int) -> int | None:
        """Returns the term of the entry at ``index``, or None if it is past the end or was compacted."""
        if index == self.snapshot.index:
            return self.snapshot.term
        offset = index - self.snapshot.index - 1
        return self._entries[offset].term if 0 <= offset < len(self._entries) else None

    def first_of_term(self, index: int) -> int:
        """Returns the first index after the snapshot that has the same term as the entry at ``index``."""
        term = self.term_at(index)
        while index - 1 > self.snapshot.index and self.term_at(index - 1) == term:
            index -= 1
        return index

    def entries(self, start: int, stop: int) -> list[Entry]:
        """Returns the entries from ``start`` up to, but excluding, ``stop``."""
        first = self.snapshot.index + 1
        assert first <= start <= stop <= self.last + 1, (start, stop)
        return self._entries[start - first : stop - first]

    def batch(self, start: int, size_max: int) -> list[Entry]:
        """Returns up to ``size_max`` bytes of entries from ``start`` on, but at least one entry if any exists."""
        size = 0
        offset = start - self.snapshot.index - 1
        stop = offset
        while stop < len(self._entries) and (size := size + len(self._entries[stop].data)) <= size_max:
            stop += 1
        return self._entries[offset : max(stop, offset + 1)]

    def put(self, start: int, entries: Sequence[Entry]) -> None:
        """Replaces all entries from index ``start`` on with these entries."""
        del self._entries[start - self.snapshot.index - 1 :]
        while self._groups and self._groups[-1][0] >= start:
            self._groups.pop()
        self._entries += entries
        self.last = start + len(entries) - 1
        self._groups += _groups_in(entries, start)

    def compact(self, snapshot: Snapshot) -> None:
        """Replaces the entries that a snapshot covers. Later entries are kept only if the log matches it."""
        matches = self.term_at(snapshot.index) == snapshot.term
        self._entries = self._entries[snapshot.index - self.snapshot.index :] if matches else []
        self._groups = [change for change in self._groups if change[0] > snapshot.index] if matches else []
        self.snapshot = snapshot
        self.last = snapshot.index + len(self._entries)


def _groups_in(entries: Sequence[Entry], start: int) -> list[tuple[int, Group]]:
    """Returns (index, group) for each membership entry, given that the first entry has index ``start``."""
    return [
        (start + offset, decode_group(entry.data)) for offset, entry in enumerate(entries) if entry.kind is Kind.GROUP
    ]
