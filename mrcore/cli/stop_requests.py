"""Handles SIGINT, SIGTERM and SIGHUP for the whole life of a command, without losing a signal.

The first signal raises :class:`Stopped` in the main thread. Signals that arrive while the job is stopping raise nothing
further, but a second Ctrl-C kills the process. During the initial imports, and once the outcome is decided, a signal is
only recorded: an exception would interrupt an import, or would not be caught.

An exception raised by a signal handler can be lost. Python ignores it if a destructor or an import system callback is
running, and a user function may swallow it. A timer therefore raises it again until the main thread is unwinding.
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

_STOP_SIGNALS = (_signal.SIGINT, _signal.SIGTERM, _signal.SIGHUP)
_RERAISE_INTERVAL_S = 0.05
_DUPLICATE_SIGINT_S = 0.1
"""A second SIGINT within this time is a duplicate: programs like timeout(1) signal both a process and its group."""


class Stopped(KeyboardInterrupt):
    """SIGINT, SIGTERM or SIGHUP arrived: unwind, clean up, exit."""

    def __init__(self, number: int) -> None:
        self.number = number


class StopRequests:
    """Handles and records the signals that ask this process to stop.

    Attributes:
        number: the number of the first signal, or 0 if none has arrived.
        count: how many signals have arrived.
        status: if not None, a further signal exits the process at once with this status.
        is_installed: whether the handlers are installed, which implies that the command owns the process.
        at_end: functions to call before the process exits, however it exits.
    """

    def __init__(self) -> None:
        self.number = 0
        self.count = 0
        self.is_installed = False
        self.at_end: list[Callable[[], None]] = []
        self.status: int | None = None
        self._interrupts_disabled = True
        self._interrupted_s = 0.0

    def install(self) -> None:
        """Installs the signal handlers.

        Signals that were ignored when the process started stay ignored, as nohup and a shell's & require.
        """
        for number in _STOP_SIGNALS:
            if _signal.getsignal(number) is not _signal.SIG_IGN:
                _signal.signal(number, self._handle_signal)
        self.is_installed = True
        sys.unraisablehook = self._report_unraisable

    def is_handler(self, handler: object) -> bool:
        """Whether ``handler`` is one of this object's signal handlers."""
        return getattr(handler, "__self__", None) is self

    def enable_interrupts(self) -> None:
        """Makes stop signals raise :class:`Stopped` in the main thread from now on.

        Raises:
            Stopped: a signal arrived before this call.
        """
        self._interrupts_disabled = False
        if self.number:
            self._stop()

    def disable_interrupts(self) -> None:
        """Keeps signals from raising :class:`Stopped`, once the command's outcome is decided. Idempotent."""
        self._interrupts_disabled = True
        if self.number:
            _signal.setitimer(_signal.ITIMER_REAL, 0)

    def _handle_signal(self, number: int, frame: FrameType | None) -> None:
        """Records a stop signal. The first raises :class:`Stopped` if enabled; a second Ctrl-C kills the process."""
        if number == _signal.SIGINT:
            now = time.monotonic()
            if self._interrupted_s and now - self._interrupted_s > _DUPLICATE_SIGINT_S:
                _signal.signal(number, _signal.SIG_DFL)
                os.kill(os.getpid(), number)
            self._interrupted_s = self._interrupted_s or now
        if self.status is not None:
            for cleanup in self.at_end:
                cleanup()
            os._exit(self.status)
        self.count += 1
        is_first = not self.number
        self.number = self.number or number
        if is_first and not self._interrupts_disabled:
            self._stop()

    def _stop(self) -> NoReturn:
        """Raises :class:`Stopped`, and starts a timer that raises it again in case it is swallowed."""
        _signal.signal(_signal.SIGALRM, self._raise_again)
        _signal.setitimer(_signal.ITIMER_REAL, _RERAISE_INTERVAL_S, _RERAISE_INTERVAL_S)
        raise Stopped(self.number)

    def _raise_again(self, number: int, frame: FrameType | None) -> None:
        """Handles SIGALRM by raising :class:`Stopped` again, unless the main thread is already unwinding."""
        error = sys.exception()
        while error is not None:
            if isinstance(error, Stopped | GeneratorExit):  # already unwinding; a generator sees GeneratorExit
                return
            error = error.__context__
        if not self._interrupts_disabled:
            raise Stopped(self.number)

    def _report_unraisable(self, unraisable: Any) -> None:
        """Passes an unraisable exception to Python's default hook, except ``Stopped``, which the timer re-raises."""
        if not isinstance(unraisable.exc_value, Stopped):
            sys.__unraisablehook__(unraisable)
