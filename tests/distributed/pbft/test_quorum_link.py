"""What a worker or driver makes of the words of several coordinators, of which one may lie."""

import tracemalloc

import pytest

from mrcore.distributed.driver.submissions import TaskBlob
from mrcore.distributed.pbft import quorum_files
from mrcore.distributed.pbft.key_files import WORKER, make_keys
from mrcore.distributed.pbft.quorum_connection import QuorumConnection
from mrcore.distributed.pbft.quorum_files import NEVER, QuorumFiles
from mrcore.distributed.pbft.quorum_link import QuorumLink, party_at
from mrcore.distributed.pbft.step_loop import StepLoop
from mrcore.net.addresses import Address
from mrcore.net.tokens import TokenSource
from mrcore.wire.blob_messages import AskPiece, BlobPiece
from mrcore.wire.greetings import Role
from mrcore.wire.ordered_messages import Said
from mrcore.wire.peer_messages import HaveBlobs

MIB = 1 << 20


@pytest.fixture
def link(tmp_path):
    """A link without a thread or a socket, and with an ordered connection."""
    make_keys(bytes(tmp_path), addresses := [Address("10.0.0.1", number) for number in range(1, 5)])
    party = party_at(addresses, TokenSource(bytes(tmp_path / WORKER)), Role.WORKER, "w")
    link = QuorumLink(StepLoop(), party, print, print, print)
    link._number = 1
    link._connection = QuorumConnection(lambda *what: None, lambda: None)
    yield link
    link._connection.abort()


def test_a_coordinator_flooding_messages_cannot_exhaust_memory(link):
    tracemalloc.start()
    try:
        for number in range(2, 66):
            link._receive_output(0, Said(1, number, bytes([number]) * MIB))
        assert tracemalloc.get_traced_memory()[0] < 4 * MIB
    finally:
        tracemalloc.stop()


def test_messages_confirmed_by_two_coordinators_are_delivered_in_order(link):
    said = (0, 2, b"b"), (1, 2, b"b"), (2, 1, b"x"), (0, 1, b"a"), (0, 1, b"x"), (3, 1, b"a")
    for coordinator, number, word in said:
        assert link._connection.receive() is None
        link._receive_output(coordinator, Said(1, number, word))
    assert link._connection.receive() == b"ab"


class Lines:
    def __init__(self):
        self.said = []

    def send_to_replica(self, number, message):
        self.said.append((number, message))
        return True


def test_another_coordinator_is_asked_if_one_sends_unrequested_data(monkeypatch):
    now = [0.0]
    monkeypatch.setattr(quorum_files.time, "monotonic", lambda: now[0])
    got = []
    files = QuorumFiles(lines := Lines(), 4, 3, got.append)
    files.ask(AskPiece("a" * 64, 0))
    for data in (b"", b"x"):
        now[0] += 2
        files.handle_message(0, BlobPiece("b" * 64, 0, data))
        files.work(now[0])
    assert got == [None]
    files.ask(AskPiece("a" * 64, 0))
    assert [number for number, _ in lines.said] == [0, 1]
    files.handle_message(1, BlobPiece("a" * 64, 0, b"x"))
    assert got[1:] == [BlobPiece("a" * 64, 0, b"x")] and files.due == NEVER


def test_a_coordinator_flooding_requests_cannot_exhaust_memory():
    files = QuorumFiles(Lines(), 4, 3, lambda message: None)
    for offset in range(1000):
        files.handle_message(0, AskPiece("a" * 64, offset))
    files.handle_message(1, AskPiece("b" * 64, 0))
    assert len(files._askers) == quorum_files.ASKS_MAX + 1


def test_a_driver_receives_the_reason_why_its_job_does_not_start():
    """The disks of two coordinators may be full."""
    files = QuorumFiles(lines := Lines(), 4, 3, print)
    told = []
    lines.broadcast = lines.said.append
    files.on_upload_delayed = lambda step, why: told.append((step, why[:17]))
    files.replicate_blobs("j-p0", [TaskBlob("a" * 64, 1)], print)
    for number in (0, 2, 2):
        files.handle_message(number, HaveBlobs("j-p0"))
    files.work(files.due)
    assert told == [("j-p0", "2 of 4 coordinato")] and len(lines.said) == 2
