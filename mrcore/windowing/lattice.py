"""Windows at regular distances, and the panes of which they are made.

Each event is counted once, in the pane of its time. A pane is as long as the greatest common divisor of a window's size
and the distance between two windows, so each window is made of whole panes (Li, Maier et al., *No Pane, No Gain*,
SIGMOD Record 34(1), 2005). Putting each event into all of its windows would take size / every times as long.
"""

from __future__ import annotations

import math
from typing import Protocol

from mrcore.windowing.windows import Window


class Layout(Protocol):
    """Where panes and windows lie. A pane is named by its start, and a window by its end.

    Times here are ints of any size, so nothing overflows. Rows show :class:`Window`, whose bounds are int64.
    """

    def pane_of(self, time: int) -> int:
        """Returns the pane that has an event."""

    def first_end(self, pane: int) -> int:
        """Returns the end of the first window that has a pane."""

    def last_end(self, pane: int) -> int:
        """Returns the end of the last window that has a pane."""

    def end_after(self, time: int) -> int:
        """Returns the first end of a window behind a time."""

    def window(self, end: int) -> Window:
        """Returns the window with this end."""


class Lattice:
    """Windows of ``size`` that begin every ``every`` microseconds; one of them at ``offset``."""

    def __init__(self, size: int, every: int, offset: int = 0) -> None:
        self.size = size
        self.every = every
        self.offset = offset % every
        self.pane_size = math.gcd(size, every)

    def pane_of(self, time: int) -> int:
        """Returns the pane that has an event."""
        return time - (time - self.offset) % self.pane_size

    def first_end(self, pane: int) -> int:
        """Returns the end of the first window that has a pane."""
        return self.end_after(pane)

    def last_end(self, pane: int) -> int:
        """Returns the end of the last window that has a pane."""
        return pane - (pane - self.offset) % self.every + self.size

    def end_after(self, time: int) -> int:
        """Returns the first end of a window behind a time."""
        return time + self.every - (time - self.offset - self.size) % self.every

    def window(self, end: int) -> Window:
        """Returns the window with this end."""
        return Window(end - self.size, end)
