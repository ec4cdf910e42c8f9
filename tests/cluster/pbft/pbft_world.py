"""A group of replicas, some of which lie, with clients and disks in a simulated network, and the laws that must hold.

Messages are late, lost, doubled and overtake each other. Replicas are killed between any two writes, and started again
from what was durable; they are cut off, in one direction or both. ``liars`` has what the others do. The laws are looked
at after each step:

- what honest replicas execute at one place is the same, for ever;
- it is what a client has asked for, and each request runs once, at a time that does not go back;
- a result that a client believes is that of its request;
- what a replica remembers is bounded;
- when all is well again but for the liars, each client gets answers soon, and all honest replicas catch up.
"""

from __future__ import annotations

import hashlib
import hmac
import random

from mrcore.cluster.pbft.actions import Execute, Restore, Send, TakeCheckpoint, Write
from mrcore.cluster.pbft.client import PbftClient
from mrcore.cluster.pbft.config import PbftConfig
from mrcore.cluster.pbft.messages import Kind, decode, decode_request, encode
from mrcore.cluster.pbft.replica import PbftReplica
from mrcore.testing.world.clock import Clock

MS = 1_000_000
SECOND = 1000 * MS
CONFIG = PbftConfig(
    interval=4,
    batch_max=3,
    batches_max=3,
    timeout_ns=300 * MS,
    timeout_ns_max=3 * SECOND,
    status_ns=60 * MS,
    status_ns_max=500 * MS,
    piece_bytes=100,
)


class BrokenLawError(AssertionError):
    """The group has done what it never may."""


def signer(who):
    """Signs for a replica or a client: nobody else calls this."""
    key = f"the secret of {who!r}".encode()
    return lambda data: hmac.digest(key, data, "sha256")


def verify(who, data, signature):
    return signer(who)(data) == signature


class Disk:
    """What a replica has written: ``wanted`` is what a crash may lose."""

    def __init__(self):
        self.kept = {}
        self.wanted = []

    def sync(self, count):
        """Makes the first writes durable; returns the number of the last one."""
        done = self.wanted[:count]
        self.wanted = self.wanted[count:]
        for write in done:
            self.kept.update(write.keep)
            for name in write.drop:
                self.kept.pop(name, None)
        return done[-1].number if done else 0


class Process:
    """One life of a replica, with the state machine of its world."""

    is_honest = True

    def __init__(self, world, me, disk):
        self.world = world
        self.me = me
        self.disk = disk
        clock_ns = world.skews[me]
        self.replica = PbftReplica(me, world.config, signer(me), verify, disk.kept, world.clock.now_ns, clock_ns)
        self.state = b""
        self.last = 0
        self.time_ns = 0
        self.syncing = False
        self.timer = None
        self.wait()

    @property
    def lives(self):
        return self in self.world.processes[self.me]

    def do(self, actions):
        for action in actions:
            match action:
                case Write():
                    self.disk.wanted.append(action)
                    self.sync_later()
                case Send():
                    self.send(action)
                case Execute():
                    self.run(action)
                case TakeCheckpoint():
                    self.later(self.replica.checkpointed, self.state)
                case Restore():
                    self.state = action.state
                    self.last = action.sequence
                    if self.is_honest:
                        self.world.restored(action)
        self.wait()

    def send(self, action):
        world = self.world
        world.send(self.me, action.to, encode(action.message))
        if action.message.kind in (Kind.PREPARE, Kind.COMMIT) and world.rng.random() < world.crash:
            world.clock.after(1, world.restart, self)  # it may have said too much

    def run(self, action):
        self.state, results = self.world.apply(self.state, action)
        if self.is_honest:
            self.world.executed(self, action, results)
        self.last = action.sequence
        self.time_ns = action.time_ns
        self.later(self.replica.executed, results)

    def later(self, tell, what):
        self.world.clock.after(self.world.rng.choice([1, 1, 5 * MS]), self.tell, tell, what)

    def tell(self, tell, what):
        if self.lives:
            self.do(tell(what, self.world.clock.now_ns))

    def sync_later(self):
        if not self.syncing:
            self.syncing = True
            self.world.clock.after(self.world.rng.randrange(1, self.world.sync_ns), self.synced)

    def synced(self):
        if not self.lives:
            return
        self.syncing = False
        number = self.disk.sync(self.world.rng.randrange(1, len(self.disk.wanted) + 1))
        if self.disk.wanted:
            self.sync_later()
        self.do(self.replica.written(number, self.world.clock.now_ns))

    def wait(self):
        if self.timer is None or not self.timer.pending or self.timer.time_ns != self.replica.due_ns:
            if self.timer is not None:
                self.timer.cancel()
            self.timer = self.world.clock.at(self.replica.due_ns, self.wake)

    def wake(self):
        if self.lives:
            self.do(self.replica.pass_time(self.world.clock.now_ns))

    def receive(self, payload, is_request):
        now_ns = self.world.clock.now_ns
        if is_request:
            self.do(self.replica.request(decode_request(payload), now_ns))
        else:
            self.do(self.replica.receive(decode(payload), now_ns))


