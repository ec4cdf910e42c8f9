"""A small cluster, and what a user types there."""

import contextlib
import os
import queue
import random
import socket
from pathlib import Path

import pytest

from mrcore.distributed.coordinator.server import ClusterServer, ServerOptions
from mrcore.distributed.datasets import part_upkeep
from mrcore.distributed.driver.input_finder import use_default_cluster_inputs
from mrcore.executors.local.pool import worker_pool
from mrcore.net.addresses import parse_addresses
from mrcore.storage.inputs import remote_files
from tests.distributed.small_cluster import SmallCluster, wait_for

DATA = random.Random(1).randbytes(1_500_000)


class DatasetCluster(SmallCluster):
    """A cluster whose workers seem to run on hosts of their own."""

    def start_worker(self, number, address=None, *, is_plain=False):
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(socket, "gethostname", lambda: f"host{number}")
            return super().start_worker(number, address, is_plain=is_plain)

    def stop_worker(self, number):
        """Ends a worker as a user does; its folder stays."""
        done = queue.SimpleQueue()
        worker_pool().loop.soon(lambda: done.put(self.workers[number].close()))
        done.get(timeout=20)

    def restart_server(self):
        """Starts another coordinator with the state directory, at the same place."""
        address = parse_addresses(self.server.addresses[0], 0)
        self.server.close()
        self.server = ClusterServer(ServerOptions(self._in(b"state"), address, self.tokens, self.notes.append))

    def await_workers(self, count=None):
        """Waits until all workers, or so many, have registered."""
        scheduler = self.server.coordinator.scheduler
        wait_for(lambda: len(scheduler.hosts()) >= (len(self.workers) if count is None else count))

    def stored(self, number, ending=b""):
        """Returns the files of parts on the disk of a worker."""
        found = []
        for folder, _, names in os.walk(self._in(b"machine-%d" % number) + b"/datasets"):
            found += [os.path.join(folder, name) for name in names if name.endswith(ending)]
        return sorted(path for path in found if os.path.basename(path).isdigit() or ending)


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    cluster = DatasetCluster(tmp_path, 3)
    monkeypatch.setenv("MRCORE_COORDINATOR", cluster.server.addresses[0])
    monkeypatch.setenv("MRCORE_TOKEN_FILE", str(tmp_path / "token"))
    cluster.await_workers()
    monkeypatch.setattr(remote_files, "_finders", [])
    use_default_cluster_inputs()
    yield cluster
    cluster.close()


@pytest.fixture
def say(capfd):
    """Runs ``mrcore cluster ...`` in this process; returns its status and what it printed."""
    from mrcore.cli.main import main

    def run(*words):
        capfd.readouterr()
        status = 0
        with contextlib.suppress(SystemExit):
            status = main(["cluster", *map(str, words)])
        out = capfd.readouterr()
        return status, out.out, out.err

    return run


@pytest.fixture
def put(cluster, tmp_path, say, monkeypatch):
    """Writes a dataset with so many copies; returns the paths of its part on the disks of workers."""
    monkeypatch.setattr(part_upkeep, "AWAY_S", 0.5)  # after a start, nothing is copied for so long

    def run(replicas):
        (tmp_path / "a").write_bytes(DATA)
        assert say("put", "logs", tmp_path / "a", "--replicas", replicas)[0] == 0
        return [Path(os.fsdecode(path)) for number in range(3) for path in cluster.stored(number)]

    return run


def flip(path, place):
    with open(path, "r+b") as file:
        file.seek(place)
        byte = file.read(1)[0]
        file.seek(place)
        file.write(bytes([byte ^ 1]))
