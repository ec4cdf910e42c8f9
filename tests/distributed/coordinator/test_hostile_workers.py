"""Workers that break the rules: that costs them their connection, and nobody else anything."""

import os
import select
import time
from types import SimpleNamespace

import msgspec
import pytest

from mrcore.base.ids import AttemptId, FailureClass
from mrcore.distributed.coordinator.input_questions import InputQuestions
from mrcore.distributed.coordinator.server_ends import WAITING_BYTES, WorkerEnd
from mrcore.errors import ProtocolError
from mrcore.net.greeting import AuthenticatedConnection
from mrcore.net.process_clock import ProcessClock
from mrcore.scheduler.events import WorkerDrained
from mrcore.storage.inputs.blobs import name_of_bytes
from mrcore.wire import cluster_messages as wire
from mrcore.wire import driver_messages as told
from mrcore.wire.blob_messages import PIECE_BYTES, AskPiece, BlobPiece
from mrcore.wire.cluster_fields import NoteKind, RunningAttempt
from mrcore.wire.greetings import Role
from mrcore.wire.input_messages import FindInputs, InputsFound
from mrcore.wire.stamped_frames import StampedFrames
from tests.distributed.raw_peer import RawPeer
from tests.distributed.small_cluster import SmallCluster, wait_for

FRAMES = StampedFrames(ProcessClock())
NOTE = wire.AttemptNoted(AttemptId("j1-p0", 0, 0, 0), 1, NoteKind.LOG, "lies")


@pytest.fixture
def cluster(tmp_path):
    cluster = SmallCluster(tmp_path, workers=0)
    yield cluster
    cluster.close()


def register(*addresses):
    return wire.Register("w", 0, 1, 1 << 20, "host", addresses)


def is_well(cluster):
    """Whether a driver can still open its job."""
    driver = RawPeer(cluster, Role.DRIVER)
    driver.say(told.OpenJob("j1", ""))
    return isinstance(driver.next(), told.JobOpened)


def test_the_copy_of_a_worker_without_a_data_port_is_refused(cluster):
    first = RawPeer(cluster, Role.WORKER)
    second = RawPeer(cluster, Role.WORKER)
    first.say(register())
    assert isinstance(first.next(), wire.Registered)
    second.say(register("127.0.0.1:1"))
    assert "same name" in second.next().reason
    assert is_well(cluster)


def test_worker_messages_before_registration_are_ignored(cluster):
    driver = RawPeer(cluster, Role.DRIVER)
    worker = RawPeer(cluster, Role.WORKER, "no/name")
    driver.say(told.OpenJob("j1", ""))
    assert isinstance(driver.next(), told.JobOpened)
    worker.say(NOTE, register())
    assert worker.next() is None
    assert any("first message is not a registration" in note for note in cluster.notes)
    driver.say(told.LeaveJob(told.Keeping.WAITING))
    assert isinstance(driver.next(), told.JobLeft)


def test_worker_reports_on_unassigned_attempts_reach_no_driver(cluster):
    driver = RawPeer(cluster, Role.DRIVER)
    worker = RawPeer(cluster, Role.WORKER)
    driver.say(told.OpenJob("j1", ""))
    worker.say(register())
    generation = worker.next().generation
    finished = wire.AttemptFinished(NOTE.attempt, generation, str(NOTE.attempt), 1, bytes(8), {})
    failed = wire.AttemptFailed(NOTE.attempt, generation, FailureClass.DEFECT, "", "lies")
    running = (RunningAttempt(NOTE.attempt, 5),)
    worker.say(NOTE, finished, failed, wire.Heartbeat(generation, 1, running, 0))
    while not isinstance(worker.next(), wire.Heard):
        pass
    driver.say(told.LeaveJob(told.Keeping.WAITING))
    assert [type(driver.next()) for _ in range(2)] == [told.JobOpened, told.JobLeft]


def test_a_worker_that_floods_during_its_port_check_is_checked_once_and_limited():
    checks = []
    notes = []
    closed = []
    session = SimpleNamespace(worker="w", open=True)
    scheduler = SimpleNamespace(is_torn=False)
    coordinator = SimpleNamespace(
        admit=lambda *_: session, scheduler=scheduler, close=lambda *_, **how: closed.append(how)
    )
    server = SimpleNamespace(
        coordinator=coordinator,
        ports=SimpleNamespace(check=lambda *what: checks.append(what)),
        note=notes.append,
        worker_connections={},
        last_heard_s={},
        clock=ProcessClock(),
        time=time,
        public_host="",
    )
    end = WorkerEnd(server, AuthenticatedConnection(None, None, b""))
    data = FRAMES.encode(wire.FROM_WORKER.encode(register("host:1"))) * 20_000
    while not closed:
        end.take(data)
    assert len(checks) == 1
    assert closed == [{"is_broken": True}]
    (note,) = notes
    assert "worker w:" in note and "too much data" in note


def test_a_worker_cannot_register_again_with_an_unchecked_address(cluster):
    worker = RawPeer(cluster, Role.WORKER)
    worker.say(register())
    assert isinstance(worker.next(), wire.Registered)
    worker.say(register())
    assert isinstance(worker.next(), wire.Registered)
    worker.say(register("127.0.0.1:1"))
    assert worker.next() is None
    assert any("different addresses" in note for note in cluster.notes)


