"""Suspends the garbage collector while mrcore loads or plans. Those objects stay, so collections only cost time."""

from __future__ import annotations

import gc


class PausedGC:
    """A context without automatic garbage collection. Its body must not wait for anything.

    It leaves the collector as it found it, also if contexts are nested or overlap in several threads.
    """

    def __enter__(self) -> None:
        self._was_enabled = gc.isenabled()
        gc.disable()

    def __exit__(self, *error: object) -> None:
        if self._was_enabled:
            gc.enable()
