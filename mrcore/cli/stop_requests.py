"""Handles the signals that ask the command to end, from its start to its end, and loses none.

These signals are SIGINT, SIGTERM and SIGHUP. The first one counts: it raises :class:`Stopped` in the main thread.
Later ones, which arrive while the job is being stopped, ask for the same thing, but a second Ctrl-C kills the
process. A request is only noted while modules are loaded at the start, and after the outcome is certain at the end.
An exception there would come out of an import, or nobody would catch it.

Python may drop an exception that a signal handler raises. If a destructor or a callback of the import system is
running, the exception is "ignored"; and a user's function may catch what it should not. So a timer calls the handler
again until the main thread is seen to unwind.
"""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]  # the built-in module below `signal`, so that nothing has to be loaded
import os
import sys
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType
    from typing import Any, NoReturn

_ASKING = (_signal.SIGINT, _signal.SIGTERM, _signal.SIGHUP)
_REMIND_S = 0.05
_SAME_S = 0.1
"""A second SIGINT that comes so soon was sent by a program to both the process and its group, as timeout(1) does."""


class Stopped(KeyboardInterrupt):
    """SIGINT, SIGTERM or SIGHUP arrived: unwind, clean up, exit."""

    def __init__(self, number: int) -> None:
        self.number = number


class Requests:
    """The signals that ask this process to end.

    Attributes:
        number: the first signal; 0: there was none.
        count: how many signals have come.
        status: the status with which to exit at once if another request comes; None: do not exit yet.
        is_installed: whether the process belongs to the command alone, and the signals are handled.
        at_end: functions to call before the process exits, however it exits.
    """

    def __init__(self) -> None:
        self.number = 0
        self.count = 0
        self.is_installed = False
        self.at_end: list[Callable[[], None]] = []
        self.status: int | None = None
        self._is_held = True
        self._interrupted_s = 0.0

    def install(self) -> None:
        """Starts to handle the signals.

        Signals that were ignored when the process started stay ignored, as nohup and a shell's & require.
        """
        for number in _ASKING:
            if _signal.getsignal(number) is not _signal.SIG_IGN:
                _signal.signal(number, self._hear)
        self.is_installed = True
        sys.unraisablehook = self._report

    def is_handler(self, handler: object) -> bool:
        """Whether a signal's handler is one of ours."""
        return getattr(handler, "__self__", None) is self

    def let_go(self) -> None:
        """Makes requests stop the main thread from now on.

        Raises:
            Stopped: a request came before this call.
        """
        self._is_held = False
        if self.number:
            self._stop()

    def hold(self) -> None:
        """Makes requests no longer stop the main thread, because the outcome is certain. A second call does nothing."""
        self._is_held = True
        if self.number:
            _signal.setitimer(_signal.ITIMER_REAL, 0)

    def _hear(self, number: int, frame: FrameType | None) -> None:
        if number == _signal.SIGINT:
            now = time.monotonic()
            if self._interrupted_s and now - self._interrupted_s > _SAME_S:
                _signal.signal(number, _signal.SIG_DFL)
                os.kill(os.getpid(), number)
            self._interrupted_s = self._interrupted_s or now
        if self.status is not None:
            for end_something in self.at_end:
                end_something()
            os._exit(self.status)
        self.count += 1
        is_first = not self.number
        self.number = self.number or number
        if is_first and not self._is_held:
            self._stop()

    def _stop(self) -> NoReturn:
        _signal.signal(_signal.SIGALRM, self._remind)
        _signal.setitimer(_signal.ITIMER_REAL, _REMIND_S, _REMIND_S)
        raise Stopped(self.number)

    def _remind(self, number: int, frame: FrameType | None) -> None:
        error = sys.exception()
        while error is not None:
            if isinstance(error, Stopped | GeneratorExit):  # it unwinds already; in a generator by GeneratorExit
                return
            error = error.__context__
        if not self._is_held:
            raise Stopped(self.number)

    def _report(self, what: Any) -> None:
        """Reports an exception that Python has to drop, as Python does, except ours, which are not lost."""
        if not isinstance(what.exc_value, Stopped):
            sys.__unraisablehook__(what)