def test_a_connection_that_another_one_has_replaced_is_not_registered_again(cluster):
    old, new, other = [RawPeer(cluster, Role.WORKER, name) for name in "wwv"]
    for peer in (old, new):
        peer.say(register())
        assert isinstance(peer.next(), wire.Registered)
    new.say(wire.Goodbye(0))
    assert new.next() is None
    other.say(msgspec.structs.replace(register(), worker="v"))
    assert isinstance(other.next(), wire.Registered)
    old.say(AskPiece("a" * 64, 0), register())
    assert old.next() is None
    assert any("must reconnect" in note for note in cluster.notes)


def test_workers_that_are_gone_are_forgotten(cluster):
    for name in "abc":
        worker = RawPeer(cluster, Role.WORKER, name)
        worker.say(msgspec.structs.replace(register(), worker=name))
        assert isinstance(worker.next(), wire.Registered)
        assert list(cluster.server.worker_connections) == [name]
        worker.say(wire.Goodbye(0))
        assert worker.next() is None


def test_a_flooding_worker_does_not_starve_the_others():
    taken = []
    session = SimpleNamespace(worker="w", open=True)
    coordinator = SimpleNamespace(admit=lambda *_: session, receive=lambda one, data, now_ns: taken.append(data))
    server = SimpleNamespace(
        coordinator=coordinator,
        ports=SimpleNamespace(check=lambda worker, addresses, then: then("")),
        worker_connections={},
        last_heard_s={},
        clock=ProcessClock(),
        time=time,
        public_host="",
        refusals={},
    )
    beat = FRAMES.encode(wire.FROM_WORKER.encode(wire.Heartbeat(1, 1, (), 0)))
    end = WorkerEnd(server, AuthenticatedConnection(SimpleNamespace(receive=lambda size_max: beat), None, b""))
    end.take(FRAMES.encode(wire.FROM_WORKER.encode(register())))
    end.handle_poll_events(select.POLLIN)  # it returns
    assert len(taken) > 1


def test_pieces_of_blobs_wait_until_the_worker_takes_them(cluster):
    data = os.urandom(PIECE_BYTES)
    cluster.server.blobs.put(name := name_of_bytes(data), data)
    patient = RawPeer(cluster, Role.WORKER, "w")
    greedy = RawPeer(cluster, Role.WORKER, "v")
    patient.say(register())
    greedy.say(msgspec.structs.replace(register(), worker="v"))
    assert [type(peer.next()) for peer in (patient, greedy)] == [wire.Registered] * 2
    patient.say(*[AskPiece(name, 0)] * 50)
    greedy.say(*[AskPiece(name, 0)] * 500)
    wait_for(lambda: any("refused v: the worker requests file chunks faster" in note for note in cluster.notes))
    assert cluster.server.worker_connections["w"]._connection.waiting < 2 * WAITING_BYTES
    assert all(patient.next() == BlobPiece(name, 0, data) for _ in range(50))
    while greedy.next() is not None:  # what was sent before still comes
        pass


def test_only_the_worker_that_was_asked_for_input_files_can_answer():
    asked = []
    heard = []
    questions = InputQuestions(
        SimpleNamespace(
            scheduler=SimpleNamespace(hosts=lambda: {"host": "w"}), say=lambda worker, message: asked.append(message)
        )
    )
    questions.ask(FindInputs(7, "host", b"/a", is_raw=False), heard.append)
    answer = InputsFound(asked[0].number, b"files")
    questions.forward_reply("another", answer)
    assert heard == []
    questions.forward_reply("w", answer)
    questions.forward_reply("w", answer)
    assert heard == [InputsFound(7, b"files")]


@pytest.mark.parametrize("error", [RuntimeError("a defect"), ProtocolError("no")])
def test_an_unexpected_error_closes_only_one_connection(cluster, monkeypatch, error):
    def fail(*_):
        raise error

    monkeypatch.setattr(cluster.server.questions, "forward_reply", fail)
    worker = RawPeer(cluster, Role.WORKER)
    worker.say(register())
    assert isinstance(worker.next(), wire.Registered)
    worker.say(InputsFound(1, b""))
    assert worker.next() is None
    assert is_well(cluster)
    assert any(str(error) in note and " w: " in note for note in cluster.notes)


def test_a_scheduler_error_stops_the_coordinator(cluster, monkeypatch):
    def fail(*_):
        raise RuntimeError("a defect")

    monkeypatch.setitem(cluster.server.coordinator.scheduler._handlers, WorkerDrained, fail)
    worker = RawPeer(cluster, Role.WORKER)
    worker.say(register())
    assert isinstance(worker.next(), wire.Registered)
    worker.say(wire.Drain(1, 1))
    wait_for(lambda: not cluster.server.is_alive)
    assert any("the coordinator is stopping: RuntimeError: a defect" in note for note in cluster.notes)
    cluster.server.worker_connections["w"]._connection.abort()  # as the end of its process would
