"""Session windows, which grow with their events and merge when an event bridges two of them.

Whether an event joins a session depends on which sessions have closed, so events must be processed in a deterministic
order. That is the order of their partitions' watermarks (:class:`Queue`), not the order in which partitions happen to
be read. For a single partition it is the order of the events.

The rules are those of Flink's merging windows: an event opens the window [time, time + gap), which merges with all
unexpired sessions that it overlaps or touches. The event is late if the resulting window would have expired too.

One rule differs. An event exactly at the end of a session joins it, so the session stays open until the watermark has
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
    """A queued event. Events are processed in the order of these tuples.

    Attributes:
        watermark: the watermark of its partition before the event.
    """

    watermark: int
    partition: str
    position: int
    event: V


class Queue(Generic[V]):
    """A priority queue of events from several partitions, ordered by their partitions' watermarks.

    An event waits until all partitions have reached the watermark that its own partition had before it. The queue
    therefore holds the events by which partitions are ahead of the slowest.
    """

    def __init__(self) -> None:
        self._waiting: list[Queued[V]] = []

    @property
    def due(self) -> int:
        """The least watermark at which an event is released; ``TIME_MAX`` if the queue is empty."""
        return self._waiting[0].watermark + 1 if self._waiting else TIME_MAX

    def put(self, queued: Queued[V]) -> None:
        """Adds an event. A partition's events must come in position order, with non-decreasing watermarks."""
        heapq.heappush(self._waiting, queued)

    def take(self, watermark: int, slowest: str = "") -> list[Queued[V]]:
        """Removes and returns the events that are due at the stream's watermark.

        Args:
            slowest: the first partition by name that is exactly at this watermark; see
                :class:`mrcore.windowing.watermarks.Watermarks`. If it is empty, events at this watermark keep waiting.
        """
        released = []
        while self._waiting and (self._waiting[0][:2] <= (watermark, slowest) or watermark == TIME_MAX):
            released.append(heapq.heappop(self._waiting))
        return released


class Change(NamedTuple):
    """The effect of an event on the sessions of its key.

    Attributes:
        session: the session that now contains the event.
        before: the sessions that were merged into it; just ``session`` if it did not grow.
    """

    session: Window
    before: tuple[Window, ...]


class SessionFiring(NamedTuple, Generic[K]):
    """A session whose row is due.

    Attributes:
        kind: ``early`` if it may still grow, ``on_time`` if it closes, or ``late`` if it is closed and has changed.
        replaces: the windows of earlier rows that this row supersedes, because the session has grown since.
    """

    window: Window
    key: K
    kind: str
    replaces: tuple[Window, ...]


