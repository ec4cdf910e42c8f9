"""What workers and drivers say of datasets that cannot be: it changes nothing for others."""

import pytest

from mrcore.distributed.datasets import dataset_catalog
from mrcore.wire import cluster_messages as wire
from mrcore.wire import dataset_messages as datasets
from mrcore.wire import driver_messages as told
from mrcore.wire.greetings import Role
from tests.distributed.raw_peer import RawPeer

ID = "0a" * 16
OTHER = "0b" * 16
CHECK = bytes(8)


@pytest.fixture
def driver(cluster):
    driver = RawPeer(cluster, Role.DRIVER)
    driver.say(told.OpenJob("j1", ""))
    assert isinstance(driver.next(), told.JobOpened)
    return driver


def commit(output="", name="logs", dataset=ID):
    return datasets.CommitDataset(name, dataset, 1, (datasets.PartFacts("a", 5, CHECK, "", output),))


@pytest.mark.sampled(4)
@pytest.mark.parametrize("output", ["", "no output", "j1-p0.0.7", "j1-p0.99.99", "../x.0.0"])
def test_parts_without_a_holder_are_missing(driver, say, monkeypatch, output):
    monkeypatch.setattr(dataset_catalog, "ANSWER_S", 0.1)
    driver.say(commit(output))
    assert driver.next() == datasets.DatasetProgress(False, (0,), 3, 1)
    assert say("ls")[1] == "no dataset\n"


def test_a_worker_is_ordered_to_drop_an_invalid_part(cluster, driver, monkeypatch):
    monkeypatch.setattr(dataset_catalog, "ANSWER_S", 0.1)
    driver.say(commit())
    driver.next()
    liar = RawPeer(cluster, Role.WORKER, "liar")
    liar.say(wire.Register("liar", 0, 1, 1 << 20, "host9", ()))
    liar.next()
    liar.say(datasets.PartsHeld(True, (datasets.HeldPart(ID, 7, 5, CHECK),)))
    orders = [message for message in (liar.next(), liar.next()) if isinstance(message, datasets.DropParts)]
    assert orders == [datasets.DropParts(ID, (7,))]


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    "message",
    [
        datasets.ClaimDataset("../logs", ID),
        datasets.ClaimDataset("logs", "x"),
        datasets.CommitDataset("logs", ID, 0, ()),
        datasets.CommitDataset("logs", ID, 17, ()),
        datasets.CommitDataset("logs", ID, 1, (datasets.PartFacts("../a", 1, CHECK),)),
        datasets.CommitDataset("logs", ID, 1, (datasets.PartFacts("a//b", 1, CHECK),)),
        datasets.CommitDataset("logs", ID, 1, (datasets.PartFacts("a/.", 1, CHECK),)),
        datasets.CommitDataset("logs", ID, 1, (datasets.PartFacts("/a", 1, CHECK),)),
        datasets.CommitDataset("logs", ID, 1, (datasets.PartFacts("a\n", 1, CHECK),)),
    ],
)
def test_a_driver_that_breaks_the_bounds_loses_its_connection(driver, say, message):
    driver.say(message)
    assert driver.next() is None
    assert say("ls")[1] == "no dataset\n"


def test_of_two_drivers_that_skip_the_claim_one_gets_the_name(cluster, driver, monkeypatch):
    monkeypatch.setattr(dataset_catalog, "ANSWER_S", 0.1)
    driver.say(commit(), commit(dataset=OTHER))
    answers = [driver.next(), driver.next()]
    assert [one.error[:21] for one in sorted(answers, key=lambda one: one.error)] == ["", "somebody else writes "]
