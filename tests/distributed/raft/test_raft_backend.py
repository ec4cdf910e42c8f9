"""What a coordinator has that leads a group."""

import socket
import time
from types import SimpleNamespace

import msgspec
import pytest

from mrcore.cluster.clocks.interval import IntervalClock
from mrcore.distributed.raft.raft_backend import RaftBackend, RaftLog
from mrcore.distributed.raft.replica import Decided, Replica
from mrcore.net.event_loop import EventLoop
from mrcore.net.greeting import AuthenticatedConnection
from mrcore.net.tcp import TcpConnection
from tests.distributed.raft.small_group import free_addresses
from tests.distributed.small_cluster import wait_for


def test_a_worker_that_connects_during_coordinator_shutdown_is_notified(monkeypatch):
    """Otherwise it would wait for an answer."""
    monkeypatch.setattr(RaftBackend, "count_voters", lambda backend: None)
    leader = SimpleNamespace(blobs=None, addresses=())
    backend = RaftBackend(leader, None, b"")
    loop = EventLoop()
    backend.listen(loop, lambda known: None)
    loop.close()
    ours, theirs = socket.socketpair()
    with theirs:
        backend.pass_on(AuthenticatedConnection(TcpConnection(ours, lambda fd, mask: None), None, b""))
        backend.leave()
        assert theirs.recv(1) == b""


@pytest.mark.slow
def test_only_voters_make_a_job_safe(group):
    wait_for(lambda: all(seat.runner.has_begun for seat in group.seats.values()))
    for number in group.seats:
        group.stop_seat(number)
    group.addresses = (*group.addresses, *free_addresses(2))
    group.start_server()
    assert "at most 1 of 3" in group.server.backend.durability
    for number in (4, 5):
        group.start_seat(number, joins=True)
    wait_for(lambda: any(server and "at most 2 of 5" in server.backend.durability for server in servers(group)))


def servers(group):
    return [seat.server for seat in group.seats.values()]


def test_a_step_waits_until_the_group_says_that_a_quorum_has_its_files(monkeypatch):
    monkeypatch.setattr(RaftBackend, "count_voters", lambda backend: None)
    asked = []
    told = []
    leader = SimpleNamespace(blobs=None, addresses=())
    leader.replicate_blobs = lambda step, blobs, then: asked.append(then)
    backend = RaftBackend(leader, None, b"")
    backend.listen(SimpleNamespace(soon=lambda call: call()), print)
    backend.replicate_blobs("j-p0", [], lambda: told.append(True))
    assert not told
    asked.pop()()
    assert told


def test_the_stamp_of_an_entry_is_the_latest_time_that_it_may_be():
    entries = []
    before_ns = time.time_ns()
    wrong_ns = 3600 * 10**9
    leader = SimpleNamespace(loop=SimpleNamespace(soon=lambda call: call()))
    leader.propose = lambda term, data, told: (entries.extend(data), told(1))
    RaftLog(leader, 1, Replica(), b"", IntervalClock(wrong_ns)).append([b"record"])
    assert msgspec.msgpack.decode(entries[0], type=Decided).time_ns >= before_ns + wrong_ns
