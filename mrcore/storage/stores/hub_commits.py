"""Pins each branch of the Hugging Face Hub to a commit, so that a job reads a consistent version.

Between jobs, a branch is looked up again after :data:`PIN_S`. While any job of this process runs, it is not.
"""

from __future__ import annotations

import contextlib
import threading
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

PIN_S = 60.0

_lock = threading.Lock()
_commits: dict[str, tuple[str, float]] = {}  # branch -> (commit, time of the lookup)
_running_jobs = 0


def commit_of(branch: str, look_up: Callable[[], str]) -> str:
    """Returns the pinned commit of a branch, looking it up if needed. ``branch`` includes repository and server."""
    with _lock:
        _forget_old()
        pin = _commits.get(branch)
    if pin is None:
        commit = look_up()
        with _lock:
            pin = _commits.setdefault(branch, (commit, time.monotonic()))  # another thread may have been faster
    return pin[0]


@contextlib.contextmanager
def commits_pinned() -> Iterator[None]:
    """Keeps the pinned commits of all branches from expiring while a job runs."""
    global _running_jobs
    with _lock:
        _forget_old()
        _running_jobs += 1
    try:
        yield
    finally:
        with _lock:
            _running_jobs -= 1


def _forget_old() -> None:
    """Drops the expired commit pins, unless a job is running."""
    if not _running_jobs:
        for branch in [branch for branch, (_, found_at) in _commits.items() if time.monotonic() - found_at >= PIN_S]:
            del _commits[branch]
