"""A PBFT replica as a state machine: it takes messages, time and completed writes, and returns actions.

A batch of requests gets its sequence number in three phases. The primary proposes it (PRE_PREPARE). Each backup
announces that it accepts this batch, and no other, for that number in this view (PREPARE). After 2f PREPAREs no other
batch can get the number in this view, which each replica announces (COMMIT). After 2f + 1 COMMITs no other batch can
get it in any view.

The caller must:

1. perform the actions in order, and call :meth:`written`, :meth:`executed` and :meth:`checkpointed` as they complete;
2. pass in each message, and call :meth:`pass_time` at :attr:`due_ns`, which is first due immediately after the start;
3. restart a replica with all its durable data and a new state machine, for which a :class:`Restore` follows if there is
   a checkpoint;
4. update :attr:`offset_ns` when the machine's wall clock is adjusted.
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
"""An upper bound on the encoded size of a request, excluding its data."""
PASSED_ON_MAX = 256
"""Forwarded requests are dropped while this many requests are pending.

A faulty replica may invent clients, whereas real clients retry.
"""


class PbftReplica:
    """One replica of a Byzantine-fault-tolerant log. No message from any sender makes it raise an exception.

    Its event methods return a list of actions, which the caller performs in order.

    Args:
        me: the number of this replica, from 0.
        config: the settings of the group.
        sign: signs bytes with this replica's key.
        verify: checks the signature of a replica or client. It must return False for an unknown client.
        kept: the durable data, by name; empty at the first start.
        now_ns: the time of a monotonic clock. All calls must use the same clock.
        admits: decides whether a request may be ordered now. Once ordered, a request is executed regardless.

    Attributes:
        due_ns: when to call :meth:`pass_time` next.
        offset_ns: the wall-clock time that requests see, minus ``now_ns``.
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
        self.outbox = Outbox(me, [replica for replica in range(config.size) if replica != me], sign)
        self.slots = Slots(0, config)
        self.execution = Execution(self)
        self.views = Views(self)
        self.exchange = Exchange(self)
        self._body_bytes_max = config.batch_bytes + DATA_BYTES_MAX + HEAD_BYTES * config.batch_max
        self._next_sequence = 1  # the sequence number of the next batch, while this replica is the primary
        self._proposed_ns = 0  # the timestamp of the last proposed batch
        self._load(kept)
        self.due_ns = now_ns

    # ---- events --------------------------------------------------------------------------------------

    def receive(self, message: Message, now_ns: int) -> list[Action]:
        """Handles a replica's message. It is signed, so the transport need not authenticate the sender."""
        self.now_ns = now_ns
        slot = self.slots.get(message.sequence)
        if slot is not None and slot.has_enough(message):
            return []  # a redundant vote: skip the signature check, which dominates the cost
        if message.sender != self.me and is_sound(message, self.config.size, self.verify):
            self._dispatch(message)
        return self._take_actions()

    def request(self, request: Request, now_ns: int) -> list[Action]:
        """Handles a client's request. If it was already executed, its result is sent again."""
        self.now_ns = now_ns
        requests = self.execution.requests
        if self._admits(request) and is_signed(request, self.verify):
            if request.sequence == requests.last(request.client):
                self.execution.reply(request.client)
            elif requests.add(request) and self.me != self.views.primary:  # the client may not know the primary
                message = self.outbox.make(Kind.REQUEST, self.views.view, 0, request)
                self.outbox.tell(message, [self.views.primary])
        return self._take_actions()

    def pass_time(self, now_ns: int) -> list[Action]:
        """Handles the view-change and STATUS timers that have expired by ``now_ns``."""
        self.now_ns = now_ns
        if now_ns >= self.views.due_ns:
            self.views.pass_time()
        if now_ns >= self.exchange.due_ns:
            self.exchange.pass_time()
        return self._take_actions()

    def written(self, number: int, now_ns: int) -> list[Action]:
        """Records that all writes up to ``number`` are durable."""
        self.now_ns = now_ns
        self.outbox.written(number)
        return self._take_actions()

    def executed(self, results: Sequence[bytes], now_ns: int) -> list[Action]:
        """Accepts the results of the last Execute action, one for each request."""
        self.now_ns = now_ns
        self.execution.finish(results)
        self.views.note_progress()
        return self._take_actions()

    def checkpointed(self, state: bytes, now_ns: int) -> list[Action]:
        """Accepts the state that the last TakeCheckpoint action requested."""
        self.now_ns = now_ns
        self.execution.hold(state)
        return self._take_actions()

    # ---- messages ------------------------------------------------------------------------------------

    def _dispatch(self, message: Message) -> None:
        """Passes an authenticated message to the handler for its kind."""
        match message.kind:
            case Kind.PRE_PREPARE | Kind.PREPARE | Kind.COMMIT:
                self._record_in_slot(message)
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
                has_capacity = len(self.execution.requests.waiting) < PASSED_ON_MAX
                if request is not None and has_capacity and self._admits(request) and is_signed(request, self.verify):
                    requests.add(request)

    def _record_in_slot(self, message: Message) -> None:
        """Records a PRE_PREPARE, PREPARE or COMMIT under its sequence number, and casts any vote that it enables."""
        slot = self.slots.make(message.sequence)
        if slot is None:
            return
        if message.kind is not Kind.PRE_PREPARE:
            slot.count(message, self.config)
        elif message.sender == message.view % self.config.size and len(message.body) <= self._body_bytes_max:
            slot.propose(message, self.views.view)
        self.advance(slot)

    def advance(self, slot: Slot) -> None:
        """Casts the votes that are now possible for one sequence number (slot) of the log.

        These are PREPARE for an acceptable batch, and COMMIT once a quorum has accepted it.
        """
        view = self.views.view
        if self.views.is_active and slot.sequence <= self.slots.high:
            digest = slot.digest_in(view) or self._accept(slot)
            is_new = slot.prepared is None or slot.prepared[0] < view
            if digest is not None and is_new and slot.is_prepared(view, digest, self.config):
                slot.prepared = view, digest
                self._persist_slot(slot)
                self.outbox.vote(self.outbox.make(Kind.COMMIT, view, slot.sequence, digest))

    def advance_all(self) -> None:
        """Casts the votes that are now possible in all slots, as after a view change or a stable checkpoint."""
        for slot in self.slots.all():
            self.advance(slot)

    def _accept(self, slot: Slot) -> bytes | None:
        """Votes for the slot's batch in this view. Returns its digest, or None if it is missing or invalid."""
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
        elif not self._is_valid_proposal(slot, proposal.body):
            slot.refused = view
            return None
        else:
            digest = proposal.digest
            slot.batches[digest] = proposal.body
        if digest is not None:
            self._vote(slot, digest)
        return digest

    def _vote(self, slot: Slot, digest: bytes) -> None:
        """Persists this replica's acceptance of a batch and, on a backup, broadcasts the PREPARE."""
        evicted = slot.vote(self.views.view, digest)
        self._persist_slot(slot, digest, evicted)
        if self.me != self.views.primary:  # the primary's PRE_PREPARE counts as its vote
            self.outbox.vote(self.outbox.make(Kind.PREPARE, self.views.view, slot.sequence, digest))

    def _is_valid_proposal(self, slot: Slot, body: bytes) -> bool:
        """Returns whether a proposed batch has only admitted requests signed by clients, and a plausible timestamp."""
        batch = read_body(body, Batch)
        if batch is None or len(batch.requests) > self.config.batch_max or not all(map(self._admits, batch.requests)):
            return False
        late_ns = self.now_ns + self.offset_ns - batch.time_ns
        early_ns = batch.time_ns - self._time()
        if max(late_ns, early_ns) > self.config.clock_ns_max or batch.time_ns < self._time_before(slot):
            return False
        return all(is_signed(request, self.verify) for request in batch.requests)

    def _time(self) -> int:
        """Returns the current time for proposing and validating batches."""
        return self._clock.read(self.now_ns, self.now_ns + self.offset_ns, self.execution.time_ns)

    def _time_before(self, slot: Slot) -> int:
        """Returns the earliest valid timestamp for a slot, given the previous batch and the last executed batch."""
        previous = self.slots.get(slot.sequence - 1)
        digest = previous.digest_in(self.views.view) if previous else None
        batch = read_body(previous.batches[digest], Batch) if previous and digest and digest != NULL else None
        return max(self.execution.time_ns if slot.sequence > self.execution.last else 0, batch.time_ns if batch else 0)

    # ---- leading -------------------------------------------------------------------------------------

    def begin_view(self) -> None:
        """Resets the proposal state for a new view, and votes for the batches carried over into it."""
        self._next_sequence = max(self.views.decision.last, self.execution.last) + 1
        self._proposed_ns = 0  # the clock may have been ahead when this replica was last the primary
        self.execution.requests.begin_view()
        for sequence in range(self.views.decision.start + 1, self.views.decision.last + 1):
            self.slots.make(sequence)
        self.advance_all()

    def _propose(self) -> None:
        """On the primary, proposes batches of pending requests, up to the limit of batches in flight."""
        last = min(self.slots.high, self.execution.last + self.config.batches_max)
        while self.views.is_active and self.me == self.views.primary and self._next_sequence <= last:
            requests = self.execution.requests.take(self.config.batch_max, self.config.batch_bytes)
            slot = self.slots.make(self._next_sequence)
            if not requests or slot is None:
                return
            self._proposed_ns = max(self._time(), self._proposed_ns, self.execution.time_ns)
            batch = Batch(self._proposed_ns, requests)
            message = self.outbox.make(Kind.PRE_PREPARE, self.views.view, self._next_sequence, batch)
            slot.batches[message.digest] = message.body
            self._vote(slot, message.digest)
            self.outbox.vote(message)
            self._next_sequence += 1

    # ---- checkpoints ---------------------------------------------------------------------------------

    def _move_window(self) -> None:
        """Truncates the log at the latest checkpoint that both a quorum and this replica hold."""
        states = self.execution.states
        certified = states.certified(self.slots.low, self.config.quorum)
        stable = [sequence for sequence, root in states.names(self.slots.low + 1) if (sequence, root) in certified]
        if stable:
            self._truncate_log(stable[-1])

    def _truncate_log(self, low: int) -> None:
        """Makes ``low`` the stable checkpoint, and deletes the slots, batches and checkpoints that it replaces."""
        removed_slots = self.slots.move(low)
        names = [f"slot/{slot.sequence}" for slot in removed_slots]
        names += [_batch_key(slot, digest) for slot in removed_slots for digest in slot.batches]
        names += [f"state/{sequence}" for sequence in self.execution.states.drop(low)]
        self.outbox.write({"low": encode(low)}, names)
        self.advance_all()

    def restore(self, sequence: int, state: bytes) -> None:
        """Resumes from a checkpoint that was fetched from other replicas."""
        if self.execution.restore(sequence, state):
            self.outbox.write({f"state/{sequence}": state})
            # Other replicas may need this vote for a quorum, as only f + 1 may have taken the checkpoint themselves.
            root = self.execution.states.held[sequence].root
            self.outbox.vote(self.outbox.make(Kind.CHECKPOINT, 0, sequence, root))
            self._truncate_log(sequence)
            self._next_sequence = max(self._next_sequence, sequence + 1)

    # ---- persistence --------------------------------------------------------------------------------

    def _persist_slot(self, slot: Slot, digest: bytes = NULL, evicted: Sequence[bytes] = ()) -> None:
        """Queues a write of a slot's votes and of the batch with ``digest``, deleting the evicted batches."""
        values = {f"slot/{slot.sequence}": encode(slot.record)}
        if digest != NULL:
            values[_batch_key(slot, digest)] = slot.batches[digest]
        self.outbox.write(values, [_batch_key(slot, old_digest) for old_digest in evicted])

    def _load(self, kept: Mapping[str, bytes]) -> None:
        """Restores the replica after a restart. The durable data is its own, so it is not verified."""
        sequences = {
            prefix: sorted(int(name.split("/")[1]) for name in kept if name.startswith(prefix))
            for prefix in ("slot/", "state/")
        }
        if "low" in kept:
            self.slots.low = msgspec.msgpack.decode(kept["low"], type=int)
        if "view" in kept:
            self.views.load(msgspec.msgpack.decode(kept["view"], type=ViewRecord))
        for sequence in sequences["state/"]:
            root = self.execution.states.add(sequence, kept[f"state/{sequence}"])
            self.outbox.vote(self.outbox.make(Kind.CHECKPOINT, 0, sequence, root))
        for sequence in sequences["state/"][-1:]:
            self.execution.restore(sequence, kept[f"state/{sequence}"])
        for sequence in sequences["slot/"]:
            slot = Slot(sequence, msgspec.msgpack.decode(kept[f"slot/{sequence}"], type=SlotRecord))
            self.slots.put(slot)
            for digest in slot.pre_prepared:
                if digest != NULL:
                    slot.batches[digest] = kept[_batch_key(slot, digest)]
            self._resend_votes(slot)
        proposed = [slot.sequence for slot in self.slots.all() if slot.digest_in(self.views.view) is not None]
        self._next_sequence = max(self.views.decision.last, self.execution.last, *proposed) + 1

    def _resend_votes(self, slot: Slot) -> None:
        """Broadcasts a slot's latest votes again after a restart, in case other replicas missed them."""
        signed_message = self.outbox.make
        view = self.views.view
        digest = slot.digest_in(view)
        if digest is not None and self.me != self.views.primary:
            self.outbox.vote(signed_message(Kind.PREPARE, view, slot.sequence, digest))
        elif digest is not None and slot.sequence > self.views.decision.last:
            batch = read_body(slot.batches[digest], Batch)
            assert batch is not None
            self.outbox.vote(signed_message(Kind.PRE_PREPARE, view, slot.sequence, batch))
        if slot.prepared is not None:
            self.outbox.vote(signed_message(Kind.COMMIT, slot.prepared[0], slot.sequence, slot.prepared[1]))

    def _take_actions(self) -> list[Action]:
        """Does all work that is now possible, and returns the queued actions.

        It counts this replica's own votes that have become durable, executes committed batches, and proposes new ones,
        until no vote is ready.
        """
        while True:
            own_vote = self.outbox.take_own()
            if own_vote is not None:
                self._dispatch(own_vote)
                continue
            self.execution.go_on()
            self._propose()
            if not self.outbox.is_ready:
                break
        self.views.watch()
        self.due_ns = min(self.views.due_ns, self.exchange.due_ns)
        return self.outbox.take_actions()


def _batch_key(slot: Slot, digest: bytes) -> str:
    """Returns the name under which a slot's batch is stored."""
    return f"batch/{slot.sequence}/{digest.hex()}"
