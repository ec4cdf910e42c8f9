"""Blobs are on most coordinators before a step is in the log, and a new leader gets what it lacks."""

import functools
import os

import pytest

from mrcore.distributed.coordinator import blob_copies
from mrcore.distributed.coordinator.blob_copies import BlobCopies
from mrcore.distributed.driver.submissions import TaskBlob
from mrcore.storage.inputs.blobs import BlobStore, name_of_bytes

DATA = os.urandom(3 << 20)
BLOB = TaskBlob(name_of_bytes(DATA), len(DATA))


class Wire:
    """Three coordinators, and the messages between them in their order."""

    def __init__(self, folder):
        self.messages = []
        self.copies = {}
        self.stores = {}
        self.cut = set()
        self.notes = []
        for name in "123":
            os.mkdir(folder / name)
            self.stores[name] = BlobStore(os.fsencode(folder / name), 1 << 30)
            others = [other for other in "123" if other != name]
            send = functools.partial(self.send, name)
            self.copies[name] = BlobCopies(self.stores[name], others, send, self.notes.append)

    def send(self, sender, to, said):
        if not {sender, to} & self.cut:
            self.messages.append((sender, to, said))

    def deliver(self, count=1 << 30):
        """Delivers some messages, or all, and those that follow."""
        while self.messages and count:
            sender, to, said = self.messages.pop(0)
            self.copies[to].handle_message(sender, said)
            count -= 1


@pytest.fixture
def wire(tmp_path):
    made = Wire(tmp_path)
    yield made
    for copies in made.copies.values():
        copies.close()


@pytest.mark.parametrize("cut", ["", "3", "23"])
def test_a_step_waits_until_a_quorum_has_its_blobs(wire, cut):
    wire.stores["1"].put(BLOB.name, DATA)
    wire.cut = {*cut}
    told = []
    wire.copies["1"].replicate_blobs(
        "j-p0", [BLOB], lambda: told.append(sum(BLOB.name in one for one in wire.stores.values()))
    )
    wire.deliver()
    assert [count >= 2 for count in told] == ([True] if cut != "23" else [])
    if cut == "23":
        wire.cut = {"2"}
        wire.copies["1"].on_peer_connected("3")
        wire.deliver()
        assert told == [2]


def test_a_peer_without_space_reports_it_and_is_retried(wire, monkeypatch):
    monkeypatch.setattr(blob_copies, "OFFER_RETRY_S", 0.0)
    wire.stores["1"].put(BLOB.name, DATA)
    wire.cut = {"3"}
    told = []
    wire.stores["2"]._limit = 1000
    wire.copies["1"].replicate_blobs("j-p0", [BLOB], lambda: told.append(True))
    wire.deliver()
    assert not told and "step j-p0" in wire.notes[0] and "no space" in wire.notes[0]
    wire.stores["2"]._limit = 1 << 30
    wire.copies["1"].resend_offers()
    wire.deliver()
    assert told


@pytest.mark.parametrize("lost_after", [3, 1 << 30])
def test_a_new_leader_fetches_a_blob_from_any_holder(wire, lost_after):
    """Also if a connection ends meanwhile."""
    wire.stores["2"].put(BLOB.name, DATA)
    told = []
    wire.copies["3"].fetch([BLOB], lambda: told.append(True))
    wire.deliver(lost_after)
    if not told:
        wire.messages.clear()
        wire.copies["3"].on_peer_connected("2")
        wire.deliver()
    assert told == [True] and wire.stores["3"].read(BLOB.name) == DATA
    wire.copies["3"].fetch([BLOB], lambda: told.append(True))
    assert told == [True] * 2 and not wire.messages
