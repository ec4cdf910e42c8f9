"""Which ids a partition had not long ago, so that an event that comes again counts once.

Whoever was cut off while sending cannot know what has arrived, and sends it again: the same ids with the same times. So
an id is remembered until the watermark of its partition is a horizon behind the time of its event. An event that is so
far behind the watermark itself cannot be known any more, and is left out as late. Thus an event never counts twice,
however late it comes again.

Where no row is late, the time of each event stands in for the watermark, and no id is forgotten.

Both depend on the rows of the partition alone, and on their order there: not on other partitions, and not on speed.
"""

from __future__ import annotations

from typing import Any

from mrcore.errors import BudgetError
from mrcore.windowing.times import TIME_MIN, show_duration

IDS_MAX = 10_000_000
"""Most ids that are remembered, which take some gigabytes."""


class SeenIds:
    """The ids of a partition.

    Args:
        within: the horizon in microseconds.
        forgets: False if the watermarks do not ascend.
    """

    _forgets = True  # snapshots of mrcore 0.9.0 lack it

    def __init__(self, within: int, *, forgets: bool = True) -> None:
        self._within = within
        self._forgets = forgets
        self._times: dict[Any, int] = {}  # the greatest time with which each id came
        # the greatest time, and the watermark when ids were forgotten
        self._last = TIME_MIN
        self._forgotten = TIME_MIN

    def is_past(self, watermark: int) -> bool:
        """Whether all ids may be forgotten behind a watermark."""
        return self._last + self._within <= watermark

    def take(self, found: Any, time: int, watermark: int) -> bool | None:
        """Returns whether an event is new; None: it is too old to know.

        Args:
            found: its id; None: it has none, and is new.
            time, watermark: of the event, and of its partition before it.

        Raises:
            BudgetError: there are too many ids.
        """
        if time + self._within <= watermark:
            return None
        if found is None:
            return True
        before = self._times.get(found, TIME_MIN)
        self._times[found] = max(time, before)
        self._last = max(time, self._last)
        if len(self._times) > IDS_MAX or (self._forgets and watermark - self._forgotten > self._within):
            self._forget(watermark if self._forgets else TIME_MIN)
        return before == TIME_MIN or before + self._within <= watermark

    def _forget(self, watermark: int) -> None:
        self._forgotten = watermark
        self._times = {found: time for found, time in self._times.items() if time + self._within > watermark}
        if len(self._times) > IDS_MAX:
            raise BudgetError(
                f"{len(self._times):,} distinct ids within {show_duration(self._within)} do not fit in memory: use a "
                "shorter time in distinct(), and give with_time() an out-of-orderness bound, such as disorder='5s'"
            )
