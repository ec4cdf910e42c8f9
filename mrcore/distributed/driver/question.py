"""Sends one request to a coordinator on a temporary connection, for callers that have no open job."""

from __future__ import annotations

import math
import os
import queue
import time
from typing import TypeVar

from mrcore.base.notes import note
from mrcore.distributed.builds import own_build
from mrcore.errors import MrcoreError
from mrcore.executors.local.pool import worker_pool
from mrcore.wire import driver_messages as wire
from mrcore.wire.handshake import is_rejection

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.driver.driver_job import Cluster
    from mrcore.distributed.driver.driver_link import DriverLink
    from mrcore.net.event_loop import EventLoop

CONNECT_S = 30.0
"""The default timeout for reaching the coordinator."""
NOTE_S = 8.0
"""After this time, a note says what the caller is waiting for."""
T = TypeVar("T")


def ask(
    cluster: Cluster,
    question: wire.FromDriver,
    kind: type[T],
    answer_s: float,
    silence: MrcoreError | None = None,
    *,
    connect_s: float | None = None,
    awaited: str = "the coordinator's answer",
) -> T:
    """Sends a request to the coordinator, and returns its reply.

    Args:
        kind: the message type of the expected reply.
        answer_s: the timeout for the reply, counted from when the coordinator is reached.
        silence: the error to raise when that timeout expires, or None for a generic one.
        connect_s: overrides ``CONNECT_S``.
        awaited: names the reply in the note about a long wait.

    Raises:
        MrcoreError: the coordinator is unreachable, rejects the connection, or does not reply in time.
    """
    replies: queue.SimpleQueue[wire.ToDriver | MrcoreError] = queue.SimpleQueue()
    asker = _Asker(worker_pool().loop, cluster, question, replies)
    last_error = silence or MrcoreError("the coordinator does not answer: see its log")
    silence = last_error
    deadline = time.monotonic() + (connect_s or CONNECT_S)
    last_deadline = deadline + 2 * answer_s  # each new connection restarts the timeout, but they may all break
    note_at = time.monotonic() + NOTE_S
    wait_reason = "the coordinator to answer"
    try:
        while (now := time.monotonic()) < deadline:
            if now >= note_at:
                note_at = math.inf
                note(f"waiting for {wait_reason}")
            try:
                reply = replies.get(timeout=min(deadline, note_at) - now)
            except queue.Empty:
                continue
            if isinstance(reply, kind):
                return reply
            if is_rejection(reply):
                raise reply
            if isinstance(reply, MrcoreError):
                last_error = reply
                wait_reason = f"the coordinator: {reply}"
            elif isinstance(reply, wire.JobOpened):
                last_error = silence
                wait_reason = awaited
                deadline = min(time.monotonic() + answer_s, last_deadline)
        raise last_error
    finally:
        asker.close()


class _Asker:
    """A :class:`mrcore.distributed.driver.driver_link.LinkOwner` that sends one request and queues the replies."""

    def __init__(
        self,
        loop: EventLoop,
        cluster: Cluster,
        question: wire.FromDriver,
        answers: queue.SimpleQueue[wire.ToDriver | MrcoreError],
    ) -> None:
        self._loop = loop
        self._question = question
        self._answers = answers
        self._link: DriverLink
        opening = wire.OpenJob(f"look-{os.urandom(8).hex()}", own_build())

        def begin() -> None:
            self._link = cluster.link(loop, opening, self)

        loop.soon(begin)

    def take(self, message: wire.ToDriver) -> None:
        """Queues a message from the coordinator, and sends the request each time the connection is opened."""
        if isinstance(message, wire.JobOpened):
            self._link.say(self._question)
        self._answers.put(message)

    def link_failed(self, error: MrcoreError) -> None:
        """Queues a connection error, which is raised if no reply arrives."""
        self._answers.put(error)

    def link_waits(self, reason: str) -> None:
        """Queues the coordinator's silence as a connection error."""
        if reason:
            self.link_failed(MrcoreError(reason))

    def close(self) -> None:
        """Ends the temporary job and closes the connection."""

        def end() -> None:
            self._link.say(wire.LeaveJob(wire.Keeping.ENDED))
            self._link.close()

        self._loop.soon(end)
