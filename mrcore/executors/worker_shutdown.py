"""How a worker process ends: never without ending what users' functions have started in it."""

from __future__ import annotations

import contextlib
import os

from mrcore import resources
from mrcore.kernels.system.process import end_children

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import NoReturn

CHILDREN_MAX = 1000
"""When there are more children than this, dead ones included, the dead ones in the older half are reaped. This process
adopts programs that others left behind, and nobody waits for them. The younger half stays, because a function may still
wait for programs that it has started."""


def let_dead_go() -> None:
    """Reaps dead children that nobody waits for, so that they do not fill the system's table of processes.

    To be called now and then.
    """
    children = resources.children(os.getpid())
    for pid in children[: max(0, len(children) - CHILDREN_MAX // 2)] if len(children) > CHILDREN_MAX else ():
        with contextlib.suppress(ChildProcessError):
            os.waitpid(pid, os.WNOHANG)


def depart(status: int) -> NoReturn:
    """Ends everything that users' functions started, then this process; may be called in any thread."""
    end_children()
    os._exit(status)
