"""What somebody without a token can do to a listener: take a little of its time."""

import contextlib
import errno
import resource
import time

import pytest
from cluster_ground import Ground

from mrcore.net import listener
from mrcore.net.port_tls import dialler_context
from mrcore.net.tls import TlsFilter
from mrcore.wire.greetings import MAGIC, Role
from mrcore.wire.handshake import Handshake, Step
from mrcore.wire.handshake_table import State


@pytest.fixture
def ground(tmp_path):
    made = Ground(tmp_path)
    yield made
    made.close()


class Says:
    """Says something as soon as TLS stands, and then listens for ever."""

    def __init__(self, said):
        self.said = said

    def handle_start(self, now_ns):
        return Step(State.GREETED, self.said)

    def handle_bytes(self, data, now_ns):
        return Step(State.GREETED)

    def handle_end(self):
        return Handshake(Role.WORKER, "w", b"some token or other", bytes(32), 9).handle_end()


def hello():
    return Handshake(Role.WORKER, "w", b"some token or other", b"n" * 32, 9).handle_start(0).send


def test_garbage_ends_a_connection_at_once(ground):
    wrong = {b"GET / HTTP/1.1\r\n\r\n": "TLS 1.3 handshake failed", MAGIC: "TLS 1.3 handshake failed"}
    for said, why in wrong.items():
        link = ground.unauthenticated_peer(said)
        ground.listener._noted_ns = 0  # each is to be told of
        ground.loop.until(lambda: ground.notes)
        assert why in ground.notes.pop()
        with contextlib.suppress(ConnectionResetError):
            while link.recv(100):  # the alert of TLS, and then the end
                pass


def test_inside_tls_garbage_and_a_frame_of_4_gib_end_a_connection_at_once(ground):
    wrong = {b"GET / HTTP/1.1": "does not speak mrcore's protocol", MAGIC + b"\xff" * 4: "message of 4294967295 bytes"}
    for said, why in wrong.items():
        ground.listener._noted_ns = 0
        ground.dial(begin=lambda binding, deadline_ns, said=said: Says(said))
        ground.loop.until(lambda: ground.notes and ground.errors)
        assert why in ground.notes.pop()
        ground.errors.clear()


def test_silent_unauthenticated_peers_are_dropped_after_ten_seconds(ground):
    ground.unauthenticated_peer()
    ground.unauthenticated_peer(TlsFilter(dialler_context()).take())
    ground.dial(begin=lambda binding, deadline_ns: Says(b""))
    ground.dial(begin=lambda binding, deadline_ns: Says(hello()))
    ground.loop.until(lambda: len(ground.listener._unauthenticated) == 4 and not ground.loop.turn(50))
    ground.listener.tick(time.monotonic_ns())
    assert (len(ground.listener._unauthenticated), ground.listener.refused) == (4, 0)
    assert 0 < ground.listener.timeout_s < 10
    ground.time_is_up()
    assert (len(ground.listener._unauthenticated), ground.listener.refused) == (0, 4)
    assert ground.listener.timeout_s is None
    assert "did not authenticate in time" in ground.notes[0]


def test_a_peer_that_sends_too_much_before_authenticating_is_refused(ground):
    record = b"\x16\x03\x01\x40\x00"  # of TLS, with 16 KiB
    hello_of_64_kib = b"\x01\x01\x00\x00"
    ground.unauthenticated_peer(record + hello_of_64_kib + bytes((1 << 14) - 4) + record + bytes(1 << 14))
    ground.loop.until(lambda: ground.notes)
    assert "sent more than 16384 bytes" in ground.notes[0]


def test_the_oldest_connections_of_a_scanner_are_evicted_so_a_worker_can_connect(ground):
    ground.listener.close()
    ground.listener = ground.listen(unauthenticated_max=8)
    ground.unauthenticated_peer(host="127.0.0.2")
    for _ in range(19):
        ground.unauthenticated_peer()
    ground.loop.until(lambda: ground.listener.refused == 12)
    hosts = [unauthenticated_peer.host for unauthenticated_peer in ground.listener._unauthenticated.values()]
    assert hosts == ["127.0.0.2"] + ["127.0.0.1"] * 7, "a scanner is in its own way"
    ground.dial()
    ground.loop.until(lambda: ground.connected and ground.admitted)
    assert len(ground.listener._unauthenticated) == 7
    assert len(ground.notes) == 1, "one line a second"


class Full:
    """A socket that listens in a system without room."""

    def __init__(self, *errors):
        self.errors = list(errors)

    def accept(self):
        raise self.errors.pop(0)


def test_without_free_descriptors_a_peer_is_evicted_or_the_listener_pauses(ground):
    ground.unauthenticated_peer()
    ground.loop.until(lambda: ground.listener._unauthenticated)
    full = OSError(errno.EMFILE, "Too many open files")
    ground.listener._accept(Full(full, BlockingIOError()))
    assert (ground.listener.refused, len(ground.loop.handlers)) == (1, 1)
    ground.listener._accept(Full(full))
    assert "too many open files: raise the open file limit" in ground.notes[-1]
    assert not ground.loop.handlers
    assert 0 < ground.listener.timeout_s <= 1
    ground.time_is_up()
    ground.dial()
    ground.loop.until(lambda: ground.connected)


def test_a_bug_triggered_by_an_unauthenticated_peer_closes_only_its_connection(ground):
    def fail(binding, deadline_ns):
        raise RuntimeError("a defect")

    begin = ground.listener._begin
    ground.listener._begin = fail
    ground.dial()
    ground.loop.until(lambda: ground.notes)
    assert "RuntimeError('a defect')" in ground.notes[-1]
    ground.listener._begin = begin
    ground.dial()
    ground.loop.until(lambda: ground.connected)


def test_connections_leave_descriptors_to_the_rest_of_the_process(ground, monkeypatch):
    monkeypatch.setattr(listener, "descriptors", lambda: 4)
    ground.unauthenticated_peer()
    ground.loop.until(lambda: ground.notes)
    assert "too many open files: raise the open file limit" in ground.notes[-1]
    assert not ground.listener._unauthenticated
    monkeypatch.undo()
    ground.time_is_up()
    ground.dial()
    ground.loop.until(lambda: ground.connected)


@pytest.mark.parametrize("count", [300, pytest.param(10_000, marks=pytest.mark.soak)])
def test_thousands_of_unauthenticated_peers_take_a_bounded_room(ground, count):
    garbage = (b"", b"\0" * 300, TlsFilter(dialler_context()).take(), b"GET / HTTP/1.1\r\n\r\n")
    ground.listener.close()
    ground.listener = ground.listen(unauthenticated_max=32)
    sizes = []
    for number in range(count):
        ground.unauthenticated_peer(garbage[number % 4]).close()
        ground.loop.turn()
        if number in (count // 2, count - 1):
            ground.loop.until(lambda: not ground.loop.turn())
            sizes.append(resource.getrusage(resource.RUSAGE_SELF).ru_maxrss)
            assert len(ground.loop.handlers) <= 33
    assert sizes[1] - sizes[0] < 4 << 10, "KiB"
    ground.time_is_up()
    assert ground.listener.refused == count
