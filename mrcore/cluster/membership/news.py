"""The gossip queue: membership updates that have not yet been sent often enough."""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.cluster.membership.member import Member


class News:
    """The names of members whose records changed, each with the number of times that the change was sent."""

    __slots__ = ("_send_counts",)

    def __init__(self) -> None:
        self._send_counts: dict[str, int] = {}

    def add(self, name: str) -> None:
        """Queues a member's changed record for gossip, replacing any earlier update of that member."""
        self._send_counts[name] = 0

    def drop(self, name: str) -> None:
        """Removes a member's update from the queue."""
        self._send_counts.pop(name, None)

    def take(self, members: Mapping[str, Member], room_bytes: int, times: int) -> tuple[Member, ...]:
        """Returns the records to piggyback on one message, and counts them as sent.

        The least-sent records come first (SWIM, section 4.1), so that old updates do not delay new ones.

        Args:
            members: the member table.
            room_bytes: the space available for the records.
            times: the number of times that an update is sent before it leaves the queue.
        """
        send_counts = self._send_counts
        if not send_counts:
            return ()
        records = []
        for name in sorted(send_counts, key=send_counts.__getitem__):
            room_bytes -= members[name].size_max
            if room_bytes < 0:
                break
            records.append(members[name])
            send_counts[name] += 1
            if send_counts[name] >= times:
                del send_counts[name]
        return tuple(records)
