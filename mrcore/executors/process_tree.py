"""Finds the processes below a process, and kills them until none is left.

It finds them where the system says who the children of a process are (/proc); elsewhere it finds none.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import time

from mrcore import resources

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable

_ROUNDS_MAX = 1000
"""How often to look for processes that are still there, once a millisecond. What remains then is left to the kernel,
which could not end it."""

_ENDED = ("Z", "X", "")


def kill(pids: Iterable[int], number: int = signal.SIGKILL) -> None:
    """Sends a signal to those of the processes that still exist."""
    for pid in pids:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.kill(pid, number)


def below(pid: int, spared: Collection[int] = ()) -> list[int]:
    """Returns the living processes below a process, without those that are spared and what is below them.

    It finds none when this process has no descriptor left to read /proc with.
    """
    found: list[int] = []
    waiting = [pid]
    while waiting:
        children = [child for child in resources.children(waiting.pop()) if child not in spared]
        found += children
        waiting += children
    return [one for one in found if resources.process_state(one) not in _ENDED]


def kill_below(pid: int, spared: Collection[int] = ()) -> None:
    """Kills the processes below a process, and those that it adopts meanwhile because their own parents have ended.

    Args:
        pid: a process that adopts orphans and starts nothing now, because it is stopped or is the calling process.
        spared: processes that are left alone, with what is below them.
    """
    for _ in range(_ROUNDS_MAX):
        found = below(pid, spared)
        if not found:
            return
        kill(found)
        time.sleep(0.001)


def _let_tracker_end(own: int, others: Collection[int]) -> None:
    """Waits for multiprocessing's resource tracker, which removes forgotten shared memory and then ends by itself."""
    tracker = getattr(sys.modules.get("multiprocessing.resource_tracker"), "_resource_tracker", None)
    pid = getattr(tracker, "_pid", None)
    pipe = getattr(tracker, "_fd", None)
    if not isinstance(pid, int) or not isinstance(pipe, int):
        return
    kill_below(own, {*others, pid})  # they keep its pipe open
    with contextlib.suppress(OSError):
        os.close(pipe)
        for _ in range(_ROUNDS_MAX):
            if os.waitpid(pid, os.WNOHANG)[0]:
                return
            time.sleep(0.001)


def adopt_all() -> Callable[[], None]:
    """Keeps everything that is started from now on below this process, and returns a function that ends all of it.

    Only for a process that belongs to the command alone. Processes that were there before are not ended, because a
    shell that became this process by ``exec`` may have left children.

    Raises:
        OSError: the system refused.
    """
    from mrcore.kernels.system.process import adopt_orphans

    own = os.getpid()
    others = below(own)
    adopt_orphans()

    def end() -> None:
        if os.getpid() == own:
            _let_tracker_end(own, others)
            kill_below(own, others)
            with contextlib.suppress(ChildProcessError):  # reaps the dead, so that they leave the table of processes
                while os.waitpid(-1, os.WNOHANG)[0]:
                    pass

    return end
