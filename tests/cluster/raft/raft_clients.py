"""Clients of the group: each wants one thing at a time, asks another node when it gets no answer, and may give up."""

from raft_process import MS, REFUSED
from raft_store import Request

from mrcore.testing.linearizability import Operation

KEYS = ("x", "y")
ANSWER_NS = 400 * MS  # so long a client waits for an answer of one node


class Client:
    """See the module.

    Attributes:
        done: how many of its requests have got an answer.
    """

    def __init__(self, world, name):
        self.world = world
        self.name = name
        self.number = 0
        self.done = 0
        self.request = None
        self.called = 0
        self.tries = 0
        self.timer = None
        self.seen = dict.fromkeys(KEYS)  # so that some of its changes fit
        self.node = world.rng.choice(world.names)
        self.rest()

    def rest(self):
        self.request = None
        self.world.clock.after(self.world.rng.randrange(300 * MS), self.begin)

    def begin(self):
        """Wants something new."""
        rng = self.world.rng
        self.number += 1
        key = rng.choice(KEYS)
        value = f"{self.name}{self.number}"
        actions = ("get",), ("put", value), ("cas", self.seen[key], value)
        self.request = Request(self.name, self.number, key, rng.choice(actions))
        self.called = self.world.clock.now_ns
        self.tries = rng.randrange(1, 8)
        self.ask()

    def ask(self):
        """Asks one node, and soon another one."""
        if self.request is None:
            return
        if not self.tries and not self.world.is_healed:
            self.note(None, None)
            self.rest()
            return
        self.tries -= self.tries > 0
        self.world.ask(self.node, self.request)
        self.ask_later(ANSWER_NS)

    def ask_later(self, delay_ns):
        if self.timer is not None:
            self.timer.cancel()
        self.timer = self.world.clock.after(delay_ns, self.ask_other)

    def ask_other(self):
        self.node = self.world.rng.choice(self.world.names)
        self.ask()

    def hear(self, number, result, leader):
        """Takes an answer, which may be one to an earlier request."""
        if self.request is None or number != self.number:
            return
        if result == REFUSED:
            if leader and leader != self.node:
                self.node = leader
                self.ask()
            else:
                self.ask_later(50 * MS)
            return
        self.timer.cancel()
        self.note(result, self.world.clock.now_ns)
        self.done += 1
        self.world.counts["answers"] += 1
        self.rest()

    def note(self, result, returned):
        """Writes down what it has seen of its request; None and None: nothing, so far."""
        request = self.request
        operation = Operation(self.name, request.key, request.action, self.called, result, returned)
        self.world.history.append(operation)
        if returned is not None and request.action[0] == "get":
            self.seen[request.key] = result
        elif returned is not None and result is not False:
            self.seen[request.key] = request.action[-1]
