"""Windows of calendar days and months in a time zone: days are 23 or 25 hours long where clocks change.

A day begins at the first moment at which clocks there show its date. Clocks that are put back across midnight show a
date twice; these hours belong to the later day, because windows do not overlap.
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

KEPT = 1024
BLOCK = 366  # panes that a table gets at a time
BLOCKS_MAX = 512  # of a table: 3 MB, and five centuries of days
_NEAR = 2 * DAY // 3  # offsets are within 16 hours of UTC, and change once in a day at most
_MONTH = 146_097 * DAY // 4800  # on average; no month begins three days from where months of this length would


class CalendarDays:
    """Windows of ``count`` days, or of one; see :class:`mrcore.windowing.lattice.Layout`. Each is one pane.

    Args:
        count: days of a window. They are counted from 1970-01-01.
        offset: microseconds behind midnight, on clocks there, at which a window begins.
        shift_at: returns by how many microseconds clocks are ahead of UTC at a time.

    Attributes:
        span, stride: how many panes a window has, and how many are between the starts of two.
    """

    span = 1
    stride = 1

    def __init__(self, count: int, offset: int, shift_at: Callable[[int], int]) -> None:
        self._size = count * DAY
        self._offset = offset % (count * DAY)
        self._shift_at = shift_at
        self._starts: dict[int, int] = {}  # those that were looked for last
        self._last = Window(0, 0)

    def pane_of(self, time: int) -> int:
        """Returns the pane that has an event."""
        return self._around(time).start

    def first_end(self, pane: int) -> int:
        """Returns the end of the window that the pane is."""
        return self._around(pane).end

    def last_end(self, pane: int) -> int:
        """Returns the same."""
        return self._around(pane).end

    def end_after(self, time: int) -> int:
        """Returns the first end of a window behind a time."""
        return self._around(time).end

    def window(self, end: int) -> Window:
        """Returns the window with this end."""
        return self._around(end - 1)

    def number_of(self, time: int) -> int:
        """Returns the number of the pane that has a time. They ascend without a gap."""
        number = (time + self._shift_at(time) - self._offset) // self._size
        if time < self._start(number):
            return number - 1
        return number + 1 if time >= self._start(number + 1) else number

    def bounds_of(self, first: int, count: int) -> array[int]:
        """Returns the start and the end of so many panes, from the one with this number on.

        Where clocks leave a day out, its pane has no time, and is left out.
        """
        starts = [self._first_moment(self._shown(number)) for number in range(first, first + count + 1)]
        return array("q", [time for start, end in pairwise(starts) if start < end for time in (start, end)])

    @property
    def block(self) -> int:
        """The number of panes that a table gets at a time: whole strides, whose bounds are int64."""
        return max(1, min(BLOCK, DURATION_MAX // self._size) // self.stride) * self.stride

    def _shown(self, number: int) -> int:
        """Returns what clocks show when a pane begins."""
        return number * self._size + self._offset

    def _around(self, time: int) -> Window:
        """Returns the pane that has a time. Most times are in that of the time before."""
        if not self._last.start <= time < self._last.end:
            number = self.number_of(time)
            self._last = Window(self._start(number), self._start(number + 1))
        return self._last

    def _start(self, number: int) -> int:
        if number not in self._starts:
            if len(self._starts) >= KEPT:
                self._starts.clear()
            self._starts[number] = self._first_moment(self._shown(number))
        return self._starts[number]

    def _first_moment(self, wanted: int) -> int:
        """Returns the first time at which clocks show ``wanted`` or more."""
        low = wanted - _NEAR
        high = wanted + _NEAR
        before = self._shift_at(low)
        after = self._shift_at(high)
        if before == after:
            return wanted - before
        while high - low > 1:  # clocks change between these two
            middle = (low + high) // 2
            low, high = (middle, high) if self._shift_at(middle) == before else (low, middle)
        return wanted - before if wanted - before < high else max(high, wanted - after)


class CalendarMonths(CalendarDays):
    """Windows of ``size`` months that begin every ``every`` months; one of them in ``month``, from January 1970.

    Args:
        offset: microseconds from the start of its month, on clocks there, at which a window begins.
        shift_at: as of :class:`CalendarDays`.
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
        """Returns the first end of a window behind a time."""
        first = self.number_of(time) - self.span + self.stride
        return self._start(first - first % self.stride + self.span)

    def first_end(self, pane: int) -> int:
        """Returns the end of the first window that has a pane."""
        return self.end_after(pane)

    def last_end(self, pane: int) -> int:
        """Returns the end of the last window that has a pane."""
        number = self.number_of(pane)
        return self._start(number - number % self.stride + self.span)

    def window(self, end: int) -> Window:
        """Returns the window with this end."""
        return Window(self._start(self.number_of(end) - self.span), end)

    def _shown(self, number: int) -> int:
        year, month = divmod(1970 * 12 + self._first + number * self._months - 2, 12)  # years that begin in March
        days = year * 365 + year // 4 - year // 100 + year // 400 + (153 * month + 2) // 5
        return (days - 719_468) * DAY + self._behind


class DayTable:
    """The panes that native code knows (``mr_days`` in ``csrc/streaming/mr_windows.h``), which follow the times of the
    rows.

    A row of 9999-12-31, by which many tables say "for ever", costs a block of days, and not all days until then. Only
    windows that overlap need all panes in between.

    Attributes:
        span, stride: as of :class:`CalendarDays`.
    """

    def __init__(self, days: CalendarDays) -> None:
        self._days = days
        self.span = days.span
        self.stride = days.stride
        self._blocks: dict[int, array[int]] = {}

    def with_time(self, time: int) -> array[int]:
        """Returns start and end of all known panes, ascending, among them those of the windows of a time."""
        if len(self._blocks) >= BLOCKS_MAX:
            self._blocks.clear()
        number = self._days.number_of(time)
        size = self._days.block
        ends = [
            (number - self.span + 1) // size,
            (number + self.span - 1) // size,
            *([*self._blocks] if self.span > 1 else []),
        ]
        for block in range(min(ends), max(ends) + 1):
            if block not in self._blocks:
                self._blocks[block] = self._days.bounds_of(block * size, size)
        found = array("q")
        for _, bounds in sorted(self._blocks.items()):
            found += bounds
        return found
