"""Deduplicates events by remembering the recent ids of a partition.

A sender whose connection broke cannot know what arrived, and resends it with the same ids and times. An id is therefore
remembered until its partition's watermark has passed the event's time by the horizon. An event that trails the
watermark by that much can no longer be checked, and is dropped as late. An event thus never counts twice, however late
it is resent.

If no row can be late, each event's own time replaces the watermark, and no id is forgotten.

In both cases the result depends only on the partition's rows and their order, not on other partitions or on timing.
"""

from __future__ import annotations

from typing import Any

from mrcore.errors import BudgetError
from mrcore.windowing.times import TIME_MIN, show_duration

IDS_MAX = 10_000_000
"""The maximum number of remembered ids, which take a few gigabytes."""


class SeenIds:
    """The recently seen event ids of one partition.

    Args:
        within: how long an id is remembered, in microseconds of event time.
        forgets: whether old ids expire. Pass False if the watermarks do not ascend.
    """

    _forgets = True  # the default for checkpoints of mrcore 0.9.0, which lack it

    def __init__(self, within: int, *, forgets: bool = True) -> None:
        self._within = within
        self._forgets = forgets
        self._times: dict[Any, int] = {}  # the greatest event time of each id
        # The greatest event time, and the watermark at the last expiry
        self._last = TIME_MIN
        self._forgotten = TIME_MIN

    def is_past(self, watermark: int) -> bool:
        """Returns whether all ids have expired at ``watermark``."""
        return self._last + self._within <= watermark

    def take(self, found: Any, time: int, watermark: int) -> bool | None:
        """Records an event, and returns whether it is new, or None if it is too old to check.

        Args:
            found: the event's id. An event whose id is None always counts as new.
            time, watermark: the event's time, and its partition's watermark before the event.

        Raises:
            BudgetError: there are too many ids.
        """
        if time + self._within <= watermark:
            return None
        if found is None:
            return True
        last_seen = self._times.get(found, TIME_MIN)
        self._times[found] = max(time, last_seen)
        self._last = max(time, self._last)
        if len(self._times) > IDS_MAX or (self._forgets and watermark - self._forgotten > self._within):
            self._forget(watermark if self._forgets else TIME_MIN)
        return last_seen == TIME_MIN or last_seen + self._within <= watermark

    def _forget(self, watermark: int) -> None:
        """Drops the ids that have expired at ``watermark``, and raises BudgetError if too many remain."""
        self._forgotten = watermark
        self._times = {event_id: time for event_id, time in self._times.items() if time + self._within > watermark}
        if len(self._times) > IDS_MAX:
            raise BudgetError(
                f"{len(self._times):,} distinct ids within {show_duration(self._within)} do not fit in memory: use a "
                "shorter time in distinct(), and give with_time() an out-of-orderness bound, such as disorder='5s'"
            )