class Customer:
    """A client that always wants something."""

    def __init__(self, world, name):
        self.world = world
        self.name = name
        self.client = PbftClient(name, world.config, signer(name), verify)
        self.answers = 0
        self.tries = 0
        self.asked_ns = 0
        self.timer = world.clock.after(world.rng.randrange(1, 100 * MS), self.go_on)

    def go_on(self):
        world = self.world
        client = self.client
        if client.request is None:
            client.ask(world.question())
            world.asked[self.name, client.request.sequence] = client.request.data
            self.tries = 0
            self.asked_ns = world.clock.now_ns
        to = [client.view % world.config.size] if self.tries == 0 else range(world.config.size)
        for one in to:
            world.send(self.name, one, encode(client.request), is_request=True)
        self.tries += 1
        self.timer = world.clock.after(250 * MS * self.tries, self.go_on)

    def receive(self, payload):
        sequence = self.client.request and self.client.request.sequence
        result = self.client.receive(decode(payload))
        if result is not None:
            self.world.answered(self, sequence, result)
            self.answers += 1
            self.world.counts["answers"] += 1
            self.world.slowest_ns = max(self.world.slowest_ns, self.world.clock.now_ns - self.asked_ns)
            self.timer.cancel()
            self.timer = self.world.clock.after(self.world.rng.randrange(1, self.world.rest_ns), self.go_on)


