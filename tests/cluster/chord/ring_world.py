"""A ring in a simulated network, and the invariant that its members must keep at every step.

Messages are late, lost, doubled and overtake each other. Members join, leave, are killed and start again.
"""

from __future__ import annotations

import random
from bisect import bisect_left, bisect_right
from itertools import pairwise

from mrcore.cluster.chord.actions import ReportMembership, Send, SetTimer
from mrcore.cluster.chord.config import ChordConfig
from mrcore.cluster.chord.identifiers import Member, between, make_member
from mrcore.cluster.chord.messages import State
from mrcore.cluster.chord.node import ChordNode
from mrcore.testing.world.clock import Clock

SECOND = 1_000_000_000


class BrokenRingError(AssertionError):
    """The members are not one ring."""


class RingWorld:
    """Processes, the network between them, and what is true of them.

    Each question gets an answer if it is asked ``tries`` times: the network never loses the same message twice in a
    row. And nothing is killed when that would leave somebody without a successor; these are what the proof asks for.

    Attributes:
        nodes: processes that live, by name.
        ends: of lookups, reads and writes.
        changes: members that joined, and members that were killed.
        steps: messages and timers so far.
    """

    def __init__(self, seed, size=6, config=None, kind=ChordNode, loss=0.1, hosts=1000, delay_ns=None):
        self.rng = random.Random(seed)
        self.clock = Clock()
        self.config = config or ChordConfig()
        self.kind = kind
        self.loss = loss
        self._hosts = hosts
        self._delay_ns_max = delay_ns or self.config.answer_ns // 2
        self.nodes = {}
        self.ends = []
        self.changes = [0, 0]
        self.steps = 0
        self._flying = {}
        self._lost = set()
        self._lists = {}
        self._incarnation = 0
        members = [self.new_member(f"n{number}") for number in range(size)]
        for member in members:
            self.nodes[member.name] = kind(member, self.config, self.rng)
        started = [(member.name, self.nodes[member.name].start(members)) for member in members]
        for name, actions in started:
            self.do(name, actions)

    def new_member(self, name):
        self._incarnation += 1
        return make_member(name, f"host {int(name[1:]) % self._hosts}", self._incarnation)

    # ---- what happens ----------------------------------------------------------------------------------------------

    def join(self, name):
        """Starts a process, which asks any member."""
        contact = self.rng.choice(self.members())
        node = self.kind(self.new_member(name), self.config, self.rng)
        self.nodes[name] = node
        self.do(name, node.join([contact.me]))

    def kill(self, name):
        """Ends a process, unless too few would be left; whether it did."""
        node = self.nodes.pop(name)
        if node.successors and self.broken():
            self.nodes[name] = node
            return False
        self.changes[1] += 1
        return True

    def leave(self, name):
        """Lets a member leave, unless too few would be left. Its process goes on."""
        node = self.nodes[name]
        if self.kill(name):
            self.nodes[name] = node
            self.do(name, node.leave())

    def churn(self, names, changes, pause_ns):
        """Lets processes come and go at random, and checks the ring at each step."""
        for _ in range(changes):
            name = self.rng.choice(names)
            chance = self.rng.random()
            if name in self.nodes and chance < 0.2:
                self.leave(name)
            elif name not in self.nodes or (self.kill(name) and chance < 0.5):
                self.join(name)
            self.run(self.rng.randrange(pause_ns))

    def run(self, time_ns):
        """Lets time pass, and checks the ring whenever somebody's neighbours change."""
        end_ns = self.clock.now_ns + time_ns
        self.clock.at(end_ns, int)
        while self.clock.now_ns < end_ns:
            self.steps += self.clock.step()

    def do(self, name, actions):
        """Does what a node wants."""
        node = self.nodes[name]
        for action in actions:
            if isinstance(action, Send):
                self._send(action.message)
            elif isinstance(action, SetTimer):
                delay_ns = int(action.after_ns * self.rng.uniform(1, 1.02))
                self.clock.after(delay_ns, self._ring, node, action)
            elif not isinstance(action, ReportMembership):
                self.ends.append(action)
            elif action.is_member:
                self.changes[0] += 1
            else:
                del self.nodes[name]
        if self._lists.get(name) != node.successors:
            self._lists[name] = node.successors
            self.check()

    def _send(self, message):
        same = message.sender, message.to, message.number
        if self.rng.random() < self.loss and same not in self._lost:
            self._lost.add(same)
            return
        self._lost.discard(same)
        self._fly(message, self.rng.randrange(1, self._delay_ns_max))
        if self.rng.random() < self.loss / 2:
            self._fly(message, self.rng.randrange(1, self.config.answer_ns * 10))

    def _fly(self, message, delay_ns):
        timer = self.clock.after(delay_ns, self._arrive, message)
        if isinstance(message, State):
            self._flying[timer] = message

    def _arrive(self, message):
        if isinstance(message, State):
            self._flying = {timer: one for timer, one in self._flying.items() if timer.pending}
        if node := self.nodes.get(message.to.name):
            self.do(message.to.name, node.handle_message(message))

    def _ring(self, node, action):
        if self.nodes.get(node.me.name) is node:
            self.do(node.me.name, node.handle_timer(action.kind, action.number))

    # ---- what must be true -----------------------------------------------------------------------------------------

    def members(self):
        """Nodes that are in the ring, by their places."""
        return sorted((node for node in self.nodes.values() if node.successors), key=lambda node: node.me)

    def check(self):
        """Raises BrokenRingError if the members are not one ring, or could cease to be."""
        if broken := self.broken() or self.split():
            raise BrokenRingError(f"{broken} at {self.clock.now_ns / SECOND:.3f} s")

    def broken(self):
        """What the invariant of Zave's proof says is wrong, or nothing.

        Lists that members will have when an answer arrives count, too. So it is stronger than the paper's.
        """
        members = self.members()
        live = {node.me for node in members}
        places = [node.me.id for node in members]
        lists = [(node.me, *node.successors) for node in members]
        lists += [entries for state in self._flying.values() if (entries := self._list_from(state))]
        skipped = set()
        for entries in lists:
            if not any(entry in live for entry in entries[1:]):
                return f"{entries[0].name} has no live successor"
            for one, following in pairwise(entries):
                first = bisect_right(places, one.id)
                last = bisect_left(places, following.id)
                skipped.update(places[first:last] if one.id < following.id else places[first:] + places[:last])
        if len(places) - len(skipped) <= self.config.entries:
            return f"only {len(places) - len(skipped)} members are skipped by no list"
        return None

    def _list_from(self, state):
        """The list that somebody will have when this answer arrives, itself first; None: the answer will do nothing."""
        node = self.nodes.get(state.to.name)
        if not node or node.me != state.to or state.number not in node._questions:
            return None
        if node.successors:
            return (state.to, state.sender, *state.successors[:-1])
        is_before = between(state.sender.id, state.to.id, state.successors[0].id)
        return (state.to, *state.successors) if is_before else None

    def split(self):
        """What is wrong with the ring itself, or nothing: it follows from the invariant that nothing is."""
        members = self.members()
        live = {node.me: node for node in members}
        following = {}
        for node in members:
            ways = [(entry.id - node.me.id) % 2**64 for entry in node.successors]
            if ways != sorted(set(ways)) or len(ways) != self.config.entries or not ways[0]:
                return f"the successors of {node.me.name} are out of order"
            following[node.me] = next(entry for entry in node.successors if entry in live)
        rings = {frozenset(self._ring_from(member, following)) for member in following}
        if len(rings) != 1:
            return f"there are {len(rings)} rings"
        ring = sorted(*rings)
        if any(following[one] != other for one, other in zip(ring, ring[1:] + ring[:1], strict=True)):
            return "the ring goes around more than once"
        return None

    @staticmethod
    def _ring_from(member, following):
        """Where one ends up who goes from successor to successor."""
        for _ in following:
            member = following[member]
        ring = [member]
        while (member := following[member]) != ring[0]:
            ring.append(member)
        return ring

    def is_ideal(self):
        """Whether each member knows exactly who is before and behind it."""
        ring = [node.me for node in self.members()]
        return all(
            node.predecessor == ring[here - 1]
            and node.successors == tuple((ring * 2)[here + 1 : here + 1 + self.config.entries])
            for here, node in enumerate(self.members())
        )

    def owner(self, place) -> Member:
        """Who has a place."""
        members = [node.me for node in self.members()]
        return next((member for member in members if member.id >= place), members[0])


def play(seed, kind=ChordNode):
    """Plays a story of a ring of few members, and checks it at each step; returns its world, when all is calm.

    Raises:
        BrokenRingError: the ring broke, or did not become whole in 20 s.
    """
    hosts = 1 + seed % 3
    world = RingWorld(seed, hosts + 2, ChordConfig(hosts=hosts), kind)
    world.churn([f"n{number}" for number in range(hosts + 6)], 20, SECOND)
    for _ in range(20):
        world.run(SECOND)
        if world.is_ideal():
            return world
    raise BrokenRingError("not every member knows its neighbours after 20 s")
