"""The member table, with indexes of the members that can be pinged, are suspect, or are dead."""

from __future__ import annotations

import zlib
from bisect import bisect_right, insort

from mrcore.cluster.membership.member import Member, MemberStatus

TYPE_CHECKING = False
if TYPE_CHECKING:
    import random

    from mrcore.cluster.membership.config import MembershipConfig


class Table:
    """One member's records of all members.

    Attributes:
        members: the records, by name.
        suspects: the time at which each suspicion expires, by name.
        asked: the suspects that were given a last chance to refute.
        dead: the time at which each dead member is removed, by name, earliest first.
    """

    __slots__ = ("_config", "_me", "_names", "_ring", "asked", "dead", "members", "suspects")

    def __init__(self, me: str, config: MembershipConfig) -> None:
        self._me = me
        self._config = config
        self.members: dict[str, Member] = {}
        self.suspects: dict[str, int] = {}
        self.asked: set[str] = set()
        self.dead: dict[str, int] = {}
        self._names: list[str] = []  # sorted
        self._ring: list[tuple[int, str]] = []  # the other members that can be pinged, sorted

    def put(self, record: Member, now_ns: int) -> None:
        """Replaces the record of a member."""
        name = record.name
        status = record.status
        if name not in self.members:
            insort(self._names, name)
        self.members[name] = record
        self.suspects.pop(name, None)
        self.asked.discard(name)
        self.dead.pop(name, None)
        if status is MemberStatus.SUSPECT:
            self.suspects[name] = now_ns + self._config.hearsay_ns
        elif status is MemberStatus.DEAD:
            self.dead[name] = now_ns + self._config.forget_ns
        if name != self._me:
            self._update_ring(name, is_there=status is not MemberStatus.DEAD and record.address != "")

    def forget(self, now_ns: int) -> list[str]:
        """Removes long-dead members, which bounds the table's size, and returns their names."""
        names = [name for name, due_ns in self.dead.items() if now_ns >= due_ns]
        for name in names:
            del self.dead[name], self.members[name], self._names[bisect_right(self._names, name) - 1]
        return names

    def page(self, after: str, room_bytes: int) -> tuple[tuple[Member, ...], str]:
        """Returns the records after a name that fit in ``room_bytes``, and the next cursor (empty at the end)."""
        page = []
        start = bisect_right(self._names, after)
        for name in self._names[start : start + room_bytes // 16]:
            room_bytes -= self.members[name].size_max
            if room_bytes < 0:
                break
            page.append(self.members[name])
        is_last = start + len(page) == len(self._names)
        return tuple(page), "" if is_last else page[-1].name

    def neighbour(self) -> Member | None:
        """Returns the member that this member monitors: the next live one in an order shared by all members.

        The order is by checksum rather than by name, because machines in a rack often have similar names and fail
        together.
        """
        ring = self._ring
        return self.members[ring[bisect_right(ring, _position(self._me)) % len(ring)][1]] if ring else None

    def any(self, rng: random.Random, count: int = 1, but: str = "") -> list[Member]:
        """Returns up to ``count`` distinct random members that can be pinged, excluding this one and ``but``."""
        sample = rng.sample(self._ring, min(count + 1, len(self._ring))) if count else []
        return [self.members[name] for _, name in sample if name != but][:count]

    def _update_ring(self, name: str, is_there: bool) -> None:
        """Adds a member to the ring of members to ping if ``is_there``, and removes it otherwise."""
        position = _position(name)
        index = bisect_right(self._ring, position)
        was_in_ring = index > 0 and self._ring[index - 1] == position
        if is_there and not was_in_ring:
            self._ring.insert(index, position)
        elif was_in_ring and not is_there:
            del self._ring[index - 1]


def _position(name: str) -> tuple[int, str]:
    """Returns a member's sort key in the ping order that all members share."""
    return zlib.crc32(name.encode()), name
