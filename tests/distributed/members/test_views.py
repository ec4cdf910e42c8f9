"""What a driver sees of a cluster's members: who is there, whether the ring is in order, and who has what."""

import time

import pytest

from mrcore.cli.main import main
from mrcore.distributed.members import ring_membership
from tests.distributed.small_cluster import SmallCluster, wait_for


@pytest.fixture(params=[4, 2])
def cluster(tmp_path, monkeypatch, request):
    monkeypatch.setattr(ring_membership, "SETTLE_NS", 0)
    cluster = SmallCluster(tmp_path / "cluster", request.param, has_hosts=True)
    nodes = [worker._members.node for worker in cluster.workers]
    wait_for(lambda: all(len(node.workers) == request.param for node in nodes))
    seen = cluster.server.members.node
    wait_for(lambda: request.param == 2 or [one.ring > 0 for one in seen.workers.values()] == [True] * request.param)
    monkeypatch.setenv("MRCORE_COORDINATOR", cluster.server.addresses[0])
    monkeypatch.setenv("MRCORE_TOKEN_FILE", str(tmp_path / "cluster" / "token"))
    yield cluster
    cluster.close()


@pytest.mark.slow
def test_an_invalid_member_address_crashes_no_peer(cluster):
    """Neither a record whose address leads nowhere, nor a worker with an address that nobody can name."""
    first, *others = [worker._members.node for worker in cluster.workers]
    seen = cluster.server.members
    first._loop.soon(lambda: first._execute_actions(first._gossip.move("nonsense", time.monotonic_ns())))
    heard = [node._gossip.members for node in [*others, seen.node]]
    name = first._gossip.name
    wait_for(lambda: [members[name].address for members in heard] == ["nonsense"] * len(heard))
    seen._server.loop.soon(lambda: seen._welcome(seen.node, "long", ("a" * 200 + ":1",)))
    first._loop.soon(lambda: first._announce(first.ring.me))
    wait_for(lambda: all(len(node.workers) == len(cluster.workers) for node in [*others, seen.node]))
    assert cluster.server.is_alive


@pytest.mark.sampled(2)
def test_cluster_commands_show_members_the_ring_and_holders(cluster, tmp_path, capfd):
    def run(*words):
        assert main(["cluster", *words]) == 0
        return capfd.readouterr().out

    count = len(cluster.workers)
    rows = run("members").splitlines()[1:]
    assert [row.split()[2] for row in rows] == ["alive"] * (count + 1)
    assert sum(" yes " in row for row in rows) == (count if count > 2 else 0)
    ring = run("ring")
    assert ("is consistent" if count > 2 else "on 2 hosts, and a ring needs 4") in ring
    (tmp_path / "part").write_text("text")
    run("put", "logs", str(tmp_path / "part"))
    holder = run("lookup", "cluster:logs")
    assert "part" in holder and any(worker.name in holder for worker in cluster.workers)
    assert "not found on any worker" in run("lookup", "p0.0.0")
    assert '"holders": {"part"' in run("lookup", "cluster:logs", "--json")
