"""Stream windows that store their rows in Python, for cases that native code lacks and for users' tests.

They take one row at a time, with its event time and its partition's watermark before the row, and return a window's
rows as soon as they are due. The rules are in :mod:`mrcore.windowing`.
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
    """The rows to emit for one window and key.

    Attributes:
        kind: ``early``, ``on_time`` or ``late``; see :class:`mrcore.windowing.panes.Firing`.
        replaces: the windows of earlier results that this one supersedes, because a session has grown.
    """

    window: Window
    key: Any
    rows: tuple[Any, ...]
    kind: str
    replaces: tuple[Window, ...] = ()


class FixedWindows:
    """The windows of all keys, with bounds that do not depend on the data.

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
        """The lowest watermark at which :meth:`advance` may return results, or ``TIME_MAX`` if there are no rows."""
        return self._panes.due

    def take(self, row: Queued[tuple[Any, int, Any]]) -> None:
        """Adds a row, whose event is (key, event time, value), to its pane or to ``late``."""
        key, time, value = row.event
        place = place_of(self._layout, self._grace, time, row.watermark)
        if place is None:
            self.late.append(value)
        else:
            self._rows.setdefault(self._panes.put(place), {}).setdefault(key, []).append((row[1:3], value))

    def look(self) -> list[Due]:
        """Fires early: returns the open windows that have changed since they were last emitted."""
        return self._due(self._panes.fire_early())

    def advance(self, watermark: int, slowest: str = "") -> list[Due]:
        """Advances the combined watermark and returns the window results that are due.

        Args:
            slowest: the partition whose watermark it is; see :meth:`mrcore.windowing.sessions.Queue.take`.
        """
        results = self._due(self._panes.advance(watermark))
        expired_panes = {*self._panes.forget()}
        if expired_panes:
            self._rows = {place: rows for place, rows in self._rows.items() if place.pane not in expired_panes}
        return results

    def _due(self, firings: list[Firing]) -> list[Due]:
        """Returns the rows of each changed key in each fired window."""
        results = []
        for firing in firings:
            for key in sorted({key for place in firing.changed for key in self._rows[place]}):
                rows = [row for place in firing.places for row in self._rows[place].get(key, ())]
                results.append(Due(firing.window, key, _in_order(rows), firing.kind))
        return results


class SessionWindows:
    """The session windows of all keys. Rows from several partitions are queued and applied in watermark order."""

    def __init__(self, gap: int, grace: int = 0, close_delay: int = CLOSE_DELAY) -> None:
        self.late: list[Any] = []
        self._sessions = sessions.Sessions[Any](gap, grace, close_delay)
        self._queue = Queue[tuple[Any, int, Any]]()
        self._rows: dict[tuple[Any, Window], list[Any]] = {}

    @property
    def due(self) -> int:
        """The lowest watermark at which :meth:`advance` may return results, or ``TIME_MAX`` if there are no rows."""
        return min(self._queue.due, self._sessions.due)

    def take(self, row: Queued[tuple[Any, int, Any]]) -> None:
        """Queues a row, whose event is (key, event time, value)."""
        self._queue.put(row)

    def look(self) -> list[Due]:
        """Fires early: returns the open sessions that have changed since they were last emitted."""
        return self._due(self._sessions.fire_early())

    def advance(self, watermark: int, slowest: str = "") -> list[Due]:
        """Applies the queued rows up to the new watermark and returns the sessions that are due."""
        results = []
        for row in self._queue.take(watermark, slowest):
            results += self._pass(row.watermark, row.watermark)
            key, time, value = row.event
            change = self._sessions.take(key, time, row.watermark)
            if change is None:
                self.late.append(value)
                continue
            rows = [entry for before in change.before for entry in self._rows.pop((key, before))]
            self._rows[key, change.session] = [*rows, (row[1:3], value)]
        return results + self._pass(watermark, TIME_MAX)

    def _pass(self, watermark: int, corrected: int) -> list[Due]:
        """Closes and expires sessions up to a watermark, and returns their results.

        A session changed by late rows is emitted again when it expires, or at the end of :meth:`advance`, which passes
        ``TIME_MAX`` as ``corrected``.
        """
        results = self._due([*self._sessions.advance(watermark), *self._sessions.correct(corrected)])
        for expired in self._sessions.forget(watermark):
            del self._rows[expired]
        return results

    def _due(self, firings: list[sessions.SessionFiring[Any]]) -> list[Due]:
        return sorted(
            [
                Due(
                    firing.window,
                    firing.key,
                    _in_order(self._rows[firing.key, firing.window]),
                    firing.kind,
                    firing.replaces,
                )
                for firing in firings
            ],
            key=lambda due: (due.window.end, due.key, due.window.start),
        )


class LateForSessions(SessionWindows):
    """A marker for :mod:`mrcore.streaming.operators.late_sessions` in plans, also in checkpoints up to version 3."""


def _in_order(rows: list[Any]) -> tuple[Any, ...]:
    """Returns rows in the order of their partitions and positions."""
    return tuple([row for _, row in sorted(rows, key=lambda entry: entry[0])])
