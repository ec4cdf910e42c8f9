"""The data port among unauthenticated peers: what is not an output is never opened, and who gives or takes nothing is
dropped.
"""

import contextlib
import os
import socket
import threading

import msgspec
import pytest
from data_ports import JOB, KEY, DataPort
from descriptors import none_left_open
from each import each

from mrcore.transfer import segment_server
from mrcore.transfer.fetch_connection import FetchConnection
from mrcore.transfer.fetch_events import Ask, Input
from mrcore.wire.fetch_messages import GREETING_BYTES, MAGIC, REQUEST_BYTES_MAX, WHOLE, Kind, ReaderEnd


@pytest.fixture
def port(tmp_path):
    with none_left_open(), DataPort(tmp_path) as port:
        yield port


def connected(port):
    connection = FetchConnection(f"127.0.0.1:{port.port}", JOB, KEY, None)
    connection.dial()
    return connection


def ask(names, partition=WHOLE, offset=0, bytes_max=1 << 40):
    return Ask(1, tuple([Input(name, partition, ()) for name in names]), offset, bytes_max)


def answers(connection):
    """What the server says about the files that are due."""
    while connection.is_waiting:
        _, answer = connection.answer()
        connection.skip(answer.behind)
        yield answer.kind, answer.value


def test_only_outputs_are_opened(port, tmp_path):
    output = port.write_run("p0.0.0.1")
    for name in ("identity", "p0.0.0.1.part-x", "p0.0", "p0.0.0.1.merge-0", "p0.0.0.01"):
        (port.source / name).write_bytes(b"secret")
    (tmp_path / "p0.0.1.1").write_bytes(b"secret")
    (port.source / "p0.0.1.1").symlink_to(tmp_path / "p0.0.1.1")
    (port.source / "p0.0.2.1").mkdir()
    os.mkfifo(port.source / "p0.0.3.1")
    os.chmod(port.source / "p0.0.3.1", 0o600)
    names = sorted(path.name for path in port.source.iterdir() if path != output)
    with connected(port) as connection:
        for partition in (WHOLE, 1):
            connection.ask(ask([*names, output.name], partition))
            *others, last = answers(connection)
            assert others == [(Kind.MISSING, 0)] * len(names)
            assert last[0] is Kind.FILE
        port.server.forget(JOB)
    with connected(port) as connection, pytest.raises(Exception, match=r"closed the connection|reset"):
        connection.ask(ask([output.name]))
        list(answers(connection))


@each("name", ["../p0.0.0.1", "..", "/etc/passwd", "a/p0.0.0.1", "p0.0.0.1\0", ""])
def test_a_name_that_leads_out_of_the_folder_ends_the_connection(name, tmp_path_factory):
    """A reader of ours cannot even ask for one, so this one makes its request by itself."""
    folder = tmp_path_factory.mktemp("ports")
    with DataPort(folder) as port, socket.create_connection(("127.0.0.1", port.port)) as peer:
        reader = ReaderEnd(JOB, KEY, b"r" * 32)
        peer.sendall(reader.greeting)
        reader.greet(peer.recv(GREETING_BYTES, socket.MSG_WAITALL))
        payload = msgspec.msgpack.encode(["fetch", JOB, WHOLE, [name], 0, 100])
        assert reader._macs is not None
        frame = reader._macs.of_request(KEY, 0, payload) + payload
        peer.sendall(len(frame).to_bytes(4, "little") + frame)
        assert ended(peer)


def ended(peer):
    """Whether the server ends a connection, and says nothing first."""
    try:
        return not peer.recv(100)
    except ConnectionResetError:
        return True


def test_unauthenticated_peers_are_dropped(port, monkeypatch):
    monkeypatch.setattr(segment_server, "REQUEST_S", 0.1)
    greeting = MAGIC + b"r" * 32
    half_a_frame = REQUEST_BYTES_MAX.to_bytes(4, "little") + bytes(1000)
    for sent in (
        b"",
        greeting[:20],
        greeting,
        b"GET / HTTP/1.1\r\n\r\n",
        greeting + half_a_frame,
        greeting + b"\1\0\0\0\0",
    ):
        with socket.create_connection(("127.0.0.1", port.port)) as peer:
            peer.sendall(sent)
            assert len(peer.recv(GREETING_BYTES, socket.MSG_WAITALL)) == GREETING_BYTES
            assert ended(peer)


def test_unauthenticated_peers_displace_only_each_other_and_no_reader(port, monkeypatch):
    monkeypatch.setattr(segment_server, "UNAUTHENTICATED_MAX", 2)
    run = port.write_run("p0.0.0.1")
    with connected(port) as early, contextlib.ExitStack() as stack:
        early.ask(ask([run.name]))
        assert [kind for kind, _ in answers(early)] == [Kind.FILE]
        unauthenticated_peers = [
            stack.enter_context(socket.create_connection(("127.0.0.1", port.port))) for _ in range(5)
        ]
        for peer in unauthenticated_peers:
            peer.recv(GREETING_BYTES, socket.MSG_WAITALL)
        assert all(map(ended, unauthenticated_peers[:3]))
        with connected(port) as late:
            for reader in (early, late):
                reader.ask(ask([run.name]))
                assert [kind for kind, _ in answers(reader)] == [Kind.FILE]


def test_an_endless_frame_is_refused_by_its_length(port):
    with socket.create_connection(("127.0.0.1", port.port)) as peer:
        peer.sendall(MAGIC + b"r" * 32 + (REQUEST_BYTES_MAX + 1).to_bytes(4, "little"))
        assert len(peer.recv(GREETING_BYTES, socket.MSG_WAITALL)) == GREETING_BYTES
        assert ended(peer)


@pytest.mark.slow
def test_a_stalled_reader_is_dropped_and_others_are_asked_to_wait(port, monkeypatch):
    monkeypatch.setattr(segment_server, "SEND_TIMEOUT_S", 0.3)
    large = port.write_run("p0.0.0.1", 4 << 20)
    small = port.write_run("p0.0.1.1")
    del port.server._buffers[1:]  # one stream at a time
    with connected(port) as lazy, connected(port) as other:
        lazy.ask(ask([large.name]))
        assert lazy.answer()[1].kind is Kind.FILE
        other.ask(ask([small.name]))
        assert list(answers(other)) == [(Kind.BUSY, segment_server.BUSY_MS)]
        kinds = {Kind.BUSY}
        while kinds == {Kind.BUSY}:
            other.ask(ask([small.name]))
            kinds = {kind for kind, _ in answers(other)}
        assert kinds == {Kind.FILE}


def test_closing_a_server_ends_its_transfers(port):
    large = port.write_run("p0.0.0.1", 4 << 20)
    with connected(port) as reading, connected(port), socket.create_connection(("127.0.0.1", port.port)):
        reading.ask(ask([large.name]))
        reading.answer()
        port.server.close()
        assert [thread for thread in threading.enumerate() if thread.name.startswith("data-port")] == []
    port.server.close()  # twice is once
