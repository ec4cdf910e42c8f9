"""A cluster in this process with several coordinators, of which one leads."""

import contextlib
import os
import random
import time

from mrcore.distributed.coordinator.server import ServerOptions
from mrcore.distributed.raft.peer_links import Group
from mrcore.distributed.raft.raft_coordinator import RaftCoordinator
from mrcore.net.addresses import Address, listen_at, resolve
from tests.distributed.small_cluster import SmallCluster, wait_for


def free_addresses(count):
    """Returns addresses where nobody listens, and where the system begins no connection meanwhile."""
    found = []
    while len(found) < count:
        address = Address("127.0.0.1", random.SystemRandom().randrange(15_000, 32_000))
        with contextlib.suppress(OSError):
            listen_at(resolve(address)[0]).close()
            found.append(address)
    return tuple(found)


class SmallGroup(SmallCluster):
    """See the module.

    Attributes:
        seats: the coordinators by their numbers; None: it was stopped.
    """

    def __init__(self, folder, workers=1, size=3):
        self.addresses = free_addresses(size)
        self.seats = dict.fromkeys(range(1, size + 1))
        super().__init__(folder, workers)
        self._hold_first_election()

    def _hold_first_election(self):
        """Lets one election timeout of the new group expire at once, which saves each test more than a second.

        The timeout itself stays as it is: with a shorter one, a busy machine would depose leaders.
        """
        wait_for(lambda: all(seat.runner.has_begun for seat in self.seats.values()))
        seat = random.SystemRandom().choice(list(self.seats.values()))

        def expire():
            node = seat.runner.node
            if not node.term:
                node._election_ns = time.monotonic_ns()
                node.due_ns = node._election_ns

        seat.loop.soon(expire)

    def start_server(self, addresses=()):
        for number in self.seats:
            self.start_seat(number)

    def start_seat(self, number, **how):
        """Starts a coordinator, with what it has written before."""
        own = self.addresses[number - 1]
        options = ServerOptions(self._in(b"state-%d" % number), (own,), self.tokens, self.notes.append)
        group = Group(how.get("peers", self.addresses), how.get("says", number), joins=how.get("joins", False))
        self.seats[number] = RaftCoordinator(options._replace(**how.get("options", {})), group)
        return self.seats[number]

    def stop_seat(self, number):
        """Stops a coordinator."""
        seat = self.seats[number]
        self.seats[number] = None
        seat.close()

    @property
    def leader(self):
        """The number of the coordinator that runs the cluster."""
        wait_for(lambda: any(seat and seat.server for seat in self.seats.values()))
        return next(number for number, seat in self.seats.items() if seat and seat.server)

    @property
    def server(self):
        """What the leader runs."""
        return self.seats[self.leader].server

    def await_all_voting(self):
        """Waits until every running coordinator is a voter in the log of each one.

        The leader's log is not enough: while it is short, the leader promotes a new coordinator that has none of it.
        """
        runners = [seat.runner for seat in self.seats.values() if seat is not None]
        names = {runner.node.me for runner in runners}
        wait_for(lambda: all(names <= set(runner.node.log.group.voters) for runner in runners))

    def path(self, number, name):
        """Returns a path in the state directory of a coordinator."""
        return os.path.join(self._in(b"state-%d" % number), name)

    def close(self):
        """Stops all."""
        self.close_workers()
        for number, seat in self.seats.items():
            if seat is not None:
                self.stop_seat(number)
