"""Gives processes that users' functions fork the usual handling of signals, so that they behave as in any program."""

from __future__ import annotations

import os
import signal
import threading

from mrcore.engine.interruption import ASKING

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable


class SignalsGivenBack:
    """Removes mrcore's signal handlers in all processes that are forked from this one from now on.

    While a thread forks, it blocks the signals that ask a program to end. Otherwise the child would lose one that
    arrives before our handler is removed.

    Args:
        is_ours: whether a handler is mrcore's; the child keeps handlers that a user's function has set.
        numbers: signals that may have handlers of ours, beside those that ask a program to end.
    """

    def __init__(self, is_ours: Callable[[object], bool], numbers: Iterable[int]) -> None:
        self._is_ours = is_ours
        self._numbers = (*ASKING, *numbers)
        self._blocked: dict[int, set[int]] = {}  # before the fork, by thread
        os.register_at_fork(before=self._block, after_in_parent=self._unblock, after_in_child=self._give_back)

    def _block(self) -> None:
        self._blocked[threading.get_ident()] = signal.pthread_sigmask(signal.SIG_BLOCK, ASKING)

    def _unblock(self) -> None:
        blocked = self._blocked.pop(threading.get_ident(), None)
        if blocked is not None:
            signal.pthread_sigmask(signal.SIG_SETMASK, blocked)

    def _give_back(self) -> None:
        for number in self._numbers:
            if self._is_ours(signal.getsignal(number)):
                signal.signal(number, signal.default_int_handler if number == signal.SIGINT else signal.SIG_DFL)
        self._unblock()
