"""Sessions: windows that grow with their events, and become one when an event joins two of them.

Whether an event joins a session depends on what has closed before, so events must be taken in one order. That order is
the order of their partitions' watermarks (:class:`Queue`), and not the one in which partitions happen to be read. For a
single partition it is the order of the events.

The rules are those of Flink's merging windows: an event opens the window [time, time + gap), which becomes one with all
sessions that it meets, if these are not forgotten. It is late if the window that this makes would be forgotten, too.

One rule differs. An event at the very end of a session joins it, so the session stays open until the watermark has
passed that time too: one microsecond longer than a fixed window with the same end. Otherwise an event of another key
with that time could close the session first.

Merging sessions that touch agrees with Flink and Spark, but not with Beam.
"""

from __future__ import annotations

import heapq
from bisect import bisect_left, bisect_right
from typing import Generic, NamedTuple, TypeVar

from mrcore.windowing.times import CLOSE_DELAY, TIME_MAX, TIME_MIN
from mrcore.windowing.windows import Window

K = TypeVar("K")
V = TypeVar("V")


class Queued(NamedTuple, Generic[V]):
    """An event that waits for its turn, which comes in this order.

    Attributes:
        watermark: of its partition, before it.
    """

    watermark: int
    partition: str
    position: int
    event: V


class Queue(Generic[V]):
    """Events of several partitions in the order of their partitions' watermarks.

    An event waits until the other partitions have come as far as its own had before it. So the queue holds what one
    partition is ahead of the slowest.
    """

    def __init__(self) -> None:
        self._waiting: list[Queued[V]] = []

    @property
    def due(self) -> int:
        """The least watermark at which the turn of an event comes; ``TIME_MAX``: none waits."""
        return self._waiting[0].watermark + 1 if self._waiting else TIME_MAX

    def put(self, queued: Queued[V]) -> None:
        """Takes an event. Those of a partition come by position, and their watermarks never fall."""
        heapq.heappush(self._waiting, queued)

    def take(self, watermark: int, slowest: str = "") -> list[Queued[V]]:
        """Returns the events whose turn has come when the watermark of all partitions is here.

        Args:
            slowest: the first partition that is just there; see :class:`mrcore.windowing.watermarks.Watermarks`. Empty:
                nobody knows, and events of this watermark wait.
        """
        found = []
        while self._waiting and (self._waiting[0][:2] <= (watermark, slowest) or watermark == TIME_MAX):
            found.append(heapq.heappop(self._waiting))
        return found


class Change(NamedTuple):
    """What an event does to the sessions of its key.

    Attributes:
        session: the one that has the event now.
        before: those that this one was made of; the same one if it did not grow.
    """

    session: Window
    before: tuple[Window, ...]


class SessionFiring(NamedTuple, Generic[K]):
    """A session whose row is due.

    Attributes:
        kind: ``early``: it may still grow; ``on_time``: it closes; ``late``: it is closed and has changed.
        replaces: windows of earlier rows that this one takes the place of, because the session has grown since.
    """

    window: Window
    key: K
    kind: str
    replaces: tuple[Window, ...]


