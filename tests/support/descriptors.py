"""Whether what a test does leaves a descriptor open."""

from __future__ import annotations

import contextlib
import gc
import os
import sys
from collections.abc import Iterator


def _open_ones() -> set[str]:
    return set(os.listdir("/proc/self/fd"))


@contextlib.contextmanager
def none_left_open() -> Iterator[None]:
    """Asserts that the body leaves no descriptor open that was not.

    Idle worker processes of tests before it end first: they hold some, and let them go when they have waited enough.
    """
    if (cluster := sys.modules.get("mrcore.executors.local.pool")) is not None:
        cluster.close_worker_pool()
    before = _open_ones()
    yield
    if not _open_ones() <= before:
        gc.collect()  # an error's traceback holds what was open where it was raised
    assert _open_ones() <= before
