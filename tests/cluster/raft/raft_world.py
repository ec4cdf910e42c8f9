"""A group of nodes in a simulated network, and its clients. What goes wrong there is in ``raft_troubles``.

Messages are late, lost, doubled and overtake each other, and clocks differ. Each node has a place of its own: its
disk, its clock and its process, if it runs.
"""

import random
from typing import NamedTuple

from raft_clients import Client
from raft_laws import SECOND, Laws
from raft_process import MS, TAIL_MAX, Disk, Process
from raft_store import Request, Store

from mrcore.cluster.raft.actions import Role
from mrcore.cluster.raft.config import RaftConfig
from mrcore.cluster.raft.entries import Group
from mrcore.cluster.raft.log import Snapshot
from mrcore.cluster.raft.node import Durable
from mrcore.testing.world.clock import Clock, NodeClock

OLD_MAX = 200  # messages that may come again much later


class Theme(NamedTuple):
    """What goes wrong above all.

    Troubles are functions of a world and a place.
    """

    troubles: tuple = ()  # one of them comes now and then
    for_leaders: tuple = ()  # and one of these soon after a node has begun to lead
    sizes: tuple = (1, 2, 3, 3, 5)  # how many nodes have a vote at first
    soon_ms: tuple = (5, 50, 400)  # how soon at most something happens to a leader
    ends: float = 0  # how often the first of ``for_leaders`` comes just after one has found something final
    election_ms: int = 500
    batches: tuple = (1, 300)  # how many bytes of entries are in a message; 1: one entry
    is_close: bool = False  # nodes often want to lead at the same time
    speeds: tuple = (0,)  # of clocks: how many millionths they are too fast
    restarts: float = 0  # how often a node ends just after it has given its vote
    failures: float = 0  # how often a disk is full when it is to take a vote
    repeats: float = 0  # the share of messages that may come again much later
    is_stubborn: bool = False  # nodes go on after a write has failed, which they must not


CALM = Theme()


