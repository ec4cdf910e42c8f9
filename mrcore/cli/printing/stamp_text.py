"""Writes stamps as people read times: in logs, and in whatever is to be found there."""

from __future__ import annotations

import time


def stamp_text(stamp: int) -> str:
    """Returns a hybrid stamp as a time in UTC, such as ``2026-03-02 10:00:01.12300002Z``. Texts sort as stamps do.

    Three digits have the milliseconds. The other five count the events of that millisecond.
    """
    from mrcore.cluster.clocks.hybrid import COUNTER_BITS, time_of

    seconds, ms = divmod(time_of(stamp), 1000)
    count = stamp & (1 << COUNTER_BITS) - 1
    return f"{time.strftime('%Y-%m-%d %H:%M:%S', time.gmtime(seconds))}.{ms:03}{count:05}Z"
