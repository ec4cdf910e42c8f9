"""Which windows are due when time moves on, and which parts of the state each of them is made of.

This module knows no keys and no values. The state of the events of a key is kept in *places*. A place has the events of
one pane that count in the same windows. Nearly all events of a pane are in its first place. Only one that is late for
some of its windows has another, so that these do not change.

An event is *on time* for a window whose end its partition's watermark had not reached when it came, and *late but kept*
until the watermark is ``grace`` further. The row of a window that closes has the events that were on time. Those that
were late but kept change the window's value, and a row that replaces the first one says so. So neither row depends on
which partition was read first.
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
    """Where the state of events is kept.

    Attributes:
        pane: of the events' times.
        kept: end of the first window whose value has them.
        timely: end of the first window for whose first row they were on time.
        turn: rises when windows have rows, if these may have others later. So whoever looks at the places that have
            changed since finds the keys that have changed.
    """

    pane: int
    kept: int
    timely: int
    turn: int = 0


class Firing(NamedTuple):
    """A window whose rows are due: one for each key in ``changed``, with the value of all ``places`` together.

    Attributes:
        kind: ``early``: the window is open; ``on_time``: it closes; ``late``: it is closed and has changed.
        changed: the places that got events since the last row of this window.
    """

    window: Window
    kind: str
    places: tuple[Place, ...]
    changed: tuple[Place, ...]


def place_of(layout: Layout, grace: int, time: int, watermark: int) -> Place | None:
    """Returns where an event belongs; None if it is late for all of its windows.

    Args:
        grace: microseconds for which late events still change a window.
        watermark: of the event's own partition, before the event.
    """
    pane = layout.pane_of(time)
    first = layout.first_end(pane)
    last = layout.last_end(pane)
    kept = _open_end(layout, first, last, watermark + 1 - grace)
    return None if kept > last else Place(pane, kept, _open_end(layout, first, last, watermark + 1))


def _open_end(layout: Layout, first: int, last: int, passed: int) -> int:
    """Returns the first end of a window behind ``passed``, from ``first`` on; all those behind ``last`` are alike."""
    return first if passed < first else layout.end_after(min(passed, last))


class Panes:
    """The places that have events, and the windows that are due.

    Args:
        layout: of the windows.
        grace: microseconds for which late events still change a window.
        early: whether open windows have rows, too: those that :meth:`look` returns.
        delta: whether a row has only the events since the last one of its window, instead of all.

    Attributes:
        watermark: of all partitions.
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
        self._fresh: dict[int, set[Place]] = {}  # by the end of an open window: what came since its last row
        self._late: dict[int, set[Place]] = {}  # by the end of a window: what came late since its last row

    @property
    def due(self) -> int:
        """The least watermark at which :meth:`advance` returns something; ``TIME_MAX``: there are no open windows."""
        end = self._next_end(self.watermark + 1)
        ends = [*self._late, *([] if end is None else [end])]
        return min(ends, default=TIME_MAX + 1) - 1

    def put(self, place: Place) -> Place:
        """Says that events came, and returns the place where their state has to be."""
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

    def look(self) -> list[Firing]:
        """Returns the open windows that have changed since their last row."""
        found = [self._fire(end, "early", tuple(sorted(places))) for end, places in self._fresh.items()]
        self._fresh.clear()
        self._turn += bool(found)
        return sorted(found)

    def advance(self, watermark: int) -> list[Firing]:
        """Moves time on. Returns the windows that close, by their ends, and behind each one what came late for it."""
        closed = self.watermark
        self.watermark = max(self.watermark, watermark)
        found = []
        while (end := self._next_end(closed + 1)) is not None and self._has_passed(end):
            places = self._of_window(end, "on_time")
            fresh = tuple(sorted(self._fresh.pop(end, ())))
            if places:
                found.append(self._fire(end, "on_time", fresh if self._early and self._delta else places))
            closed = end - 1
        due = [end for end in self._late if self._has_passed(end)]
        found += [self._fire(end, "late", tuple(sorted(self._late.pop(end)))) for end in due]
        self._turn += bool(found) and (self._early or self._delta or self._grace > 0)
        return sorted(found, key=lambda firing: (firing.window.end, firing.kind != "on_time"))

    def forget(self) -> list[int]:
        """Returns the panes that no window will need any more, and forgets them."""
        if self.watermark == TIME_MAX:
            count = len(self._panes)
        else:
            passed = self.watermark - self._grace
            count = bisect_right(self._panes, passed, key=lambda pane: self._layout.last_end(pane) - 1)
        gone = self._panes[:count]
        del self._panes[:count]
        for pane in gone:
            del self._places[pane]
        return gone

    def _fire(self, end: int, kind: str, changed: tuple[Place, ...]) -> Firing:
        places = changed if self._delta else self._of_window(end, kind)
        return Firing(self._layout.window(end), kind, places, changed)

    def _has_passed(self, end: int) -> bool:
        return self.watermark == TIME_MAX or end - 1 <= self.watermark

    def _next_end(self, after: int) -> int | None:
        """Returns the end of the first window behind a time that has a pane with events."""
        index = bisect_right(self._panes, after, key=self._layout.last_end)
        if index == len(self._panes):
            return None
        first = self._layout.first_end(self._panes[index])
        return first if first > after else self._layout.end_after(after)

    def _of_window(self, end: int, kind: str) -> tuple[Place, ...]:
        """Returns the places of a window: those whose events were on time, or all that it has."""
        start = self._layout.window(end).start
        panes = self._panes[bisect_left(self._panes, start) : bisect_left(self._panes, end)]
        places = [place for pane in panes for place in self._places[pane]]
        return tuple(sorted([one for one in places if (one.kept if kind == "late" else one.timely) <= end]))
