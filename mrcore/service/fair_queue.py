"""Decides the order in which queued jobs start. It uses no clock and no I/O.

Tokens take turns: the token with the fewest running jobs is next, and ties go to the token that has waited longest.
Within a token, the highest priority comes first, and then the oldest job. So a priority cannot take another user's
share. A job that does not fit into the free memory blocks all others, which could otherwise starve it.
"""

from __future__ import annotations

import heapq
import itertools
from typing import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection


class Ticket(NamedTuple):
    """A job's entry in the queue. ``memory`` is in bytes."""

    id: str
    owner: str
    priority: int
    memory: int


class FairQueue:
    """A job queue that is fair among owners. Updates take O(log n); choosing a job scans the waiting owners."""

    def __init__(self) -> None:
        self._waiting: dict[str, Ticket] = {}
        self._heaps: dict[str, list[tuple[int, str]]] = {}  # by owner; removed IDs are dropped when they reach the top
        self._turns: dict[str, int] = {}  # by owner: the logical time at which its last job started
        self._clock = itertools.count(1)

    def __len__(self) -> int:
        return len(self._waiting)

    def __contains__(self, identity: str) -> bool:
        return identity in self._waiting

    def add(self, ticket: Ticket) -> None:
        """Adds a job to the queue."""
        self._waiting[ticket.id] = ticket
        heapq.heappush(self._heaps.setdefault(ticket.owner, []), (-ticket.priority, ticket.id))

    def remove(self, identity: str, *, starts: bool = False) -> None:
        """Removes a job if it is queued. With ``starts``, this counts as its owner's turn."""
        ticket = self._waiting.pop(identity, None)
        if ticket is None:
            return
        heap = self._heaps[ticket.owner]
        while heap and heap[0][1] not in self._waiting:
            heapq.heappop(heap)
        if not heap:
            del self._heaps[ticket.owner]
        if starts:
            self._turns[ticket.owner] = next(self._clock)

    def first(self, running: Collection[Ticket]) -> Ticket | None:
        """Returns the job that should start next, or None if the queue is empty."""

        def rank(owner: str) -> tuple[int, int, tuple[int, str]]:
            return sum([ticket.owner == owner for ticket in running]), self._turns.get(owner, 0), self._heaps[owner][0]

        return self._waiting[self._heaps[min(self._heaps, key=rank)][0][1]] if self._heaps else None
