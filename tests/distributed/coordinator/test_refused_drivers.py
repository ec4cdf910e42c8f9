"""Drivers that the coordinator does not let in."""

import os
import socket
import struct

import pytest

from mrcore.distributed.driver import opening
from mrcore.distributed.driver.driver_job import Cluster
from mrcore.distributed.driver.driver_link import link_to_leader
from mrcore.distributed.driver.executor import ClusterExecutor
from mrcore.distributed.driver.question import ask
from mrcore.errors import AuthenticationError, UsageError
from mrcore.executors.local.executor import JobFiles
from mrcore.net import dialler
from mrcore.net.addresses import Address
from mrcore.net.listener import Listener
from mrcore.net.tokens import JOIN, TokenSource, make_file
from mrcore.plan.options import RetryPolicy
from mrcore.wire.driver_messages import JobOpened
from mrcore.wire.view_messages import AskView
from tests.distributed.small_cluster import SmallCluster


def test_a_driver_whose_coordinator_has_no_address_says_so_at_once(tmp_path, monkeypatch):
    monkeypatch.setattr(opening, "CONNECT_S", 1e6)
    name = "x" * 64  # too long, which is found without asking the network
    make_file(os.fsencode(tmp_path / "token"), replace=False)
    cluster = Cluster(link_to_leader((Address(name, 1),), TokenSource(os.fsencode(tmp_path / "token"))), None)
    place = JobFiles(os.fsencode(tmp_path), os.fsencode(tmp_path))
    with pytest.raises(UsageError, match=f"no such host: {name}"), ClusterExecutor(cluster, place, RetryPolicy()):
        pass


@pytest.mark.parametrize("kind, error", [("of another cluster", AuthenticationError), (JOIN, UsageError)])
def test_a_driver_with_a_wrong_token_does_not_try_again(tmp_path, monkeypatch, kind, error):
    monkeypatch.setattr(opening, "CONNECT_S", 1e6)
    cluster = SmallCluster(tmp_path, workers=0)
    other = tmp_path / "other"
    make_file(os.fsencode(other), replace=False)
    if kind == JOIN:
        other.write_bytes(cluster.tokens.newest(JOIN))
    cluster.tokens = TokenSource(os.fsencode(other))
    (tmp_path / "job").mkdir()
    try:
        with pytest.raises(error), cluster.executor(tmp_path / "job"):
            pass
    finally:
        cluster.close()


def interrupt_next_handshake(monkeypatch, how):
    """Has the coordinator treat its next connection as a killed or suspended process does. Returns that connection."""
    links = []
    greet = Listener._greet

    def interrupt(listener, link, who):
        if links:
            monkeypatch.setattr(dialler, "TIMEOUT_NS", 10**10)
            greet(listener, link, who)
            return
        links.append(link)
        if how == "reset":
            link.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            link.close()
        elif how == "closed":
            link.shutdown(socket.SHUT_WR)

    monkeypatch.setattr(Listener, "_greet", interrupt)
    if how == "silent":
        monkeypatch.setattr(dialler, "TIMEOUT_NS", 2 * 10**8)
    return links


@pytest.mark.parametrize("how", ["reset", "closed", "silent"])
def test_an_interrupted_handshake_is_retried(tmp_path, monkeypatch, how):
    cluster = SmallCluster(tmp_path, workers=0)
    (tmp_path / "job").mkdir()
    try:
        with monkeypatch.context() as patch:
            links = interrupt_next_handshake(patch, how)
            assert ask(Cluster(link_to_leader(cluster.addresses, cluster.tokens), None), AskView(), JobOpened, 20)
            cluster.peers += links
        with monkeypatch.context() as patch:
            links = interrupt_next_handshake(patch, how)
            with cluster.executor(tmp_path / "job"):
                cluster.peers += links
        assert len(cluster.peers) == 2
    finally:
        cluster.close()
