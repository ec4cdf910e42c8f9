"""Connections to other members: what is still to be sent when one is closed goes out, or is lost, and harms nobody."""

import os
import select
import socket
import time

from mrcore.distributed.members import connections as member_connections
from mrcore.distributed.members.connections import QUEUE_BYTES, MemberConnections
from mrcore.net.event_loop import EventLoop
from mrcore.net.process_clock import ProcessClock
from mrcore.transfer import segment_server
from mrcore.transfer.segment_server import SegmentServer
from mrcore.wire.cluster_fields import PLAIN
from mrcore.wire.member_messages import name_of
from tests.distributed.small_cluster import wait_for

KEY = b"k" * 32


def test_sending_tolerates_a_member_that_stops_reading(monkeypatch):
    """The server's thread waits in its callback, so the connection fills up."""
    heard = []
    loop = EventLoop()
    listener = socket.create_server(("127.0.0.1", 0))
    go = os.eventfd(0)
    address = f"{PLAIN}127.0.0.1:{listener.getsockname()[1]}"

    def hear(body):
        heard.append(len(body))
        select.select([go], [], [])

    with SegmentServer(listener) as server:
        server.accept_members({name_of(KEY): KEY}, hear)
        connections = MemberConnections(loop, lambda: KEY, lambda text: None)
        loop.soon(lambda: connections.send_message((address,), b"first"))
        wait_for(lambda: heard)
        for _ in range(2000):
            loop.soon(lambda: connections.send_message((address,), bytes(50_000)))
        (outgoing,) = connections._outgoing.values()
        wait_for(lambda: not loop._calls and outgoing.connection.waiting > QUEUE_BYTES // 2)
        connection = outgoing.connection
        loop.soon(connections.close)
        time.sleep(0.05)
        os.eventfd_write(go, 1)
        wait_for(lambda: len(heard) > 10 and connection.end is not None)  # it closes when its queue is empty
        assert loop.is_alive and not connections._outgoing
    os.close(go)
    loop.close()


def test_a_received_message_advances_the_clock_of_a_member(monkeypatch):
    """Both clocks stand still, and that of the speaker is 0.4 s ahead."""
    speaker = ProcessClock(lambda: 1_400_000_000)
    listener = ProcessClock(lambda: 1_000_000_000)
    monkeypatch.setattr(member_connections, "process_clock", lambda: speaker)
    monkeypatch.setattr(segment_server, "process_clock", lambda: listener)
    effects = []
    loop = EventLoop()
    port = socket.create_server(("127.0.0.1", 0))
    address = f"{PLAIN}127.0.0.1:{port.getsockname()[1]}"
    with SegmentServer(port) as server:
        server.accept_members({name_of(KEY): KEY}, lambda body: effects.append(listener.stamp()))
        connections = MemberConnections(loop, lambda: KEY, lambda text: None)
        cause = speaker.stamp()
        loop.soon(lambda: connections.send_message((address,), b"news"))
        wait_for(lambda: effects)
        loop.soon(connections.close)
    loop.close()
    assert effects[0] > cause
