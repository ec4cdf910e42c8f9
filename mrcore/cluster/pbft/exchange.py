"""Brings lagging replicas up to date: retransmits messages, fetches batches, and transfers whole states.

Each replica periodically broadcasts its progress in a STATUS message, even when idle. If a replica reports the same
progress twice, every other replica resends its own messages for the next batches. A replica that is behind what the
others still retain fetches a state that f + 1 replicas hold, since one of them is honest.
"""

from __future__ import annotations

from mrcore.cluster.pbft.messages import Kind, Message, Status, read_body
from mrcore.cluster.pbft.states import Transfer

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.cluster.pbft.replica import PbftReplica

# The maximum number of digests for which the last queried replica is remembered.
ASKED_MAX = 1000
SLOTS_MAX = 16  # the number of slots whose messages are retransmitted in reply to one STATUS


class Exchange:
    """Handles one replica's STATUS messages, retransmissions and fetches of missing data.

    Attributes:
        due_ns: when to call :meth:`pass_time`.
    """

    def __init__(self, replica: PbftReplica) -> None:
        self._replica = replica
        self.due_ns = replica.now_ns
        self._pause_ns = replica.config.status_ns
        self._last_progress: tuple[int, ...] = ()
        # By replica: its last executed sequence number, and when that was received.
        self._peer_progress: dict[int, tuple[int, int]] = {}
        # The digests being fetched, each with the sequence number that needs it, or 0 for a state transfer.
        self._wanted: dict[bytes, int] = {}
        self._transfer: Transfer | None = None
        self._asked: dict[bytes, int] = {}  # by digest, the last replica that was asked for it

    # ---- what this replica lacks ---------------------------------------------------------------------

    def pass_time(self) -> None:
        """Broadcasts this replica's STATUS, and retries the fetches that are still unanswered."""
        replica = self._replica
        config = self._replica.config
        views = replica.views
        last = replica.execution.last
        progress = last, views.view, views.is_active
        has_progressed = progress != self._last_progress
        self._last_progress = progress
        resets_backoff = has_progressed or self._transfer is not None
        self._pause_ns = config.status_ns if resets_backoff else min(2 * self._pause_ns, config.status_ns_max)
        self.due_ns = replica.now_ns + self._pause_ns
        status = Status(replica.slots.low, views.is_active)
        replica.outbox.tell(replica.outbox.make(Kind.STATUS, views.view, last, status))
        if not views.is_active:
            replica.outbox.tell_all(views.proofs())
        self._wanted = {}
        if not has_progressed:
            self._start_state_transfer()
        self._ask_for_pieces()
        replica.advance_all()

    def fetch(self, digest: bytes, sequence: int = 0) -> None:
        """Requests the data that has the given digest from other replicas.

        A batch is requested from f + 1 replicas. If ``sequence`` is 0, the data is a chunk of a checkpoint, and is
        requested from one. Each retry goes to the next replicas in round-robin order.
        """
        if digest in self._wanted:
            return
        replica = self._replica
        self._wanted[digest] = sequence
        message = replica.outbox.make(Kind.FETCH, 0, 0, digest)
        size = replica.config.size
        peer = self._asked.pop(digest, replica.me + len(self._asked)) % size
        for _ in range(replica.config.faulty + 1 if sequence else 1):
            # Advance to the next replica, skipping this one.
            peer = (peer + 1 + ((peer + 1) % size == replica.me)) % size
            replica.outbox.tell(message, [peer])
        self._asked[digest] = peer
        if len(self._asked) > ASKED_MAX:
            del self._asked[next(iter(self._asked))]

    def take(self, message: Message) -> None:
        """Stores a fetched batch or chunk of a checkpoint, ignoring data that was not requested."""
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

    def _start_state_transfer(self) -> None:
        """Starts fetching the latest checkpoint that f + 1 replicas hold, if it is ahead of this stalled replica."""
        if self._transfer is not None and self._transfer.is_moving():
            return  # a later checkpoint may exist, but always restarting would never finish a transfer
        replica = self._replica
        candidates = replica.execution.states.certified(replica.execution.last, replica.config.faulty + 1)
        decision = replica.views.decision
        if decision.start > replica.execution.last:
            candidates.append((decision.start, decision.root))
        sequence, root = max(candidates, default=(0, b""))
        if sequence and (self._transfer is None or self._transfer.sequence < sequence):
            self._transfer = Transfer(sequence, root, replica.execution.states)

    def _ask_for_pieces(self) -> None:
        """Requests the missing chunks of the checkpoint being fetched, and restores it once it is complete."""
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
        """Replies to a FETCH with the requested batch or chunk of a checkpoint, if this replica has it."""
        replica = self._replica
        body = replica.execution.states.lend(message.digest, message.sender)
        if body is None:
            batches = (slot.batches.get(message.digest) for slot in replica.slots.all())
            body = next((batch for batch in batches if batch is not None), None)
        if body is not None:
            replica.outbox.tell(replica.outbox.wrap(body), [message.sender])

    def answer(self, message: Message) -> None:
        """Records another replica's STATUS, and resends the messages it lacks if it is stalled or in an old view."""
        replica = self._replica
        status = read_body(message.body, Status)
        previous_sequence, received_ns = self._peer_progress.get(message.sender, (-1, 0))
        if status is None or (previous_sequence >= 0 and replica.now_ns - received_ns < replica.config.status_ns // 2):
            return
        self._peer_progress[message.sender] = message.sequence, replica.now_ns
        replica.execution.states.hear_progress(message.sender, message.sequence)
        views = replica.views
        to_resend = []
        if (message.view, status.is_active) < (views.view, views.is_active):
            to_resend += views.proofs()
        if previous_sequence == message.sequence:
            own_checkpoints = replica.execution.states.votes_of(replica.me)
            to_resend += [checkpoint for checkpoint in own_checkpoints if checkpoint.sequence > status.stable]
            for sequence in range(message.sequence + 1, message.sequence + 1 + SLOTS_MAX):
                slot = replica.slots.get(sequence)
                if slot is not None:
                    to_resend += [
                        vote
                        for vote in (slot.proposal, slot.prepares.get(replica.me), slot.commits.get(replica.me))
                        if vote is not None
                    ]
        replica.outbox.tell_all(to_resend, [message.sender])
