"""What somebody hears who watches a coordinator: progress, the laws of the simulator, and drivers of a cluster."""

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
    """Hears what a coordinator does. This base class does nothing."""

    def on_recovered(self, recovery: Recovery, scheduler: Scheduler) -> None:
        """The journal is open and the scheduler knows its content; no action is carried out yet."""

    def on_message(self, worker: str, message: wire.FromWorker, now_ns: int) -> None:
        """A worker has sent a message; the event that it means to the scheduler, if any, follows."""

    def on_event(self, event: events.Event, now_ns: int) -> None:
        """The scheduler is about to handle an event."""

    def on_answered(self, event: events.Event, made: Sequence[actions.Action], now_ns: int) -> None:
        """The scheduler has handled an event; the next ``flush`` will carry out the actions."""

    def on_record_durable(self, record: Record) -> None:
        """A record is durable in the journal."""

    def on_action(self, action: actions.Action, now_ns: int) -> None:
        """An action is about to be carried out."""

    def on_compacted(self, snapshot: bytes) -> None:
        """A snapshot has replaced all records so far in the journal."""

    def on_peer_error(self, worker: str, error: AuthenticationError | ProtocolError) -> None:
        """A peer made an error, so its connection is closed. ``worker`` is empty if the peer did not prove its name."""
