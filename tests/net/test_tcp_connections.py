"""How a connection to another machine ends, and what the kernel is asked to do for it."""

import select
import signal
import socket
import struct
import subprocess
import sys

import pytest

from mrcore.net import tcp
from mrcore.net.tcp import End, TcpConnection, set_options

RESET = struct.pack("ii", 1, 0)  # of SO_LINGER: no time to say anything


@pytest.fixture
def listening():
    with socket.create_server(("127.0.0.1", 0)) as made:
        yield made


def accept(listening):
    link, _ = listening.accept()
    set_options(link, 10)
    return TcpConnection(link, lambda fd, mask: None)


def hear_end(connection):
    """Reads to the end, and returns how it ended."""
    while True:
        assert select.select([connection.fd], [], [], 30)[0]
        if connection.receive() == b"":
            return connection.end


def test_a_process_that_is_killed_ends_its_connection_in_order(listening):
    place = listening.getsockname()
    code = f"import socket; link = socket.create_connection({place}); link.sendall(b'x'); link.recv(1)"
    with subprocess.Popen([sys.executable, "-P", "-c", code]) as process:
        connection = accept(listening)
        assert select.select([connection.fd], [], [], 30)[0]
        assert (connection.receive(), connection.end) == (b"x", None)
        process.send_signal(signal.SIGKILL)
        assert hear_end(connection) is End.ORDERLY
    connection.abort()


def test_a_reset_is_never_taken_for_an_orderly_close(listening):
    for notices in (lambda connection: None, lambda connection: connection.on_writable()):
        far = socket.create_connection(listening.getsockname())
        connection = accept(listening)
        while not connection._wire_bytes:  # until the system takes no more
            connection.send(bytes(1 << 20))
        far.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
        far.close()
        assert select.select([connection.fd], [], [], 30)[0]
        notices(connection)
        assert hear_end(connection) is End.RESET
        with pytest.raises(BrokenPipeError):
            connection.send(b"more")
        connection.abort()
        assert connection.end is End.RESET


def test_a_sender_to_a_closed_peer_gets_its_last_bytes_and_an_orderly_close(listening):
    far = socket.create_connection(listening.getsockname())
    connection = accept(listening)
    far.sendall(b"last words")
    far.close()
    with pytest.raises(BrokenPipeError):  # the first bytes that are sent call forth a reset
        while True:
            connection.send(b"?")
    assert connection.end is End.ORDERLY
    assert connection.receive() == b"last words"
    assert hear_end(connection) is End.ORDERLY
    connection.abort()


def test_abort_resets_the_connection_and_close_ends_it_in_order(listening):
    for leave, end in ((TcpConnection.abort, End.RESET), (TcpConnection.close, End.ORDERLY)):
        link = socket.create_connection(listening.getsockname())
        near = accept(listening)
        far = TcpConnection(link, lambda fd, mask: None)
        near.send(b"last words")
        leave(near)
        assert hear_end(far) is end
        far.abort()


def test_sockets_get_nodelay_and_timeouts_that_follow_the_lease(listening):
    with socket.create_connection(listening.getsockname()) as link:
        set_options(link, 2.5)
        tcp = socket.IPPROTO_TCP
        asked = [(tcp, socket.TCP_NODELAY), (tcp, socket.TCP_KEEPIDLE), (tcp, socket.TCP_USER_TIMEOUT)]
        assert [link.getsockopt(*option) for option in asked] == [1, 3, 2500]
        assert link.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE) == 1


def test_input_on_a_closing_connection_does_not_wake_the_loop(listening):
    watched = {}
    with socket.create_connection(listening.getsockname()) as far:
        connection = accept(listening)
        connection._watch = watched.__setitem__
        while not connection._wire_bytes:
            connection.send(bytes(1 << 20))
        connection.close()
        far.sendall(b"?")
        assert watched[connection.fd] == select.POLLOUT
    connection.abort()


def test_a_peer_that_reads_too_little_is_disconnected_at_once(listening, monkeypatch):
    monkeypatch.setattr(tcp, "QUEUE_BYTES_MAX", 8 << 20)
    with socket.create_connection(listening.getsockname()):
        connection = accept(listening)
        with pytest.raises(OSError, match="does not read"):
            while True:
                connection.send(bytes(1 << 20))
        assert (connection.end, len(connection._queue), connection._link.fileno()) == (End.SILENT, 0, -1)
