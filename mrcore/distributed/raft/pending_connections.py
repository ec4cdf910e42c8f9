"""Connections of workers and drivers to a follower, which wait until the leader is known."""

from __future__ import annotations

import time
from typing import NamedTuple

import msgspec

from mrcore.net.process_clock import process_clock
from mrcore.wire.leader_redirect import LedBy
from mrcore.wire.stamped_frames import StampedFrames

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.net.greeting import AuthenticatedConnection
    from mrcore.wire.greetings import Role

PENDING_MAX = 4096
PENDING_S = 2.0
"""After this time a peer should try another coordinator, because this one may be partitioned."""


class _Pending(NamedTuple):
    known: AuthenticatedConnection
    since: float


class PendingConnections:
    """Holds connections to a follower until the leader is known. Nothing is read from them meanwhile."""

    def __init__(self) -> None:
        self._pending: list[_Pending] = []

    @property
    def is_empty(self) -> bool:
        """Whether no connections are pending."""
        return not self._pending

    def add(self, known: AuthenticatedConnection) -> None:
        """Holds a connection. If there are too many, the oldest one is closed."""
        self._pending.append(_Pending(known, time.monotonic()))
        if len(self._pending) > PENDING_MAX:
            self._pending.pop(0).known.connection.abort()

    def take_all(self) -> list[AuthenticatedConnection]:
        """Returns all connections, which belong to the caller from then on."""
        connections = self._pending
        self._pending = []
        return [pending.known for pending in connections]

    def redirect(self, address: str) -> list[Role]:
        """Sends the leader's address to the peers, closes their connections, and returns their roles.

        Args:
            address: empty if there is no leader. In that case only peers that have waited for ``PENDING_S`` get a
                reply.
        """
        cutoff = time.monotonic() - PENDING_S
        leaving = [pending for pending in self._pending if address or pending.since < cutoff]
        self._pending = [pending for pending in self._pending if not address and pending.since >= cutoff]
        message = msgspec.msgpack.encode(LedBy(address))
        for known, _ in leaving:
            try:
                known.connection.send(StampedFrames(process_clock()).encode(message))
                known.connection.close()
            except OSError:  # the peer has disconnected
                known.connection.abort()
        return [known.peer.role for known, _ in leaving]
