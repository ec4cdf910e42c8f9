"""Which replica leads, and what happens when it does not do its work.

The primary of view v is replica v mod n. A replica that has waited too long for the first request of its queue leaves
the view: it votes there no more, and says what it has voted for. With 2f + 1 such words the next primary begins.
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
_FIRST = Decision(0, NULL, ())


class ViewRecord(msgspec.Struct, frozen=True, array_like=True):
    """What a replica must not forget of its view."""

    view: Number
    is_active: bool
    proof: Message | None  # the NEW_VIEW of a view that is active, or this replica's own VIEW_CHANGE


class Views:
    """See the module. It belongs to one replica.

    Attributes:
        view: the last one that this replica has entered or wants.
        is_active: whether it takes part in it.
        decision: what the view begins with.
        due_ns: when to call :meth:`pass_time`.
    """

    def __init__(self, replica: PbftReplica) -> None:
        self._replica = replica
        self.view = 0
        self.is_active = True
        self.decision = _FIRST
        self.due_ns = NEVER
        self._failures = 0  # views that were left, but for one for each batch that has run since
        self._first: Request | None = None  # of the queue
        self._new_view: Message | None = None
        self._changes: dict[int, tuple[Message, ViewChange]] = {}  # the last one of each replica

    @property
    def primary(self) -> int:
        """Who leads the view."""
        return self.view % self._replica.config.size

    def load(self, record: ViewRecord) -> None:
        """Goes on as before a restart."""
        self.view = record.view
        self.is_active = record.is_active
        if record.proof is not None and record.is_active:
            new = read_body(record.proof.body, NewView)
            assert new is not None
            self._new_view = record.proof
            self.decision = Decision(new.start, new.root, new.digests)
        elif record.proof is not None:
            change = read_body(record.proof.body, ViewChange)
            assert change is not None
            own = self._replica.outbox.make(Kind.VIEW_CHANGE, self.view, 0, change)  # the key may be a new one
            self._changes[self._replica.me] = own, change

    def proofs(self) -> list[Message]:
        """Returns what brings another replica to this view."""
        own = self._changes.get(self._replica.me)
        proof = self._new_view if self.is_active else own and own[0]
        return [proof] if proof is not None and proof.view == self.view else []

    # ---- time ----------------------------------------------------------------------------------------

    def watch(self) -> None:
        """Sets the timer anew when another request is the first of the queue, and only then.

        Otherwise a primary that lies could leave out one client for ever.
        """
        first = self._replica.execution.requests.first if self.is_active else None
        if self.is_active and first is not self._first:
            self._first = first
            self.due_ns = NEVER if first is None else self._deadline_ns()

    def note_progress(self) -> None:
        """Hears that a batch has run. Patience shrinks step by step, or a slow network would have ever new views."""
        if self.is_active and self._failures:
            self._failures -= 1

    def _deadline_ns(self) -> int:
        config = self._replica.config
        return self._replica.now_ns + min(config.timeout_ns << min(self._failures, 20), config.timeout_ns_max)

    def pass_time(self) -> None:
        """Leaves the view: it has not done what it should in time."""
        self.leave(self.view + 1)

    # ---- leaving -------------------------------------------------------------------------------------

    def leave(self, view: int) -> None:
        """Wants a later view, and votes in no earlier one any more."""
        replica = self._replica
        outbox = self._replica.outbox
        self.view = view
        self.is_active = False
        self._first = None
        self.due_ns = NEVER
        self._failures += 1
        change = replica.slots.change(replica.execution.states.names(replica.slots.low))
        message = outbox.make(Kind.VIEW_CHANGE, view, 0, change)
        outbox.write({"view": encode(ViewRecord(view, False, message))})
        outbox.vote(message)
        outbox.actions.append(ReportView(view, self.primary, False))

    def hear_change(self, message: Message) -> None:
        """Takes a VIEW_CHANGE."""
        config = self._replica.config
        old = self._changes.get(message.sender)
        if old is not None and old[0].view >= message.view:
            return
        change = read_body(message.body, ViewChange)
        if change is None or not is_possible(change, message.view, config):
            return
        self._changes[message.sender] = message, change
        later = sorted(one.view for one, _ in self._changes.values() if one.view > self.view)
        if len(later) > config.faulty:  # one of them is honest, so this replica need not wait for its own timer
            self.leave(later[0])
            return
        if self.is_active:
            return
        # Before a quorum has left, nobody can begin; a timer that runs alone would only drive this replica away.
        wanted = sum(one.view >= self.view for one, _ in self._changes.values())
        if wanted >= config.quorum and self.due_ns == NEVER:
            self.due_ns = self._deadline_ns()
        self._begin()

    # ---- beginning -----------------------------------------------------------------------------------

    def _begin(self) -> None:
        """Begins the view if this replica is to lead it, and knows enough."""
        replica = self._replica
        config = self._replica.config
        found = [self._changes[sender] for sender in sorted(self._changes)]
        found = [one for one in found if one[0].view == self.view]
        if self.primary != replica.me or len(found) < config.quorum:
            return
        decision = decide([change for _, change in found], config)
        if decision is not None:
            new = NewView(tuple(message for message, _ in found), *decision)
            message = replica.outbox.make(Kind.NEW_VIEW, self.view, 0, new)
            self._enter(message, decision)
            replica.outbox.vote(message)

    def hear_new_view(self, message: Message) -> None:
        """Takes a NEW_VIEW, if what it begins with follows from what it proves."""
        config = self._replica.config
        if message.sender == self._replica.me:
            self._new_view = message  # it is durable now, and others may have it
            return
        is_old = message.view < self.view or (message.view == self.view and self.is_active)
        if is_old or message.sender != message.view % config.size:
            return
        new = read_body(message.body, NewView)
        decision = self._decide(new.changes, message.view) if new is not None else None
        if new is not None and decision == (new.start, new.root, new.digests):
            self._new_view = message
            self._enter(message, Decision(new.start, new.root, new.digests))
        elif message.view == self.view:
            self.leave(self.view + 1)  # its primary lies

    def _decide(self, messages: Sequence[Message], view: int) -> Decision | None:
        """Returns what these view changes come to; None: they prove nothing."""
        config = self._replica.config
        changes = {}
        for one in messages:
            change = read_body(one.body, ViewChange) if one.kind is Kind.VIEW_CHANGE and one.view == view else None
            if change is None or not is_possible(change, view, config) or one.sender in changes:
                return None
            if not is_sound(one, config.size, self._replica.verify):
                return None
            changes[one.sender] = change
        return decide(list(changes.values()), config) if len(changes) >= config.quorum else None

    def _enter(self, message: Message, decision: Decision) -> None:
        replica = self._replica
        self.view = message.view
        self.is_active = True
        self.decision = decision
        self._first = None
        self.due_ns = NEVER
        replica.outbox.write({"view": encode(ViewRecord(self.view, True, message))})
        replica.outbox.actions.append(ReportView(self.view, self.primary, True))
        replica.begin_view()
