"""How a worker process begins: whoever started it handles requests to end, and it ends with them."""

from __future__ import annotations

import os
import signal

from mrcore.engine.interruption import ASKING, take_no_notice
from mrcore.kernels.system.process import adopt_orphans, end_with_parent


def take_no_requests() -> None:
    """Takes no notice of Ctrl-C and of requests to end. The parent had them blocked until now."""
    for number in ASKING:
        if signal.getsignal(number) is not signal.SIG_IGN:  # programs that are started here inherit that
            signal.signal(number, take_no_notice)
            signal.siginterrupt(number, False)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def bind_to(parent: int) -> bool:
    """Makes this process end with its parent, and adopt orphans. Returns False if the parent has ended already."""
    adopt_orphans()
    end_with_parent(parent)
    return os.getppid() == parent
