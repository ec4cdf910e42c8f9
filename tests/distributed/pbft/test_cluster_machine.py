"""The coordinator as a function of requests."""

import os
import subprocess
import sys
from pathlib import Path

import msgspec

from mrcore.cluster.pbft.messages import Request
from mrcore.distributed.coordinator.server import ClusterServer
from mrcore.distributed.pbft import cluster_machine
from mrcore.distributed.pbft.clients import name_of_client, name_of_coordinator
from mrcore.distributed.pbft.cluster_machine import ClusterMachine, Facts
from mrcore.distributed.pbft.membership import Membership, certificate
from mrcore.net.process_clock import ProcessClock
from mrcore.net.signatures import SigningKey
from mrcore.wire.cluster_messages import FROM_WORKER, Heartbeat, Register
from mrcore.wire.greetings import Role
from mrcore.wire.ordered_messages import (
    DONE,
    REFUSED,
    UNKNOWN,
    Ending,
    Introduction,
    Noticed,
    Words,
    encode_ordered,
)
from mrcore.wire.stamped_frames import StampedFrames

SECOND = 10**9
KEYS = [SigningKey(bytes([number]) * 32) for number in range(7)]
JOIN, SUBMIT = KEYS[4:6]
MEMBERS = Membership(
    1,
    tuple(f"h:{number}" for number in range(4)),
    tuple(key.public for key in KEYS[:4]),
    JOIN.public,
    SUBMIT.public,
    KEYS[6].public,
)


class Outside:
    """Keeps what a machine says."""

    def __init__(self):
        self.said = []
        self.notes = []

    def emit_output(self, client, connection, number, data, *, is_over):
        self.said.append((client, connection, number, data, is_over))

    def forget(self):
        self.said.clear()

    def note(self, text):
        self.notes.append(text)

    def fetch_missing_blobs(self, step, blobs):
        pass

    pin = fetch_missing_blobs
    unpin = fetch_missing_blobs


class Worker:
    """A client that says what a worker says."""

    def __init__(self, name, authority=JOIN, role=Role.WORKER):
        self.key = SigningKey(name.encode().ljust(32, b"-"))
        self.worker = name
        self.name = name_of_client(self.key.public)
        self.authority = JOIN.public  # what it claims
        proof = authority.sign(certificate(role, name, self.key.public))
        self.introduction = Introduction(role.value, name, proof)
        self.frames = StampedFrames(ProcessClock(lambda: SECOND))
        self.sequence = 0

    def say(self, *messages, connection=1, is_new=False, ending=Ending.NOT):
        data = b"".join(self.frames.encode(FROM_WORKER.encode(one)) for one in messages)
        return self.ask(Words(connection, data, self.introduction if is_new else None, ending, self.authority))

    def ask(self, what):
        self.sequence += 1
        return Request(self.name, self.sequence, encode_ordered(what))


def machine(members=MEMBERS):
    return ClusterMachine(Facts(b"secret" * 6, members, None), outside := Outside()), outside


def register(worker):
    return Register(worker.worker, 0, 1, 1 << 30, worker.worker, (f"{worker.worker}:1",))


def play(one, workers, seconds):
    """A few workers come, beat, and one leaves."""
    one.execute(SECOND, [worker.say(register(worker), is_new=True) for worker in workers])
    for second in range(2, seconds):
        said = [worker.say(Heartbeat(1, second, (), 0)) for worker in workers[second % 2 :]]
        one.execute(second * SECOND, said)


def test_a_restored_state_machine_produces_the_same_messages():
    (first, outside) = machine()
    (second, others) = machine()
    workers = [Worker(name) for name in "abc"]
    play(first, workers, 5)
    second.restore(first.snapshot())
    assert others.said == outside.said and len(outside.said) > 6
    more = [worker.say(Heartbeat(1, 5, (), 0)) for worker in workers]
    for one in (first, second):
        one.execute(6 * SECOND, more)
    assert others.said == outside.said and first.snapshot() == second.snapshot()


def test_a_state_machine_keeps_its_work_when_it_drops_its_event_history(monkeypatch):
    one, outside = machine()
    worker = Worker("a")
    play(one, [worker], 5)
    monkeypatch.setattr(cluster_machine, "EVENTS_BYTES", 0)
    state = one.snapshot()
    assert outside.said[-1][4] and one.callers == {}  # the worker has to connect anew
    assert one.execute(6 * SECOND, [worker.say(Heartbeat(1, 9, (), 0))]) == [UNKNOWN]
    assert one.execute(7 * SECOND, [worker.say(register(worker), connection=2, is_new=True)]) == [DONE]
    another, _ = machine()
    another.restore(state)
    assert another.callers == {}


def test_a_client_without_a_signed_key_is_refused():
    one, _ = machine()
    for stranger in (Worker("a", authority=KEYS[0]), Worker("a", authority=SUBMIT), Worker("a", role=Role.PEER)):
        assert one.execute(SECOND, [stranger.say(register(stranger), is_new=True)]) == [REFUSED]
    assert one.callers == {}


