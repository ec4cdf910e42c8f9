"""The command ``mrcore``, whose clock is 200 ms ahead while its folder has a file ``ahead``.

A time namespace does not move the time of day. On any machine, the system says that the clock may be wrong by 250 ms.
"""

from __future__ import annotations

import os
import time

from mrcore.cli.entry import entry
from mrcore.distributed.raft import takeover
from mrcore.resources import KernelClock

SWITCH = "ahead"
AHEAD_NS = 200_000_000
WRONG_NS = 250_000_000
_time_ns = time.time_ns


def time_ns() -> int:
    """Takes the place of :func:`time.time_ns`."""
    return _time_ns() + (AHEAD_NS if os.path.exists(SWITCH) else 0)


if __name__ == "__main__":
    time.time_ns = time_ns
    time.time = lambda: time_ns() / 1e9
    takeover.kernel_clock = lambda: KernelClock(WRONG_NS, True)  # type: ignore[attr-defined]
    entry()
