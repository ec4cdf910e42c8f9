"""A worker's side of its lease: how long its attempts may go on, and which of their ends may not have been heard.

The worker counts its lease from when it sent the last message that was answered. The coordinator counts it from when
the last message arrived, which was later. So the worker gives up before the coordinator gives its tasks to others.

A connection delivers messages in their order, so an answered heartbeat also acknowledges all that the worker said
before it. The worker keeps the end of each attempt until then. After a resumption it says these ends again.

The caller owns the connection and the clock, which must not jump. It

1. calls ``register`` when it sends Register, and names :meth:`WorkerLease.unheard` there, behind what still runs;
   it does not register again on this connection before the answer;
2. gives ``grant`` the answer, and sends what that returns. If it has given up since it registered, it no longer has
   what it named: it calls ``give_up`` again, and registers anew;
3. asks ``beat`` for the number of each heartbeat, and gives ``hear`` the answers;
4. gives ``keep`` the end of each attempt, and sends it too if the worker is registered on a connection;
5. stops all attempts when the time is ``ends_ns``, or at LeaseLost, and calls ``give_up``.
"""

from __future__ import annotations

from collections import deque

import msgspec

from mrcore.wire.cluster_messages import AttemptFailed, AttemptFinished

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.base.ids import AttemptId
    from mrcore.wire.cluster_messages import Heard, Registered

CAUTION = 100
"""A worker's lease is shorter by this part, because its clock may go slower than the coordinator's."""


class WorkerLease:
    """The lease of a worker, through all its generations.

    Attributes:
        generation: the last one that the worker was given; 0: none.
        ends_ns: when the lease is over; 0: the worker has none.
    """

    __slots__ = ("_beats", "_ends", "_lease_ns", "_registered_ns", "_sequence", "ends_ns", "generation")

    def __init__(self) -> None:
        self.generation = 0
        self.ends_ns = 0
        self._registered_ns = 0
        self._lease_ns = 0
        self._sequence = 0
        self._beats: deque[tuple[int, int]] = deque()  # heartbeats that were not answered, and when they were sent
        self._ends: dict[AttemptId, tuple[AttemptFinished | AttemptFailed, int]] = {}  # and the heartbeat before them

    def register(self, now_ns: int) -> None:
        """Notes that a registration is sent."""
        self._registered_ns = now_ns

    def grant(self, answer: Registered) -> list[AttemptFinished | AttemptFailed]:
        """Begins a generation; returns what the worker has to say again under it."""
        self.generation = answer.generation
        self._sequence = 0
        self._lease_ns = answer.lease_ns - answer.lease_ns // CAUTION
        self.ends_ns = self._registered_ns + self._lease_ns
        self._beats.clear()
        again = [msgspec.structs.replace(end, generation=answer.generation) for end, _ in self._ends.values()]
        self._ends = {end.attempt: (end, 0) for end in again}
        return again

    def beat(self, now_ns: int) -> int:
        """Returns the number of a heartbeat that is sent now."""
        self._sequence += 1
        self._beats.append((self._sequence, now_ns))
        return self._sequence

    def hear(self, answer: Heard) -> None:
        """Renews the lease from when the heartbeat was sent, and forgets the ends that were said before it."""
        if answer.generation != self.generation or not self.ends_ns:
            return
        while self._beats and self._beats[0][0] <= answer.sequence:
            self.ends_ns = self._beats.popleft()[1] + self._lease_ns
        self._ends = {name: kept for name, kept in self._ends.items() if kept[1] >= answer.sequence}

    def keep(self, end: AttemptFinished | AttemptFailed) -> None:
        """Keeps the end of an attempt until a later heartbeat is answered."""
        self._ends[end.attempt] = (end, self._sequence)

    def drop(self, attempt: AttemptId) -> None:
        """Forgets the end of an attempt, because the coordinator does not want to hear it."""
        self._ends.pop(attempt, None)

    def unheard(self) -> list[AttemptId]:
        """Returns the attempts whose ends the coordinator may not have heard."""
        return list(self._ends)

    def give_up(self) -> None:
        """Ends the lease. What attempts of this generation did no longer counts."""
        self.ends_ns = 0
        self._beats.clear()
        self._ends.clear()
