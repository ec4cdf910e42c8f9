"""Signal handling: stopping a running attempt, and ignoring or deferring termination signals."""

from __future__ import annotations

import contextlib
import signal

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import FrameType

TERMINATION_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
"""Signals that ask a program to end. Terminals and supervisors send them to a whole process group."""

INTERRUPT = signal.SIGURG
"""The signal that a worker's listener thread sends to the main thread to stop an attempt.

SIGURG is ignored by default, so it is harmless if a user function removes the handler.
"""


class Interrupted(BaseException):
    """Raised asynchronously in the thread that runs an attempt, when the attempt is cancelled."""


class NewWorkerNeeded(BaseException):
    """Ends an attempt that cannot run with the state that user functions have left in its worker.

    The worker exits, and the task starts again in a new one, without counting as failed.
    """


def noop_signal_handler(number: int, frame: FrameType | None) -> None:
    """Does nothing; the handler for a signal that another process deals with.

    It is used instead of ``SIG_IGN``, which child programs would inherit. They do not inherit a handler.
    """


@contextlib.contextmanager
def uninterrupted(signals: tuple[signal.Signals, ...] = TERMINATION_SIGNALS) -> Iterator[None]:
    """Defers signals to this thread until the block exits, so that cleanup code never sees half-finished setup.

    The block must be short. A signal may still arrive earlier if other threads do not block it.
    """
    previous_mask = signal.pthread_sigmask(signal.SIG_BLOCK, ())
    try:
        signal.pthread_sigmask(signal.SIG_BLOCK, signals)
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous_mask)


@contextlib.contextmanager
def interruptible() -> Iterator[None]:
    """Unblocks termination signals for a long wait inside :func:`uninterrupted`. The block must clean up itself."""
    previous_mask = signal.pthread_sigmask(signal.SIG_BLOCK, ())
    try:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, TERMINATION_SIGNALS)
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous_mask)
