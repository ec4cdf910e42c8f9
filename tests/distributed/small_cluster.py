"""A coordinator and workers in this process, which share no folder. Attempts run in processes of their own."""

import os
import queue
import socket
import time

from mrcore.distributed.coordinator.server import ClusterServer, ServerOptions
from mrcore.distributed.driver.driver_job import Cluster
from mrcore.distributed.driver.driver_link import link_to_leader
from mrcore.distributed.driver.executor import ClusterExecutor
from mrcore.distributed.worker.claim import claim
from mrcore.distributed.worker.coordinator_link import link_to
from mrcore.distributed.worker.worker import Worker, WorkerOptions
from mrcore.executors.local.executor import JobFiles
from mrcore.executors.local.pool import worker_pool
from mrcore.net.addresses import Address, parse_addresses
from mrcore.net.certificates import own_certificate
from mrcore.net.port_tls import dialler_context
from mrcore.net.tokens import TokenSource, make_file
from mrcore.plan.options import RetryPolicy
from mrcore.transfer.segment_server import SegmentServer
from mrcore.wire.cluster_fields import PLAIN


def wait_for(is_done):
    """Waits until something is true; the test's time limit ends that."""
    while not is_done():
        time.sleep(0.01)


class SmallCluster:
    """A cluster in this process, but for the processes that run attempts.

    With ``has_hosts``, each worker is on a host of its own, and they know of each other. ``kinds`` are the classes of
    the first workers.
    """

    def __init__(self, folder, workers=2, *, has_hosts=False, kinds=()):
        self.kinds = dict(enumerate(kinds))
        self.folder = os.fsencode(folder)
        self.notes = []
        self.has_hosts = has_hosts
        self.peers = []  # connections that a test has made, which end with the cluster
        make_file(self._in(b"token"), replace=False)
        self.tokens = TokenSource(self._in(b"token"))
        self.start_server((Address("127.0.0.1", 0),))
        self.workers = [self.start_worker(number) for number in range(workers)]

    def start_server(self, addresses=()):
        """Starts the coordinator; after a stop, where it was before."""
        how = ServerOptions(
            self._in(b"state"), addresses or self.addresses, self.tokens, self.notes.append, has_members=self.has_hosts
        )
        self.server = ClusterServer(how)
        self.addresses = parse_addresses(self.server.addresses[0], 0)

    def _in(self, name):
        return os.path.join(self.folder, name)

    def start_worker(self, number, address=None, *, is_plain=False):
        folder = self._in(b"machine-%d" % number)
        os.makedirs(folder, exist_ok=True)
        certificate = own_certificate(folder)
        listener = socket.create_server(("127.0.0.1", 0))
        server = (
            SegmentServer(listener) if is_plain else SegmentServer(listener, certificate.context, certificate.binding)
        )
        address = address or f"{PLAIN if is_plain else ''}127.0.0.1:{listener.getsockname()[1]}"
        options = WorkerOptions(folder, 1, 256 << 20, None, (address,), self.notes.append)
        if self.has_hosts:
            options = options._replace(host=f"host-{number}", has_members=True)
        kind = self.kinds.get(number, Worker)
        return kind(options, claim(folder, self.notes.append), server, dialler_context(), self.make_link())

    def make_link(self):
        """Returns what connects a worker."""
        return link_to(self.addresses, self.tokens, note=self.notes.append)

    def executor(self, folder, *, durable=False, replicas=1, verify_tasks=0, **how):
        cluster = Cluster(
            link_to_leader(self.addresses, self.tokens), dialler_context(), replicas=replicas, verify_tasks=verify_tasks
        )
        place = JobFiles(os.fsencode(folder), os.path.dirname(os.fsencode(folder)), durable=durable)
        return ClusterExecutor(cluster, place, RetryPolicy(), **how)

    def close_workers(self):
        done = queue.SimpleQueue()
        for worker in self.workers:
            worker_pool().loop.soon(lambda worker=worker: done.put(worker.close()))
            done.get(timeout=20)

    def close(self):
        self.close_workers()
        self.server.close()
        for peer in self.peers:
            peer.close()
