"""Hooks for observing a coordinator, used by progress reporting, the simulator's invariants and cluster drivers."""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.errors import AuthenticationError, ProtocolError
    from mrcore.scheduler import actions, events
    from mrcore.scheduler.records import Record
    from mrcore.scheduler.scheduler import Scheduler
    from mrcore.storage.journals.journal import Recovery
    from mrcore.wire import cluster_messages as wire


class Observer:
    """Receives a callback for everything that a coordinator does. This base class ignores them all."""

    def on_recovered(self, recovery: Recovery, scheduler: Scheduler) -> None:
        """Called after the scheduler has recovered from the journal, before any action is executed."""

    def on_message(self, worker: str, message: wire.FromWorker, now_ns: int) -> None:
        """Called for each message from a worker, before the scheduler gets the corresponding event, if any."""

    def on_event(self, event: events.Event, now_ns: int) -> None:
        """Called before the scheduler handles an event."""

    def on_answered(self, event: events.Event, made: Sequence[actions.Action], now_ns: int) -> None:
        """Called after the scheduler has handled an event, with the actions that the next ``flush`` will execute."""

    def on_record_durable(self, record: Record) -> None:
        """Called when a journal record has become durable."""

    def on_action(self, action: actions.Action, now_ns: int) -> None:
        """Called before an action is executed."""

    def on_compacted(self, snapshot: bytes) -> None:
        """Called after a snapshot has replaced all earlier journal records."""

    def on_peer_error(self, worker: str, error: AuthenticationError | ProtocolError) -> None:
        """Called when a peer's error closes its connection. ``worker`` is empty if the peer was not authenticated."""
