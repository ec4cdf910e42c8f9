"""An event loop without a thread: what it does depends on nothing but the calls that it gets."""

from __future__ import annotations

import collections
import os
import select

from mrcore.errors import MrcoreError
from mrcore.net.event_loop import EventLoop

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.net.event_loop import LoopClient

ROUNDS_MAX = 10_000
"""Whoever goes on for longer in one step has a defect."""


class StepLoop(EventLoop):
    """See the module. All is done within :meth:`run`, by whoever calls it.

    Descriptors are numbers that mean something to the caller alone, who says with :meth:`stir` that one has something.
    """

    def __init__(self) -> None:  # that of the base class starts a thread
        self.pid = os.getpid()
        self._calls: collections.deque[Callable[[], None]] = collections.deque()
        self._handlers: dict[int, Callable[[int], None]] = {}
        self._clients: dict[LoopClient, None] = {}
        self.is_closing = False

    def soon(self, call: Callable[[], None]) -> None:
        """Does this in the next round."""
        self._calls.append(call)

    @property
    def is_alive(self) -> bool:
        """Whether it was not closed."""
        return not self.is_closing

    def watch(self, fd: int, mask: int, handler: Callable[[int], None] | None = None) -> None:
        """See :meth:`mrcore.net.event_loop.EventLoop.watch`."""
        if not mask:
            self._handlers.pop(fd, None)
        elif handler is not None:
            self._handlers[fd] = handler

    def stir(self, fd: int) -> None:
        """Tells who watches a descriptor that there is something to read."""
        if (handler := self._handlers.get(fd)) is not None:
            handler(select.POLLIN)

    def run(self, now_ns: int) -> None:
        """Does all that there is to do at a time.

        Raises:
            MrcoreError: it has no end.
        """
        for _ in range(ROUNDS_MAX):
            for _ in range(len(self._calls)):
                self._calls.popleft()()
            for client in list(self._clients):
                client.work(now_ns)
            if not self._calls:
                return
        raise MrcoreError("a step of the coordinators has no end")

    def close(self) -> None:
        """Does what was to be done soon, and nothing more."""
        while self._calls:
            self._calls.popleft()()
        self.is_closing = True
        for client in list(self._clients):
            client.leave(None)
