"""The time that a replica proposes and accepts: that of its clock, unless the order is ahead of that.

The time of the order never goes back. If all clocks were fast and have been set right, no time near them can follow,
and nothing would be agreed any more. A time that stands is no help, for nothing that waits would ever go on. So a
replica that finds the order ahead takes a time close to that one, and lets it pass at half the speed until its clock
has caught up.

It takes the *earliest* time by which it would have accepted the last batch. An honest replica has accepted that batch,
so this is no later than that one's time: a primary that lies cannot push the time on, step by step.
"""

from __future__ import annotations


class BatchClock:
    """See the module. ``now_ns`` is the time of a clock that is never set.

    Args:
        slack_ns: by how much the time of a batch may differ from that of a replica.
    """

    def __init__(self, slack_ns: int) -> None:
        self._slack_ns = slack_ns
        self._base_ns: int | None = None  # the slow time when ``now_ns`` was 0; None: the order was never ahead

    def read(self, now_ns: int, clock_ns: int, order_ns: int) -> int:
        """Returns the time.

        Args:
            clock_ns: what the clock of the machine says.
            order_ns: the time of the last batch that has run.
        """
        time_ns = clock_ns if self._base_ns is None else max(clock_ns, self._base_ns + now_ns // 2)
        if (least_ns := order_ns - self._slack_ns) > time_ns:
            self._base_ns = least_ns - now_ns // 2
            time_ns = least_ns
        return time_ns
