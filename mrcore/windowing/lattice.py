"""Regularly spaced windows, and the panes of which they consist.

Each event is counted once, in the pane of its time. A pane is as long as the greatest common divisor of a window's size
and the distance between two windows, so each window is made of whole panes (Li, Maier et al., *No Pane, No Gain*,
SIGMOD Record 34(1), 2005). Putting each event into all of its windows would take size / every times as long.
"""

from __future__ import annotations

import math
from typing import Protocol

from mrcore.windowing.windows import Window


class Layout(Protocol):
    """The positions of panes and windows in time. A pane is identified by its start, and a window by its end.

    Times here are Python ints, so nothing overflows. Result rows use :class:`Window`, whose bounds are int64.
    """

    def pane_of(self, time: int) -> int:
        """Returns the start of the pane that contains ``time``."""

    def first_end(self, pane: int) -> int:
        """Returns the end of the first window that contains a pane."""

    def last_end(self, pane: int) -> int:
        """Returns the end of the last window that contains a pane."""

    def end_after(self, time: int) -> int:
        """Returns the first window end after ``time``."""

    def window(self, end: int) -> Window:
        """Returns the window with this end."""


class Lattice:
    """Windows of ``size`` microseconds that begin at ``offset`` plus each multiple of ``every``."""

    def __init__(self, size: int, every: int, offset: int = 0) -> None:
        self.size = size
        self.every = every
        self.offset = offset % every
        self.pane_size = math.gcd(size, every)

    def pane_of(self, time: int) -> int:
        """Returns the start of the pane that contains ``time``."""
        return time - (time - self.offset) % self.pane_size

    def first_end(self, pane: int) -> int:
        """Returns the end of the first window that contains a pane."""
        return self.end_after(pane)

    def last_end(self, pane: int) -> int:
        """Returns the end of the last window that contains a pane."""
        return pane - (pane - self.offset) % self.every + self.size

    def end_after(self, time: int) -> int:
        """Returns the first window end after ``time``."""
        return time + self.every - (time - self.offset - self.size) % self.every

    def window(self, end: int) -> Window:
        """Returns the window with this end."""
        return Window(end - self.size, end)
