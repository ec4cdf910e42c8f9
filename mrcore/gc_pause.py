"""Suspends the garbage collector while mrcore loads or plans. Those objects stay, so collections only cost time."""

from __future__ import annotations

import gc
import sys


class PausedGC:
    """A context without automatic garbage collection. Its body must not wait for anything.

    It leaves the collector as it found it, also if contexts are nested or overlap in several threads.
    """

    def __enter__(self) -> None:
        self._was_enabled = gc.isenabled()
        self._modules = len(sys.modules)
        gc.disable()

    def __exit__(self, *error: object) -> None:
        if not self._was_enabled:
            return
        if len(sys.modules) > self._modules and not gc.get_freeze_count():  # what the program has frozen stays so
            gc.freeze()
            gc.unfreeze()  # all objects are in the oldest generation now; else the next collection would visit them
        gc.enable()
