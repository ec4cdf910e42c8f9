"""A connection that is never waited for: what cannot be sent now is sent later, in its order."""

import select
import socket
import sys

import pytest

from mrcore.net.tcp import TcpConnection, set_options
from mrcore.net.unix import LocalConnection


def tcp_pair():
    with socket.create_server(("127.0.0.1", 0)) as listening:
        far = socket.create_connection(listening.getsockname())
        near, _ = listening.accept()
    set_options(near, 10)
    return near, far


class Ends:
    """Both ends, and what the near one waits for."""

    def __init__(self, kind):
        near, self.far = socket.socketpair() if kind is LocalConnection else tcp_pair()
        near.setblocking(False)
        self.far.settimeout(5)
        self.waited = []
        self.connection = kind(near, lambda fd, mask: self.waited.append((fd, mask)))
        self.fd = near.fileno()

    def hear(self):
        """What the connection receives next."""
        assert select.select([self.fd], [], [], 5)[0]
        return self.connection.receive()

    def read(self, size):
        data = bytearray()
        while len(data) < size and (piece := self.far.recv(1 << 16)):
            data += piece
            self.connection.on_writable()
        return bytes(data)


@pytest.fixture(params=[LocalConnection, TcpConnection])
def ends(request):
    made = Ends(request.param)
    yield made
    made.connection.abort()
    made.far.close()


LARGE = bytes(range(256)) * 20_000


def test_a_new_connection_polls_for_input(ends):
    assert ends.waited == [(ends.fd, select.POLLIN)]
    assert ends.connection.receive() is None
    ends.far.sendall(b"hello")
    assert ends.hear() == b"hello"
    ends.far.close()
    assert ends.hear() == b""


def test_buffered_bytes_are_sent_in_order_when_the_socket_has_room(ends):
    for piece in (LARGE, b"then this", LARGE):
        ends.connection.send(piece)
    assert ends.waited[-1] == (ends.fd, select.POLLIN | select.POLLOUT)
    assert ends.read(2 * len(LARGE) + 9) == LARGE + b"then this" + LARGE
    assert ends.waited[-1] == (ends.fd, select.POLLIN)


def test_close_releases_the_socket_after_all_bytes_are_sent(ends):
    ends.connection.send(LARGE)
    ends.connection.close()
    with pytest.raises(BrokenPipeError):
        ends.connection.send(b"more")
    assert (ends.fd, 0) not in ends.waited
    assert ends.read(len(LARGE) + 1) == LARGE
    assert ends.waited[-1] == (ends.fd, 0)
    assert ends.connection.receive() == b""


def test_a_connection_with_nothing_to_send_closes_at_once(ends):
    ends.connection.close()
    assert ends.waited[-1] == (ends.fd, 0)
    assert ends.far.recv(1) == b""


def test_aborting_does_not_wait(ends):
    ends.connection.send(LARGE)
    ends.connection.abort()
    ends.connection.abort()
    assert ends.waited.count((ends.fd, 0)) == 1
    with pytest.raises(BrokenPipeError):
        ends.connection.send(b"more")


def test_a_peer_that_reads_nothing_is_dropped(ends, monkeypatch):
    monkeypatch.setattr(sys.modules[type(ends.connection).__module__], "QUEUE_BYTES_MAX", 2 * len(LARGE))
    ends.connection.send(LARGE)
    ends.connection.send(LARGE)
    with pytest.raises(OSError, match="a worker does not read"):
        ends.connection.send(LARGE)


def test_the_death_of_the_peer_ends_the_stream(ends):
    ends.connection.send(LARGE)
    ends.far.close()
    ends.connection.on_writable()
    assert ends.hear() == b""
