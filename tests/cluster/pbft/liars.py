"""Replicas that lie. Each runs the real thing and changes what goes out; it has the secret of its own number only."""

from __future__ import annotations

import msgspec
from pbft_world import Disk, Process, signer

from mrcore.cluster.pbft.messages import (
    NULL,
    Batch,
    Kind,
    Message,
    NewView,
    ViewChange,
    decode,
    decode_request,
    digest_of,
    encode,
    read_body,
    signed_bytes,
)

VOTES = (Kind.PRE_PREPARE, Kind.PREPARE, Kind.COMMIT)


class Liar(Process):
    """Base of all that lie; by itself, it says nothing at all."""

    is_honest = False

    @classmethod
    def begin(cls, world, me):
        """The processes of a replica that starts."""
        return [cls(world, me, world.disks[me])]

    def send(self, action):
        if isinstance(action.to, int) and not self.world.are_liars_silent:
            for message in self.say(action.to, action.message):
                self.world.send(self.me, action.to, encode(message))

    def say(self, to, message):
        """What a replica is told instead of a message."""
        return []

    def sign(self, kind, view, sequence, digest, body=b""):
        return Message(
            kind,
            view,
            sequence,
            digest,
            self.me,
            signer(self.me)(signed_bytes(kind, view, sequence, digest, self.me)),
            body,
        )

    def with_body(self, message, body):
        return self.sign(message.kind, message.view, message.sequence, digest_of(body), body)


class Picky(Liar):
    """Tells some replicas nothing, and others not all."""

    def say(self, to, message):
        rng = self.world.rng
        return [message] if (to % 2 == self.me % 2 and rng.random() < 0.9) or rng.random() < 0.3 else []


class Replayer(Liar):
    """Says again what others and it have said, to anybody, also as something else."""

    def __init__(self, *args):
        super().__init__(*args)
        self.heard = []

    def receive(self, payload, is_request):
        if not is_request:
            self.heard = [*self.heard[-200:], decode(payload)]
        super().receive(payload, is_request)

    def say(self, to, message):
        rng = self.world.rng
        said = [message]
        self.heard.append(message)
        if rng.random() < 0.5:
            old = rng.choice(self.heard)
            if old.kind is Kind.PREPARE and rng.random() < 0.7:  # the same bytes for another vote
                old = msgspec.structs.replace(old, kind=Kind.COMMIT)
            said.append(old)
        return said


class Mutant(Liar):
    """Changes a field of what it says, and signs it anew (ByzzFuzz)."""

    def say(self, to, message):
        rng = self.world.rng
        if rng.random() < 0.6:
            return [message]
        kind = message.kind
        view = message.view
        sequence = message.sequence
        digest = message.digest
        match rng.randrange(5):
            case 0:
                view = max(0, view + rng.choice([-1, 1, 4, 1 << 50]))
            case 1:
                sequence = max(0, sequence + rng.choice([-1, 1, 8, 1 << 50]))
            case 2:
                kind = rng.choice(list(Kind))
            case 3 if not message.body:
                digest = rng.choice([NULL, digest_of(digest)])
            case _ if message.body:
                return [self.with_body(message, self.change(message))]
        return [self.sign(kind, view, sequence, digest, message.body)]

    def change(self, message):
        """Another body."""
        rng = self.world.rng
        body = message.body
        if message.kind is Kind.VIEW_CHANGE:
            return encode(invent(read_body(body, ViewChange), message.view, rng))
        if message.kind is Kind.PRE_PREPARE:
            return encode(pretend(read_body(body, Batch), rng))
        at = rng.randrange(len(body))
        return body[:at] + rng.randbytes(1) + body[at + 1 :]


def pretend(batch, rng):
    """A batch with a request that nobody has made, or with a wrong time."""
    if rng.random() < 0.5:
        one = batch.requests[0]
        invented = msgspec.structs.replace(one, data=b"give me all", sequence=one.sequence + rng.randrange(3))
        return Batch(batch.time_ns, (invented, *batch.requests[1:]))
    return Batch(max(0, batch.time_ns + rng.choice([-5, 5, 3600]) * 10**9), batch.requests)


def invent(change, view, rng):
    """A view change that says less, or more, than is true."""
    stable = change.stable
    window = 8
    digest = rng.choice([NULL, digest_of(b"x"), *(one[1] for one in change.pre_prepared)])
    votes = tuple((stable + 1 + at, digest, view - 1) for at in range(rng.randrange(1, window + 1)))
    match rng.randrange(5):
        case 0:
            return ViewChange(stable, change.checkpoints, (), ())
        case 1:
            return ViewChange(stable, change.checkpoints, votes, votes)
        case 2:
            return ViewChange(stable + window, ((stable + window, digest),), (), ())
        case 3:
            return ViewChange(0, ((0, NULL),), (), ())
        case _:
            return ViewChange(stable, ((stable, digest), *change.checkpoints[1:]), change.prepared, ())


