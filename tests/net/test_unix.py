"""A coordinator's connection over a Unix socket, when the program forks while a job runs."""

import os
import socket

import pytest

from mrcore.net.unix import LocalConnection


@pytest.fixture
def pair():
    here, there = socket.socketpair()
    with here, there, here.dup():  # the copy that a child of the program inherits
        there.setblocking(False)
        yield LocalConnection(here, lambda fd, events: None), there


def test_the_worker_sees_the_end_although_a_child_holds_the_socket(pair):
    connection, there = pair
    connection.send(b"last")
    connection.close()
    assert (there.recv(9), there.recv(9)) == (b"last", b"")


def test_a_child_that_closes_its_copy_leaves_the_connection_open(pair, monkeypatch):
    connection, there = pair
    monkeypatch.setattr(os, "getpid", lambda: -1)
    connection.abort()
    with pytest.raises(BlockingIOError):
        there.recv(9)