class RaftWorld:
    """See the module.

    Args:
        seed: of all that is random.
        size: how many nodes have a vote at first; two more may learn.
        theme: what goes wrong.
        store: the class of what they keep.

    Attributes:
        counts: how often something happened.
        history: what clients saw.
        cut: pairs of nodes; what the first one sends does not come to the second one.
        full: places whose disks take no writes.
        is_healed: nothing goes wrong any more.
    """

    def __init__(self, seed, size=3, theme=CALM, store=Store):
        self.rng = random.Random(seed)
        self.clock = Clock()
        self.theme = theme
        self.store = store
        rng = self.rng
        self.entries_max = rng.choice([10, 60])  # final ones in a log; then it is cut
        self.length_max = self.entries_max + TAIL_MAX + 20
        self.config = RaftConfig(
            election_ns=theme.election_ms * MS,
            lag_max=20,
            batch_bytes=rng.choice(theme.batches),
            batches_max=3,
            chunk_bytes=40,
        )
        self.sync_ns = rng.choice([MS, 20 * MS, theme.election_ms * MS // 2])
        self.loss = rng.choice([0, 0.02, 0.2])
        self.slow = rng.choice([0, 0.02, 0.1])  # the share of messages that may take longer than an election
        self.names = [f"n{number}" for number in range(size + 2)]
        learners = tuple(self.names[size:]) if seed % 3 == 0 else ()
        first = Durable(Snapshot(0, 0, Group(tuple(self.names[:size]), learners), b""))
        self.disks = {name: Disk(first) for name in self.names}
        self.clocks = {
            name: NodeClock(self.clock, rng.randrange(10**15), rng.choice(theme.speeds)) for name in self.names
        }
        self.processes = {}
        self.twins = {}
        self.cut = set()
        self.full = set()
        self.old = []
        self.is_healed = False
        self.counts = dict.fromkeys(
            ("final", "answers", "leaders", "kills", "reads", "groups", "snapshots", "refusals"), 0
        )
        self.laws = Laws(self)
        self.history = []
        self.numbers = 0
        for name in self.names:
            self.start(name)
        self.clients = {name: Client(self, name) for name in ("ann", "bob", "cid", "dan")}

    def run(self, time_ns):
        """Lets time go on."""
        self.clock.run(self.clock.now_ns + time_ns)

    # ---- processes

    def start(self, place, name=None):
        """Starts the node of a place, if it does not run."""
        if place not in self.processes:
            process = Process(self, name or place, place)
            self.processes[place] = process
            process.do([])

    def kill(self, place):
        """Ends a process. What it had not synced is lost, or a part of it."""
        process = self.processes.pop(place)
        process.disk.sync(self.rng.randrange(len(process.disk.wanted) + 1))
        process.disk.wanted = []
        process.disk.is_lying = False
        self.counts["kills"] += 1

    def restart(self, process):
        """Ends a process, and soon starts another one in its place."""
        if process.lives:
            self.kill(process.place)
            self.clock.after(self.rng.randrange(1, 20 * MS), self.start, process.place, process.name)

    def is_failing(self, process):
        """Whether what a process writes now fails."""
        failures = self.theme.failures
        at_vote = failures and process.disk.has_new_vote() and self.rng.random() < failures
        return at_vote or process.place in self.full

    def meet(self, process):
        """A node has begun to lead."""
        if self.theme.for_leaders:
            delay_ns = self.rng.randrange(self.rng.choice(self.theme.soon_ms) * MS)
            self.clock.after(delay_ns, self.disturb, self.rng.choice(self.theme.for_leaders), process.place)

    def tell(self, process):
        """A leader has found something final for the first time."""
        if self.theme.ends and self.rng.random() < self.theme.ends:
            self.clock.after(1, self.disturb, self.theme.for_leaders[0], process.place)

    def disturb(self, act, place):
        """Lets something go wrong, unless all is to be well."""
        if not self.is_healed:
            act(self, place)

    def leader(self):
        """The process that leads the latest term, if one does."""
        found = [one for one in self.processes.values() if one.node.role is Role.LEADER and one.stopped is None]
        return max(found, key=lambda one: one.node.term, default=None)

    # ---- messages

    def send(self, sender, to, payload, *, is_vote=False):
        """Carries a message from node to node."""
        rng = self.rng
        if self.theme.repeats and rng.random() < self.theme.repeats:
            self.old = [*self.old[-OLD_MAX:], (sender, to, payload)]
        if (sender, to) in self.cut or rng.random() < self.loss:
            return
        for _ in range(1 + (rng.random() < self.loss)):
            is_slow = rng.random() < (3 * self.slow if is_vote else self.slow)
            slow = (4 * self.theme.election_ms if is_slow else rng.choice([5, 50])) * MS
            self.clock.after(rng.randrange(1, slow), self.arrive, sender, to, payload)

    def arrive(self, sender, to, payload):
        if (sender, to) not in self.cut:
            for place in (to, *self.twins.get(to, ())):
                if place in self.processes:
                    self.processes[place].receive(sender, payload)

    def carry(self, hear, *args):
        """Carries an answer to a client."""
        if self.rng.random() >= self.loss:
            self.clock.after(self.rng.randrange(1, 5 * MS), hear, *args)

    def ask(self, name, request):
        """Carries a request to a node. Now and then it comes twice, and late."""
        for _ in range(1 + (self.rng.random() < self.loss)):
            delay_ns = self.rng.randrange(1, 2 * SECOND if self.rng.random() < self.slow else 5 * MS)
            self.clock.after(delay_ns, self.serve, name, request)

    def serve(self, name, request):
        if name in self.processes:
            self.processes[name].serve(request)

    def use(self):
        """Has a node that thinks that it leads do several things at once, of which nobody awaits an answer."""
        running = [one for one in self.processes.values() if one.stopped is None]
        leading = [one for one in running if one.node.role is Role.LEADER] or running
        if leading:
            process = self.rng.choice(leading)
            for _ in range(self.rng.randrange(1, 4)):
                self.numbers += 1
                action = self.rng.choice([("get",), ("put", "x" * self.rng.randrange(100))])
                process.serve(Request("many", self.numbers, "z", action))
