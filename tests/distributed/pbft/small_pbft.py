"""A cluster in this process whose coordinators check each other."""

import os

from mrcore.cluster.pbft.config import PbftConfig
from mrcore.distributed.coordinator.server import ServerOptions
from mrcore.distributed.driver.driver_job import Cluster
from mrcore.distributed.driver.executor import ClusterExecutor
from mrcore.distributed.pbft import driver_link, worker_link
from mrcore.distributed.pbft.key_files import DRIVER, WORKER, coordinator_file, make_keys
from mrcore.distributed.pbft.pbft_coordinator import start_coordinator
from mrcore.executors.local.executor import JobFiles
from mrcore.net.port_tls import dialler_context
from mrcore.net.tokens import TokenSource
from mrcore.plan.options import RetryPolicy
from tests.distributed.raft.small_group import free_addresses
from tests.distributed.small_cluster import SmallCluster


class SmallPbft(SmallCluster):
    """See the module.

    Attributes:
        seats: the coordinators by their numbers; None: it was stopped.
    """

    def __init__(self, folder, workers=1, size=4, *, interval=128):
        self.addresses = free_addresses(size)
        self.seats = dict.fromkeys(range(1, size + 1))
        self.config = PbftConfig(size=size, interval=interval)
        make_keys(os.path.join(os.fsencode(folder), b"keys"), self.addresses)
        super().__init__(folder, workers)

    def tokens_of(self, name):
        return TokenSource(os.path.join(self._in(b"keys"), name.encode()))

    def start_server(self, addresses=()):
        for number in self.seats:
            self.start_seat(number)

    def start_seat(self, number):
        """Starts a coordinator, with what it has written before."""

        def note(text):
            self.notes.append(f"{number}: {text}")

        tokens = self.tokens_of(coordinator_file(number))
        options = ServerOptions(self._in(b"state-%d" % number), (), tokens, note)
        self.seats[number] = start_coordinator(options, self.config)
        return self.seats[number]

    def stop_seat(self, number):
        """Stops a coordinator."""
        seat = self.seats[number]
        self.seats[number] = None
        seat.close()

    def make_link(self):
        return worker_link.link_to_group(self.addresses, self.tokens_of(WORKER), self.notes.append)

    def cluster(self, verify_tasks=0):
        """Returns the cluster as a driver has it."""
        link = driver_link.link_to_group(self.addresses, self.tokens_of(DRIVER))
        return Cluster(link, dialler_context(), verify_tasks=verify_tasks)

    def executor(self, folder, *, verify_tasks=0, **how):
        place = JobFiles(os.fsencode(folder), os.path.dirname(os.fsencode(folder)), durable=False)
        return ClusterExecutor(self.cluster(verify_tasks), place, RetryPolicy(), **how)

    def close(self):
        """Stops all."""
        self.close_workers()
        for number, seat in self.seats.items():
            if seat is not None:
                self.stop_seat(number)
