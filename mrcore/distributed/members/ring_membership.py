"""Decides who is in the ring of a cluster, from the table of all members. The coordinator does that, and nobody else.

Two nodes that both begin a ring would make two of them. Everything else goes on without a coordinator: members find out
who has died, and give each other what they hold. But whoever comes anew is asked in by the next coordinator.

A ring has one member of each host, because those of one host die together. With too few hosts there is none: then the
coordinator's own map has to do.
"""

from __future__ import annotations

from collections import Counter
from typing import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from mrcore.distributed.members.contact import Contact

_S = 1_000_000_000
AGAIN_NS = 3 * _S  # a worker is asked in again if it has not come
SETTLE_NS = 5 * _S
"""A ring is only made when none was seen for so long: after a restart, a coordinator does not know all at once."""
FEW_NS = 30 * _S  # with too few hosts for so long, the ring is given up
CONTACTS = 8


class Invitation(NamedTuple):
    """Asks a worker into a ring.

    Attributes:
        to: its name.
        ring: the number; 0: it shall leave.
        first: all members of a new ring; empty: it is there already.
        contacts: some who are in it.
    """

    to: str
    ring: int
    first: tuple[Contact, ...] = ()
    contacts: tuple[Contact, ...] = ()


def main_ring(workers: Iterable[Contact]) -> int:
    """Returns the ring of most workers; 0: there is none."""
    rings = Counter(one.ring for one in workers if one.ring)
    return max(rings, key=lambda ring: (rings[ring], ring), default=0)


class RingMembership:
    """Invites workers into the ring.

    Args:
        hosts_min: a ring needs so many.
        now_ns: the time of a clock that is never set.

    Attributes:
        ring: the number of the ring; 0: there is none.
        hosts: how many hosts there are that could have a member.
    """

    def __init__(self, hosts_min: int, now_ns: int) -> None:
        self._hosts_min = hosts_min
        self.ring = 0
        self.hosts = 0
        # when there was a ring last, and enough hosts
        self._seen_ns = now_ns
        self._enough_ns = now_ns
        self._asked: dict[str, int] = {}  # names, and when they were asked

    def look(self, workers: Mapping[str, Contact], now_ns: int, now_ms: int) -> list[Invitation]:
        """Returns whom to ask.

        Args:
            workers: those that are alive and can be dialled, by name.
            now_ns: the time, as for the constructor.
            now_ms: the time since 1970, which is the number of a new ring.
        """
        self._asked = {name: then for name, then in self._asked.items() if now_ns - then < AGAIN_NS}
        self.ring = main_ring(workers.values())
        first: dict[str, str] = {}  # by host, the worker that is in the ring, or will be
        for name in sorted(workers, key=lambda name: (workers[name].ring != self.ring, name)):
            first.setdefault(workers[name].host, name)
        self.hosts = len(first)
        if self.hosts >= self._hosts_min:
            self._enough_ns = now_ns
        if self.ring:
            self._seen_ns = now_ns
            if now_ns - self._enough_ns > FEW_NS:
                return self._ask([Invitation(name, 0) for name, one in workers.items() if one.ring], now_ns)
            surplus = [name for name, one in workers.items() if one.ring and name != first[one.host]]
            inside = [one for one in workers.values() if one.ring == self.ring][:CONTACTS]
            outside = [name for name in first.values() if workers[name].ring != self.ring]
            invitations = [Invitation(name, self.ring, contacts=tuple(inside)) for name in outside]
            return self._ask([*invitations, *(Invitation(name, 0) for name in surplus)], now_ns)
        if self.hosts < self._hosts_min or now_ns - self._seen_ns < SETTLE_NS:
            return []
        self._seen_ns = now_ns
        ring = tuple([workers[name] for name in sorted(first.values())])
        return self._ask([Invitation(name, now_ms, first=ring) for name in first.values()], now_ns)

    def _ask(self, invitations: list[Invitation], now_ns: int) -> list[Invitation]:
        """Returns those invitations that were not sent just now."""
        new = [one for one in invitations if one.to not in self._asked]
        self._asked.update((one.to, now_ns) for one in new)
        return new
