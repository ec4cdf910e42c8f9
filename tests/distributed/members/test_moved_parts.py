"""A job reads parts of a dataset that are on other workers by the time its tasks begin: the ring says where."""

import contextlib

import pytest

import mrcore as mr
from mrcore.cli.main import main
from mrcore.cluster import Membership
from mrcore.distributed.driver import task_packer
from mrcore.distributed.driver.input_finder import use_default_cluster_inputs
from mrcore.distributed.members import own_entries, ring_membership
from mrcore.storage.inputs import remote_files
from tests.distributed.small_cluster import SmallCluster, wait_for

FILES = 8


@pytest.fixture
def start(tmp_path, monkeypatch):
    """Returns what starts a cluster of four hosts."""
    monkeypatch.setattr(ring_membership, "SETTLE_NS", 0)
    monkeypatch.setattr(own_entries, "WRITE_S", 0)
    monkeypatch.setattr(remote_files, "_finders", [])
    with contextlib.ExitStack() as stack:

        def start():
            cluster = stack.enter_context(contextlib.closing(SmallCluster(tmp_path / "cluster", 4, has_hosts=True)))
            monkeypatch.setenv("MRCORE_COORDINATOR", cluster.server.addresses[0])
            monkeypatch.setenv("MRCORE_TOKEN_FILE", str(tmp_path / "cluster" / "token"))
            use_default_cluster_inputs()
            return cluster

        yield start


def put_and_move(cluster, tmp_path, monkeypatch):
    """Makes a dataset, of which drivers know only a place that is no member's.

    The first worker answers there, and says that it lacks most parts. A reader would try a dead port for 30 seconds.
    """
    old = cluster.workers[0]._options.addresses[0].replace("127.0.0.1", "localhost")
    for number in range(FILES):
        (tmp_path / f"part-{number}").write_text("word\n" * 100)
    assert main(["cluster", "put", "words", *[str(tmp_path / f"part-{number}") for number in range(FILES)]]) == 0

    def find_old(path):
        """What a driver has found whose workers are all gone now."""
        file = remote_files.find_remote(path)
        return None if file is None else file._replace(addresses=(old,))

    monkeypatch.setattr(task_packer, "find_remote", find_old)
    monkeypatch.setattr(task_packer, "_hosts_of", lambda specs: ())


def count_words():
    return mr.read_text("cluster:words").words().count().collect(executor=mr.Cluster())


@pytest.mark.slow
def test_tasks_find_where_parts_are_now(start, tmp_path, monkeypatch):
    cluster = start()
    nodes = [worker._members.node for worker in cluster.workers]
    wait_for(lambda: all(node.ring.is_member and len(node.workers) == 4 for node in nodes))
    put_and_move(cluster, tmp_path, monkeypatch)
    own = [worker._members.parts._own for worker in cluster.workers]
    wait_for(lambda: sum(len(one._written) for one in own) == 4 and not any(one._dirty for one in own))
    assert count_words() == [(b"word", 100 * FILES)]


@pytest.mark.slow
def test_without_membership_there_is_no_ring_and_the_same_job_fails(start, tmp_path, monkeypatch):
    unheard = []
    monkeypatch.setattr(Membership, "receive", lambda self, payload, now_ns: unheard.append(self) or [])
    cluster = start()
    nodes = [worker._members.node for worker in cluster.workers]
    wait_for(lambda: all(node._gossip in unheard for node in nodes))  # the coordinator has greeted each of them
    put_and_move(cluster, tmp_path, monkeypatch)
    with pytest.raises(mr.MrcoreError, match=r"cannot read: cluster:words/part-.: no worker serves it"):
        count_words()
    assert not any(node.ring.number for node in nodes)
