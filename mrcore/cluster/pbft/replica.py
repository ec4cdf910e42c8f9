"""One replica of a group: messages, time and the news of its disk go in, and what is to be done comes out.

A batch of requests gets its place in three steps. The primary proposes it (PRE_PREPARE). The others say that they
have accepted it, and nothing else for this place in this view (PREPARE). With 2f of these, no other batch can get the
place in this view, and a replica says so (COMMIT). With 2f + 1 of those, no other batch can get it in any view.

Whoever drives a replica

1. does what the actions say, in their order, and calls :meth:`written`, :meth:`executed` and :meth:`checkpointed` when
   that is done;
2. gives it each message, and calls :meth:`pass_time` when :attr:`due_ns` has come, which is at once after the start;
3. starts it again with all that is durable, and with a new state machine: a :class:`Restore` comes if there is a state;
4. sets :attr:`offset_ns` when the clock of the machine has been set.
"""

from __future__ import annotations

import msgspec

from mrcore.cluster.pbft.batch_clock import BatchClock
from mrcore.cluster.pbft.exchange import Exchange
from mrcore.cluster.pbft.execution import Execution
from mrcore.cluster.pbft.messages import (
    DATA_BYTES_MAX,
    NULL,
    Batch,
    Kind,
    Message,
    Request,
    encode,
    is_signed,
    is_sound,
    read_body,
)
from mrcore.cluster.pbft.outbox import Outbox
from mrcore.cluster.pbft.slots import Slot, SlotRecord, Slots
from mrcore.cluster.pbft.views import ViewRecord, Views

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.cluster.pbft.actions import Action
    from mrcore.cluster.pbft.config import PbftConfig
    from mrcore.cluster.pbft.messages import Sign, Verify


HEAD_BYTES = 512
"""More than a request has beside its data."""
PASSED_ON_MAX = 256
"""While so many requests wait, none is taken from other replicas: a liar may make up clients. Real ones ask again."""


