"""The time by which a replica proposes and accepts batches: its wall clock, unless the log is ahead of that.

The timestamps in the log never decrease. If all clocks were fast and are then corrected, no timestamp near the true
time can follow, and agreement would stop. Freezing the time would not help, because no timeout would ever expire. So a
replica that finds the log ahead jumps to a time close to the log's, and advances it at half speed until its wall clock
has caught up.

It jumps to the *earliest* time at which it would have accepted the last batch. An honest replica accepted that batch,
so this is no later than that replica's time, and a faulty primary cannot ratchet the time forward.
"""

from __future__ import annotations


class BatchClock:
    """Follows the wall clock, but runs at half speed from the log's time while the log is ahead.

    Args:
        slack_ns: the maximum difference between a batch's timestamp and a replica's time.
    """

    def __init__(self, slack_ns: int) -> None:
        self._slack_ns = slack_ns
        self._base_ns: int | None = None  # the half-speed time at now_ns = 0; None if the log was never ahead

    def read(self, now_ns: int, clock_ns: int, order_ns: int) -> int:
        """Returns the current time for proposing and validating batches.

        Args:
            now_ns: the time of a monotonic clock.
            clock_ns: the machine's wall-clock time.
            order_ns: the timestamp of the last executed batch.
        """
        time_ns = clock_ns if self._base_ns is None else max(clock_ns, self._base_ns + now_ns // 2)
        if (earliest_ns := order_ns - self._slack_ns) > time_ns:
            self._base_ns = earliest_ns - now_ns // 2
            time_ns = earliest_ns
        return time_ns
