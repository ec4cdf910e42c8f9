"""Collects each PBFT replica's self-reported status for ``mrcore cluster show``. It is only for display."""

from __future__ import annotations

import time
from typing import NamedTuple

from mrcore.wire.ordered_messages import AskReplicaStatus, ReplicaStatus
from mrcore.wire.view_messages import SeenCoordinator, SeenLog

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.distributed.pbft.quorum_files import ReplicaConnections

ANSWER_S = 0.5
"""A replica that does not reply within this time is shown as unresponsive."""
NEVER = float("inf")


class _PendingStatus(NamedTuple):
    """The replies received so far, by replica number, and the callback that waits for them."""

    found: dict[int, ReplicaStatus]
    on_done: Callable[[SeenLog], None]


class StatusQuery:
    """Asks all replicas for their status, and combines the answers.

    Args:
        connections: the connections to the coordinators.
        addresses: the coordinators' addresses.

    Attributes:
        due: the monotonic time at which to call :meth:`work`.
    """

    def __init__(self, connections: ReplicaConnections, addresses: Sequence[str]) -> None:
        self._connections = connections
        self._addresses = addresses
        self._pending: _PendingStatus | None = None
        self.due = NEVER

    def ask(self, on_done: Callable[[SeenLog], None]) -> None:
        """Queries all replicas, and passes their combined status to the callback."""
        self._pending = _PendingStatus({}, on_done)
        self.due = time.monotonic() + ANSWER_S
        self._connections.broadcast(AskReplicaStatus())

    def handle_reply(self, number: int, message: ReplicaStatus) -> None:
        """Records a replica's reply, and completes the query once all have replied."""
        if self._pending is not None:
            self._pending.found[number] = message
            if len(self._pending.found) == len(self._addresses):
                self._finish()

    def work(self, now: float) -> None:
        """Completes the query with the replies so far if it has timed out."""
        if now >= self.due:
            self._finish()

    def _finish(self) -> None:
        """Reports the group's view and position, and how far each replica lags behind."""
        query = self._pending
        self._pending = None
        self.due = NEVER
        assert query is not None
        view = _median([status.view for status in query.found.values()])
        last_executed = _median([status.executed for status in query.found.values()])
        coordinators = [
            SeenCoordinator(
                address,
                number == view % len(self._addresses),
                max(0, last_executed - query.found[number].executed) if number in query.found else None,
            )
            for number, address in enumerate(self._addresses)
        ]
        query.on_done(SeenLog(view, last_executed, tuple(coordinators), has_views=True))


def _median(numbers: list[int]) -> int:
    """Returns the median, which tolerates a few false values, or 0 for an empty list."""
    return sorted(numbers)[len(numbers) // 2] if numbers else 0
