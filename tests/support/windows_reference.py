"""What windows hold, in the plainest way: one stream, one event at a time, and each event put into all of its windows.

Events of several partitions are one stream in the order of their partitions' watermarks. This is what
``mrcore/windowing`` promises for any order in which partitions are read.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from mrcore.windowing.windows import Sessions, Sliding, Tumbling, Window


class Event(NamedTuple):
    """One of a partition, with the greatest time before it in ``watermark``, less the disorder."""

    watermark: int
    partition: str
    position: int
    time: int
    key: str


class Answer(NamedTuple):
    """The events of each window and key, by their positions."""

    first: dict[tuple[Window, str], list[Any]]  # when the window closed
    last: dict[tuple[Window, str], list[Any]]  # when it was forgotten
    late: list[Any]


def story_of(partitions: dict[str, list[tuple[int, str]]], disorder: int) -> list[Event]:
    """The events of all partitions, in their order."""
    found = []
    for name, events in partitions.items():
        watermark = -(1 << 63)
        for position, (time, key) in enumerate(events):
            found.append(Event(watermark, name, position, time, key))
            watermark = max(watermark, time - disorder - 1)
    return sorted(found)


def windows_of(windows: Tumbling | Sliding, time: int) -> list[Window]:
    """All windows that have a time, found by trying."""
    every = windows.every if isinstance(windows, Sliding) else windows.size
    start = windows.offset + (time - windows.offset) // every * every + every
    found = []
    while (start := start - every) + windows.size > time:
        found.append(Window(start, start + windows.size))
    return found[::-1]


def seen(events: list[tuple[str, Any, int, int]], within: int) -> list[str]:
    """Says of each event whether it is ``new``, comes ``again``, or is too ``old`` to know.

    Args:
        events: with their partition, id, time, and the watermark of their partition before them.
    """
    found = []
    for at, (partition, name, time, watermark) in enumerate(events):
        before = [one[2] for one in events[:at] if one[:2] == (partition, name) and one[2] + within > one[3]]
        known = name is not None and any(one + within > watermark for one in before)
        found.append("old" if time + within <= watermark else "again" if known else "new")
    return found


def answer(events: list[Event], windows: Tumbling | Sliding | Sessions, grace: int) -> Answer:
    """What windows hold, given events in their order."""
    return sessions(events, windows.gap, grace) if isinstance(windows, Sessions) else _fixed(events, windows, grace)


def _fixed(events: list[Event], windows: Tumbling | Sliding, grace: int) -> Answer:
    found = Answer({}, {}, [])
    for event in events:
        name = (event.partition, event.position)
        kept = False
        for window in windows_of(windows, event.time):
            if event.watermark < window.end - 1 + grace:
                found.last.setdefault((window, event.key), []).append(name)
                kept = True
            if event.watermark < window.end - 1:
                found.first.setdefault((window, event.key), []).append(name)
        if not kept:
            found.late.append(name)
    return found


def sessions(events: list[Event], gap: int, grace: int) -> Answer:
    """What sessions hold, given events in their order. A session is open to an event at its very end."""
    found = Answer({}, {}, [])
    there: dict[tuple[Window, str], list[Any]] = {}
    closed: set[tuple[Window, str]] = set()

    def pass_to(watermark: int) -> None:
        for one, names in [*there.items()]:
            if one[0].end <= watermark and one not in closed:
                found.first[one] = [*names]
                closed.add(one)
            if one[0].end + grace <= watermark:
                found.last[one] = there.pop(one)

    for event in events:
        pass_to(event.watermark)
        met = [one for one in there if one[1] == event.key and _meet(one[0], event.time, event.time + gap)]
        bounds = [(event.time, event.time + gap), *[one[0] for one in met]]
        window = Window(min(start for start, _ in bounds), max(end for _, end in bounds))
        if window.end + grace <= event.watermark:
            found.late.append((event.partition, event.position))
            continue
        names = [name for one in met for name in there.pop(one)]
        there[window, event.key] = [*names, (event.partition, event.position)]
        if window.end <= event.watermark:
            closed.add((window, event.key))
    pass_to(1 << 70)
    return found


def _meet(window: Window, start: int, end: int) -> bool:
    return window.start <= end and window.end >= start
