"""Formats hybrid logical clock timestamps for logs and traces."""

from __future__ import annotations

import time


def stamp_text(stamp: int) -> str:
    """Formats a hybrid clock timestamp as UTC, such as ``2026-03-02 10:00:01.12300002Z``.

    The first three fractional digits are milliseconds, and the other five are the event counter within that
    millisecond. The strings sort in timestamp order.
    """
    from mrcore.cluster.clocks.hybrid import COUNTER_BITS, time_of

    seconds, ms = divmod(time_of(stamp), 1000)
    count = stamp & (1 << COUNTER_BITS) - 1
    return f"{time.strftime('%Y-%m-%d %H:%M:%S', time.gmtime(seconds))}.{ms:03}{count:05}Z"
