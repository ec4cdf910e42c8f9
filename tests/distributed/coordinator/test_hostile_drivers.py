"""Drivers that break the rules: the coordinator refuses them, goes on, and writes nothing outside of its directory."""

import errno
import os
import queue
import struct
import time

import msgspec
import pytest

from mrcore.base.ids import AttemptId
from mrcore.distributed.coordinator import driver_session
from mrcore.distributed.coordinator.task_reader import TaskReader
from mrcore.distributed.driver.driver_link import link_to_leader
from mrcore.errors import ProtocolError
from mrcore.executors.local.pool import worker_pool
from mrcore.scheduler.spec import JobOptions, StageSpec
from mrcore.storage.inputs.blobs import BlobStore, name_of_bytes
from mrcore.wire import driver_messages as wire
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.greetings import Role
from tests.distributed.raw_peer import RawPeer
from tests.distributed.small_cluster import SmallCluster, wait_for

NO_TASKS = struct.pack("<QQQ", 1, 0, 0)  # one task, which is nowhere


class Driver:
    """A driver that says what it wants."""

    def __init__(self, cluster, job="j1"):
        self.heard = queue.SimpleQueue()
        opening = wire.OpenJob(job, "")
        loop = worker_pool().loop
        self._soon = loop.soon
        made = queue.SimpleQueue()
        loop.soon(lambda: made.put(link_to_leader(cluster.addresses, cluster.tokens)(loop, opening, self)))
        self.link = made.get(timeout=5)
        assert isinstance(self.next(), wire.JobOpened)

    def take(self, message):
        self.heard.put(message)

    def link_failed(self, error):
        self.heard.put(error)

    def next(self):
        return self.heard.get(timeout=5)

    def say(self, *messages):
        """Sends messages as they are, without a look at their bounds."""
        for message in messages:
            data = self.link._frames.encode(msgspec.msgpack.encode(message))
            self._soon(lambda data=data: self.link.connection.send(data))

    def close(self):
        self._soon(self.link.close)


@pytest.fixture
def cluster(tmp_path):
    cluster = SmallCluster(tmp_path, workers=1)
    yield cluster
    cluster.close()


def submission(blobs):
    return msgspec.msgpack.encode(((StageSpec(1),), JobOptions(attempts_max=1), (blobs, ())))


def test_the_coordinator_does_not_trust_blob_sizes_from_a_driver(cluster):
    driver = Driver(cluster)
    blob = name_of_bytes(NO_TASKS)
    driver.say(wire.SubmitStep("j1-p0", submission([(blob, len(NO_TASKS))])))
    while not isinstance(said := driver.next(), wire.StepKnown | wire.StepEnded):
        if isinstance(said, AskPiece):
            driver.say(BlobPiece(said.blob, said.offset, NO_TASKS))
    for stages, size in ((1, 1 << 40), (1000, 1 << 40)):
        tasks = msgspec.msgpack.encode(((StageSpec(1 << 24),) * stages, JobOptions(), (((blob, size),) * stages, ())))
        driver.say(wire.SubmitStep("j1-p1", tasks))
        while not isinstance(said := driver.next(), wire.Refused):
            pass
        assert said.step == "j1-p1"
    assert is_well(cluster)
    driver.close()


def test_steps_whose_blobs_never_come_do_not_fill_the_memory(cluster, monkeypatch):
    monkeypatch.setattr(driver_session, "WAITING_BYTES_MAX", 1000)
    driver = Driver(cluster)
    data = submission([("a" * 64, 9)])
    for _ in range(20):  # the same step again is no further one
        driver.say(wire.SubmitStep("j1-p0", data))
    steps = [f"j1-p{number}" for number in range(1, 20)]
    driver.say(*[wire.SubmitStep(step, data) for step in steps])
    refused = []
    while len(refused) < 20 - 1000 // len(data):
        if isinstance(said := driver.next(), wire.Refused):
            refused.append(said.step)
    assert refused == steps[-len(refused) :]
    assert is_well(cluster)
    driver.close()


def test_requests_for_nonexistent_outputs_are_not_retained(tmp_path):
    cluster = SmallCluster(tmp_path, workers=0)
    try:
        driver = RawPeer(cluster, Role.DRIVER)
        driver.say(wire.OpenJob("j1", ""), *[wire.WantOutput(AttemptId("j1-p0", 0, task, 1)) for task in range(9999)])
        driver.say(wire.LeaveJob(wire.Keeping.WAITING))
        assert [type(driver.next()) for _ in range(2)] == [wire.JobOpened, wire.JobLeft]
        assert not cluster.server.driver_session("j1")._requested_outputs
    finally:
        cluster.close()


