"""No slot ever has two values, whatever is lost, late or killed; and with one rule less, one soon does."""

import copy
import random

import pytest
from paxos import Accept, Disk, Node, Prepare, Promise

from mrcore.testing.world.clock import Clock

NAMES = ("a", "b", "c")


class World:
    """Three nodes and a bad network. ``chosen`` has what was ever chosen, by slot."""

    def __init__(self, seed, kind):
        self.rng = random.Random(seed)
        self.clock = Clock()
        self.kind = kind
        self.disks = {name: Disk() for name in NAMES}
        self.nodes = {}
        self.chosen = {}
        self.asked = 0
        for name in NAMES:
            self.start(name)

    def start(self, name):
        disk = self.disks[name]

        def send(to, message):
            if self.rng.random() < 0.9:
                self.clock.after(self.rng.randrange(1, 100), self.arrive, name, to, copy.deepcopy(message))

        self.nodes[name] = self.kind(name, NAMES, disk, send)

    def arrive(self, sender, to, message):
        self.nodes[to].receive(sender, message)
        for slot, value in self.nodes[to].chosen.items():
            assert self.chosen.setdefault(slot, value) == value, f"slot {slot} has two values"

    def play(self):
        for _ in range(30):
            name = self.rng.choice(NAMES)
            chance = self.rng.random()
            if chance < 0.3:
                self.start(name)  # killed, and started again with its disk
            elif chance < 0.5:
                self.nodes[name].lead()
            else:
                self.asked += 1
                self.nodes[name].propose(f"v{self.asked}")
            end = self.clock.now_ns + self.rng.randrange(1, 150)
            self.clock.at(end, int)
            while self.clock.now_ns < end:
                self.clock.step()
        return len(self.chosen)


class TakesAnyPromise(Node):
    """Counts promises of other ballots: those nodes may have accepted something since."""

    def receive(self, sender, message):
        if isinstance(message, Promise) and self.ballot is not None:
            message = Promise(self.ballot, message.accepted)
        super().receive(sender, message)


class ForgetsWhatItAccepts(Node):
    """Answers before what it has accepted is on the disk, and is then killed."""

    def __init__(self, me, others, disk, send):
        disk.accepted = {}
        super().__init__(me, others, disk, send)


class ForgetsItsPromise(Node):
    """Begins anew without knowing which ballots it has promised to leave alone."""

    def __init__(self, me, others, disk, send):
        disk.promised = (0, "")
        super().__init__(me, others, disk, send)


class IsFree(Node):
    """Proposes its own value though another one may be chosen."""

    def hear_promise(self, sender, accepted):
        super().hear_promise(sender, {})


@pytest.mark.slow
def test_a_slot_has_one_value():
    assert sum(World(seed, Node).play() for seed in range(500)) > 1000


@pytest.mark.parametrize("kind", [TakesAnyPromise, ForgetsWhatItAccepts, ForgetsItsPromise, IsFree])
def test_each_rule_is_needed(kind):
    with pytest.raises(AssertionError, match="two values"):
        for seed in range(500):
            World(seed, kind).play()


def test_a_smaller_ballot_is_ignored():
    sent = []
    node = Node("a", NAMES, Disk(), lambda to, message: sent.append(message))
    node.receive("b", Prepare((5, "b")))
    node.receive("c", Prepare((4, "c")))
    node.receive("c", Accept((4, "c"), 0, "x"))
    assert sent == [Promise((5, "b"), {})] and node.disk.accepted == {}
