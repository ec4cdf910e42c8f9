"""Executes committed batches in order, and takes checkpoints of the resulting state."""

from __future__ import annotations

from mrcore.cluster.pbft.actions import Execute, Restore, Send, TakeCheckpoint
from mrcore.cluster.pbft.messages import NULL, Batch, Kind, Reply, Request, encode, read_body
from mrcore.cluster.pbft.requests import Requests
from mrcore.cluster.pbft.states import State, States

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.cluster.pbft.replica import PbftReplica


class Execution:
    """Feeds one replica's committed batches to the state machine.

    Attributes:
        last: the sequence number of the last executed batch.
        time_ns: the timestamp of that batch.
        requests: the pending requests, and the last reply to each client.
        states: the checkpoints.
        is_busy: whether an Execute or TakeCheckpoint action is still unanswered.
    """

    def __init__(self, replica: PbftReplica) -> None:
        self._replica = replica
        self.last = 0
        self.time_ns = 0
        self.requests = Requests(replica.config.client_ns)
        self.states = States(replica.config)
        self.is_busy = False
        self._running: tuple[Request, ...] = ()

    def go_on(self) -> None:
        """Executes the next batches as far as they are committed, and fetches a batch whose body is missing."""
        replica = self._replica
        while not self.is_busy and self.last < replica.slots.high:
            slot = replica.slots.get(self.last + 1)
            if slot is None or slot.final is None:
                return
            if not slot.has(slot.final):
                replica.exchange.fetch(slot.final, slot.sequence)
                return
            self._run(slot.batches[slot.final] if slot.final != NULL else b"")

    def _run(self, body: bytes) -> None:
        """Starts executing an encoded batch, skipping duplicate requests. An empty body is the null batch."""
        batch = read_body(body, Batch) if body else None
        self.last = self.last + 1
        self.is_busy = True
        self._running = self.requests.fresh(batch.requests) if batch else ()
        if batch is not None:
            self.time_ns = max(self.time_ns, batch.time_ns)
        if self._running:
            self._replica.outbox.actions.append(Execute(self.last, self.time_ns, self._running))
        else:
            self._finish_batch()

    def finish(self, results: Sequence[bytes]) -> None:
        """Records the results of the current batch and replies to its clients."""
        running = self._running
        self._running = ()
        self.requests.finish(running, results, self.time_ns)
        for request in running:
            self.reply(request.client)
        self._finish_batch()

    def reply(self, client: str) -> None:
        """Sends a client the result of its last request."""
        replica = self._replica
        sequence, result, _ = self.requests.replies[client]
        message = replica.outbox.make(Kind.REPLY, replica.views.view, sequence, Reply(client, result))
        replica.outbox.actions.append(Send(client, message))

    def _finish_batch(self) -> None:
        """Requests a checkpoint if one is due, and otherwise lets the next batch run."""
        if self.last % self._replica.config.interval == 0:
            self._replica.outbox.actions.append(TakeCheckpoint(self.last))
        else:
            self.is_busy = False

    def hold(self, data: bytes) -> None:
        """Stores the state after the last batch as a checkpoint, and broadcasts its digest once it is durable."""
        outbox = self._replica.outbox
        clients = tuple((name, *reply) for name, reply in self.requests.replies.items())
        state = encode(State(self.last, self.time_ns, clients, data))
        outbox.write({f"state/{self.last}": state})
        # The view is always 0, because the CHECKPOINT messages of all replicas must match.
        outbox.vote(outbox.make(Kind.CHECKPOINT, 0, self.last, self.states.add(self.last, state)))
        self.is_busy = False

    def restore(self, sequence: int, body: bytes) -> bool:
        """Resumes from an encoded checkpoint. Returns False if it is invalid or has another sequence number."""
        state = read_body(body, State)
        if state is None or state.sequence != sequence:
            return False
        self.last = state.sequence
        self.time_ns = state.time_ns
        self.states.add(self.last, body)
        self.requests.restore(state.clients)
        self._replica.outbox.actions.append(Restore(self.last, state.data))
        return True