def test_one_coordinator_cannot_end_a_connection():
    one, outside = machine()
    worker = Worker("a")
    one.execute(SECOND, [worker.say(register(worker), is_new=True)])

    def gone(*numbers):
        notice = encode_ordered(Noticed(((worker.name, 1, False),)))
        return [Request(name_of_coordinator(number), 1, notice) for number in numbers]

    one.execute(2 * SECOND, gone(0, 0))
    assert worker.name in one.callers
    one.execute(3 * SECOND, gone(1))
    assert one.callers == {} and outside.said[-1][4]


def test_a_request_that_triggers_a_bug_is_skipped(monkeypatch):
    one, outside = machine()
    worker = Worker("a")
    real = ClusterServer.work
    errors = [ZeroDivisionError("a defect")]
    play(one, [worker], 3)

    def work(server, now_ns):
        if now_ns == 4 * SECOND and errors:
            raise errors.pop()
        real(server, now_ns)

    monkeypatch.setattr(ClusterServer, "work", work)
    assert one.execute(4 * SECOND, [worker.say(Heartbeat(1, 3, (), 0))]) == [REFUSED]
    assert "a defect" in outside.notes[-1] and one.callers == {}
    assert one.execute(5 * SECOND, [worker.say(register(worker), connection=2, is_new=True)]) == [DONE]


def test_state_machine_output_does_not_depend_on_the_hash_seed():
    program = """
from tests.distributed.pbft.test_cluster_machine import Worker, machine, play
one, _ = machine()
play(one, [Worker(name) for name in "abcdefgh"], 9)
print(one.output_hash.hex())
"""
    command = [sys.executable, "-P", "-c", program]
    path = os.pathsep.join([*sys.path, str(Path(__file__).parents[3])])  # last: the checkout may have no kernels
    said = []
    for seed in ("1", "2"):
        variables = {**os.environ, "PYTHONHASHSEED": seed, "PYTHONPATH": path}
        said.append(subprocess.run(command, env=variables, capture_output=True, check=True).stdout)
    assert said[0] == said[1] and len(said[0]) > 60


def test_a_defect_of_one_request_does_not_hit_others_that_were_ordered_with_it(monkeypatch):
    """A driver that is refused gives up."""
    one, outside = machine()
    workers = [Worker(name) for name in "abc"]
    real = ClusterMachine._receive_client_data

    def hear(machine, client, words):
        if client == workers[1].name:
            raise ZeroDivisionError("a defect")
        return real(machine, client, words)

    monkeypatch.setattr(ClusterMachine, "_receive_client_data", hear)
    said = [worker.say(register(worker), is_new=True) for worker in workers]
    assert one.execute(SECOND, said) == [DONE, REFUSED, DONE]
    assert [note for note in outside.notes if "a defect" in note] == outside.notes[-1:]
    another, _ = machine()
    another.restore(one.snapshot())
    assert another.output_hash == one.output_hash and list(another.callers) == [workers[2].name]


def test_old_requests_cannot_be_played_again():
    """After a day, replicas have forgotten that they have run. A coordinator may have kept them."""
    one, _ = machine()
    worker = Worker("a")
    hour = 3600 * SECOND
    first = worker.say(register(worker), is_new=True)
    second = worker.say(Heartbeat(1, 1, (), 0))
    assert one.execute(SECOND, [first, second]) == [DONE, DONE]
    assert one.execute(11 * hour, [second]) == [DONE] and one.callers, "until then, replicas see to it"
    assert one.execute(24 * hour, [second, first, second]) == [UNKNOWN, REFUSED, UNKNOWN]
    assert one.callers == {}


REPLACED = msgspec.structs.replace(MEMBERS, serial=2, join=SigningKey().public, submit=SigningKey().public)


def test_ordered_requests_replay_to_the_same_state_under_new_keys():
    """Each coordinator has a checkpoint of its own age, and runs again what is behind that."""
    (old, _) = machine()
    (restored, _) = machine(REPLACED)
    (rerun, _) = machine(REPLACED)
    for one in (old, rerun):
        play(one, [Worker("a")], 5)
    restored.restore(old.snapshot())
    assert old.callers and old.snapshot() == restored.snapshot() == rerun.snapshot()


def test_old_keys_are_refused_for_new_and_existing_sessions():
    (old, _) = machine()
    (new, _) = machine(REPLACED)
    worker = Worker("a")
    first = worker.say(register(worker), is_new=True)
    second = worker.say(Heartbeat(1, 1, (), 0))
    assert [one.admits(said) for one in (old, new) for said in (first, second)] == [True, True, False, False]
    assert new.execute(SECOND, [first]) == [DONE]  # it was ordered before the keys were replaced
    worker.authority = REPLACED.join
    again = [worker.say(Heartbeat(1, 1, (), 0)), worker.say(register(worker), connection=2, is_new=True)]
    assert new.execute(2 * SECOND, again) == [UNKNOWN, REFUSED]


def test_the_key_of_workers_lets_no_driver_in():
    driver = Worker("a", role=Role.DRIVER)
    assert not machine()[0].admits(driver.say(is_new=True))
