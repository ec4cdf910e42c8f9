"""Gets replicas what they lack: lost messages, batches that only others have, and whole states.

Each replica says now and then where it stands, also when there is nothing to do. Who has said the same twice gets from
each other replica what it has said about the next batches. Whoever lacks more than others still have takes a state that
f + 1 of them have: one of them is honest.
"""

from __future__ import annotations

from mrcore.cluster.pbft.messages import Kind, Message, Status, read_body
from mrcore.cluster.pbft.states import Transfer

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.cluster.pbft.replica import PbftReplica

ASKED_MAX = 1000
SLOTS_MAX = 16  # about which a replica tells another one at a time


class Exchange:
    """See the module. It belongs to one replica.

    Attributes:
        due_ns: when to call :meth:`pass_time`.
    """

    def __init__(self, replica: PbftReplica) -> None:
        self._replica = replica
        self.due_ns = replica.now_ns
        self._pause_ns = replica.config.status_ns
        self._mark: tuple[int, ...] = ()
        self._heard: dict[int, tuple[int, int]] = {}  # by replica: where it stood, and when that was heard
        self._wanted: dict[bytes, int] = {}  # digests, each with the sequence number that needs it; 0: the transfer
        self._transfer: Transfer | None = None
        self._asked: dict[bytes, int] = {}  # by digest, the last replica that was asked for it

    # ---- what this replica lacks ---------------------------------------------------------------------

    def pass_time(self) -> None:
        """Says where this replica stands, and asks anew for what has not come."""
        replica = self._replica
        config = self._replica.config
        views = replica.views
        last = replica.execution.last
        mark = last, views.view, views.is_active
        has_moved = mark != self._mark
        self._mark = mark
        is_quick = has_moved or self._transfer is not None
        self._pause_ns = config.status_ns if is_quick else min(2 * self._pause_ns, config.status_ns_max)
        self.due_ns = replica.now_ns + self._pause_ns
        status = Status(replica.slots.low, views.is_active)
        replica.outbox.tell(replica.outbox.make(Kind.STATUS, views.view, last, status))
        if not views.is_active:
            replica.outbox.tell_all(views.proofs())
        self._wanted = {}
        if not has_moved:
            self._choose_state()
        self._ask_for_pieces()
        replica.advance_all()

    def fetch(self, digest: bytes, sequence: int = 0) -> None:
        """Asks some of the others for the bytes with a digest; after a while, other ones."""
        if digest in self._wanted:
            return
        replica = self._replica
        self._wanted[digest] = sequence
        message = replica.outbox.make(Kind.FETCH, 0, 0, digest)
        size = replica.config.size
        turn = self._asked.pop(digest, replica.me + len(self._asked)) % size
        for _ in range(replica.config.faulty + 1 if sequence else 1):
            turn = (turn + 1 + ((turn + 1) % size == replica.me)) % size
            replica.outbox.tell(message, [turn])
        self._asked[digest] = turn
        if len(self._asked) > ASKED_MAX:
            del self._asked[next(iter(self._asked))]

    def take(self, message: Message) -> None:
        """Takes what was asked for."""
        sequence = self._wanted.pop(message.digest, None)
        self._asked.pop(message.digest, None)
        if sequence is None:
            return
        if sequence:
            slot = self._replica.slots.get(sequence)
            if slot is not None:
                slot.batches[message.digest] = message.body
                self._replica.advance(slot)
        elif self._transfer is not None:
            self._transfer.take(message.digest, message.body)
            self._ask_for_pieces()

    def _choose_state(self) -> None:
        """Wants the last state that is known to be right, if this replica does not get there by itself."""
        if self._transfer is not None and self._transfer.is_moving():
            return  # there may be a later state, but who begins anew each time never gets one
        replica = self._replica
        found = replica.execution.states.certified(replica.execution.last, replica.config.faulty + 1)
        decision = replica.views.decision
        if decision.start > replica.execution.last:
            found.append((decision.start, decision.root))
        sequence, root = max(found, default=(0, b""))
        if sequence and (self._transfer is None or self._transfer.sequence < sequence):
            self._transfer = Transfer(sequence, root, replica.execution.states)

    def _ask_for_pieces(self) -> None:
        transfer = self._transfer
        execution = self._replica.execution
        if transfer is None:
            return
        if transfer.sequence <= execution.last:
            self._transfer = None
            return
        for digest in transfer.wanted():
            self.fetch(digest)
        state = transfer.result()
        if state is not None and not execution.is_busy:
            self._transfer = None
            self._replica.restore(transfer.sequence, state)

    # ---- what others lack ----------------------------------------------------------------------------

    def serve(self, message: Message) -> None:
        """Sends what somebody has asked for, if it is here."""
        replica = self._replica
        body = replica.execution.states.lend(message.digest, message.sender)
        if body is None:
            found = (slot.batches.get(message.digest) for slot in replica.slots.all())
            body = next((one for one in found if one is not None), None)
        if body is not None:
            replica.outbox.tell(replica.outbox.wrap(body), [message.sender])

    def answer(self, message: Message) -> None:
        """Hears where another replica stands, and sends what it lacks if it has not moved since the last time."""
        replica = self._replica
        status = read_body(message.body, Status)
        before, heard_ns = self._heard.get(message.sender, (-1, 0))
        if status is None or (before >= 0 and replica.now_ns - heard_ns < replica.config.status_ns // 2):
            return
        self._heard[message.sender] = message.sequence, replica.now_ns
        replica.execution.states.hear_progress(message.sender, message.sequence)
        views = replica.views
        found = []
        if (message.view, status.is_active) < (views.view, views.is_active):
            found += views.proofs()
        if before == message.sequence:
            own = replica.execution.states.votes_of(replica.me)
            found += [one for one in own if one.sequence > status.stable]
            for sequence in range(message.sequence + 1, message.sequence + 1 + SLOTS_MAX):
                slot = replica.slots.get(sequence)
                if slot is not None:
                    found += [
                        one
                        for one in (slot.proposal, slot.prepares.get(replica.me), slot.commits.get(replica.me))
                        if one is not None
                    ]
        replica.outbox.tell_all(found, [message.sender])
