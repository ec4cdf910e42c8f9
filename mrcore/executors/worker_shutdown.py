"""Worker exit and cleanup of the subprocesses that user functions have started."""

from __future__ import annotations

import contextlib
import os

from mrcore import resources
from mrcore.kernels.system.process import end_children

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import NoReturn

CHILDREN_MAX = 1000
"""Zombies are reaped once the process has more children than this, counting zombies.

A worker adopts orphans, which no code waits for. The newest ``CHILDREN_MAX // 2`` children are left alone, because a
user function may still wait for its own subprocesses.
"""


def reap_old_zombies() -> None:
    """Reaps the oldest zombie children if there are many, so that they do not fill the process table.

    Call this periodically.
    """
    children = resources.children(os.getpid())
    if len(children) <= CHILDREN_MAX:
        return
    for pid in children[: len(children) - CHILDREN_MAX // 2]:
        with contextlib.suppress(ChildProcessError):
            os.waitpid(pid, os.WNOHANG)


def exit_worker(status: int) -> NoReturn:
    """Kills all subprocesses of user functions, then exits this process. May be called from any thread."""
    end_children()
    os._exit(status)
