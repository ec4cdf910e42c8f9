"""A log whose lines others cause: whoever makes error after error must not fill the disk with them."""

from __future__ import annotations

import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

LINES_MAX = 100  # at once
LINES_PER_S = 2.0  # after that


class LimitedLog:
    """Passes lines on, and leaves out those that come too fast. The next line says how many these were.

    Args:
        note: takes lines.
        clock: returns seconds.
    """

    def __init__(self, note: Callable[[str], None], clock: Callable[[], float] = time.monotonic) -> None:
        self._note = note
        self._clock = clock
        self._room = float(LINES_MAX)
        self._seen = clock()
        self._left_out = 0

    def __call__(self, text: str) -> None:
        """Takes a line."""
        now = self._clock()
        self._room = min(LINES_MAX, self._room + (now - self._seen) * LINES_PER_S)
        self._seen = now
        if self._room < 1:
            self._left_out += 1
            return
        more = self._left_out
        self._left_out = 0
        self._room -= 1
        self._note(f"{text} ({more} earlier lines were suppressed)" if more else text)
