"""A deterministic event loop without a thread, whose behaviour depends only on the calls that it receives."""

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
"""The limit on loop iterations in one step. Exceeding it indicates a bug."""


class StepLoop(EventLoop):
    """An event loop that does its work synchronously, inside :meth:`run`.

    File descriptors are arbitrary numbers chosen by the caller, which signals readability with :meth:`signal_readable`.
    """

    def __init__(self) -> None:  # skips the base constructor, which starts a thread
        self.pid = os.getpid()
        self._calls: collections.deque[Callable[[], None]] = collections.deque()
        self._handlers: dict[int, Callable[[int], None]] = {}
        self._clients: dict[LoopClient, None] = {}
        self.is_closing = False

    def soon(self, call: Callable[[], None]) -> None:
        """Queues a call for the next iteration."""
        self._calls.append(call)

    @property
    def is_alive(self) -> bool:
        """Whether the loop is still open."""
        return not self.is_closing

    def watch(self, fd: int, mask: int, handler: Callable[[int], None] | None = None) -> None:
        """Registers the handler for a descriptor, or removes it if ``mask`` is 0."""
        if not mask:
            self._handlers.pop(fd, None)
        elif handler is not None:
            self._handlers[fd] = handler

    def signal_readable(self, fd: int) -> None:
        """Calls a descriptor's handler, if it has one, as if the descriptor had become readable."""
        if (handler := self._handlers.get(fd)) is not None:
            handler(select.POLLIN)

    def run(self, now_ns: int) -> None:
        """Runs the queued calls and the clients at the given time, until no calls are left.

        Raises:
            MrcoreError: calls are still queued after :data:`ROUNDS_MAX` iterations.
        """
        for _ in range(ROUNDS_MAX):
            for _ in range(len(self._calls)):
                self._calls.popleft()()
            for client in list(self._clients):
                client.work(now_ns)
            if not self._calls:
                return
        raise MrcoreError("the coordinators' event loop did not become idle while executing a batch of requests")

    def close(self) -> None:
        """Runs the queued calls, and then closes the loop and notifies its clients."""
        while self._calls:
            self._calls.popleft()()
        self.is_closing = True
        for client in list(self._clients):
            client.leave(None)
