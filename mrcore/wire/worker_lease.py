"""A worker's side of its lease: how long its attempts may keep running, and which results are unacknowledged.

The worker counts its lease from when it sent the last acknowledged message. The coordinator counts it from when the
last message arrived, which was later. So the worker gives up before the coordinator reassigns its tasks.

A connection delivers messages in order, so an acknowledged heartbeat also acknowledges all earlier messages. The worker
keeps the result of each attempt until then, and resends it after reconnecting.

The caller owns the connection and the clock, which must not jump. It

1. calls ``register`` when it sends Register, which lists the running attempts followed by
   :meth:`WorkerLease.unacknowledged`. It does not register again on this connection before the answer;
2. passes the answer to ``grant``, and sends the returned messages. If it has given up since it registered, the listed
   attempts are gone, so it calls ``give_up`` again and registers anew;
3. calls ``beat`` for the number of each heartbeat, and passes the acknowledgements to :meth:`WorkerLease.acknowledge`;
4. passes the result of each attempt to ``keep``, and also sends it if the worker is currently registered;
5. stops all attempts at the time ``ends_ns`` or on LeaseLost, and calls ``give_up``.
"""

from __future__ import annotations

from collections import deque

import msgspec

from mrcore.wire.cluster_messages import AttemptFailed, AttemptFinished

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.base.ids import AttemptId
    from mrcore.wire.cluster_messages import Heard, Registered

CLOCK_DRIFT_DIVISOR = 100
"""A worker shortens its lease by one part in this many, because its clock may run slower than the coordinator's."""


class WorkerLease:
    """The lease of a worker, through all its generations.

    Attributes:
        generation: the latest generation granted to the worker, or 0.
        ends_ns: when the lease expires, or 0 if the worker has none.
    """

    __slots__ = ("_beats", "_ends", "_lease_ns", "_registered_ns", "_sequence", "ends_ns", "generation")

    def __init__(self) -> None:
        self.generation = 0
        self.ends_ns = 0
        self._registered_ns = 0
        self._lease_ns = 0
        self._sequence = 0
        self._beats: deque[tuple[int, int]] = deque()  # unacknowledged heartbeats: (sequence, time sent)
        # Unacknowledged results, each with the sequence number of the last heartbeat before it.
        self._ends: dict[AttemptId, tuple[AttemptFinished | AttemptFailed, int]] = {}

    def register(self, now_ns: int) -> None:
        """Records the time at which Register is sent, from which the lease will be counted."""
        self._registered_ns = now_ns

    def grant(self, answer: Registered) -> list[AttemptFinished | AttemptFailed]:
        """Accepts a new lease from the coordinator, and returns the unacknowledged attempt results to resend.

        The results are relabelled with the generation number of the new lease.
        """
        self.generation = answer.generation
        self._sequence = 0
        self._lease_ns = answer.lease_ns - answer.lease_ns // CLOCK_DRIFT_DIVISOR
        self.ends_ns = self._registered_ns + self._lease_ns
        self._beats.clear()
        results = [msgspec.structs.replace(result, generation=answer.generation) for result, _ in self._ends.values()]
        self._ends = {result.attempt: (result, 0) for result in results}
        return results

    def beat(self, now_ns: int) -> int:
        """Records that a heartbeat is being sent, and returns its sequence number."""
        self._sequence += 1
        self._beats.append((self._sequence, now_ns))
        return self._sequence

    def acknowledge(self, answer: Heard) -> None:
        """Renews the lease from when the acknowledged heartbeat was sent, and drops the results sent before it."""
        if answer.generation != self.generation or not self.ends_ns:
            return
        while self._beats and self._beats[0][0] <= answer.sequence:
            self.ends_ns = self._beats.popleft()[1] + self._lease_ns
        self._ends = {attempt: entry for attempt, entry in self._ends.items() if entry[1] >= answer.sequence}

    def keep(self, end: AttemptFinished | AttemptFailed) -> None:
        """Keeps the result of an attempt until a later heartbeat is acknowledged."""
        self._ends[end.attempt] = (end, self._sequence)

    def drop(self, attempt: AttemptId) -> None:
        """Discards the result of an attempt, because the coordinator no longer needs it."""
        self._ends.pop(attempt, None)

    def unacknowledged(self) -> list[AttemptId]:
        """Returns the attempts whose results the coordinator has not acknowledged."""
        return list(self._ends)

    def give_up(self) -> None:
        """Ends the lease, and discards the unacknowledged results of this generation."""
        self.ends_ns = 0
        self._beats.clear()
        self._ends.clear()
