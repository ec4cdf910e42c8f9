"""Throttles recurring work with a high fixed cost, so that rows are read in between."""

from __future__ import annotations

import time

PAUSE_FACTOR = 3  # the pause after the work, as a multiple of its duration
PAUSE_MAX_S = 1.0


class Pace:
    """A context manager that times some work, and then requires a proportional pause.

    The work takes at most about a quarter of the time, unless it is so slow that the pause reaches its limit. This
    affects when an epoch ends, never the results.
    """

    def __init__(self) -> None:
        self._began_s = 0.0
        self._rests_until_s = 0.0

    @property
    def is_paused(self) -> bool:
        """Whether the work should not be done now."""
        return time.monotonic() < self._rests_until_s

    def __enter__(self) -> None:
        self._began_s = time.monotonic()

    def __exit__(self, *error: object) -> None:
        now_s = time.monotonic()
        self._rests_until_s = now_s + min(PAUSE_FACTOR * (now_s - self._began_s), PAUSE_MAX_S)
