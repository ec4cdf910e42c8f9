"""A poll(2) loop that a test turns itself, with the method that transports need of an event loop."""

from __future__ import annotations

import contextlib
import select
import time
from collections.abc import Callable

PATIENCE_S = 30.0


class PollLoop:
    """Descriptors with their handlers."""

    def __init__(self) -> None:
        self._poll = select.poll()
        self.handlers: dict[int, Callable[[int], None]] = {}

    def watch(self, fd: int, mask: int, handler: Callable[[int], None] | None = None) -> None:
        """As that of the event loop."""
        if not mask:
            self.handlers.pop(fd, None)
            with contextlib.suppress(KeyError):
                self._poll.unregister(fd)
            return
        if handler is not None:
            self.handlers[fd] = handler
        self._poll.register(fd, mask)

    def turn(self, patience_ms: int = 0) -> bool:
        """Handles what has happened. Returns whether anything has."""
        ready = self._poll.poll(patience_ms)
        for fd, mask in ready:
            if fd in self.handlers:
                self.handlers[fd](mask)
        return bool(ready)

    def until(self, is_done: Callable[[], object]) -> None:
        """Turns until something is true; a test fails if that takes very long."""
        give_up = time.monotonic() + PATIENCE_S
        while not is_done():
            assert time.monotonic() < give_up, "nothing more happens"
            self.turn(100)