class PbftReplica:
    """See the module. No message makes it raise, whoever has sent it.

    Args:
        me: the number of this replica, from 0.
        config: settings of the group.
        sign: signs bytes for this replica.
        verify: says whether a replica or a client has signed bytes. A client that it does not know has not.
        kept: what is durable, by name; empty at the first start.
        now_ns: the time of a clock that is never set; as in all calls.
        admits: says whether a request may be ordered now. What was ordered runs, whatever it says later.

    Attributes:
        due_ns: when to call :meth:`pass_time` next.
        offset_ns: how far the clock that requests are to see is ahead of ``now_ns``.
    """

    def __init__(
        self,
        me: int,
        config: PbftConfig,
        sign: Sign,
        verify: Verify,
        kept: Mapping[str, bytes],
        now_ns: int,
        offset_ns: int = 0,
        admits: Callable[[Request], bool] = lambda request: True,
    ) -> None:
        self.me = me
        self.config = config
        self.verify = verify
        self.now_ns = now_ns
        self.offset_ns = offset_ns
        self._admits = admits
        self._clock = BatchClock(config.clock_ns_max)
        self.outbox = Outbox(me, [one for one in range(config.size) if one != me], sign)
        self.slots = Slots(0, config)
        self.execution = Execution(self)
        self.views = Views(self)
        self.exchange = Exchange(self)
        self._body_bytes_max = config.batch_bytes + DATA_BYTES_MAX + HEAD_BYTES * config.batch_max
        self._next = 1  # the place of the next batch, if this replica leads
        self._proposed_ns = 0  # the time of the last one
        self._load(kept)
        self.due_ns = now_ns

    # ---- what happens --------------------------------------------------------------------------------

    def receive(self, message: Message, now_ns: int) -> list[Action]:
        """Takes the message of a replica. The transport need not know who has sent it."""
        self.now_ns = now_ns
        slot = self.slots.get(message.sequence)
        if slot is not None and slot.has_enough(message):
            return []  # to check a signature costs more than all else
        if message.sender != self.me and is_sound(message, self.config.size, self.verify):
            self._hear(message)
        return self._take_actions()

    def request(self, request: Request, now_ns: int) -> list[Action]:
        """Takes the request of a client. If it has run, the client is told the result again."""
        self.now_ns = now_ns
        requests = self.execution.requests
        if self._admits(request) and is_signed(request, self.verify):
            if request.sequence == requests.last(request.client):
                self.execution.reply(request.client)
            elif requests.add(request) and self.me != self.views.primary:  # the client may not know who leads
                message = self.outbox.make(Kind.REQUEST, self.views.view, 0, request)
                self.outbox.tell(message, [self.views.primary])
        return self._take_actions()

    def pass_time(self, now_ns: int) -> list[Action]:
        """Does what is due."""
        self.now_ns = now_ns
        if now_ns >= self.views.due_ns:
            self.views.pass_time()
        if now_ns >= self.exchange.due_ns:
            self.exchange.pass_time()
        return self._take_actions()

    def written(self, number: int, now_ns: int) -> list[Action]:
        """Hears that all writes up to this one are durable."""
        self.now_ns = now_ns
        self.outbox.written(number)
        return self._take_actions()

    def executed(self, results: Sequence[bytes], now_ns: int) -> list[Action]:
        """Takes the results of the last Execute, one for each request."""
        self.now_ns = now_ns
        self.execution.finish(results)
        self.views.note_progress()
        return self._take_actions()

    def checkpointed(self, state: bytes, now_ns: int) -> list[Action]:
        """Takes the state that the last TakeCheckpoint has asked for."""
        self.now_ns = now_ns
        self.execution.hold(state)
        return self._take_actions()

    # ---- messages ------------------------------------------------------------------------------------

    def _hear(self, message: Message) -> None:
        match message.kind:
            case Kind.PRE_PREPARE | Kind.PREPARE | Kind.COMMIT:
                self._count(message)
            case Kind.CHECKPOINT:
                self.execution.states.vote(message)
                self._move_window()
            case Kind.VIEW_CHANGE:
                self.views.hear_change(message)
            case Kind.NEW_VIEW:
                self.views.hear_new_view(message)
            case Kind.STATUS:
                self.exchange.answer(message)
            case Kind.FETCH:
                self.exchange.serve(message)
            case Kind.BODY:
                self.exchange.take(message)
            case Kind.REQUEST:
                request = read_body(message.body, Request)
                requests = self.execution.requests
                is_room = len(self.execution.requests.waiting) < PASSED_ON_MAX
                if request is not None and is_room and self._admits(request) and is_signed(request, self.verify):
                    requests.add(request)

    def _count(self, message: Message) -> None:
        slot = self.slots.make(message.sequence)
        if slot is None:
            return
        if message.kind is not Kind.PRE_PREPARE:
            slot.count(message, self.config)
        elif message.sender == message.view % self.config.size and len(message.body) <= self._body_bytes_max:
            slot.propose(message, self.views.view)
        self.advance(slot)

    def advance(self, slot: Slot) -> None:
        """Votes for what can be voted for."""
        view = self.views.view
        if self.views.is_active and slot.sequence <= self.slots.high:
            digest = slot.digest_in(view) or self._accept(slot)
            is_new = slot.prepared is None or slot.prepared[0] < view
            if digest is not None and is_new and slot.is_prepared(view, digest, self.config):
                slot.prepared = view, digest
                self._keep(slot)
                self.outbox.vote(self.outbox.make(Kind.COMMIT, view, slot.sequence, digest))

    def advance_all(self) -> None:
        """The same for all places, after something has changed for many."""
        for slot in self.slots.all():
            self.advance(slot)

    def _accept(self, slot: Slot) -> bytes | None:
        """Accepts the batch that is to have a place in this view, if it is here; returns its digest."""
        view = self.views.view
        decision = self.views.decision
        proposal = slot.proposal
        if slot.sequence <= decision.last:
            digest = decision.digest_at(slot.sequence)
            if digest is not None and not slot.has(digest):
                self.exchange.fetch(digest, slot.sequence)
                return None
        elif proposal is None or proposal.view != view or slot.refused == view:
            return None
        elif not self._is_fit(slot, proposal.body):
            slot.refused = view
            return None
        else:
            digest = proposal.digest
            slot.batches[digest] = proposal.body
        if digest is not None:
            self._vote(slot, digest)
        return digest

    def _vote(self, slot: Slot, digest: bytes) -> None:
        forgotten = slot.vote(self.views.view, digest)
        self._keep(slot, digest, forgotten)
        if self.me != self.views.primary:  # it has said so by its proposal
            self.outbox.vote(self.outbox.make(Kind.PREPARE, self.views.view, slot.sequence, digest))

    def _is_fit(self, slot: Slot, body: bytes) -> bool:
        """Returns whether a proposal has only what clients have asked for, and a time that can be right."""
        batch = read_body(body, Batch)
        if batch is None or len(batch.requests) > self.config.batch_max or not all(map(self._admits, batch.requests)):
            return False
        late_ns = self.now_ns + self.offset_ns - batch.time_ns
        early_ns = batch.time_ns - self._time()
        if max(late_ns, early_ns) > self.config.clock_ns_max or batch.time_ns < self._time_before(slot):
            return False
        return all(is_signed(one, self.verify) for one in batch.requests)

    def _time(self) -> int:
        return self._clock.read(self.now_ns, self.now_ns + self.offset_ns, self.execution.time_ns)

    def _time_before(self, slot: Slot) -> int:
        """Returns the time of the batch before a place, or of the last one that has run."""
        before = self.slots.get(slot.sequence - 1)
        digest = before.digest_in(self.views.view) if before else None
        batch = read_body(before.batches[digest], Batch) if before and digest and digest != NULL else None
        return max(self.execution.time_ns if slot.sequence > self.execution.last else 0, batch.time_ns if batch else 0)

    # ---- leading -------------------------------------------------------------------------------------

    def begin_view(self) -> None:
        """Votes for what a new view begins with."""
        self._next = max(self.views.decision.last, self.execution.last) + 1
        self._proposed_ns = 0  # the clock may have been ahead when this replica led before
        self.execution.requests.begin_view()
        for sequence in range(self.views.decision.start + 1, self.views.decision.last + 1):
            self.slots.make(sequence)
        self.advance_all()

    def _propose(self) -> None:
        """Proposes batches of what waits, as long as not too many are on their way."""
        last = min(self.slots.high, self.execution.last + self.config.batches_max)
        while self.views.is_active and self.me == self.views.primary and self._next <= last:
            requests = self.execution.requests.take(self.config.batch_max, self.config.batch_bytes)
            slot = self.slots.make(self._next)
            if not requests or slot is None:
                return
            self._proposed_ns = max(self._time(), self._proposed_ns, self.execution.time_ns)
            batch = Batch(self._proposed_ns, requests)
            message = self.outbox.make(Kind.PRE_PREPARE, self.views.view, self._next, batch)
            slot.batches[message.digest] = message.body
            self._vote(slot, message.digest)
            self.outbox.vote(message)
            self._next += 1

    # ---- checkpoints ---------------------------------------------------------------------------------

    def _move_window(self) -> None:
        """Lets the log begin behind the last checkpoint that a quorum has, and this replica, too."""
        states = self.execution.states
        found = states.certified(self.slots.low, self.config.quorum)
        stable = [sequence for sequence, root in states.names(self.slots.low + 1) if (sequence, root) in found]
        if stable:
            self._begin_log(stable[-1])

    def _begin_log(self, low: int) -> None:
        gone = self.slots.move(low)
        names = [f"slot/{slot.sequence}" for slot in gone]
        names += [_name(slot, digest) for slot in gone for digest in slot.batches]
        names += [f"state/{sequence}" for sequence in self.execution.states.drop(low)]
        self.outbox.write({"low": encode(low)}, names)
        self.advance_all()

    def restore(self, sequence: int, state: bytes) -> None:
        """Goes on from a state that others had."""
        if self.execution.restore(sequence, state):
            self.outbox.write({f"state/{sequence}": state})
            # Others may wait for this word: perhaps no more than f + 1 have taken the checkpoint themselves.
            root = self.execution.states.held[sequence].root
            self.outbox.vote(self.outbox.make(Kind.CHECKPOINT, 0, sequence, root))
            self._begin_log(sequence)
            self._next = max(self._next, sequence + 1)

    # ---- what is kept --------------------------------------------------------------------------------

    def _keep(self, slot: Slot, digest: bytes = NULL, forgotten: Sequence[bytes] = ()) -> None:
        """Wants the votes for a place to be durable, and a batch."""
        keep = {f"slot/{slot.sequence}": encode(slot.record)}
        if digest != NULL:
            keep[_name(slot, digest)] = slot.batches[digest]
        self.outbox.write(keep, [_name(slot, one) for one in forgotten])

    def _load(self, kept: Mapping[str, bytes]) -> None:
        """Goes on as before a restart. What is kept is this replica's own, so it is believed."""
        numbers = {
            kind: sorted(int(name.split("/")[1]) for name in kept if name.startswith(kind))
            for kind in ("slot/", "state/")
        }
        if "low" in kept:
            self.slots.low = msgspec.msgpack.decode(kept["low"], type=int)
        if "view" in kept:
            self.views.load(msgspec.msgpack.decode(kept["view"], type=ViewRecord))
        for sequence in numbers["state/"]:
            root = self.execution.states.add(sequence, kept[f"state/{sequence}"])
            self.outbox.vote(self.outbox.make(Kind.CHECKPOINT, 0, sequence, root))
        for sequence in numbers["state/"][-1:]:
            self.execution.restore(sequence, kept[f"state/{sequence}"])
        for sequence in numbers["slot/"]:
            slot = Slot(sequence, msgspec.msgpack.decode(kept[f"slot/{sequence}"], type=SlotRecord))
            self.slots.put(slot)
            for digest in slot.pre_prepared:
                if digest != NULL:
                    slot.batches[digest] = kept[_name(slot, digest)]
            self._say_again(slot)
        proposed = [slot.sequence for slot in self.slots.all() if slot.digest_in(self.views.view) is not None]
        self._next = max(self.views.decision.last, self.execution.last, *proposed) + 1

    def _say_again(self, slot: Slot) -> None:
        """Makes the last votes for a place anew, for those who have not got them."""
        make = self.outbox.make
        view = self.views.view
        digest = slot.digest_in(view)
        if digest is not None and self.me != self.views.primary:
            self.outbox.vote(make(Kind.PREPARE, view, slot.sequence, digest))
        elif digest is not None and slot.sequence > self.views.decision.last:
            batch = read_body(slot.batches[digest], Batch)
            assert batch is not None
            self.outbox.vote(make(Kind.PRE_PREPARE, view, slot.sequence, batch))
        if slot.prepared is not None:
            self.outbox.vote(make(Kind.COMMIT, slot.prepared[0], slot.sequence, slot.prepared[1]))

    def _take_actions(self) -> list[Action]:
        while True:
            own = self.outbox.take_own()
            if own is not None:
                self._hear(own)
                continue
            self.execution.go_on()
            self._propose()
            if not self.outbox.is_ready:
                break
        self.views.watch()
        self.due_ns = min(self.views.due_ns, self.exchange.due_ns)
        return self.outbox.take_actions()


def _name(slot: Slot, digest: bytes) -> str:
    return f"batch/{slot.sequence}/{digest.hex()}"