class Sessions(Generic[K]):
    """Tracks the session windows of all keys, and determines when they fire.

    The caller keeps the aggregate states. For each event it calls :meth:`advance` and :meth:`forget` with the watermark
    that the event's partition had before it, and then :meth:`take`. The watermarks must never decrease.

    Args:
        gap: the microseconds without an event that end a session.
        grace: the allowed lateness: the microseconds for which late events still change a closed session.
        close_delay: see :data:`mrcore.windowing.times.CLOSE_DELAY`.
    """

    _close_delay = 0  # for the pickles of releases up to 0.10.0, which lack it

    def __init__(self, gap: int, grace: int = 0, close_delay: int = CLOSE_DELAY) -> None:
        self._gap = gap
        self._grace = grace
        self._close_delay = close_delay
        self._sessions: dict[K, list[Window]] = {}  # sorted by start, and by end too, since they are disjoint
        self._shown: dict[tuple[K, Window], tuple[Window, ...]] = {}  # the windows already emitted for each session
        self._changed: dict[tuple[K, Window], None] = {}  # open sessions changed since they last fired
        self._late: dict[tuple[K, Window], None] = {}  # closed sessions changed since they last fired
        # Timer heaps for closing and for expiry. Entries of sessions that have since merged are skipped when popped.
        self._closing: list[tuple[int, int, K, Window]] = []
        self._forgotten: list[tuple[int, int, K, Window]] = []
        self._count = 0

    @property
    def due(self) -> int:
        """The least watermark at which a session closes or fires late; ``TIME_MAX`` if none will."""
        if self._late:
            return TIME_MIN + 1
        return self._closing[0][0] if self._closing else TIME_MAX

    def take(self, key: K, time: int, watermark: int) -> Change | None:
        """Adds an event and returns its effect, or returns None without any change if it is too late."""
        sessions = self._sessions.get(key, [])
        start = time
        end = time + self._gap
        first = bisect_left(sessions, start, key=lambda existing: existing.end)
        last = bisect_right(sessions, end, key=lambda existing: existing.start)
        overlapping = tuple(sessions[first:last])
        session = Window(
            min([start, *[existing.start for existing in overlapping]]),
            max([end, *[existing.end for existing in overlapping]]),
        )
        closes_at = self._closes_at(session)
        if closes_at + self._grace <= watermark:
            return None
        if overlapping != (session,):
            sessions[first:last] = [session]
            self._sessions[key] = sessions
            self._set_timers(key, session, is_closed=closes_at <= watermark)
            emitted = tuple([window for existing in overlapping for window in self._shown.pop((key, existing), ())])
            if emitted:
                self._shown[key, session] = emitted
            for existing in overlapping:
                self._changed.pop((key, existing), None)
                self._late.pop((key, existing), None)
        (self._late if closes_at <= watermark else self._changed)[key, session] = None
        return Change(session, overlapping)

    def fire_early(self) -> list[SessionFiring[K]]:
        """Returns an early firing for each open session that has changed since it last fired."""
        return [self._fire(key, session, "early") for key, session in [*self._changed]]

    def advance(self, watermark: int) -> list[SessionFiring[K]]:
        """Returns the firings of the sessions that close at ``watermark``, ordered by end."""
        firings = []
        while self._closing and (self._closing[0][0] <= watermark or watermark == TIME_MAX):
            _, _, key, session = heapq.heappop(self._closing)
            if self._exists(key, session):
                firings.append(self._fire(key, session, "on_time"))
        return firings

    def correct(self, forgotten: int = TIME_MAX) -> list[SessionFiring[K]]:
        """Returns a late firing for each closed session that has changed since it last fired.

        Args:
            forgotten: restricts the result to the sessions that :meth:`forget` removes at this watermark.
        """
        closed = TIME_MAX if forgotten == TIME_MAX else forgotten - self._grace
        return [
            self._fire(key, session, "late") for key, session in [*self._late] if self._closes_at(session) <= closed
        ]

    def forget(self, watermark: int) -> list[tuple[K, Window]]:
        """Removes and returns the sessions that no event can join any more."""
        expired = []
        while self._forgotten and (self._forgotten[0][0] <= watermark or watermark == TIME_MAX):
            _, _, key, session = heapq.heappop(self._forgotten)
            if self._exists(key, session):
                self._sessions[key].remove(session)
                if not self._sessions[key]:
                    del self._sessions[key]
                self._shown.pop((key, session), None)
                self._changed.pop((key, session), None)
                self._late.pop((key, session), None)
                expired.append((key, session))
        return expired

    def _closes_at(self, session: Window) -> int:
        """Returns the least watermark at which a session is closed."""
        return session.end - 1 + self._close_delay

    def _set_timers(self, key: K, session: Window, *, is_closed: bool) -> None:
        """Schedules a session's expiry, and its closing unless it is already closed."""
        self._count += 1  # so that keys are never compared
        if not is_closed:
            heapq.heappush(self._closing, (self._closes_at(session), self._count, key, session))
        heapq.heappush(self._forgotten, (self._closes_at(session) + self._grace, self._count, key, session))

    def _exists(self, key: K, session: Window) -> bool:
        """Returns whether a session still exists: it has neither merged into another nor expired."""
        sessions = self._sessions.get(key, [])
        index = bisect_left(sessions, session)
        return index < len(sessions) and sessions[index] == session

    def _fire(self, key: K, session: Window, kind: str) -> SessionFiring[K]:
        """Marks a session as emitted, and returns its firing with the windows that it supersedes."""
        self._changed.pop((key, session), None)
        self._late.pop((key, session), None)
        replaced = tuple([window for window in self._shown.get((key, session), ()) if window != session])
        self._shown[key, session] = (session,)
        return SessionFiring(session, key, kind, replaced)