class PbftWorld:
    """See the module.

    Args:
        seed: of the story.
        liars: kinds of processes, by the numbers of the replicas that lie.

    Attributes:
        counts: how often something happened.
        slowest_ns: the longest time that a client has waited for an answer.
    """

    slowest_ns = 0

    def __init__(self, seed, liars, config=CONFIG):
        self.rng = random.Random(seed)
        self.clock = Clock(10 * SECOND)
        self.config = config
        self.sync_ns = self.rng.choice([MS, 10 * MS, 60 * MS])
        self.loss = self.rng.choice([0, 0.02, 0.1])
        self.slow = self.rng.choice([0, 0.02])
        self.rest_ns = self.rng.choice([20 * MS, 200 * MS])
        self.skews = [self.rng.randrange(-400 * MS, 400 * MS) for _ in range(config.size)]
        self.liars = liars
        self.cut = set()
        self.start_ns = self.clock.now_ns
        self.are_liars_silent = False
        self.honest = [one for one in range(config.size) if one not in liars]
        self.disks = [Disk() for _ in range(config.size)]
        self.asked = {}
        self.log = {}
        self.states = {0: b""}
        self.places = {}
        self.results = {}
        self.counts = dict.fromkeys(("executed", "answers", "kills", "views", "restored"), 0)
        self.processes = [[] for _ in range(config.size)]
        self.lives = [0] * config.size
        self.crash = self.rng.choice([0, 0, 0.03])  # the share of votes after which a replica is killed
        for me in range(config.size):
            self.start(me)
        self.customers = {name: Customer(self, name) for name in ("ann", "bob", "cid")}

    # ---- the state machine

    def question(self):
        return self.rng.randbytes(self.rng.randrange(20))

    def apply(self, state, action):
        """Returns the state after a batch, which is a digest of all that has run, and the results."""
        state = hashlib.sha256(state + encode(action)).digest()
        return state, [state[:8] + one.data for one in action.requests]

    # ---- what happens

    def start(self, me):
        self.lives[me] += 1
        kind = self.liars.get(me, Process)
        self.processes[me] = kind.begin(self, me) if me in self.liars else [kind(self, me, self.disks[me])]

    def kill(self, me):
        """Ends a replica. What it had not synced is lost, or a part of it."""
        for process in self.processes[me]:
            process.disk.sync(self.rng.randrange(len(process.disk.wanted) + 1))
            process.disk.wanted = []
        self.processes[me] = []
        self.counts["kills"] += 1

    def send(self, sender, to, payload, is_request=False):
        if (sender, to) in self.cut or self.rng.random() < self.loss:
            return
        for _ in range(1 + (self.rng.random() < self.loss)):
            most = 2 * SECOND if self.rng.random() < self.slow else self.rng.choice([2, 20]) * MS
            self.clock.after(self.rng.randrange(1, most), self.arrive, sender, to, payload, is_request)

    def arrive(self, sender, to, payload, is_request):
        if (sender, to) in self.cut:
            return
        if isinstance(to, str):
            self.customers[to].receive(payload)
            return
        for process in self.processes[to]:
            process.receive(payload, is_request)

    def run(self, time_ns):
        self.clock.run(self.clock.now_ns + time_ns)

    # ---- the laws

    def check(self, is_right, what):
        if not is_right:
            raise BrokenLawError(f"{what}, at {self.clock.now_ns / SECOND:.3f} s")

    def executed(self, process, action, results):
        at = action.sequence
        self.check(at > process.last, "a batch that was run before")
        self.check(action.time_ns >= process.time_ns, "time goes back")
        self.check(self.log.setdefault(at, action) == action, f"two batches have place {at}")
        self.check(self.states.setdefault(at, process.state) == process.state, f"a batch is missing before {at}")
        for one, result in zip(action.requests, results, strict=True):
            name = one.client, one.sequence
            self.check(self.asked.get(name) == one.data, "a request that no client has made")
            self.check(self.places.setdefault(name, at) == at, "a request has run twice")
            self.results[name] = result
        self.check(action.time_ns <= self.clock.now_ns + 3 * SECOND, "a time that no honest clock has")
        self.counts["executed"] += 1

    def answered(self, customer, sequence, result):
        self.check(self.results.get((customer.name, sequence)) == result, "a client is told what is wrong")

    def restored(self, action):
        before = max(at for at in self.states if at <= action.sequence)
        self.check(self.states[before] == action.state, "a state that nobody had")
        self.counts["restored"] += 1

    def check_bounds(self):
        for me in self.honest:
            for process in self.processes[me]:
                replica = process.replica
                window = self.config.window
                self.check(len(replica.slots) <= 2 * window, "a log that grows")
                self.check(len(replica.execution.states.held) <= 3 + self.config.size, "too many checkpoints")
                self.check(len(process.disk.kept) <= 3 * 2 * window + 20, "a disk that fills")

    # ---- trouble

    def trouble(self):
        """Lets something go wrong, or right again."""
        chance = self.rng.random()
        me = self.rng.randrange(self.config.size)
        if not self.processes[me]:
            self.start(me)
        elif chance < 0.3:
            self.restart(self.processes[me][0])
        elif chance < 0.5:
            side = [self.rng.random() < 0.5 for _ in range(self.config.size)]
            both = range(self.config.size)
            self.cut = {(one, other) for one in both for other in both if side[one] != side[other]}
        elif chance < 0.6:
            self.cut |= {(me, other) for other in range(self.config.size) if self.rng.random() < 0.7}
        elif chance < 0.7:
            self.cut |= {(other, me) for other in range(self.config.size) if self.rng.random() < 0.7}
        else:
            self.cut = set()

    def restart(self, process):
        """Kills a replica, and soon starts it again."""
        if process.lives:
            self.kill(process.me)
            self.clock.after(self.rng.randrange(1, self.rng.choice([100 * MS, SECOND])), self.start_again, process.me)

    def start_again(self, me):
        if not self.processes[me]:
            self.start(me)

    def heal(self):
        """Ends all trouble but the liars, of whom nobody may need to hear anything any more."""
        self.are_liars_silent = self.rng.random() < 0.5
        self.cut = set()
        self.loss = 0
        self.slow = 0
        self.sync_ns = 5 * MS
        self.crash = 0
        for me in range(self.config.size):
            self.start_again(me)

    def finish(self, time_ns):
        """Waits until all clients have had answers, and all honest replicas have caught up."""
        wanted = {name: one.answers + 2 for name, one in self.customers.items()}
        end_ns = self.clock.now_ns + time_ns
        while any(one.answers < wanted[name] for name, one in self.customers.items()):
            self.check(self.clock.now_ns < end_ns, "clients get no answers though all is well")
            self.run(100 * MS)
        last = max(self.log)
        while any(self.replica(me).execution.last < last for me in self.honest):
            self.check(self.clock.now_ns < end_ns, "a replica does not catch up though all is well")
            self.run(100 * MS)
        while not self.is_together():
            self.check(self.clock.now_ns < end_ns, "a replica stays in an old view though all is well")
            self.run(100 * MS)

    def replica(self, me):
        return self.processes[me][0].replica

    def is_together(self):
        """Whether each honest replica takes part in the last view that one of them is in, or wants a later one."""
        views = [(one.view, one.is_active) for one in (self.replica(me).views for me in self.honest)]
        return min(views) >= max((one for one in views if one[1]), default=(0, True))


def play(seed, liars=None, steps=12, config=CONFIG, kind=PbftWorld):
    """Plays a story; returns its world."""
    world = kind(seed, liars or {}, config)
    for _ in range(steps):
        if world.rng.random() < 0.6:
            world.trouble()
        world.run(world.rng.randrange(400 * MS))
        world.check_bounds()
    world.heal()
    world.finish(10 * SECOND)
    world.counts["views"] += max(world.replica(me).views.view for me in world.honest)
    return world
