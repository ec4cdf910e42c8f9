"""Moves the windows in a snapshot of :class:`mrcore.streaming.operators.python_windows.PythonWindows` into a native
operator.

Such a snapshot has the rows of all open windows, but not their times. Each row is fed again, with a time and a
watermark that put it where it was. First come the rows that readers have seen early, and an early look at them; then
the others, and the closing of the windows that had closed. The rows that these two give are dropped.

The private attributes that are read here are the format of that snapshot.
"""

from __future__ import annotations

import collections
import itertools
from typing import Any, NamedTuple

from mrcore.streaming.operators.row_windows import FixedWindows, SessionWindows
from mrcore.windowing.times import EVENT_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.windowing.lattice import Layout
    from mrcore.windowing.panes import Place
    from mrcore.windowing.seen_ids import SeenIds
    from mrcore.windowing.windows import Window

SEEN, UNSEEN, WAITING = range(3)
"""The phases: before the early look, before the closing, and behind it."""


class OldRow(NamedTuple):
    """A row of a snapshot, and how it is fed."""

    partition: int
    number: int
    phase: int
    watermark: int
    time: int
    row: Any


def rows_of(windows: FixedWindows | SessionWindows) -> list[OldRow]:
    """Returns the rows in the order of the input, numbered without gaps in each partition."""
    found = _fixed(windows) if isinstance(windows, FixedWindows) else _of_sessions(windows)
    partitions = itertools.groupby(sorted(found, key=lambda one: one[:2]), lambda one: one.partition)
    return [one._replace(number=number) for _, rows in partitions for number, one in enumerate(rows)]


def ids_of(seen: SeenIds) -> list[tuple[int, bytes]]:
    """Returns the times and ids that a partition remembers, sorted."""
    return sorted([(time, found) for found, time in seen._times.items()])


def _fixed(windows: FixedWindows) -> Iterator[OldRow]:
    layout, panes = windows._layout, windows._panes
    fresh = {place for places in panes._fresh.values() for place in places}
    for place, groups in windows._rows.items():
        phase = SEEN if panes._early and place not in fresh else UNSEEN
        # The last time of the pane and the least watermark, so that distinct(within=) does not find the row too old.
        time = place.pane + layout.pane_size if hasattr(layout, "pane_size") else layout.first_end(place.pane)
        time, watermark = min(time - 1, EVENT_MAX), _watermark_of(place, layout, windows._grace)
        for (partition, number), row in itertools.chain.from_iterable(groups.values()):
            yield OldRow(int(partition), number, phase, watermark, time, row)


def _watermark_of(place: Place, layout: Layout, grace: int) -> int:
    """Returns the least watermark for which :func:`mrcore.windowing.panes.place_of` gives a place."""
    end, watermark = layout.first_end(place.pane), TIME_MIN
    while end < place.timely:
        watermark = max(watermark, end - 1 + (grace if end < place.kept else 0))
        end = layout.end_after(end)
    return watermark


def _of_sessions(windows: SessionWindows) -> Iterator[OldRow]:
    sessions = windows._sessions
    for (key, session), rows in windows._rows.items():
        times = _times_of(session, sessions._shown.get((key, session), ()), sessions._gap)
        others = (UNSEEN if (key, session) in sessions._changed else SEEN), session.start
        for (partition, number), row in rows:
            phase, time = times.popleft() if times else others
            yield OldRow(int(partition), number, phase, TIME_MIN, time, row)
    for waiting in windows._queue._waiting:
        _, time, row = waiting.event
        yield OldRow(int(waiting.partition), waiting.position, WAITING, waiting.watermark, time, row)


def _times_of(session: Window, shown: tuple[Window, ...], gap: int) -> collections.deque[tuple[int, int]]:
    """Returns the phases and times of the fewest rows that make the sessions that readers have seen, and then this."""
    times = collections.deque[tuple[int, int]]()
    at = session.start  # the latest time of the next row that leaves no gap
    for window in shown:
        times += [(UNSEEN, time) for time in range(at, window.start, gap)]
        times += [(SEEN, time) for time in (*range(window.start, window.end - gap, gap), window.end - gap)]
        at = window.end
    if not shown or at < session.end:
        times += [(UNSEEN, time) for time in (*range(at, session.end - gap, gap), session.end - gap)]
    return times
