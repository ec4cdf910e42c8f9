"""PBFT view changes: replacing a primary that makes no progress.

The primary of view v is replica v mod n. When a replica's oldest pending request times out, the replica stops voting in
the view and broadcasts its past votes in a VIEW_CHANGE. The next primary starts its view once it has 2f + 1 of these.
"""

from __future__ import annotations

import msgspec

from mrcore.cluster.pbft.actions import ReportView
from mrcore.cluster.pbft.decision import Decision, decide
from mrcore.cluster.pbft.messages import (
    NULL,
    Kind,
    Message,
    NewView,
    Number,
    Request,
    ViewChange,
    encode,
    is_sound,
    read_body,
)
from mrcore.cluster.pbft.slots import is_possible

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.cluster.pbft.replica import PbftReplica

NEVER = 1 << 63
_INITIAL_DECISION = Decision(0, NULL, ())


class ViewRecord(msgspec.Struct, frozen=True, array_like=True):
    """The view state that must survive a restart."""

    view: Number
    is_active: bool
    proof: Message | None  # the NEW_VIEW of a view that is active, or this replica's own VIEW_CHANGE


class Views:
    """Tracks one replica's view and runs its part of a view change.

    Attributes:
        view: the latest view that this replica has entered or is changing to.
        is_active: whether the replica has entered that view.
        decision: the checkpoint and batches that the view starts with.
        due_ns: when to call :meth:`pass_time`.
    """

    def __init__(self, replica: PbftReplica) -> None:
        self._replica = replica
        self.view = 0
        self.is_active = True
        self.decision = _INITIAL_DECISION
        self.due_ns = NEVER
        self._failures = 0  # the backoff exponent: +1 for each view left, -1 for each batch executed
        self._timed_request: Request | None = None  # the oldest pending request, for which the timer runs
        self._new_view: Message | None = None
        self._changes: dict[int, tuple[Message, ViewChange]] = {}  # each replica's latest VIEW_CHANGE

    @property
    def primary(self) -> int:
        """The number of the current view's primary."""
        return self.view % self._replica.config.size

    def load(self, record: ViewRecord) -> None:
        """Restores the view state after a restart."""
        self.view = record.view
        self.is_active = record.is_active
        if record.proof is not None and record.is_active:
            new_view = read_body(record.proof.body, NewView)
            assert new_view is not None
            self._new_view = record.proof
            self.decision = Decision(new_view.start, new_view.root, new_view.digests)
        elif record.proof is not None:
            change = read_body(record.proof.body, ViewChange)
            assert change is not None
            # Signed again, because the key may have changed.
            own_message = self._replica.outbox.make(Kind.VIEW_CHANGE, self.view, 0, change)
            self._changes[self._replica.me] = own_message, change

    def proofs(self) -> list[Message]:
        """Returns the NEW_VIEW or own VIEW_CHANGE, if any, that brings a lagging replica to this view."""
        own_change = self._changes.get(self._replica.me)
        proof = self._new_view if self.is_active else own_change and own_change[0]
        return [proof] if proof is not None and proof.view == self.view else []

    # ---- time ----------------------------------------------------------------------------------------

    def watch(self) -> None:
        """Restarts the view-change timer only when the oldest pending request changes.

        If any progress restarted it, a faulty primary could starve one client forever.
        """
        oldest = self._replica.execution.requests.first if self.is_active else None
        if self.is_active and oldest is not self._timed_request:
            self._timed_request = oldest
            self.due_ns = NEVER if oldest is None else self._deadline_ns()

    def note_progress(self) -> None:
        """Shortens the view-change timeout by one backoff step after a batch was executed.

        A full reset would cause endless view changes on a slow network.
        """
        if self.is_active and self._failures:
            self._failures -= 1

    def _deadline_ns(self) -> int:
        """Returns when a view-change timer started now expires, with exponential backoff."""
        config = self._replica.config
        return self._replica.now_ns + min(config.timeout_ns << min(self._failures, 20), config.timeout_ns_max)

    def pass_time(self) -> None:
        """Starts a change to the next view, because the timer of the current view has expired."""
        self.leave(self.view + 1)

    # ---- leaving -------------------------------------------------------------------------------------

    def leave(self, view: int) -> None:
        """Broadcasts a VIEW_CHANGE for ``view``, and stops voting in earlier views."""
        replica = self._replica
        outbox = self._replica.outbox
        self.view = view
        self.is_active = False
        self._timed_request = None
        self.due_ns = NEVER
        self._failures += 1
        change = replica.slots.change(replica.execution.states.names(replica.slots.low))
        message = outbox.make(Kind.VIEW_CHANGE, view, 0, change)
        outbox.write({"view": encode(ViewRecord(view, False, message))})
        outbox.vote(message)
        outbox.actions.append(ReportView(view, self.primary, False))

    def hear_change(self, message: Message) -> None:
        """Records a VIEW_CHANGE, joins the change once f + 1 replicas request it, and tries to start the new view."""
        config = self._replica.config
        old = self._changes.get(message.sender)
        if old is not None and old[0].view >= message.view:
            return
        change = read_body(message.body, ViewChange)
        if change is None or not is_possible(change, message.view, config):
            return
        self._changes[message.sender] = message, change
        later_views = sorted(vote.view for vote, _ in self._changes.values() if vote.view > self.view)
        if len(later_views) > config.faulty:  # one sender is honest, so do not wait for the local timer
            self.leave(later_views[0])
            return
        if self.is_active:
            return
        # The view cannot start without a quorum. An earlier timer would only push this replica to later views alone.
        vote_count = sum(vote.view >= self.view for vote, _ in self._changes.values())
        if vote_count >= config.quorum and self.due_ns == NEVER:
            self.due_ns = self._deadline_ns()
        self._try_start_view()

    # ---- beginning -----------------------------------------------------------------------------------

    def _try_start_view(self) -> None:
        """Broadcasts NEW_VIEW and enters the view, if this replica is its primary and has enough view changes."""
        replica = self._replica
        config = self._replica.config
        changes = [self._changes[sender] for sender in sorted(self._changes)]
        changes = [entry for entry in changes if entry[0].view == self.view]
        if self.primary != replica.me or len(changes) < config.quorum:
            return
        decision = decide([change for _, change in changes], config)
        if decision is not None:
            new_view = NewView(tuple(message for message, _ in changes), *decision)
            message = replica.outbox.make(Kind.NEW_VIEW, self.view, 0, new_view)
            self._enter(message, decision)
            replica.outbox.vote(message)

    def hear_new_view(self, message: Message) -> None:
        """Enters the view of a NEW_VIEW, if its checkpoint and batches follow from the view changes in it."""
        config = self._replica.config
        if message.sender == self._replica.me:
            self._new_view = message  # it is durable now, so it may be resent to other replicas
            return
        is_old = message.view < self.view or (message.view == self.view and self.is_active)
        if is_old or message.sender != message.view % config.size:
            return
        new_view = read_body(message.body, NewView)
        decision = self._decide(new_view.changes, message.view) if new_view is not None else None
        if new_view is not None and decision == (new_view.start, new_view.root, new_view.digests):
            self._new_view = message
            self._enter(message, Decision(new_view.start, new_view.root, new_view.digests))
        elif message.view == self.view:
            self.leave(self.view + 1)  # the view's primary is faulty

    def _decide(self, messages: Sequence[Message], view: int) -> Decision | None:
        """Verifies VIEW_CHANGE messages, and returns the checkpoint and batches that the new view starts with.

        Returns None if the messages are invalid or too few.
        """
        config = self._replica.config
        changes = {}
        for message in messages:
            change = (
                read_body(message.body, ViewChange)
                if message.kind is Kind.VIEW_CHANGE and message.view == view
                else None
            )
            if change is None or not is_possible(change, view, config) or message.sender in changes:
                return None
            if not is_sound(message, config.size, self._replica.verify):
                return None
            changes[message.sender] = change
        return decide(list(changes.values()), config) if len(changes) >= config.quorum else None

    def _enter(self, message: Message, decision: Decision) -> None:
        """Activates and persists the view of a valid NEW_VIEW message."""
        replica = self._replica
        self.view = message.view
        self.is_active = True
        self.decision = decision
        self._timed_request = None
        self.due_ns = NEVER
        replica.outbox.write({"view": encode(ViewRecord(self.view, True, message))})
        replica.outbox.actions.append(ReportView(self.view, self.primary, True))
        replica.begin_view()
