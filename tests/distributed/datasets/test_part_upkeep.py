"""Copies are ordered and removed as hosts come and go. No worker is there, and no clock."""

import pytest

from mrcore.distributed.datasets.part_upkeep import AWAY_S, REFUSED_S, REPAIR_RETRY_S, PartUpkeep, ReplicationTarget
from mrcore.wire.dataset_messages import CopyPart, DropParts, HeldPart, Holder, PartFacts

ID = "0a" * 16
CHECK = bytes(8)


class Story:
    """Time goes by a second with each look."""

    def __init__(self, replicas=2, parts=1, hosts="abc"):
        self.said = []
        self.now = 1000.0
        self.upkeep = PartUpkeep(lambda worker, order: self.said.append((worker, order)), 0.0)
        self.wanted = ReplicationTarget(
            ID, bytes(32), replicas, [PartFacts(f"p{number}", 5, CHECK) for number in range(parts)]
        )
        self.meet(hosts)

    def meet(self, workers, seconds=0.0):
        """The workers are called like their hosts, with digits behind."""
        self.now += seconds
        self.upkeep.update_workers({one: Holder(one, one[0], (f"{one}:1",)) for one in workers}, self.now)

    def hold(self, worker, part=0, *, is_damaged=False):
        self.upkeep.add(worker, HeldPart(ID, part, 5, CHECK, is_damaged))

    def look(self, seconds=1.0, *, is_written=True):
        """Returns how many parts lack copies."""
        self.now += seconds
        self.said.clear()
        self.wanted.mark_all_due()
        self.upkeep.reconcile(self.wanted, self.now, is_written=is_written)
        return len(self.wanted.due)


def test_a_part_is_copied_until_enough_hosts_have_it():
    story = Story(3)
    story.hold("a")
    assert story.look() == 1
    ((first, order),) = story.said
    assert isinstance(order, CopyPart) and order.sources == ("a:1",)
    assert story.look() == 1 and story.said == []  # one at a time
    story.hold(first)
    story.look()
    ((second, _),) = story.said
    story.hold(second)
    assert story.look() == 0 and {first, second} == {"b", "c"}


def test_there_are_no_more_copies_than_hosts():
    story = Story(3, hosts=["a1", "a2", "b"])
    story.hold("a1")
    story.look()
    assert [worker for worker, _ in story.said] == ["b"]
    story.hold("b")
    assert story.look() == 0


def test_parts_of_a_host_that_is_gone_for_long_are_copied_and_go_when_it_is_back():
    story = Story(2)
    story.hold("a")
    story.hold("b")
    story.meet("ac")
    assert story.look() == 1 and story.said == []  # it may come back
    story.meet("ac", AWAY_S)
    story.look()
    assert [worker for worker, _ in story.said] == ["c"]
    story.hold("c")
    story.meet("abc")
    story.hold("b")
    assert story.look() == 0
    assert story.said == [("b", DropParts(ID, (0,)))]
    assert story.look() == 0 and story.said == []


def test_after_a_start_nothing_is_copied_before_workers_could_say_what_they_have():
    story = Story(2)
    story.upkeep = PartUpkeep(lambda worker, order: story.said.append((worker, order)), story.now)
    story.meet("ab")
    story.hold("a")
    assert story.look() == 1 and story.said == []
    assert story.look(is_written=False) == 1 and len(story.said) == 1  # nobody had a part of this one before


@pytest.mark.parametrize("is_gone", [False, True])
def test_a_failed_copy_order_is_reassigned_to_another_worker(is_gone):
    story = Story(2)
    story.hold("a")
    story.look()
    ((first, _),) = story.said
    if is_gone:
        story.meet(set("abc") - {first})
    else:
        assert story.upkeep.drop(first, ID, 0, story.now)
    story.look()
    ((second, _),) = story.said
    assert {first, second} == {"b", "c"}
    assert story.upkeep.drop(second, ID, 0, story.now) and story.look() == 1 and story.said == []
    story.look(REFUSED_S)
    assert len(story.said) == 1


def test_a_second_copy_on_one_host_is_removed():
    story = Story(2, hosts=["a1", "a2", "b"])
    for worker in ("a1", "a2", "b"):
        story.hold(worker)
    assert story.look() == 0
    assert story.said == [("a2", DropParts(ID, (0,)))]


def test_a_damaged_copy_is_repaired_from_all_holders():
    story = Story(2, hosts="ab")
    story.meet("ab", AWAY_S)
    story.hold("a", is_damaged=True)
    story.hold("b", is_damaged=True)
    assert story.look() == 1
    ((first, order),) = story.said
    assert isinstance(order, CopyPart) and sorted(order.sources) == ["a:1", "b:1"]
    story.hold(first)
    assert story.look() == 1
    ((second, order),) = story.said
    assert {first, second} == {"a", "b"} and order.sources[0] == f"{first}:1"
    story.hold(second)
    assert story.look() == 0 and story.said == []


def test_a_damaged_copy_is_removed_when_enough_others_are_intact():
    story = Story(2)
    story.meet("abc", AWAY_S)
    story.hold("a")
    story.hold("b", is_damaged=True)
    story.look()
    assert [worker for worker, _ in story.said] == ["b"]
    story.hold("b", is_damaged=True)  # it could not
    story.look()
    assert [worker for worker, _ in story.said] == ["c"]
    story.hold("c")
    assert story.look() == 0 and story.said == [("b", DropParts(ID, (0,)))]


def test_an_unrepairable_copy_is_rechecked_periodically():
    story = Story(1, hosts="ab")
    story.meet("ab", AWAY_S)
    story.hold("a", is_damaged=True)
    orders = []
    for _ in range(3):
        story.look()
        orders += story.said
        story.hold("a", is_damaged=True)
    assert [worker for worker, _ in orders] == ["a"]
    story.meet("ab", REPAIR_RETRY_S)
    story.look()
    assert [worker for worker, _ in story.said] == ["a"]


def test_a_damaged_copy_is_mended_at_once_after_a_start_and_each_time():
    story = Story(2, hosts="ab")
    story.now = 0.0
    story.hold("b")
    for _ in range(3):
        story.hold("a", is_damaged=True)
        story.look()
        assert [worker for worker, _ in story.said] == ["a"]
        story.hold("a")
        assert story.look() == 0
