"""Detects a Raft leader that its followers can reach, but its workers or drivers cannot.

Such a leader keeps its quorum, so the followers would redirect clients to it for ever. They report each redirect, and
the leader steps down if the redirected clients never arrive. It stays while any client of the same role reaches it, so
that one badly connected machine cannot disturb the jobs of the others.
"""

from __future__ import annotations

from typing import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.wire.greetings import Role

REDIRECTS_MIN = 3
"""One or two clients may have been stopped just after their redirect."""
HEARTBEATS_MIN = 1.75
"""The redirects must span this many heartbeat intervals, in which any connected client would have sent something."""
PAUSE_S_MAX = 15.0
"""A client that still tries comes back to a follower within this time, even if it waits for a whole handshake."""


class _Redirects(NamedTuple):
    """A series of redirects, with times from a monotonic clock."""

    first_s: float
    last_s: float
    total: int


class Reachability:
    """Compares the followers' redirects with the clients that arrive at the leader.

    Args:
        heartbeat_s: the longest interval between the heartbeats of a worker or driver.
    """

    def __init__(self, heartbeat_s: float) -> None:
        self._span_s_min = HEARTBEATS_MIN * heartbeat_s
        self._redirects: dict[Role, _Redirects] = {}

    def reset(self, role: Role) -> None:
        """Forgets the redirects so far, because a client has connected to the leader or the leader steps down."""
        self._redirects.pop(role, None)

    def is_cut_off(self, role: Role, now_s: float, last_heard_s: float) -> bool:
        """Records a redirect, and returns whether the leader should step down.

        Args:
            last_heard_s: when the leader last received bytes from any client of this role.
        """
        series = self._redirects.get(role)
        if series is None or last_heard_s >= series.first_s or now_s - series.last_s > PAUSE_S_MAX:
            series = _Redirects(now_s, now_s, 0)
        series = _Redirects(series.first_s, now_s, series.total + 1)
        self._redirects[role] = series
        return series.total >= REDIRECTS_MIN and now_s - series.first_s >= self._span_s_min
