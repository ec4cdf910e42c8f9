"""A coordinator refuses workers whose outputs nobody can fetch, and goes on whatever they do meanwhile; and what a
worker says that cannot connect."""

import time
from types import SimpleNamespace

from mrcore.distributed.coordinator.server_ends import WorkerEnd
from mrcore.errors import MrcoreError
from mrcore.net.greeting import AuthenticatedConnection
from mrcore.net.process_clock import ProcessClock
from mrcore.wire import cluster_messages as wire
from mrcore.wire.stamped_frames import StampedFrames


class Reset:
    """A connection that broke just now."""

    def send(self, data):
        raise ConnectionResetError


def test_a_worker_that_disconnects_before_its_refusal_is_harmless():
    clock = ProcessClock()
    session = SimpleNamespace(worker="w", open=True)
    closed = []
    notes = []
    server = SimpleNamespace(
        coordinator=SimpleNamespace(admit=lambda *_: session, close=lambda one, now_ns: closed.append(one)),
        ports=SimpleNamespace(check=lambda worker, addresses, then: then("no answer")),
        worker_connections={},
        last_heard_s={},
        note_refusal=lambda *refusal: notes.append(refusal),
        clock=clock,
        time=time,
        public_host="",
    )
    register = wire.Register("w", 0, 1, 1 << 20, "host", ("host:1",))
    WorkerEnd(server, AuthenticatedConnection(Reset(), None, b"")).take(
        StampedFrames(clock).encode(wire.FROM_WORKER.encode(register))
    )
    assert closed == [session] and notes == [("w", "no answer")] and not server.worker_connections


def test_a_worker_says_once_why_it_cannot_connect_and_again_after_a_connection(cluster):
    worker = cluster.workers[0]
    error = MrcoreError("nobody listens")
    for change in (error, error, None, error):
        worker.link_changed("connected to coordinator" if change is None else str(change), change)
    assert [note.partition(" (")[0] for note in cluster.notes if "nobody listens" in note] == [str(error)] * 2
