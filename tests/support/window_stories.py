"""Stories of windows as text.

:func:`play` reads the lines that are not indented and writes the answers anew::

    sliding 3s every 1s [grace 500] [disorder 10] [early] [delta]        also tumbling SIZE [offset D], sessions GAP
    ann at 1000 1500           events of a key, in milliseconds; each event is counted
    time 1999                  the watermark of the only partition, and so of all, is at the end of this millisecond;
                               with a disorder, events move it
    look                       open windows that have changed

An answer is ``[start, end) key count``, and what is special about it. ``#`` begins a remark.
"""

from __future__ import annotations

import re

from mrcore.streaming.operators.row_windows import Due, FixedWindows, SessionWindows
from mrcore.windowing.lattice import Lattice
from mrcore.windowing.sessions import Queued
from mrcore.windowing.times import TIME_MIN
from mrcore.windowing.watermarks import PartitionClock
from mrcore.windowing.windows import Sessions, Sliding, Tumbling, Window


def play(text: str) -> str:
    """The story with the answers of today."""
    lines = list[str]()
    story = _Story()
    for line in text.splitlines():
        if not line.startswith(" "):
            lines.append(line)
            if line and not line.startswith("#"):
                lines += [f"    {answer}" for answer in story.tell(line.split())]
    return "\n".join(lines) + "\n"


class _Story:
    windows: FixedWindows | SessionWindows

    def __init__(self) -> None:
        self.clock = PartitionClock(None)
        self.watermark = TIME_MIN
        self.count = 0

    def tell(self, words: list[str]) -> list[str]:
        if words[0] in ("tumbling", "sliding", "sessions"):
            named = dict(re.findall(r"(every|offset|grace|disorder) (\S+)", " ".join(words)))
            disorder = named.pop("disorder", None)
            self.clock = PartitionClock(None if disorder is None else int(disorder) * 1000)
            self.watermark = TIME_MIN
            self.windows = _windows(words, int(named.pop("grace", "0")) * 1000, named)
            return []
        if words[0] == "look":
            return [*map(_shown, self.windows.look())]
        if words[0] == "time":
            self.watermark = max(self.watermark, int(words[1]) * 1000 + 999)
            return self._advance(self.watermark)
        for word in words[2:]:
            time = int(word) * 1000
            watermark = max(self.watermark, self.clock.watermark)
            self.count += 1
            self.clock.take(time)
            self.windows.take(Queued(watermark, "p", self.count, (words[0], time, word)))
        return self._advance(max(self.watermark, self.clock.watermark))

    def _advance(self, watermark: int) -> list[str]:
        due = self.windows.advance(watermark, "p")
        late = self.windows.late
        self.windows.late = []
        return [*[f"{word} is late" for word in late], *map(_shown, due)]


def _shown(row: Due) -> str:
    special = "" if row.kind == "on_time" else f", {row.kind}"
    special += "".join([f", replaces {_bounds(one)}" for one in row.replaces])
    return f"{_bounds(row.window)} {row.key} {len(row.rows)}{special}"


def _bounds(window: Window) -> str:
    return f"[{window.start // 1000}, {window.end // 1000})"


def _windows(words: list[str], grace: int, named: dict[str, str]) -> FixedWindows | SessionWindows:
    if words[0] == "sessions":
        return SessionWindows(Sessions(words[1]).gap, grace)
    made = Tumbling(words[1], **named) if words[0] == "tumbling" else Sliding(words[1], **named)
    every = made.every if isinstance(made, Sliding) else made.size
    return FixedWindows(Lattice(made.size, every, made.offset), grace, early="early" in words, delta="delta" in words)
