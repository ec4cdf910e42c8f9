"""Determines which windows fire when the watermark advances, and which state each of them covers.

This module deals with neither keys nor values. The caller keeps each key's state in buckets (:class:`Place`). A bucket
holds the events of one pane that count in the same windows. Nearly all events of a pane share one bucket. Only an event
that is late for some of its windows gets another, so that those windows do not change.

An event is *on time* for a window if its partition's watermark had not reached the window's end when it arrived. It is
*late but kept* until the watermark has advanced by a further ``grace``. When a window closes, its row covers the
on-time events. Late but kept events update the window's value, which is emitted as a replacement row. Neither row
therefore depends on which partition was read first.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort

from mrcore.base.tuples import NamedTuple
from mrcore.windowing.times import TIME_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.windowing.lattice import Layout
    from mrcore.windowing.windows import Window


class Place(NamedTuple):
    """Identifies a bucket of state: the events of one pane that count in the same windows.

    Attributes:
        pane: the start of the events' pane.
        kept: the end of the first window whose value includes them.
        timely: the end of the first window for which they were on time.
        turn: a generation number, incremented after firings that may be followed by others. The buckets of later
            generations thus contain exactly the keys that have changed since.
    """

    pane: int
    kept: int
    timely: int
    turn: int = 0


class Firing(NamedTuple):
    """A window that fires: it emits a row for each key in ``changed``, aggregated over all ``places``.

    Attributes:
        kind: ``early`` if the window is open, ``on_time`` if it closes, or ``late`` if it is closed and has changed.
        changed: the state buckets that have received events since the window last fired.
    """

    window: Window
    kind: str
    places: tuple[Place, ...]
    changed: tuple[Place, ...]


def place_of(layout: Layout, grace: int, time: int, watermark: int) -> Place | None:
    """Returns the state bucket of an event, or None if it is too late for all of its windows.

    Args:
        grace: the allowed lateness in microseconds.
        watermark: the watermark of the event's own partition, before the event.
    """
    pane = layout.pane_of(time)
    first = layout.first_end(pane)
    last = layout.last_end(pane)
    first_kept_end = _open_end(layout, first, last, watermark + 1 - grace)
    return None if first_kept_end > last else Place(pane, first_kept_end, _open_end(layout, first, last, watermark + 1))


def _open_end(layout: Layout, first: int, last: int, passed: int) -> int:
    """Returns the first window end after ``passed``: at least ``first``, and at most the next end after ``last``."""
    return first if passed < first else layout.end_after(min(passed, last))


class Panes:
    """Tracks the state buckets that have events, and the windows that are due to fire.

    Args:
        layout: the positions of the windows.
        grace: the allowed lateness in microseconds.
        early: whether open windows fire too, through :meth:`fire_early`.
        delta: whether a row covers only the events since its window last fired, instead of all.

    Attributes:
        watermark: the stream's watermark.
    """

    def __init__(self, layout: Layout, grace: int = 0, *, early: bool = False, delta: bool = False) -> None:
        self.watermark = TIME_MIN
        self._layout = layout
        self._grace = grace
        self._early = early
        self._delta = delta
        self._turn = 0
        self._panes: list[int] = []  # sorted
        self._places: dict[int, set[Place]] = {}
        self._fresh: dict[int, set[Place]] = {}  # by open window's end: buckets changed since it last fired
        self._late: dict[int, set[Place]] = {}  # by window end: buckets with late events since it last fired

    @property
    def due(self) -> int:
        """The least watermark at which :meth:`advance` fires a window; ``TIME_MAX`` if no window is open."""
        end = self._next_end(self.watermark + 1)
        ends = [*self._late, *([] if end is None else [end])]
        return min(ends, default=TIME_MAX + 1) - 1

    def put(self, place: Place) -> Place:
        """Records that a bucket has new events, and returns the current generation's bucket to store them in."""
        place = place._replace(turn=self._turn)
        if place.pane not in self._places:
            insort(self._panes, place.pane)
            self._places[place.pane] = set()
        self._places[place.pane].add(place)
        end = place.kept
        last = self._layout.last_end(place.pane)
        while end <= last and (self._early or end < place.timely):
            changed = self._late if end < place.timely else self._fresh
            changed.setdefault(end, set()).add(place)
            end = self._layout.end_after(end)
        return place

    def fire_early(self) -> list[Firing]:
        """Returns an early firing for each open window that has changed since it last fired."""
        firings = [self._fire(end, "early", tuple(sorted(places))) for end, places in self._fresh.items()]
        self._fresh.clear()
        self._turn += bool(firings)
        return sorted(firings)

    def advance(self, watermark: int) -> list[Firing]:
        """Advances the watermark, and returns the firings by window end, each on-time firing before its late one."""
        closed = self.watermark
        self.watermark = max(self.watermark, watermark)
        firings = []
        while (end := self._next_end(closed + 1)) is not None and self._has_passed(end):
            places = self._of_window(end, "on_time")
            fresh = tuple(sorted(self._fresh.pop(end, ())))
            if places:
                firings.append(self._fire(end, "on_time", fresh if self._early and self._delta else places))
            closed = end - 1
        due = [end for end in self._late if self._has_passed(end)]
        firings += [self._fire(end, "late", tuple(sorted(self._late.pop(end)))) for end in due]
        self._turn += bool(firings) and (self._early or self._delta or self._grace > 0)
        return sorted(firings, key=lambda firing: (firing.window.end, firing.kind != "on_time"))

    def forget(self) -> list[int]:
        """Removes and returns the panes that no window needs any more."""
        if self.watermark == TIME_MAX:
            count = len(self._panes)
        else:
            passed = self.watermark - self._grace
            count = bisect_right(self._panes, passed, key=lambda pane: self._layout.last_end(pane) - 1)
        expired = self._panes[:count]
        del self._panes[:count]
        for pane in expired:
            del self._places[pane]
        return expired

    def _fire(self, end: int, kind: str, changed: tuple[Place, ...]) -> Firing:
        places = changed if self._delta else self._of_window(end, kind)
        return Firing(self._layout.window(end), kind, places, changed)

    def _has_passed(self, end: int) -> bool:
        return self.watermark == TIME_MAX or end - 1 <= self.watermark

    def _next_end(self, after: int) -> int | None:
        """Returns the end of the first non-empty window that ends after ``after``, or None."""
        index = bisect_right(self._panes, after, key=self._layout.last_end)
        if index == len(self._panes):
            return None
        first = self._layout.first_end(self._panes[index])
        return first if first > after else self._layout.end_after(after)

    def _of_window(self, end: int, kind: str) -> tuple[Place, ...]:
        """Returns a window's state buckets: all for a late firing, and otherwise those with on-time events."""
        start = self._layout.window(end).start
        panes = self._panes[bisect_left(self._panes, start) : bisect_left(self._panes, end)]
        places = [place for pane in panes for place in self._places[pane]]
        return tuple(sorted([place for place in places if (place.kept if kind == "late" else place.timely) <= end]))
