"""While there is no coordinator, attempts find in the ring what they need. Without a ring, they have to wait."""

import threading
import time

import pytest

import mrcore as mr
from mrcore.cluster import place_of
from mrcore.distributed.members import ring_membership
from tests.distributed.small_cluster import SmallCluster, wait_for

FILES = 10


def job_of(go, reduced, begun=None):
    """Counts lines. The map task that reads "slow" waits for a file, and the reduce task makes one.

    Each map task adds a byte to the file ``begun``.
    """

    class Count(mr.MapReduce):  # in a function, so that workers need not import this file
        def map(self, record, ctx):
            if begun is not None:
                with open(begun, "a") as file:
                    file.write("x")
            while "slow" in str(record) and not go.exists():
                time.sleep(0.01)
            yield "lines", 1

        def reduce(self, key, values, ctx):
            reduced.touch()
            yield key, sum(values)

    return Count


def waiting_in(cluster):
    """The attempts that wait for their inputs."""
    return [wait for worker in cluster.workers for job in [*worker._jobs.values()] for wait in [*job._waiting.values()]]


@pytest.mark.slow
@pytest.mark.parametrize("hosts", [4, 3])  # with three, there is no ring
def test_attempts_finish_fetching_without_the_coordinator(tmp_path, monkeypatch, hosts):
    """The last map task ends when the coordinator is gone, so nobody tells the reduce task where its output is."""
    monkeypatch.setattr(ring_membership, "SETTLE_NS", 0)
    go = tmp_path / "go"
    reduced = tmp_path / "reduced"
    inputs = [tmp_path / f"in-{number}" for number in range(FILES)]
    for path in inputs:
        path.write_text("slow\n" if path == inputs[-1] else "a\n")
    cluster = SmallCluster(tmp_path / "cluster", hosts, has_hosts=True)
    nodes = [worker._members.node for worker in cluster.workers]
    try:
        wait_for(lambda: all(len(node.workers) == hosts for node in nodes))
        wait_for(lambda: hosts == 3 or all(node.ring.is_member for node in nodes))
        where = mr.Cluster(cluster.server.addresses[0], token_file=str(tmp_path / "cluster" / "token"))
        job = mr.submit(job_of(go, reduced), inputs, executor=where, split="file", reducers=1)
        wait_for(lambda: any(len(one.runs) == FILES - 1 for one in waiting_in(cluster)))
        cluster.server.close()
        go.touch()
        if hosts == 4:
            wait_for(reduced.exists)
        else:
            time.sleep(2)
            assert not reduced.exists()
        cluster.start_server()
        assert list(job.wait().read()) == [("lines", FILES)]
    finally:
        cluster.close()


def owner_of(node, key):
    """Who has a key, as a node finds out."""
    ends = []
    done = threading.Event()

    def tell(end):
        ends.append(end.owner)
        done.set()

    node._loop.soon(lambda: node.ring.look_up(place_of(key), tell))
    assert done.wait(10)
    return ends[0]


@pytest.mark.soak
@pytest.mark.timeout(180)
def test_workers_outlast_a_minute_without_the_coordinator(tmp_path, monkeypatch, record_property):
    """Then the job goes on with what was done: only the task that ran has to run again."""
    monkeypatch.setattr(ring_membership, "SETTLE_NS", 0)
    go = tmp_path / "go"
    begun = tmp_path / "begun"
    lookups = 0
    inputs = [tmp_path / f"in-{number}" for number in range(FILES)]
    for path in inputs:
        path.write_text("slow\n" if path == inputs[-1] else "a\n")
    cluster = SmallCluster(tmp_path / "cluster", 4, has_hosts=True)
    nodes = [worker._members.node for worker in cluster.workers]
    try:
        wait_for(lambda: all(node.ring.is_member and len(node.workers) == 4 for node in nodes))
        token = str(tmp_path / "cluster" / "token")
        where = mr.Cluster(cluster.server.addresses[0], token_file=token, speculation="off")
        job = mr.submit(job_of(go, tmp_path / "reduced", begun), inputs, executor=where, split="file", reducers=1)
        wait_for(lambda: any(len(one.runs) == FILES - 1 for one in waiting_in(cluster)))
        cluster.server.close()
        end = time.monotonic() + 60
        while time.monotonic() < end:
            owners = {owner_of(node, b"%d" % lookups) for node in nodes}
            assert len(owners) == 1 and None not in owners
            lookups += 1
            time.sleep(0.1)
        assert all(len(node.workers) == 4 for node in nodes)
        cluster.start_server()
        go.touch()
        assert list(job.wait().read()) == [("lines", FILES)]
        assert begun.stat().st_size == FILES + 1
    finally:
        cluster.close()
    record_property("soak", f"{4 * lookups} lookups in a minute without a coordinator")
