"""What the coordinator does about datasets. No worker is there, and the journal takes records when a test wants it."""

import hashlib
import hmac
import types

import pytest

from mrcore.distributed.datasets import dataset_catalog, orphans
from mrcore.distributed.datasets.dataset_catalog import DatasetCatalog
from mrcore.scheduler.ledger import Ledger
from mrcore.wire import dataset_messages as wire

ID = "0a" * 16
CHECK = bytes(8)
KEY = hmac.digest(b"secret", b"dataset" + ID.encode(), hashlib.sha256)
OWNER = wire.owner_mark(KEY)


class CatalogHarness:
    """A catalog, and all that it needs of a coordinator. Workers are called like their hosts."""

    def __init__(self, workers="ab"):
        self.said = []
        self.records = []
        self.notes = []
        self.ledger = Ledger()
        there = [types.SimpleNamespace(name=one, host=one, state="active") for one in workers]
        scheduler = types.SimpleNamespace(ledger=self.ledger, workers=lambda: there)
        self.ends = {one: types.SimpleNamespace(addresses=(f"{one}:1",)) for one in workers}
        self.coordinator = types.SimpleNamespace(
            scheduler=scheduler, keep=self.records.append, say=lambda worker, order: self.said.append((worker, order))
        )
        self.start()

    def start(self, secret=b"secret"):
        """Starts the coordinator, perhaps again."""
        self.catalog = DatasetCatalog(self.coordinator, self.ends, secret, self.notes.append)
        self.catalog.run_maintenance()

    def hold(self, worker, *parts, is_first=False):
        self.catalog.handle_worker_report(worker, wire.PartsHeld(is_first, parts))

    def ask(self, question):
        """Returns the answers, to which more may come later."""
        answers = []
        self.catalog.ask(question, answers.append)
        return answers

    def write(self):
        """Has the journal take all records."""
        for record in self.records:
            self.ledger.apply(record)
            self.catalog.on_record_durable(record)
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
def harness():
    return CatalogHarness()


def test_a_dataset_whose_record_is_on_its_way_stays_when_its_driver_gives_up(harness):
    harness.hold("a", held())
    answers = harness.ask(commit())
    harness.ask(wire.ClaimDataset("logs", ID, is_over=True))
    harness.write()
    assert answers[0].is_written and harness.orders(wire.DropParts) == []


def test_a_retried_commit_does_not_write_the_dataset_again(harness):
    """Somebody else may have removed it since, or taken its place."""
    harness.hold("a", held())
    harness.ask(commit())
    harness.write()
    harness.ask(wire.RemoveDataset("logs"))
    harness.write()
    harness.start()
    assert harness.ask(commit())[0].is_written
    assert not harness.records and not harness.ledger.datasets


def test_a_part_with_other_bytes_is_missing_and_goes_when_the_right_one_is_there(harness, monkeypatch):
    monkeypatch.setattr(dataset_catalog, "ANSWER_S", 0.0)
    harness.hold("a", held(size=4))  # before the driver says how it should be
    (answer,) = harness.ask(commit())
    assert answer.missing == (0,) and harness.records == []
    harness.hold("b", held())
    answers = harness.ask(commit())
    harness.write()
    assert answers[0].is_written and harness.orders(wire.DropParts) == [("a", (0,))]
    harness.hold("a", held(size=4))  # it had not heard that, and is here again
    assert [one.worker for one in harness.ask(wire.FindDataset("logs"))[0].holders] == ["b"]


def test_parts_of_another_cluster_stay_and_the_log_says_so(harness, monkeypatch):
    monkeypatch.setattr(orphans, "ORPHAN_S", 0.0)
    harness.start(b"another secret")
    harness.hold("a", held())
    harness.catalog.run_maintenance()
    assert harness.orders(wire.DropParts) == []
    assert "another cluster" in harness.notes[0] and "--state" in harness.notes[0]


def test_unknown_parts_are_removed_and_logged(harness, monkeypatch):
    monkeypatch.setattr(orphans, "ORPHAN_S", 0.0)
    harness.hold("a", held())
    harness.catalog.run_maintenance()
    assert harness.orders(wire.DropParts) == [("a", ())]
    (note,) = harness.notes
    assert "removing" in note and f"from a: {ID}" in note


def test_a_worker_that_has_lost_the_key_gets_it_again(harness):
    harness.hold("a", held())
    harness.ask(commit())
    harness.write()
    harness.said.clear()
    harness.hold("a", held(owner=b""), is_first=True)
    assert harness.said == [("a", wire.TakeParts(ID, KEY, is_written=True))]


def test_the_last_copy_stays_although_it_is_damaged(harness, monkeypatch):
    harness.hold("a", held())
    harness.ask(commit())
    harness.write()
    harness.hold("a", held(is_damaged=True))
    harness.catalog.run_maintenance()
    assert harness.orders(wire.DropParts) == []
    (note,) = harness.notes
    assert "dataset logs" in note and "part 0 on a " in note and "damaged" in note
    assert harness.ask(wire.ListDatasets())[0].datasets[0].least == 0
    assert harness.ask(wire.FindDataset("logs"))[0].places == ((0,),)  # most of its blocks may be right
