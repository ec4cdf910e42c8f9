"""Remembers the commit at which a branch of the Hugging Face Hub was found, so that a job reads only one.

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
_commits: dict[str, tuple[str, float]] = {}  # by branch, each with the time at which it was found
_running_jobs = 0


def commit_of(branch: str, look_up: Callable[[], str]) -> str:
    """Returns the commit of a branch, whose name includes the repository and the server."""
    with _lock:
        _forget_old()
        known = _commits.get(branch)
    if known is None:
        commit = look_up()
        with _lock:
            known = _commits.setdefault(branch, (commit, time.monotonic()))  # another thread may have been faster
    return known[0]


@contextlib.contextmanager
def one_commit() -> Iterator[None]:
    """Keeps all branches at their commits during a job."""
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
    if not _running_jobs:
        for branch in [branch for branch, (_, found_at) in _commits.items() if time.monotonic() - found_at >= PIN_S]:
            del _commits[branch]
