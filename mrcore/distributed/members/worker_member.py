"""A worker among the members of its cluster. Without a coordinator, it tells the ring what it has, and asks it."""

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
"""How often the ring is asked while the coordinator is away. It is asked for a few entries, and each is one message."""


class Seeker(Protocol):
    """A job that waits for outputs."""

    def seek(self, locations: Locations) -> None: ...


class WorkerMember:
    """See the module. The arguments are those of :class:`mrcore.distributed.members.node.MemberNode`.

    Attributes:
        locations: of outputs.
        parts: of datasets.
    """

    def __init__(self, loop: EventLoop, me: Self, ports: Sequence[SegmentServer], note: Callable[[str], None]) -> None:
        self.node = MemberNode(loop, me, ports, note)
        self.locations = Locations(self.node, me)
        self.parts = PartLocations(self.node, me)
        self._next_seek = 0.0

    @classmethod
    def make(cls, loop: EventLoop, me: Self, port: SegmentServer, note: Callable[[str], None]) -> WorkerMember | None:
        """Returns a new one; None if others could not name this worker, which then goes on without them."""
        try:
            return cls(loop, me, (port,), note)
        except UsageError as error:
            note(f"this worker cannot join the membership: {error}")
            return None

    def look_after(self, jobs: Iterable[Seeker], *, has_coordinator: bool) -> None:
        """Does what is due."""
        self.locations.look_after(has_coordinator=has_coordinator)
        self.parts.look_after()
        now = time.monotonic()
        if not has_coordinator and now >= self._next_seek and self.node.ring.number:
            self._next_seek = now + SEEK_S
            for job in jobs:
                job.seek(self.locations)

    def close(self) -> None:
        """Leaves the cluster."""
        self.node.close()
