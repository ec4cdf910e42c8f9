"""A coordinator takes no state directory that is not its own, or that has lost its log."""

import os
import shutil

import pytest

from mrcore.distributed.coordinator.server import ClusterServer, ServerOptions
from mrcore.distributed.pbft.key_files import coordinator_file, make_keys
from mrcore.distributed.pbft.pbft_coordinator import start_coordinator
from mrcore.distributed.raft.peer_links import Group
from mrcore.distributed.raft.raft_coordinator import RaftCoordinator
from mrcore.errors import CorruptionError, UsageError
from mrcore.net.addresses import Address
from mrcore.net.tokens import TokenSource
from tests.distributed.raft.small_group import free_addresses


@pytest.fixture
def run(tmp_path):
    """Starts a coordinator with the directory ``state``, and stops it."""
    addresses = free_addresses(4)
    for name in ("keys", "others"):
        make_keys(os.fsencode(tmp_path / name), addresses)

    def run(log, keys="keys", number=1):
        tokens = TokenSource(os.fsencode(tmp_path / keys / coordinator_file(number)))
        options = ServerOptions(os.fsencode(tmp_path / "state"), (Address("127.0.0.1", 0),), tokens, print)
        if log == "raft":
            RaftCoordinator(options, Group(addresses, number)).close()
        else:
            (ClusterServer if log == "file" else start_coordinator)(options).close()

    return run


@pytest.mark.parametrize(
    ("own", "other"), [("file", "pbft"), ("raft", "pbft"), ("pbft", "raft"), ("pbft", "file"), ("raft", "file")]
)
def test_the_directory_of_another_log_is_refused(run, own, other):
    run(own)
    with pytest.raises(UsageError, match=f"has another kind of log: .*: start it with --log {own}"):
        run(other)
    run(own)


def test_a_coordinator_that_may_not_found_a_group_continues_alone(run):
    run("file")
    with pytest.raises(UsageError, match="only its own address"):
        run("raft")
    run("file")


@pytest.mark.parametrize(("keys", "number"), [("others", 1), ("keys", 2)])
def test_the_directory_of_another_coordinator_is_refused(run, keys, number):
    run("pbft")
    with pytest.raises(UsageError, match="belongs to coordinator 1 of the cluster"):
        run("pbft", keys, number)
    run("pbft")


def test_a_coordinator_does_not_forget_its_votes_unnoticed(run, tmp_path):
    run("pbft")
    (tmp_path / "state" / "pbft" / "journal").write_bytes(bytes(200))
    with pytest.raises(CorruptionError, match=r"corrupt journal: .*: start it with an empty --state"):
        run("pbft")
    shutil.rmtree(tmp_path / "state" / "pbft")
    with pytest.raises(UsageError, match=r"the log is missing: .*: start it with an empty --state"):
        run("pbft")
    shutil.rmtree(tmp_path / "state")
    run("pbft")
