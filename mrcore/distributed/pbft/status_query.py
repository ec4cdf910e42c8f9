"""What each coordinator says of itself, for people: ``mrcore cluster show``. Nothing else is decided by it."""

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
"""Who does not answer within this time does not answer."""
NEVER = float("inf")


class _Asked(NamedTuple):
    found: dict[int, ReplicaStatus]
    told: Callable[[SeenLog], None]


class StatusQuery:
    """Asks all replicas for their status, and combines the answers.

    Args:
        connections: to the coordinators.
        addresses: of the coordinators.

    Attributes:
        due: when to call :meth:`work`, by the clock that does not jump.
    """

    def __init__(self, connections: ReplicaConnections, addresses: Sequence[str]) -> None:
        self._connections = connections
        self._addresses = addresses
        self._asked: _Asked | None = None
        self.due = NEVER

    def ask(self, told: Callable[[SeenLog], None]) -> None:
        """Calls ``told`` with what the coordinators say."""
        self._asked = _Asked({}, told)
        self.due = time.monotonic() + ANSWER_S
        self._connections.say_to_all(AskReplicaStatus())

    def hear(self, number: int, message: ReplicaStatus) -> None:
        """Takes an answer."""
        if self._asked is not None:
            self._asked.found[number] = message
            if len(self._asked.found) == len(self._addresses):
                self._finish()

    def work(self, now: float) -> None:
        """Waits no longer."""
        if now >= self.due:
            self._finish()

    def _finish(self) -> None:
        asked = self._asked
        self._asked = None
        self.due = NEVER
        assert asked is not None
        view = _likely([one.view for one in asked.found.values()])
        last = _likely([one.executed for one in asked.found.values()])
        seen = [
            SeenCoordinator(
                address,
                number == view % len(self._addresses),
                max(0, last - asked.found[number].executed) if number in asked.found else None,
            )
            for number, address in enumerate(self._addresses)
        ]
        asked.told(SeenLog(view, last, tuple(seen), has_views=True))


def _likely(numbers: list[int]) -> int:
    """Returns the one in the middle: a few may be wrong."""
    return sorted(numbers)[len(numbers) // 2] if numbers else 0
