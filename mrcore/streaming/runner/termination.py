"""Stops a Python program's streams on SIGTERM, so that they release their state, and then ends the process by SIGTERM.

The handler is installed only while streams run, and only in place of the default action. Python lets only the main
thread set handlers, but streams end in other threads. So the default action is restored through the C API, which also
shows handlers that extension modules have installed.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import signal
import sys
import threading
import time

from mrcore.executors.forked import ForkSignalReset

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType
    from typing import NoReturn

GRACE_S = 20.0
"""How long the streams have to stop. A function may never return, and Kubernetes sends SIGKILL after 30 s."""
_POLL_S = 0.01

_get_action = ctypes.PYFUNCTYPE(ctypes.c_void_p, ctypes.c_int)(("PyOS_getsig", ctypes.pythonapi))
_set_action = ctypes.PYFUNCTYPE(ctypes.c_void_p, ctypes.c_int, ctypes.c_void_p)(("PyOS_setsig", ctypes.pythonapi))


class Termination:
    """The running streams of this process, and its handler of SIGTERM.

    It takes no lock, because the handler may interrupt the main thread anywhere, even while that runs a stream.

    Attributes:
        is_requested: whether SIGTERM has arrived.
    """

    def __init__(self) -> None:
        self._forget_streams()
        os.register_at_fork(after_in_child=self._forget_streams)
        ForkSignalReset(lambda handler: handler == self._handle_signal, ())

    def _forget_streams(self) -> None:
        self._stops: dict[Callable[[], None], None] = {}
        self.is_requested = False

    def add(self, stop: Callable[[], None]) -> None:
        """Registers a stream, given the function that asks it to stop, and installs the handler if it can."""
        self._stops[stop] = None
        if _is_main_thread() and _get_action(signal.SIGTERM) is None:  # a null pointer is the default action
            signal.signal(signal.SIGTERM, self._handle_signal)

    def remove(self, stop: Callable[[], None]) -> None:
        """Unregisters a stream that has released its state.

        After SIGTERM this never returns, so that the program does not go on as if the stream had ended by itself.
        """
        if self.is_requested:
            for output in (sys.stdout, sys.stderr):  # the checkpoint counts printed rows as delivered
                with contextlib.suppress(AttributeError, OSError, ValueError):
                    output.flush()
        self._stops.pop(stop, None)
        while self.is_requested:
            time.sleep(GRACE_S)
        self.uninstall_if_idle()

    def uninstall_if_idle(self) -> None:
        """Restores the default action if no stream runs, unless the program has installed a handler meanwhile."""
        if not self._stops and not self.is_requested and self._is_installed:
            if _is_main_thread():
                signal.signal(signal.SIGTERM, signal.SIG_DFL)
            else:
                _set_action(signal.SIGTERM, None)

    @property
    def _is_installed(self) -> bool:
        return signal.getsignal(signal.SIGTERM) == self._handle_signal

    def _handle_signal(self, number: int, frame: FrameType | None) -> None:
        # A program's handler may call the one that it has replaced, but then the program decides when to exit.
        if self._is_installed and not self.is_requested:
            self.is_requested = True
            try:
                threading.Thread(target=self._stop_streams, name="mrcore-sigterm", daemon=False).start()
            except RuntimeError:  # the system cannot start a thread, or the interpreter is exiting
                _end_process()

    def _stop_streams(self) -> None:
        deadline_s = time.monotonic() + GRACE_S
        asked: set[Callable[[], None]] = set()
        try:
            while (stops := self._stops.copy()) and time.monotonic() < deadline_s:
                for stop in stops:  # the main thread may still start streams
                    if stop not in asked:
                        asked.add(stop)
                        stop()
                time.sleep(_POLL_S)
        finally:
            _end_process()


def _is_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()


def _end_process() -> NoReturn:
    _set_action(signal.SIGTERM, None)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])
    signal.raise_signal(signal.SIGTERM)
    os._exit(128 + signal.SIGTERM)  # the default action does not apply to the first process of a container


TERMINATION = Termination()
"""The only instance, since a process has one handler for each signal."""
