"""Runs final batches in their order, and takes checkpoints of what they have come to."""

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
    """See the module. It belongs to one replica.

    Attributes:
        last: the last batch that was run.
        time_ns: its time.
        requests: those that wait, and the last replies.
        states: checkpoints.
        is_busy: the state machine has something to do, and has not answered.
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
        """Runs what comes next, if it is final and here."""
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
        batch = read_body(body, Batch) if body else None
        self.last = self.last + 1
        self.is_busy = True
        self._running = self.requests.fresh(batch.requests) if batch else ()
        if batch is not None:
            self.time_ns = max(self.time_ns, batch.time_ns)
        if self._running:
            self._replica.outbox.actions.append(Execute(self.last, self.time_ns, self._running))
        else:
            self._end()

    def finish(self, results: Sequence[bytes]) -> None:
        """Takes the results of the batch that runs."""
        running = self._running
        self._running = ()
        self.requests.finish(running, results, self.time_ns)
        for request in running:
            self.reply(request.client)
        self._end()

    def reply(self, client: str) -> None:
        """Tells a client what its last request has come to."""
        replica = self._replica
        sequence, result, _ = self.requests.replies[client]
        message = replica.outbox.make(Kind.REPLY, replica.views.view, sequence, Reply(client, result))
        replica.outbox.actions.append(Send(client, message))

    def _end(self) -> None:
        if self.last % self._replica.config.interval == 0:
            self._replica.outbox.actions.append(TakeCheckpoint(self.last))
        else:
            self.is_busy = False

    def hold(self, data: bytes) -> None:
        """Takes the state after the last batch, and tells others its digest when it is durable."""
        outbox = self._replica.outbox
        clients = tuple((name, *reply) for name, reply in self.requests.replies.items())
        state = encode(State(self.last, self.time_ns, clients, data))
        outbox.write({f"state/{self.last}": state})
        # No view in it: those of all replicas must be equal.
        outbox.vote(outbox.make(Kind.CHECKPOINT, 0, self.last, self.states.add(self.last, state)))
        self.is_busy = False

    def restore(self, sequence: int, body: bytes) -> bool:
        """Goes on from the state after a batch; returns whether it is that."""
        state = read_body(body, State)
        if state is None or state.sequence != sequence:
            return False
        self.last = state.sequence
        self.time_ns = state.time_ns
        self.states.add(self.last, body)
        self.requests.restore(state.clients)
        self._replica.outbox.actions.append(Restore(self.last, state.data))
        return True
