"""Snapshots of process-wide OS settings, to detect changes by user functions that the next job must not inherit."""

from __future__ import annotations

import os
import resource
import signal

from mrcore.base.tuples import NamedTuple

_LIMITS = tuple(sorted(value for name, value in vars(resource).items() if name.startswith("RLIMIT_")))
_TIMERS = (signal.ITIMER_REAL, signal.ITIMER_VIRTUAL, signal.ITIMER_PROF)
_SIGNALS = tuple(sorted(signal.valid_signals()))


class ProcessState(NamedTuple):
    """A snapshot of the process's OS settings. Two snapshots are equal if nothing changed between them.

    Attributes:
        variables: the environment variables.
        umask: the file creation mask.
        limits: the soft and hard resource limits, without the soft data limit, which mrcore sets for each task.
        handlers: the signal handlers that Python knows of.
        blocked: the blocked signals.
        timers: the interval timers.
        priority, processors: the nice value and the CPU affinity.
    """

    variables: dict[str, str]
    umask: int
    limits: tuple[tuple[int, int], ...]
    handlers: tuple[object, ...]
    blocked: frozenset[int]
    timers: tuple[tuple[float, float], ...]
    priority: int
    processors: frozenset[int]


def process_state() -> ProcessState:
    """Returns a snapshot of this process's OS settings, using about 25 system calls.

    No other thread may create files during the call, because reading the umask requires changing it.
    """
    umask = os.umask(0o077)
    os.umask(umask)
    limits = {number: resource.getrlimit(number) for number in _LIMITS}
    limits[resource.RLIMIT_DATA] = (0, limits[resource.RLIMIT_DATA][1])
    return ProcessState(
        dict(os.environ),
        umask,
        tuple(limits.values()),
        tuple(signal.getsignal(number) for number in _SIGNALS),
        frozenset(signal.pthread_sigmask(signal.SIG_BLOCK, ())),
        tuple(signal.getitimer(timer) for timer in _TIMERS),
        os.getpriority(os.PRIO_PROCESS, 0),
        frozenset(os.sched_getaffinity(0)),
    )