class Sessions(Generic[K]):
    """The sessions of all keys, and the rows that are due.

    The caller keeps their states. For each event it calls :meth:`advance` and :meth:`forget` with the watermark that
    its partition had before it, and then :meth:`take`. The watermarks never fall from call to call.

    Args:
        gap: microseconds without an event that end a session.
        grace: microseconds for which late events still change a session that is closed.
        close_delay: see :data:`mrcore.windowing.times.CLOSE_DELAY`.
    """

    _close_delay = 0  # for the pickles of releases up to 0.10.0, which lack it

    def __init__(self, gap: int, grace: int = 0, close_delay: int = CLOSE_DELAY) -> None:
        self._gap = gap
        self._grace = grace
        self._close_delay = close_delay
        self._sessions: dict[K, list[Window]] = {}  # sorted; those of a key do not meet, so their ends are sorted, too
        self._shown: dict[tuple[K, Window], tuple[Window, ...]] = {}  # of which windows there are rows
        self._changed: dict[tuple[K, Window], None] = {}  # those that may still grow, since their last row
        self._late: dict[tuple[K, Window], None] = {}  # those that are closed, the same
        self._closing: list[tuple[int, int, K, Window]] = []
        self._forgotten: list[tuple[int, int, K, Window]] = []
        self._count = 0

    @property
    def due(self) -> int:
        """The least watermark at which a session closes or is to be corrected; ``TIME_MAX``: none is there."""
        if self._late:
            return TIME_MIN + 1
        return self._closing[0][0] if self._closing else TIME_MAX

    def take(self, key: K, time: int, watermark: int) -> Change | None:
        """Adds an event. Returns None if it is late for all sessions, and changes nothing then."""
        sessions = self._sessions.get(key, [])
        start = time
        end = time + self._gap
        first = bisect_left(sessions, start, key=lambda one: one.end)
        last = bisect_right(sessions, end, key=lambda one: one.start)
        met = tuple(sessions[first:last])
        session = Window(min([start, *[one.start for one in met]]), max([end, *[one.end for one in met]]))
        closes_at = self._closes_at(session)
        if closes_at + self._grace <= watermark:
            return None
        if met != (session,):
            sessions[first:last] = [session]
            self._sessions[key] = sessions
            self._set_timers(key, session, is_closed=closes_at <= watermark)
            shown = tuple([window for one in met for window in self._shown.pop((key, one), ())])
            if shown:
                self._shown[key, session] = shown
            for one in met:
                self._changed.pop((key, one), None)
                self._late.pop((key, one), None)
        (self._late if closes_at <= watermark else self._changed)[key, session] = None
        return Change(session, met)

    def look(self) -> list[SessionFiring[K]]:
        """Returns those that have changed since their last row, and may still grow."""
        return [self._fire(key, one, "early") for key, one in [*self._changed]]

    def advance(self, watermark: int) -> list[SessionFiring[K]]:
        """Returns the sessions that close when time comes to ``watermark``, by their ends."""
        found = []
        while self._closing and (self._closing[0][0] <= watermark or watermark == TIME_MAX):
            _, _, key, session = heapq.heappop(self._closing)
            if self._is_there(key, session):
                found.append(self._fire(key, session, "on_time"))
        return found

    def correct(self, forgotten: int = TIME_MAX) -> list[SessionFiring[K]]:
        """Returns the closed sessions that have changed since their last row.

        Args:
            forgotten: only those that :meth:`forget` returns for this watermark.
        """
        closed = TIME_MAX if forgotten == TIME_MAX else forgotten - self._grace
        return [self._fire(key, one, "late") for key, one in [*self._late] if self._closes_at(one) <= closed]

    def forget(self, watermark: int) -> list[tuple[K, Window]]:
        """Returns the sessions that no event can join any more, and forgets them."""
        gone = []
        while self._forgotten and (self._forgotten[0][0] <= watermark or watermark == TIME_MAX):
            _, _, key, session = heapq.heappop(self._forgotten)
            if self._is_there(key, session):
                self._sessions[key].remove(session)
                if not self._sessions[key]:
                    del self._sessions[key]
                self._shown.pop((key, session), None)
                self._changed.pop((key, session), None)
                self._late.pop((key, session), None)
                gone.append((key, session))
        return gone

    def _closes_at(self, session: Window) -> int:
        """Returns the least watermark at which a session is closed."""
        return session.end - 1 + self._close_delay

    def _set_timers(self, key: K, session: Window, *, is_closed: bool) -> None:
        self._count += 1  # so that keys are never compared
        if not is_closed:
            heapq.heappush(self._closing, (self._closes_at(session), self._count, key, session))
        heapq.heappush(self._forgotten, (self._closes_at(session) + self._grace, self._count, key, session))

    def _is_there(self, key: K, session: Window) -> bool:
        sessions = self._sessions.get(key, [])
        index = bisect_left(sessions, session)
        return index < len(sessions) and sessions[index] == session

    def _fire(self, key: K, session: Window, kind: str) -> SessionFiring[K]:
        self._changed.pop((key, session), None)
        self._late.pop((key, session), None)
        replaced = tuple([window for window in self._shown.get((key, session), ()) if window != session])
        self._shown[key, session] = (session,)
        return SessionFiring(session, key, kind, replaced)
