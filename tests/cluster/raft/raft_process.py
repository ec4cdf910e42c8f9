"""One life of a node: it does what the node says, with a disk that is slow and forgetful, and may be full."""

from raft_store import encode_request

from mrcore.cluster.raft.actions import Commit, EndRead, ReportRole, Restore, Role, Send, Write
from mrcore.cluster.raft.log import RaftLog
from mrcore.cluster.raft.messages import Vote, decode, encode
from mrcore.cluster.raft.node import Durable, RaftNode

MS = 1_000_000
REFUSED = "refused"  # the answer of a node that does not lead
TAIL_MAX = 40  # entries that are not final: a node that has more takes no requests


class Disk:
    """What a node has written: a crash may lose what is ``wanted``.

    ``is_lying``: it says that all is written, and nothing is.
    """

    def __init__(self, state):
        self.state = state
        self.wanted = []
        self.is_lying = False

    def sync(self, count):
        """Makes the first writes durable; returns the number of the last one."""
        done = self.wanted[:count]
        self.wanted = self.wanted[count:]
        for write in () if self.is_lying else done:
            log = RaftLog(self.state.snapshot, self.state.entries)
            if write.snapshot is not None:
                log.compact(write.snapshot)
            if write.start:
                log.put(write.start, write.entries)
            entries = tuple(log.entries(log.snapshot.index + 1, log.last + 1))
            self.state = Durable(log.snapshot, write.term, write.vote, entries)
        return done[-1].number if done else 0

    def has_new_vote(self):
        """Whether a vote is to be written."""
        return any(one.vote and (one.term, one.vote) != (self.state.term, self.state.vote) for one in self.wanted)


class Dice:
    """What is random for a node. If the theme wants that, many throw the same."""

    def __init__(self, world):
        self.world = world

    def randrange(self, stop):
        return self.world.rng.choice([0, stop // 2] if self.world.theme.is_close else [self.world.rng.randrange(stop)])


class Process:
    """See the module.

    Attributes:
        name: of the node.
        place: where it runs; another one than its name if somebody has started the node twice.
        stopped: what has come since it was stopped; None: it runs.
    """

    def __init__(self, world, name, place):
        self.world = world
        self.name = name
        self.place = place
        self.disk = world.disks[place]
        self.clock = world.clocks[place]
        self.node = RaftNode(name, self.disk.state, Dice(world), self.clock.now_ns, world.config)
        self.applied = self.disk.state.snapshot.index
        self.store = world.store(self.disk.state.snapshot.data)
        self.timer = None
        self.timer_ns = 0
        self.syncing = False
        self.stopped = None
        self.reads = {}
        self.late_reads = []
        self.asked = {}
        self.numbers = 0
        self.told = 0  # the last term in which it led and found something final

    @property
    def lives(self):
        return self.world.processes.get(self.place) is self

    def do(self, actions):
        """Does what the node wants done."""
        world = self.world
        for action in actions:
            match action:
                case Write():
                    self.disk.wanted.append(action)
                    self.sync_soon()
                case Send():
                    is_vote = isinstance(action.message, Vote) and action.message.is_granted
                    world.send(self.name, action.to, encode(action.message), is_vote=is_vote)
                    if is_vote and world.rng.random() < world.theme.restarts:
                        world.clock.after(1, world.restart, self)  # it may have said too much
                case Commit():
                    self.commit(action)
                    if self.node.role is Role.LEADER and self.told != self.node.term:
                        self.told = self.node.term
                        world.tell(self)
                case Restore(snapshot=snapshot):
                    world.laws.restore(self, snapshot)
                    self.applied = snapshot.index
                    self.store = world.store(snapshot.data)
                case ReportRole(role=Role.LEADER, term=term):
                    world.laws.lead(self, term)
                    world.meet(self)
                case EndRead(number=number, index=index):
                    self.end_read(number, index)
        if self.applied - self.node.log.snapshot.index >= world.entries_max:
            self.compact()
        world.laws.is_short(self)
        world.counts["refusals"] += len(self.node.refused())
        self.wait()

    # ---- the disk and the time

    def sync_soon(self):
        if not self.syncing:
            self.syncing = True
            self.world.clock.after(self.world.rng.randrange(1, self.world.sync_ns), self.synced)

    def synced(self):
        if not self.lives:
            return
        if self.world.is_failing(self):
            if not self.world.theme.is_stubborn:
                self.world.restart(self)
                return
            self.disk.is_lying = True  # what it should have stopped for
        self.syncing = False
        number = self.disk.sync(self.world.rng.randrange(1, len(self.disk.wanted) + 1))
        if self.disk.wanted:
            self.sync_soon()
        self.do(self.node.written(number, self.clock.now_ns))

    def wait(self):
        """Sees that the node is called when something is due. A timer that comes too early is left alone."""
        due_ns = self.node.due_ns
        if self.timer is None or due_ns < self.timer_ns:
            if self.timer is not None:
                self.timer.cancel()
            self.timer_ns = due_ns
            self.timer = self.clock.after(max(1, due_ns - self.clock.now_ns), self.wake)

    def wake(self):
        self.timer = None
        if not self.lives:
            return
        if self.stopped is not None:
            self.timer = self.world.clock.after(10 * MS, self.wake)
        elif self.node.due_ns <= self.clock.now_ns:
            self.do(self.node.pass_time(self.clock.now_ns))
        else:
            self.wait()

    def compact(self):
        if self.applied > self.node.log.snapshot.index:
            self.world.counts["snapshots"] += 1
            self.do(self.node.compact(self.applied, self.store.snapshot(), self.clock.now_ns))

    # ---- others

    def receive(self, sender, payload):
        """Takes a message of another node."""
        if self.stopped is not None:
            self.stopped.append((self.receive, sender, payload))
        elif self.lives:
            self.do(self.node.receive(sender, decode(payload), self.clock.now_ns))

    def serve(self, request):
        """Does what a client wants, if this node leads."""
        if self.stopped is not None:
            self.stopped.append((self.serve, request))
        elif request.action[0] == "get":
            self.read(request)
        elif self.node.log.last - self.node.commit < TAIL_MAX:
            index, actions = self.node.propose([encode_request(request)], self.clock.now_ns)
            if index:
                self.asked[request.client] = request.number
            else:
                self.answer(request, REFUSED)
            self.do(actions)

    def read(self, request):
        self.numbers += 1
        self.reads[self.numbers] = request, len(self.world.laws.log)
        self.do(self.node.read(self.numbers, self.clock.now_ns))

    def end_read(self, number, index):
        request, final = self.reads.pop(number)
        if not index:
            self.answer(request, REFUSED)
            return
        self.world.laws.read(final, index)
        self.late_reads.append((index, request))
        self.answer_reads()

    def answer_reads(self):
        late = []
        for index, request in self.late_reads:
            if index <= self.applied:
                self.answer(request, self.store.values.get(request.key))
            else:
                late.append((index, request))
        self.late_reads = late

    def commit(self, action):
        self.world.laws.follows(self, action.start)
        for entry in action.entries:
            self.applied += 1
            self.world.laws.final(self, self.applied, entry)
            request, result = self.store.apply(b"" if entry.kind else entry.data)
            if request is not None and self.asked.get(request.client) == request.number:
                self.answer(request, result)
        self.answer_reads()

    def answer(self, request, result):
        client = self.world.clients.get(request.client)
        if client is not None:
            self.world.carry(client.hear, request.number, result, self.node.leader)