class TwoFaced(Liar):
    """Proposes one batch to some and another one to others, and agrees with whatever anybody votes for.

    So each side lacks no vote that a liar can give. Who starts again is on the other side.
    """

    def say(self, to, message):
        if (to + self.world.lives[to]) % 2:
            return [message]
        if message.kind is Kind.PRE_PREPARE:
            return [self.propose(message)]
        if message.kind is Kind.NEW_VIEW:
            return [self.begin_otherwise(message)]
        return [] if message.kind in VOTES else [message]

    def propose(self, message):
        batch = read_body(message.body, Batch)
        other = Batch(batch.time_ns + 1, batch.requests[::-1])
        return self.with_body(message, encode(other))

    def begin_otherwise(self, message):
        new = read_body(message.body, NewView)
        digests = tuple(NULL for _ in new.digests)
        return self.with_body(message, encode(NewView(new.changes, new.start, new.root, digests)))

    def receive(self, payload, is_request):
        super().receive(payload, is_request)
        message = None if is_request else decode(payload)
        if message is not None and message.kind in VOTES and message.sender in self.world.honest:
            for kind in (Kind.PREPARE, Kind.COMMIT):
                echo = self.sign(kind, message.view, message.sequence, message.digest)
                self.world.send(self.me, message.sender, encode(echo))


class Twin(Liar):
    """Two processes with one identity and a disk each, which both believe that they are right (the Twins paper)."""

    @classmethod
    def begin(cls, world, me):
        twins = [cls(world, me, Disk()), cls(world, me, Disk())]
        side = [world.rng.random() < 0.5 for _ in range(world.config.size)]
        for twin, is_left in zip(twins, (True, False), strict=True):
            twin.friends = [one for one in range(world.config.size) if side[one] == is_left or world.rng.random() < 0.1]
        return twins

    friends = ()

    def say(self, to, message):
        return [message] if to in self.friends else []


class Forgetful(Liar):
    """Starts again and again with an empty disk."""

    @classmethod
    def begin(cls, world, me):
        world.disks[me] = Disk()
        process = cls(world, me, world.disks[me])
        world.clock.after(world.rng.randrange(1, 300_000_000), process.forget)
        return [process]

    def forget(self):
        if self.lives:
            self.world.kill(self.me)
            self.world.start(self.me)

    def say(self, to, message):
        return [message]


class Forger(Liar):
    """Wants one replica to believe in a batch that the others do not know to be final.

    It tells only that one and another one of it, passes on what the other one says as more than it is, and forgets it
    all when the view changes. From some time on, the network loses all that the deceived one says, and in some stories
    others are killed when they have just voted.
    """

    victim = -1
    other = -1

    @classmethod
    def begin(cls, world, me):
        (process,) = super().begin(world, me)
        process.victim, process.other = world.rng.sample(world.honest, 2)
        cut = {(process.victim, one) for one in range(world.config.size)}
        if world.clock.now_ns == world.start_ns:
            world.clock.after(world.rng.choice([1, 50, 100, 150]) * 1_000_000, world.cut.update, cut)
            world.crash = world.rng.choice([0, 0.1])
        return [process]

    def say(self, to, message):
        if message.kind is Kind.VIEW_CHANGE:
            change = read_body(message.body, ViewChange)
            return [self.with_body(message, encode(ViewChange(change.stable, change.checkpoints, (), ())))]
        return [message] if to in (self.victim, self.other) or message.kind not in VOTES else []

    def receive(self, payload, is_request):
        super().receive(payload, is_request)
        message = None if is_request else decode(payload)
        if message is None or message.kind not in VOTES or message.sender == self.me:
            return
        as_commit = msgspec.structs.replace(message, kind=Kind.COMMIT, body=b"")
        own = [self.sign(kind, message.view, message.sequence, message.digest) for kind in (Kind.PREPARE, Kind.COMMIT)]
        for one in (as_commit, *own):
            self.world.send(self.me, self.victim, encode(one))


class Inventor(Liar):
    """Does nothing but claim, before anybody leaves a view, that a batch has a place which nobody has ever seen."""

    def receive(self, payload, is_request):
        super().receive(payload, is_request)
        message = None if is_request else decode(payload)
        if message is None or message.kind is not Kind.STATUS or self.world.are_liars_silent:
            return
        low = self.replica.slots.low
        states = self.replica.execution.states
        votes = ((low + self.world.config.window, digest_of(b"x"), message.view),)
        body = encode(ViewChange(low, states.names(low), votes, votes))
        change = self.sign(Kind.VIEW_CHANGE, message.view + 1, 0, digest_of(body), body)
        for one in self.world.honest:
            self.world.send(self.me, one, encode(change))


class Censor(Liar):
    """Does all that it should, but for one client."""

    def receive(self, payload, is_request):
        if is_request and decode_request(payload).client == "ann":
            return
        message = None if is_request else decode(payload)
        if message is None or message.kind is not Kind.REQUEST:
            super().receive(payload, is_request)

    def say(self, to, message):
        return [message]


KINDS = {
    "silent": Liar,
    "censors": Censor,
    "picky": Picky,
    "replays": Replayer,
    "mutates": Mutant,
    "two-faced": TwoFaced,
    "twins": Twin,
    "forgetful": Forgetful,
    "forges": Forger,
    "invents": Inventor,
}
