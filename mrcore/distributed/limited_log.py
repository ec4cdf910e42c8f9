"""A rate-limited log, so that a peer that keeps causing errors cannot fill the disk."""

from __future__ import annotations

import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

LINES_MAX = 100  # burst size
LINES_PER_S = 2.0  # sustained rate


class LimitedLog:
    """Rate-limits log lines with a token bucket. The next line written reports how many were dropped.

    Args:
        note: writes a line to the underlying log.
        clock: returns the time in seconds.
    """

    def __init__(self, note: Callable[[str], None], clock: Callable[[], float] = time.monotonic) -> None:
        self._note = note
        self._clock = clock
        self._room = float(LINES_MAX)
        self._seen = clock()
        self._left_out = 0

    def __call__(self, text: str) -> None:
        """Logs a line, or drops it if the rate limit is exceeded."""
        now = self._clock()
        self._room = min(LINES_MAX, self._room + (now - self._seen) * LINES_PER_S)
        self._seen = now
        if self._room < 1:
            self._left_out += 1
            return
        suppressed = self._left_out
        self._left_out = 0
        self._room -= 1
        self._note(f"{text} ({suppressed} earlier lines were suppressed)" if suppressed else text)
