"""Asks a coordinator one question, on a connection of its own, for those who have no job there."""

from __future__ import annotations

import os
import queue
import time
from typing import TypeVar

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
"""How long the coordinator may be silent."""
T = TypeVar("T")


def ask(
    cluster: Cluster,
    question: wire.FromDriver,
    kind: type[T],
    answer_s: float,
    silence: MrcoreError | None = None,
    *,
    connect_s: float | None = None,
) -> T:
    """Returns the answer.

    Args:
        kind: of the answer.
        answer_s: how long the answer may take after the coordinator was reached.
        silence: the error if there is none then; None: that it does not answer.
        connect_s: takes the place of ``CONNECT_S``.

    Raises:
        MrcoreError: nobody answers.
    """
    answers: queue.SimpleQueue[wire.ToDriver | MrcoreError] = queue.SimpleQueue()
    asker = _Asker(worker_pool().loop, cluster, question, answers)
    last = silence or MrcoreError("the coordinator does not answer: see its log")
    silence = last
    give_up = time.monotonic() + (connect_s or CONNECT_S)
    try:
        while (left := give_up - time.monotonic()) > 0:
            try:
                found = answers.get(timeout=left)
            except queue.Empty:
                break
            if isinstance(found, kind):
                return found
            if is_rejection(found):
                raise found
            if isinstance(found, MrcoreError):
                last = found
            elif isinstance(found, wire.JobOpened):
                last = silence
                give_up = time.monotonic() + answer_s
        raise last
    finally:
        asker.close()


class _Asker:
    """See :class:`mrcore.distributed.driver.driver_link.LinkOwner`."""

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
        """Asks as soon as the coordinator listens, and takes what it says."""
        if isinstance(message, wire.JobOpened):
            self._link.say(self._question)
        self._answers.put(message)

    def link_failed(self, error: MrcoreError) -> None:
        """Keeps the error, for the case that there will be no answer."""
        self._answers.put(error)

    def close(self) -> None:
        """Ends the connection."""

        def end() -> None:
            self._link.say(wire.LeaveJob(wire.Keeping.ENDED))
            self._link.close()

        self._loop.soon(end)
