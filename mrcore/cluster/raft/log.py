"""The log of one node, as it is in memory: a snapshot of what was committed long ago, and the entries behind it."""

from __future__ import annotations

import msgspec

from mrcore.cluster.raft.entries import Entry, Group, Kind, Number, decode_group

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


class Snapshot(msgspec.Struct, frozen=True, array_like=True):
    """What all entries up to one have come to."""

    index: Number  # of the last one; 0: there was none
    term: Number
    group: Group
    data: bytes  # opaque


class RaftLog:
    """Entries by their indices.

    Args:
        snapshot: what comes before the entries.
        entries: those behind it.

    Attributes:
        snapshot: as given, or the last one that came later.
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
        """The last group in the log. It counts from when its entry is there, committed or not (section 4.1)."""
        return self._groups[-1][1] if self._groups else self.snapshot.group

    @property
    def group_index(self) -> int:
        """The index of the entry with that group; 0: it is that of the snapshot."""
        return self._groups[-1][0] if self._groups else 0

    def group_at(self, index: int) -> Group:
        """Returns the group that counted when an entry was the last one."""
        return next((group for at, group in reversed(self._groups) if at <= index), self.snapshot.group)

    def term_at(self, index: int) -> int | None:
        """Returns the term of an entry; None: the log does not have it, or not any more."""
        if index == self.snapshot.index:
            return self.snapshot.term
        at = index - self.snapshot.index - 1
        return self._entries[at].term if 0 <= at < len(self._entries) else None

    def first_of_term(self, index: int) -> int:
        """Returns the first entry of those just before an entry, and with it, that have its term."""
        term = self.term_at(index)
        while index - 1 > self.snapshot.index and self.term_at(index - 1) == term:
            index -= 1
        return index

    def entries(self, start: int, stop: int) -> list[Entry]:
        """Returns the entries from ``start`` on, before ``stop``."""
        first = self.snapshot.index + 1
        assert first <= start <= stop <= self.last + 1, (start, stop)
        return self._entries[start - first : stop - first]

    def batch(self, start: int, size_max: int) -> list[Entry]:
        """Returns entries from ``start`` on, of so many bytes at most; at least one, if there is one."""
        size = 0
        at = start - self.snapshot.index - 1
        stop = at
        while stop < len(self._entries) and (size := size + len(self._entries[stop].data)) <= size_max:
            stop += 1
        return self._entries[at : max(stop, at + 1)]

    def put(self, start: int, entries: Sequence[Entry]) -> None:
        """Has these entries from ``start`` on, in the place of those that are there."""
        del self._entries[start - self.snapshot.index - 1 :]
        while self._groups and self._groups[-1][0] >= start:
            self._groups.pop()
        self._entries += entries
        self.last = start + len(entries) - 1
        self._groups += _groups_in(entries, start)

    def compact(self, snapshot: Snapshot) -> None:
        """Takes a snapshot in the place of the entries up to its own. Entries behind it stay if they fit to it."""
        fits = self.term_at(snapshot.index) == snapshot.term
        self._entries = self._entries[snapshot.index - self.snapshot.index :] if fits else []
        self._groups = [one for one in self._groups if one[0] > snapshot.index] if fits else []
        self.snapshot = snapshot
        self.last = snapshot.index + len(self._entries)


def _groups_in(entries: Sequence[Entry], start: int) -> list[tuple[int, Group]]:
    """Returns the groups in entries from ``start`` on, with their indices."""
    return [(start + at, decode_group(one.data)) for at, one in enumerate(entries) if one.kind is Kind.GROUP]
