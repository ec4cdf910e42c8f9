"""Windows of a stream that keep their rows: for what native code does not do, and for tests of users.

They take rows one at a time, each with its event time and the watermark that its partition had before it, and return
rows of windows as soon as these are due. :mod:`mrcore.windowing` decides all of that.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from mrcore.windowing import sessions
from mrcore.windowing.panes import Firing, Panes, Place, place_of
from mrcore.windowing.sessions import Queue, Queued
from mrcore.windowing.times import CLOSE_DELAY, TIME_MAX
from mrcore.windowing.windows import Window

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.windowing.lattice import Layout


class Due(NamedTuple):
    """The rows of a window and key that are due.

    Attributes:
        kind: ``early``, ``on_time`` or ``late``; see :class:`mrcore.windowing.panes.Firing`.
        replaces: windows of earlier rows whose place this one takes, because a session has grown.
    """

    window: Window
    key: Any
    rows: tuple[Any, ...]
    kind: str
    replaces: tuple[Window, ...] = ()


class FixedWindows:
    """Windows of all keys, at places that do not depend on the rows.

    Attributes:
        late: rows that came too late for all of their windows.
    """

    def __init__(self, layout: Layout, grace: int = 0, *, early: bool = False, delta: bool = False) -> None:
        self.late: list[Any] = []
        self._layout = layout
        self._grace = grace
        self._panes = Panes(layout, grace, early=early, delta=delta)
        self._rows: dict[Place, dict[Any, list[Any]]] = {}

    @property
    def due(self) -> int:
        """The least watermark at which :meth:`advance` may return something; ``TIME_MAX``: there are no rows."""
        return self._panes.due

    def take(self, row: Queued[tuple[Any, int, Any]]) -> None:
        """Takes a row: its key, its time, and itself."""
        key, time, value = row.event
        place = place_of(self._layout, self._grace, time, row.watermark)
        if place is None:
            self.late.append(value)
        else:
            self._rows.setdefault(self._panes.put(place), {}).setdefault(key, []).append((row[1:3], value))

    def look(self) -> list[Due]:
        """Returns what has changed in open windows since their last rows."""
        return self._due(self._panes.look())

    def advance(self, watermark: int, slowest: str = "") -> list[Due]:
        """Moves the watermark of all partitions on, and returns what is due.

        Args:
            slowest: the partition whose watermark it is; see :meth:`mrcore.windowing.sessions.Queue.take`.
        """
        found = self._due(self._panes.advance(watermark))
        gone = {*self._panes.forget()}
        if gone:
            self._rows = {place: rows for place, rows in self._rows.items() if place.pane not in gone}
        return found

    def _due(self, firings: list[Firing]) -> list[Due]:
        found = []
        for firing in firings:
            for key in sorted({key for place in firing.changed for key in self._rows[place]}):
                rows = [one for place in firing.places for one in self._rows[place].get(key, ())]
                found.append(Due(firing.window, key, _in_order(rows), firing.kind))
        return found


class SessionWindows:
    """Windows that grow. Rows of several partitions wait until it is their turn."""

    def __init__(self, gap: int, grace: int = 0, close_delay: int = CLOSE_DELAY) -> None:
        self.late: list[Any] = []
        self._sessions = sessions.Sessions[Any](gap, grace, close_delay)
        self._queue = Queue[tuple[Any, int, Any]]()
        self._rows: dict[tuple[Any, Window], list[Any]] = {}

    @property
    def due(self) -> int:
        """See :class:`FixedWindows`."""
        return min(self._queue.due, self._sessions.due)

    def take(self, row: Queued[tuple[Any, int, Any]]) -> None:
        """See :class:`FixedWindows`."""
        self._queue.put(row)

    def look(self) -> list[Due]:
        """See :class:`FixedWindows`."""
        return self._due(self._sessions.look())

    def advance(self, watermark: int, slowest: str = "") -> list[Due]:
        """See :class:`FixedWindows`."""
        found = []
        for row in self._queue.take(watermark, slowest):
            found += self._pass(row.watermark, row.watermark)
            key, time, value = row.event
            change = self._sessions.take(key, time, row.watermark)
            if change is None:
                self.late.append(value)
                continue
            rows = [one for before in change.before for one in self._rows.pop((key, before))]
            self._rows[key, change.session] = [*rows, (row[1:3], value)]
        return found + self._pass(watermark, TIME_MAX)

    def _pass(self, watermark: int, corrected: int) -> list[Due]:
        """Closes and forgets sessions. Those that late rows have changed give a new row at last, or when they go."""
        found = self._due([*self._sessions.advance(watermark), *self._sessions.correct(corrected)])
        for one in self._sessions.forget(watermark):
            del self._rows[one]
        return found

    def _due(self, firings: list[sessions.SessionFiring[Any]]) -> list[Due]:
        return sorted(
            [
                Due(one.window, one.key, _in_order(self._rows[one.key, one.window]), one.kind, one.replaces)
                for one in firings
            ],
            key=lambda due: (due.window.end, due.key, due.window.start),
        )


class LateForSessions(SessionWindows):
    """Stands for :mod:`mrcore.streaming.operators.late_sessions` in a program, and is in snapshots up to version 3."""


def _in_order(rows: list[Any]) -> tuple[Any, ...]:
    """Returns rows in the order of their partitions and positions."""
    return tuple([row for _, row in sorted(rows, key=lambda placed: placed[0])])
