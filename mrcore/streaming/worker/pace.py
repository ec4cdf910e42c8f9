"""Lets work rest that takes long whatever there is to do, so that rows are read in between."""

from __future__ import annotations

import time

REST = 3  # times as long as the work took
REST_MAX_S = 1.0


class Pace:
    """Work, as a context manager. It takes about a quarter of the time at most, as long as it takes no seconds.

    That decides when an epoch ends, and never what is in it.
    """

    def __init__(self) -> None:
        self._began_s = 0.0
        self._rests_until_s = 0.0

    @property
    def rests(self) -> bool:
        """Whether the work should not be done now."""
        return time.monotonic() < self._rests_until_s

    def __enter__(self) -> None:
        self._began_s = time.monotonic()

    def __exit__(self, *error: object) -> None:
        now_s = time.monotonic()
        self._rests_until_s = now_s + min(REST * (now_s - self._began_s), REST_MAX_S)
