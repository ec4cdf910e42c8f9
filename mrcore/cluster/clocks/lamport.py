"""Lamport's logical clock: one number that is larger for each effect than for its cause.

Lamport, "Time, Clocks, and the Ordering of Events in a Distributed System", CACM 21(7), 1978, page 560, rules IR1 and
IR2. The converse is not true: of two stamps, the smaller one need not be a cause of the other.
"""

from __future__ import annotations


class LamportClock:
    """The Lamport clock of one node.

    Args:
        last: the largest timestamp that this node issued or received before it restarted.

    Attributes:
        last: the largest timestamp so far.

    Example:
        >>> from mrcore.cluster import LamportClock
        >>> clock = LamportClock()
        >>> clock.stamp()
        1
        >>> clock.receive(7)
        8
    """

    __slots__ = ("last",)

    def __init__(self, last: int = 0) -> None:
        self.last = last

    def stamp(self) -> int:
        """Returns the timestamp for a local event, such as sending a message."""
        self.last += 1
        return self.last

    def receive(self, stamp: int) -> int:
        """Advances the clock past a message's timestamp, and returns the timestamp of the message's arrival."""
        self.last = max(self.last, stamp) + 1
        return self.last
