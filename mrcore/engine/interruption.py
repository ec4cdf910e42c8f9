"""Interrupts: how a running attempt is stopped, and how a process disregards or delays signals that ask it to end."""

from __future__ import annotations

import contextlib
import signal

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import FrameType

ASKING = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
"""Signals that ask a program to end. Terminals and supervisors send them to a whole process group."""

INTERRUPT = signal.SIGURG
"""The signal that the listening thread of a worker sends to the main thread. It does nothing if a user's function
removes our handler."""


class Interrupted(BaseException):
    """Raised in the thread that runs an attempt, wherever that is, when the attempt is no longer wanted."""


def take_no_notice(number: int, frame: FrameType | None) -> None:
    """Does nothing: the handler of a signal that another process handles.

    The signal is not ignored instead, because programs that are started here would inherit that. They do not inherit a
    handler.
    """


@contextlib.contextmanager
def uninterrupted(signals: tuple[signal.Signals, ...] = ASKING) -> Iterator[None]:
    """Delays signals to this thread until the body is left, so that the cleanup knows what it began.

    The body must be short. If other threads do not block these signals, they may still arrive earlier.
    """
    before = signal.pthread_sigmask(signal.SIG_BLOCK, ())
    try:
        signal.pthread_sigmask(signal.SIG_BLOCK, signals)
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


@contextlib.contextmanager
def interruptible() -> Iterator[None]:
    """Lets signals through during a long wait inside :func:`uninterrupted`. The body cleans up after itself."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, ())
    try:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, ASKING)
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
