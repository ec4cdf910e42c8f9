"""What has changed lately, for server-sent events.

An event is the whole new state of a job, so only the last one of each job matters. A listener has nothing but the
number of the last event that it got: one that does not read takes no memory, and gets only the newest states later.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections import OrderedDict

import msgspec

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection

KEPT_MAX = 2000


class Changes:
    """See the module.

    Attributes:
        number: of the last event.
        is_closed: whether the service ends, and with it all listeners.
    """

    def __init__(self) -> None:
        self._life = os.urandom(4).hex()  # numbers of an earlier service say nothing
        self._events: OrderedDict[str, tuple[int, bytes]] = OrderedDict()  # by job, the newest last
        self._forgotten = 0
        self.number = 0
        self._changed = asyncio.Event()
        self.is_closed = False

    def tell(self, identity: str, kind: str, content: object) -> None:
        """Adds an event about a job."""
        self.number += 1
        self._events[identity] = self.number, self.frame(kind, content)
        self._events.move_to_end(identity)
        if len(self._events) > KEPT_MAX:
            self._forgotten = self._events.popitem(last=False)[1][0]
        self._wake()

    def frame(self, kind: str, content: object) -> bytes:
        """Returns the bytes of an event that has the present number."""
        head = f"id: {self._life}-{self.number}\nevent: {kind}\ndata: "
        return head.encode() + msgspec.json.encode(content) + b"\n\n"

    def number_of(self, last_event_id: str) -> int | None:
        """Returns the number in the ID of an event; None if it is not of this service."""
        life, _, number = last_event_id.partition("-")
        is_ours = life == self._life and number.isascii() and number.isdigit() and len(number) < 20
        return int(number) if is_ours and int(number) <= self.number else None

    def since(self, number: int, jobs: Collection[str]) -> bytes | None:
        """Returns the events behind a number, of some jobs or else of all; None if some are forgotten."""
        if number < self._forgotten:
            return None
        frames = []
        for identity, (its, frame) in reversed(self._events.items()):
            if its <= number:
                break
            if not jobs or identity in jobs:
                frames.append(frame)
        return b"".join(reversed(frames))

    async def wait(self, number: int, seconds: float) -> None:
        """Returns when there is an event behind a number, when the service ends, or after some time."""
        if number == self.number and not self.is_closed:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(seconds):
                    await self._changed.wait()

    def close(self) -> None:
        """Ends all listeners."""
        self.is_closed = True
        self._wake()

    def _wake(self) -> None:
        changed = self._changed
        self._changed = asyncio.Event()
        changed.set()
