"""The state of a process beside its memory: users' functions may change it, and the next job must not inherit that."""

from __future__ import annotations

import os
import resource
import signal

from mrcore.base.tuples import NamedTuple

_LIMITS = tuple(sorted(value for name, value in vars(resource).items() if name.startswith("RLIMIT_")))
_TIMERS = (signal.ITIMER_REAL, signal.ITIMER_VIRTUAL, signal.ITIMER_PROF)
_SIGNALS = tuple(sorted(signal.valid_signals()))


class ProcessState(NamedTuple):
    """The state at one moment. Two are equal if nothing was changed in between.

    Attributes:
        variables: of the environment.
        umask: for new files.
        limits: soft and hard limits of resources; for data only the hard one, because the soft one is set for each
            task.
        handlers: of signals, as Python knows them.
        blocked: signals that are blocked.
        timers: those that will send signals.
        priority, processors: how urgently the process runs, and where.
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
    """Returns the state of this process. Cost: some 25 system calls.

    No other thread may make files meanwhile, because the umask has to be changed to be read.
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
        tuple(signal.getitimer(which) for which in _TIMERS),
        os.getpriority(os.PRIO_PROCESS, 0),
        frozenset(os.sched_getaffinity(0)),
    )
