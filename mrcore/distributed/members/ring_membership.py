"""Decides from the gossip member table which workers are in the ring. Only the coordinator does this.

If two nodes could each create a ring, there would be two rings. Everything else works without a coordinator: members
detect failures and hand values over. A new worker, however, has to wait for the next coordinator to invite it.

The ring has one member per host, because the workers of a host fail together. With too few hosts there is no ring, and
only the coordinator knows where outputs are.
"""

from __future__ import annotations

from collections import Counter
from typing import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from mrcore.distributed.members.contact import Contact

_S = 1_000_000_000
REINVITE_NS = 3 * _S  # the delay before an invitation is repeated
SETTLE_NS = 5 * _S
"""A ring is created only after none was seen for this long, because a restarted coordinator learns gradually."""
DISSOLVE_NS = 30 * _S  # the ring is dissolved after this long with too few hosts
CONTACTS = 8


class Invitation(NamedTuple):
    """A request for a worker to create, join or leave a ring.

    Attributes:
        to: the worker's name.
        ring: the ring's id, or 0 to leave.
        first: all founding members of a new ring, or empty if the ring exists.
        contacts: some current members, through which the worker joins.
    """

    to: str
    ring: int
    first: tuple[Contact, ...] = ()
    contacts: tuple[Contact, ...] = ()


def main_ring(workers: Iterable[Contact]) -> int:
    """Returns the id of the ring with the most workers, or 0 if there is none."""
    rings = Counter(worker.ring for worker in workers if worker.ring)
    return max(rings, key=lambda ring: (rings[ring], ring), default=0)


class RingMembership:
    """Invites workers into the ring.

    Args:
        hosts_min: the minimum number of hosts for a ring.
        now_ns: the monotonic time.

    Attributes:
        ring: the ring's id, or 0 if there is none.
        hosts: the number of hosts that could have a member.
    """

    def __init__(self, hosts_min: int, now_ns: int) -> None:
        self._hosts_min = hosts_min
        self.ring = 0
        self.hosts = 0
        # When a ring was last seen, and when there were last enough hosts.
        self._seen_ns = now_ns
        self._enough_ns = now_ns
        self._invited_at: dict[str, int] = {}  # when each worker was last invited

    def plan_invitations(self, workers: Mapping[str, Contact], now_ns: int, now_ms: int) -> list[Invitation]:
        """Returns requests for workers to create, join or leave the hash ring, so that it has one member per host.

        The ring is a distributed hash table that records where outputs are stored. Each request is an ``Invitation``
        with a worker's name and a ring id; the id 0 asks the worker to leave.

        Args:
            workers: the live workers that can be dialled, by name.
            now_ns: the monotonic time.
            now_ms: the Unix time, which becomes the id of a new ring.
        """
        self._invited_at = {
            name: invited_ns for name, invited_ns in self._invited_at.items() if now_ns - invited_ns < REINVITE_NS
        }
        self.ring = main_ring(workers.values())
        worker_by_host: dict[str, str] = {}  # the worker that is or will be each host's ring member
        for name in sorted(workers, key=lambda name: (workers[name].ring != self.ring, name)):
            worker_by_host.setdefault(workers[name].host, name)
        self.hosts = len(worker_by_host)
        if self.hosts >= self._hosts_min:
            self._enough_ns = now_ns
        if self.ring:
            self._seen_ns = now_ns
            if now_ns - self._enough_ns > DISSOLVE_NS:
                return self._skip_recently_invited(
                    [Invitation(name, 0) for name, worker in workers.items() if worker.ring], now_ns
                )
            surplus = [name for name, worker in workers.items() if worker.ring and name != worker_by_host[worker.host]]
            contacts = [worker for worker in workers.values() if worker.ring == self.ring][:CONTACTS]
            joiners = [name for name in worker_by_host.values() if workers[name].ring != self.ring]
            invitations = [Invitation(name, self.ring, contacts=tuple(contacts)) for name in joiners]
            return self._skip_recently_invited([*invitations, *(Invitation(name, 0) for name in surplus)], now_ns)
        if self.hosts < self._hosts_min or now_ns - self._seen_ns < SETTLE_NS:
            return []
        self._seen_ns = now_ns
        founders = tuple([workers[name] for name in sorted(worker_by_host.values())])
        return self._skip_recently_invited(
            [Invitation(name, now_ms, first=founders) for name in worker_by_host.values()], now_ns
        )

    def _skip_recently_invited(self, invitations: list[Invitation], now_ns: int) -> list[Invitation]:
        """Returns the invitations to workers that were not invited recently, and records them as sent."""
        due = [invitation for invitation in invitations if invitation.to not in self._invited_at]
        self._invited_at.update((invitation.to, now_ns) for invitation in due)
        return due
