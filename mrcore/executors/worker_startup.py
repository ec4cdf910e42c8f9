"""Worker start-up: leaves termination signals to the parent, and ties the worker's lifetime to the parent's."""

from __future__ import annotations

import os
import signal

from mrcore.engine.interruption import TERMINATION_SIGNALS, noop_signal_handler
from mrcore.kernels.system.process import adopt_orphans, end_with_parent


def ignore_termination_signals() -> None:
    """Installs no-op handlers for Ctrl-C and termination signals, and clears the signal mask set by the parent."""
    for number in TERMINATION_SIGNALS:
        if signal.getsignal(number) is not signal.SIG_IGN:  # keep SIG_IGN, so that subprocesses inherit it
            signal.signal(number, noop_signal_handler)
            signal.siginterrupt(number, False)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def bind_to(parent: int) -> bool:
    """Makes this process adopt orphans and exit with its parent. Returns False if the parent has already exited."""
    adopt_orphans()
    end_with_parent(parent)
    return os.getppid() == parent
