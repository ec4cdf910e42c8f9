"""What the coordinator does about datasets. No worker is there, and the journal takes records when a test wants it."""

import hashlib
import hmac
import types

import pytest

from mrcore.distributed.datasets import dataset_catalog, orphans
from mrcore.distributed.datasets.dataset_catalog import DatasetDesk
from mrcore.scheduler.ledger import Ledger
from mrcore.wire import dataset_messages as wire

ID, CHECK = "0a" * 16, bytes(8)
KEY = hmac.digest(b"secret", b"dataset" + ID.encode(), hashlib.sha256)
OWNER = wire.owner_mark(KEY)


class Office:
    """A desk, and all that it needs of a coordinator. Workers are called like their hosts."""

    def __init__(self, workers="ab"):
        self.said, self.records, self.notes, self.ledger = [], [], [], Ledger()
        there = [types.SimpleNamespace(name=one, host=one, state="active") for one in workers]
        scheduler = types.SimpleNamespace(ledger=self.ledger, workers=lambda: there)
        self.ends = {one: types.SimpleNamespace(addresses=(f"{one}:1",)) for one in workers}
        self.coordinator = types.SimpleNamespace(
            scheduler=scheduler, keep=self.records.append, say=lambda worker, order: self.said.append((worker, order))
        )
        self.start()

    def start(self, secret=b"secret"):
        """Starts the coordinator, perhaps again."""
        self.desk = DatasetDesk(self.coordinator, self.ends, secret, self.notes.append)
        self.desk.look()

    def hold(self, worker, *parts, is_first=False):
        self.desk.hear(worker, wire.PartsHeld(is_first, parts))

    def ask(self, question):
        """Returns the answers, to which more may come later."""
        answers = []
        self.desk.ask(question, answers.append)
        return answers

    def write(self):
        """Has the journal take all records."""
        for record in self.records:
            self.ledger.apply(record)
            self.desk.durable(record)
        self.records.clear()

    def orders(self, kind):
        """Returns who got orders of a kind since the last call, and for which parts."""
        found = [(worker, getattr(order, "parts", None)) for worker, order in self.said if isinstance(order, kind)]
        self.said.clear()
        return found


def held(size=5, owner=OWNER, **more):
    return wire.HeldPart(ID, 0, size, CHECK, owner=owner, **more)


def commit(replicas=1):
    return wire.CommitDataset("logs", ID, replicas, (wire.PartFacts("a", 5, CHECK),))


@pytest.fixture
def office():
    return Office()


def test_a_dataset_whose_record_is_on_its_way_stays_when_its_driver_gives_up(office):
    office.hold("a", held())
    answers = office.ask(commit())
    office.ask(wire.ClaimDataset("logs", ID, is_over=True))
    office.write()
    assert answers[0].is_written and office.orders(wire.DropParts) == []


def test_who_has_not_heard_that_his_dataset_was_written_does_not_write_it_again(office):
    """Somebody else may have removed it since, or taken its place."""
    office.hold("a", held())
    office.ask(commit())
    office.write()
    office.ask(wire.RemoveDataset("logs"))
    office.write()
    office.start()
    assert office.ask(commit())[0].is_written
    assert not office.records and not office.ledger.datasets


def test_a_part_with_other_bytes_is_missing_and_goes_when_the_right_one_is_there(office, monkeypatch):
    monkeypatch.setattr(dataset_catalog, "ANSWER_S", 0.0)
    office.hold("a", held(size=4))  # before the driver says how it should be
    answer, = office.ask(commit())
    assert answer.missing == (0,) and office.records == []
    office.hold("b", held())
    answers = office.ask(commit())
    office.write()
    assert answers[0].is_written and office.orders(wire.DropParts) == [("a", (0,))]
    office.hold("a", held(size=4))  # it had not heard that, and is here again
    assert [one.worker for one in office.ask(wire.FindDataset("logs"))[0].holders] == ["b"]


def test_parts_of_another_cluster_stay_and_the_log_says_so(office, monkeypatch):
    monkeypatch.setattr(orphans, "ORPHAN_S", 0.0)
    office.start(b"another secret")
    office.hold("a", held())
    office.desk.look()
    assert office.orders(wire.DropParts) == []
    assert "another cluster" in office.notes[0] and "--state" in office.notes[0]


def test_parts_that_nobody_has_written_go_and_the_log_says_so(office, monkeypatch):
    monkeypatch.setattr(orphans, "ORPHAN_S", 0.0)
    office.hold("a", held())
    office.desk.look()
    assert office.orders(wire.DropParts) == [("a", ())]
    assert office.notes == [f"removing parts of a deleted or unfinished dataset from a: {ID}"]


def test_a_worker_that_has_lost_the_key_gets_it_again(office):
    office.hold("a", held())
    office.ask(commit())
    office.write()
    office.said.clear()
    office.hold("a", held(owner=b""), is_first=True)
    assert office.said == [("a", wire.TakeParts(ID, KEY, is_written=True))]


def test_the_last_copy_stays_although_it_is_damaged(office, monkeypatch):
    office.hold("a", held())
    office.ask(commit())
    office.write()
    office.hold("a", held(is_damaged=True))
    office.desk.look()
    assert office.orders(wire.DropParts) == []
    assert office.notes == ["dataset logs: the copy of part 0 on a is damaged"]
    assert office.ask(wire.ListDatasets())[0].datasets[0].least == 0
    assert office.ask(wire.FindDataset("logs"))[0].places == ((0,),)  # most of its blocks may be right