@pytest.mark.parametrize("is_leaving", [False, True])
def test_an_error_while_the_coordinator_looks_after_a_job_ends_that_job_alone(cluster, monkeypatch, is_leaving):
    def fail():
        raise PermissionError(errno.EACCES, "Permission denied")

    driver = Driver(cluster)
    driver_session = cluster.server.driver_session("j1")
    monkeypatch.setattr(cluster.server, "_next_tick", float("inf") if is_leaving else 0.0)
    monkeypatch.setattr(driver_session, "send_deferred_replies", fail)
    driver_session.is_leaving = is_leaving
    wait_for(lambda: "j1" not in cluster.server.driver_sessions)
    assert any("aborting job j1: PermissionError" in note for note in cluster.notes)
    assert is_well(cluster)
    driver.close()


def test_a_replaced_driver_is_ignored(tmp_path):
    cluster = SmallCluster(tmp_path, workers=0)
    try:
        old = RawPeer(cluster, Role.DRIVER)
        new = RawPeer(cluster, Role.DRIVER)
        driver_session = cluster.server.driver_session("j1")
        old.say(wire.OpenJob("j1", ""))
        assert isinstance(old.next(), wire.JobOpened)
        # it has still something to send, and the other side takes it slowly
        driver_session._connection.close = lambda: None
        new.say(wire.OpenJob("j1", ""))
        assert isinstance(new.next(), wire.JobOpened)
        old.link.sendall(b"\x09\x00\x00\x00half")  # a message that would take in the beginning of the next one
        assert old.next() is None
        new.say(wire.LeaveJob(wire.Keeping.WAITING))
        assert isinstance(new.next(), wire.JobLeft)
    finally:
        cluster.close()


def test_a_failed_send_to_a_driver_closes_only_its_connection(cluster):
    driver = Driver(cluster)
    cluster.server.loop.soon(
        lambda: cluster.server.driver_session("j1").queue_message(wire.JobWaits("j1-p0", "x" * 9000))
    )
    assert isinstance(driver.next(), wire.JobOpened)  # on a new connection
    assert any("cannot send JobWaits" in note for note in cluster.notes)
    driver.close()


def is_well(cluster):
    """Whether another driver can still open its job."""
    Driver(cluster, "j2").close()
    return cluster.server.is_alive


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    "message",
    [
        wire.SubmitStep("j1-p0", b"\xc1"),
        wire.SubmitStep("j1-p0", submission([("../../" + "a" * 64, 5)])),
        wire.SubmitStep("j1-p0", submission([("a" * 64, -5)])),
        wire.SubmitStep("j2-p0", submission([])),
        wire.EndStep("j2-p0"),
        ["want_output", ["j1-p0", 0, -1, 0]],
        ["output_published", ["j1-../../x", 0, 0, 0]],
        wire.OpenJob("j1", ""),
        ["no_such_message", 1],
        7,
    ],
)
def test_a_message_out_of_bounds_ends_the_connection(cluster, tmp_path, message):
    driver = Driver(cluster)
    before = sorted(tmp_path.rglob("*"))
    driver.say(message)
    assert isinstance(driver.next(), wire.JobOpened)  # on a new connection
    assert any("refused driver" in note for note in cluster.notes)
    assert is_well(cluster) and sorted(tmp_path.rglob("*")) == before
    driver.close()


def test_data_for_a_step_that_was_never_submitted_is_discarded(cluster):
    driver = Driver(cluster)
    good = b"a file"
    driver.say(wire.SubmitStep("j1-p0", submission([(name_of_bytes(good), len(good)), ("a" * 64, 9)])))
    asked = driver.next()
    driver.say(BlobPiece(asked.blob, 0, good), wire.LeaveJob(wire.Keeping.ENDED))
    while not isinstance(driver.next(), wire.JobLeft):
        pass
    driver.close()
    end = time.monotonic() + 10
    while cluster.server.blobs.pinned and time.monotonic() < end:
        time.sleep(0.05)
    assert not cluster.server.blobs.pinned


def test_tasks_whose_bytes_the_disk_has_lost_are_an_error_of_their_step(tmp_path):
    blobs = BlobStore(os.fsencode(tmp_path), 1 << 20)
    blobs.put(name := name_of_bytes(NO_TASKS), NO_TASKS)
    os.truncate(blobs.path(name), 0)
    with pytest.raises(ProtocolError):
        TaskReader(blobs).task("j1-p0", msgspec.msgpack.encode((((name, len(NO_TASKS)),), ())), 0, 0)


@pytest.mark.parametrize("blobs", [[], [NO_TASKS], [b"\xff" * 24], [b""]])
def test_a_step_whose_tasks_are_not_there_fails(cluster, blobs):
    driver = Driver(cluster)
    driver.say(wire.SubmitStep("j1-p0", submission([(name_of_bytes(blob), len(blob)) for blob in blobs])))
    while not isinstance(said := driver.next(), wire.Refused | wire.StepEnded):
        if isinstance(said, AskPiece):
            driver.say(BlobPiece(said.blob, said.offset, blobs[0]))
    assert is_well(cluster) and not cluster.server.blobs.pinned
    driver.close()
