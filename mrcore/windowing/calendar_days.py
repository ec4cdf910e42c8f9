"""Windows of calendar days and months in a time zone: days are 23 or 25 hours long where clocks change.

A day begins at the first moment at which the local time has its date. If clocks are set back across midnight, a date
occurs twice. The repeated hours belong to the later day, because windows must not overlap.
"""

from __future__ import annotations

import math
from array import array
from itertools import pairwise

from mrcore.windowing.times import DAY, DURATION_MAX
from mrcore.windowing.windows import Window

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

CACHED_STARTS_MAX = 1024
BLOCK = 366  # the number of panes added to a DayTable at a time
BLOCKS_MAX = 512  # per DayTable: 3 MB, or five centuries of days
_NEAR = 2 * DAY // 3  # zone offsets are within 16 hours of UTC, and change at most once a day
_MONTH = 146_097 * DAY // 4800  # the average month; real months start within three days of its multiples


class CalendarDays:
    """A :class:`mrcore.windowing.lattice.Layout` of windows of calendar days. Each window is one pane.

    Args:
        count: the days per window, counted from 1970-01-01.
        offset: the microseconds after local midnight at which a window begins.
        shift_at: returns the zone's UTC offset in microseconds at a given time.

    Attributes:
        span, stride: the number of panes per window, and between the starts of consecutive windows.
    """

    span = 1
    stride = 1

    def __init__(self, count: int, offset: int, shift_at: Callable[[int], int]) -> None:
        self._size = count * DAY
        self._offset = offset % (count * DAY)
        self._shift_at = shift_at
        self._starts: dict[int, int] = {}  # a cache of pane starts, by pane number
        self._last = Window(0, 0)

    def pane_of(self, time: int) -> int:
        """Returns the start of the pane that contains ``time``."""
        return self._pane_containing(time).start

    def first_end(self, pane: int) -> int:
        """Returns the end of the pane's only window."""
        return self._pane_containing(pane).end

    def last_end(self, pane: int) -> int:
        """Returns the end of the pane's only window."""
        return self._pane_containing(pane).end

    def end_after(self, time: int) -> int:
        """Returns the first window end after ``time``."""
        return self._pane_containing(time).end

    def window(self, end: int) -> Window:
        """Returns the window with this end."""
        return self._pane_containing(end - 1)

    def number_of(self, time: int) -> int:
        """Returns the number of the pane that contains ``time``. Panes are numbered consecutively."""
        number = (time + self._shift_at(time) - self._offset) // self._size
        if time < self._start(number):
            return number - 1
        return number + 1 if time >= self._start(number + 1) else number

    def bounds_of(self, first: int, count: int) -> array[int]:
        """Returns the starts and ends, interleaved, of ``count`` panes from number ``first`` on.

        If the zone skips a day, that pane is empty and is omitted.
        """
        starts = [self._first_moment(self._local_start(number)) for number in range(first, first + count + 1)]
        return array("q", [time for start, end in pairwise(starts) if start < end for time in (start, end)])

    @property
    def block(self) -> int:
        """The number of panes added to a table at a time: a multiple of the stride, with bounds that fit int64."""
        return max(1, min(BLOCK, DURATION_MAX // self._size) // self.stride) * self.stride

    def _local_start(self, number: int) -> int:
        """Returns the local time at which pane ``number`` begins."""
        return number * self._size + self._offset

    def _pane_containing(self, time: int) -> Window:
        """Returns the pane that contains ``time``. The last result is cached, because most times share it."""
        if not self._last.start <= time < self._last.end:
            number = self.number_of(time)
            self._last = Window(self._start(number), self._start(number + 1))
        return self._last

    def _start(self, number: int) -> int:
        """Returns the UTC start of pane ``number``, using the cache."""
        if number not in self._starts:
            if len(self._starts) >= CACHED_STARTS_MAX:
                self._starts.clear()
            self._starts[number] = self._first_moment(self._local_start(number))
        return self._starts[number]

    def _first_moment(self, local_time: int) -> int:
        """Returns the first UTC time at which the zone's clocks show ``local_time`` or later."""
        low = local_time - _NEAR
        high = local_time + _NEAR
        before = self._shift_at(low)
        after = self._shift_at(high)
        if before == after:
            return local_time - before
        while high - low > 1:  # binary search for the change of offset
            middle = (low + high) // 2
            low, high = (middle, high) if self._shift_at(middle) == before else (low, middle)
        return local_time - before if local_time - before < high else max(high, local_time - after)


class CalendarMonths(CalendarDays):
    """Windows of ``size`` calendar months that begin every ``every`` months.

    Args:
        month: a month in which a window begins, counted from January 1970.
        offset: the microseconds after the local start of its month at which a window begins.
        shift_at: see :class:`CalendarDays`.
    """

    def __init__(self, size: int, every: int, month: int, offset: int, shift_at: Callable[[int], int]) -> None:
        super().__init__(1, 0, shift_at)
        self._months = math.gcd(size, every)
        self._first = month
        self._behind = offset
        self._size = self._months * _MONTH
        self._offset = month * _MONTH + offset
        self.span = size // self._months
        self.stride = every // self._months

    def end_after(self, time: int) -> int:
        """Returns the first window end after ``time``."""
        first = self.number_of(time) - self.span + self.stride
        return self._start(first - first % self.stride + self.span)

    def first_end(self, pane: int) -> int:
        """Returns the end of the first window that contains a pane."""
        return self.end_after(pane)

    def last_end(self, pane: int) -> int:
        """Returns the end of the last window that contains a pane."""
        number = self.number_of(pane)
        return self._start(number - number % self.stride + self.span)

    def window(self, end: int) -> Window:
        """Returns the window with this end."""
        return Window(self._start(self.number_of(end) - self.span), end)

    def _local_start(self, number: int) -> int:
        """Returns the local time at which pane ``number`` begins, by the Gregorian calendar."""
        year, month = divmod(1970 * 12 + self._first + number * self._months - 2, 12)  # years that begin in March
        days = year * 365 + year // 4 - year // 100 + year // 400 + (153 * month + 2) // 5
        return (days - 719_468) * DAY + self._behind


class DayTable:
    """The table of calendar panes for native code, which grows to cover the times of the rows.

    See ``mr_days`` in ``csrc/streaming/mr_windows.h``. A row dated 9999-12-31, which many tables use for "forever",
    adds one block of days rather than all days up to then. Only overlapping windows need all panes in between.

    Attributes:
        span, stride: see :class:`CalendarDays`.
    """

    def __init__(self, days: CalendarDays) -> None:
        self._days = days
        self.span = days.span
        self.stride = days.stride
        self._blocks: dict[int, array[int]] = {}

    def with_time(self, time: int) -> array[int]:
        """Adds the panes of the windows that contain ``time``, and returns all starts and ends, ascending."""
        if len(self._blocks) >= BLOCKS_MAX:
            self._blocks.clear()
        number = self._days.number_of(time)
        size = self._days.block
        needed_blocks = [
            (number - self.span + 1) // size,
            (number + self.span - 1) // size,
            *([*self._blocks] if self.span > 1 else []),
        ]
        for block in range(min(needed_blocks), max(needed_blocks) + 1):
            if block not in self._blocks:
                self._blocks[block] = self._days.bounds_of(block * size, size)
        all_bounds = array("q")
        for _, bounds in sorted(self._blocks.items()):
            all_bounds += bounds
        return all_bounds
