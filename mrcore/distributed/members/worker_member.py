"""A worker's part in cluster membership. While the coordinator is down, it finds outputs through the ring."""

from __future__ import annotations

import time
from typing import Protocol

from mrcore.distributed.datasets.part_locations import PartLocations
from mrcore.distributed.members.locations import Locations
from mrcore.distributed.members.node import MemberNode
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.distributed.members.node import Self
    from mrcore.net.event_loop import EventLoop
    from mrcore.transfer.segment_server import SegmentServer

SEEK_S = 1.0
"""The interval between ring lookups while the coordinator is down. A round reads a few entries, one message each."""


class Seeker(Protocol):
    """A job that waits for outputs."""

    def seek(self, locations: Locations) -> None: ...


class WorkerMember:
    """A worker's membership node, with the location services that use its ring.

    The arguments are those of :class:`mrcore.distributed.members.node.MemberNode`.

    Attributes:
        locations: publishes and finds task outputs.
        parts: publishes and finds dataset parts.
    """

    def __init__(self, loop: EventLoop, me: Self, ports: Sequence[SegmentServer], note: Callable[[str], None]) -> None:
        self.node = MemberNode(loop, me, ports, note)
        self.locations = Locations(self.node, me)
        self.parts = PartLocations(self.node, me)
        self._next_seek = 0.0

    @classmethod
    def make(cls, loop: EventLoop, me: Self, port: SegmentServer, note: Callable[[str], None]) -> WorkerMember | None:
        """Creates a member, or returns None if the worker's address is too long and it must run without gossip."""
        try:
            return cls(loop, me, (port,), note)
        except UsageError as error:
            note(f"this worker cannot join the membership protocol: {error}")
            return None

    def publish_and_seek(self, jobs: Iterable[Seeker], *, has_coordinator: bool) -> None:
        """Publishes due locations and, while the coordinator is down, looks up the outputs that jobs wait for."""
        self.locations.publish_due(has_coordinator=has_coordinator)
        self.parts.publish_due()
        now = time.monotonic()
        if not has_coordinator and now >= self._next_seek and self.node.ring.number:
            self._next_seek = now + SEEK_S
            for job in jobs:
                job.seek(self.locations)

    def close(self) -> None:
        """Leaves the cluster."""
        self.node.close()
