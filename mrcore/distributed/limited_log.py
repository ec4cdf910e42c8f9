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
        self._tokens = float(LINES_MAX)
        self._last_refill = clock()
        self._suppressed = 0

    def __call__(self, text: str) -> None:
        """Logs a line, or drops it if the rate limit is exceeded."""
        now = self._clock()
        self._tokens = min(LINES_MAX, self._tokens + (now - self._last_refill) * LINES_PER_S)
        self._last_refill = now
        if self._tokens < 1:
            self._suppressed += 1
            return
        suppressed = self._suppressed
        self._suppressed = 0
        self._tokens -= 1
        self._note(f"{text} ({suppressed} earlier lines were suppressed)" if suppressed else text)
