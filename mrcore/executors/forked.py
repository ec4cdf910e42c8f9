"""Restores default signal handling in processes that user functions fork, so that they behave as in any program."""

from __future__ import annotations

import os
import signal
import threading

from mrcore.engine.interruption import TERMINATION_SIGNALS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable


class ForkSignalReset:
    """Removes mrcore's signal handlers in all processes that are forked from this one from now on.

    A thread blocks the termination signals while it forks. Otherwise the child would lose a signal that arrives before
    mrcore's handler is removed.

    Args:
        is_ours: returns whether a handler is mrcore's. The child keeps handlers that a user function installed.
        numbers: the signals that mrcore may handle in addition to the termination signals.
    """

    def __init__(self, is_ours: Callable[[object], bool], numbers: Iterable[int]) -> None:
        self._is_ours = is_ours
        self._numbers = (*TERMINATION_SIGNALS, *numbers)
        self._blocked: dict[int, set[int]] = {}  # each forking thread's previous signal mask
        os.register_at_fork(
            before=self._block, after_in_parent=self._unblock, after_in_child=self._restore_default_handlers
        )

    def _block(self) -> None:
        """Blocks the termination signals before a fork, and saves the thread's signal mask."""
        self._blocked[threading.get_ident()] = signal.pthread_sigmask(signal.SIG_BLOCK, TERMINATION_SIGNALS)

    def _unblock(self) -> None:
        """Restores the signal mask that the thread had before the fork."""
        blocked = self._blocked.pop(threading.get_ident(), None)
        if blocked is not None:
            signal.pthread_sigmask(signal.SIG_SETMASK, blocked)

    def _restore_default_handlers(self) -> None:
        """Replaces mrcore's signal handlers with the defaults in a forked child, and unblocks the signals."""
        for number in self._numbers:
            if self._is_ours(signal.getsignal(number)):
                signal.signal(number, signal.default_int_handler if number == signal.SIGINT else signal.SIG_DFL)
        self._unblock()
