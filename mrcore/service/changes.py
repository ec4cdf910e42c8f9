"""Buffers recent job changes for server-sent events.

An event carries the whole new state of a job, so only the latest event per job is kept. A listener's only state is the
number of the last event it received. A stalled listener therefore uses no memory, and later gets only the newest
states.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections import OrderedDict
from typing import NamedTuple

import msgspec

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection

    from mrcore.service.messages import Job

KEPT_MAX = 2000


class _Event(NamedTuple):
    number: int
    frame: bytes
    is_outside: bool  # its job ran outside the service


class Changes:
    """A bounded feed with the latest event of each job.

    Attributes:
        number: the sequence number of the latest event.
        is_closed: whether the service is shutting down, which ends all listeners.
    """

    def __init__(self) -> None:
        self._instance_id = os.urandom(4).hex()  # invalidates event IDs from before a restart
        self._events: OrderedDict[str, _Event] = OrderedDict()  # by job, the newest last
        self._last_evicted_number = 0
        self.number = 0
        self._changed = asyncio.Event()
        self.is_closed = False

    def publish_job(self, job: Job) -> None:
        """Publishes the new state of a job."""
        self._publish(job.id, "job", job, is_outside=not job.owner)

    def publish_deletion(self, job_id: str, *, is_outside: bool) -> None:
        """Publishes that a job was deleted. ``is_outside`` means that it ran outside the service."""
        self._publish(job_id, "deleted", {"id": job_id}, is_outside=is_outside)

    def _publish(self, job_id: str, kind: str, content: object, *, is_outside: bool) -> None:
        """Publishes an event about a job, replacing its previous event, and wakes the listeners."""
        self.number += 1
        self._events[job_id] = _Event(self.number, self.frame(kind, content), is_outside)
        self._events.move_to_end(job_id)
        if len(self._events) > KEPT_MAX:
            self._last_evicted_number = self._events.popitem(last=False)[1].number
        self._wake()

    def frame(self, kind: str, content: object) -> bytes:
        """Encodes a server-sent event with the current sequence number."""
        head = f"id: {self._instance_id}-{self.number}\nevent: {kind}\ndata: "
        return head.encode() + msgspec.json.encode(content) + b"\n\n"

    def number_of(self, last_event_id: str) -> int | None:
        """Returns the sequence number in an event ID, or None if this service instance did not issue the ID."""
        instance_id, _, number = last_event_id.partition("-")
        is_ours = instance_id == self._instance_id and number.isascii() and number.isdigit() and len(number) < 20
        return int(number) if is_ours and int(number) <= self.number else None

    def since(self, number: int, jobs: Collection[str], *, with_outside: bool) -> bytes | None:
        """Returns the encoded events after ``number`` for ``jobs`` (all if empty), or None if some were evicted.

        Args:
            with_outside: whether to include the jobs that ran outside the service.
        """
        if number < self._last_evicted_number:
            return None
        frames = []
        for job_id, event in reversed(self._events.items()):
            if event.number <= number:
                break
            if (not jobs or job_id in jobs) and (with_outside or not event.is_outside):
                frames.append(event.frame)
        return b"".join(reversed(frames))

    async def wait(self, number: int, seconds: float) -> None:
        """Waits up to ``seconds`` for an event after ``number``, or for the service to shut down."""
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
