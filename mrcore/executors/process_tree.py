"""Finds and kills the descendants of a process.

Descendants are read from /proc. On systems that do not list child processes there, none are found.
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
"""How many times to poll for surviving processes, once per millisecond, before giving up on them as unkillable."""

# The /proc states of a process that has exited: zombie, dead, or no entry.
_ENDED = ("Z", "X", "")


def kill(pids: Iterable[int], number: int = signal.SIGKILL) -> None:
    """Sends a signal to each process, ignoring processes that are gone or may not be signalled."""
    for pid in pids:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.kill(pid, number)


def live_descendants(pid: int, spared: Collection[int] = ()) -> list[int]:
    """Returns the live descendants of a process, excluding the ``spared`` processes and their descendants.

    Returns an empty list if this process has no free descriptor with which to read /proc.
    """
    descendants: list[int] = []
    stack = [pid]
    while stack:
        children = [child for child in resources.children(stack.pop()) if child not in spared]
        descendants += children
        stack += children
    return [descendant for descendant in descendants if resources.process_state(descendant) not in _ENDED]


def kill_descendants(pid: int, spared: Collection[int] = ()) -> None:
    """Kills all descendants of a process, including orphans that it adopts during the call.

    Args:
        pid: a subreaper that cannot start new processes, because it is stopped or is the calling process.
        spared: processes to leave running, together with their descendants.
    """
    for _ in range(_ROUNDS_MAX):
        descendants = live_descendants(pid, spared)
        if not descendants:
            return
        kill(descendants)
        time.sleep(0.001)


def _await_resource_tracker(own_pid: int, spared: Collection[int]) -> None:
    """Waits for multiprocessing's resource tracker, which removes leaked shared memory and then exits by itself."""
    tracker = getattr(sys.modules.get("multiprocessing.resource_tracker"), "_resource_tracker", None)
    pid = getattr(tracker, "_pid", None)
    pipe = getattr(tracker, "_fd", None)
    if not isinstance(pid, int) or not isinstance(pipe, int):
        return
    kill_descendants(own_pid, {*spared, pid})  # other descendants would keep the tracker's pipe open
    with contextlib.suppress(OSError):
        os.close(pipe)
        for _ in range(_ROUNDS_MAX):
            if os.waitpid(pid, os.WNOHANG)[0]:
                return
            time.sleep(0.001)


def adopt_all() -> Callable[[], None]:
    """Makes this process a subreaper. Returns a function that kills all descendants started after this call.

    Use this only in a process that runs nothing but an mrcore command. Existing descendants are spared, because a shell
    that started this process with ``exec`` may have left children.

    Raises:
        OSError: the process cannot become a subreaper.
    """
    from mrcore.kernels.system.process import adopt_orphans

    own_pid = os.getpid()
    preexisting = live_descendants(own_pid)
    adopt_orphans()

    def end() -> None:
        if os.getpid() == own_pid:
            _await_resource_tracker(own_pid, preexisting)
            kill_descendants(own_pid, preexisting)
            with contextlib.suppress(ChildProcessError):  # reap the zombies to free their process table entries
                while os.waitpid(-1, os.WNOHANG)[0]:
                    pass

    return end
