"""The input of a simulated stream, and what else is drawn for its story."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from mrcore.streaming.epochs.options import Options
from mrcore.windowing.windows import Sliding, Tumbling

if TYPE_CHECKING:
    from random import Random

Rows = list[tuple[int, str]]
"""Times and keys."""


class Plan(NamedTuple):
    """What is drawn for a story.

    Attributes:
        rows: of each partition.
        ends: numbers of rows at which a partition is complete, if nobody writes to it for a while.
        late: partitions that are not there from the beginning.
        is_hasty: somebody drains the stream as soon as all rows are written, and not when it has come to rest.
        is_synced: an epoch is durable before readers see it; else a power failure may take some.
        kills: how many processes die at most.
    """

    options: Options
    windows: Tumbling | Sliding
    disorder: int
    rows: dict[str, Rows]
    ends: dict[str, set[int]]
    late: set[str]
    is_hasty: bool
    is_synced: bool
    kills: int

    @property
    def is_pure(self) -> bool:
        """Whether rows alone decide what is late, and not also when they were read."""
        return self.options.idle_us is None and not self.late and not any(self.ends.values())


def draw_plan(draw: Random) -> Plan:
    """Draws a story. Every few rows are late, and windows are so small that each story has many."""
    names = "abcd"[: draw.randint(1, 4)]
    rows = {name: _draw_rows(draw, draw.randint(0, 36)) for name in names}
    has_ends = draw.random() < 0.4
    return Plan(
        Options(
            early_us=draw.choice((None, None, 60)),
            epoch_us=draw.choice((0, 20)),
            snapshot_us=draw.choice((100, 1000, 3000)),
            idle_us=draw.choice((None, None, 50)),
        ),
        draw.choice((Tumbling("8us"), Sliding("12us", "4us"))),
        draw.choice((2, 5)),
        rows,
        {name: _draw_ends(draw, len(rows[name])) if has_ends else set() for name in names},
        {name for name in names[1:] if draw.random() < 0.5} if draw.random() < 0.3 else set(),
        draw.random() < 0.5,
        draw.random() < 0.5,
        draw.choice((0, 1, 3, 6)),
    )


def _draw_rows(draw: Random, count: int) -> Rows:
    time = 0
    found = list[tuple[int, str]]()
    for _ in range(count):
        time += draw.choice((0, 1, 1, 2, 3))
        behind = draw.randrange(12) if draw.random() < 0.15 else draw.randrange(3)
        found.append((max(0, time - behind), draw.choice("xyz")))
    return found


def _draw_ends(draw: Random, count: int) -> set[int]:
    return {count, draw.randint(0, count), draw.randint(0, count)} if draw.random() < 0.8 else set()


class Input:
    """Partitions that are written while they are read.

    Attributes:
        there: how many rows of each partition are written.
        is_written: whether all are.
    """

    def __init__(self, plan: Plan) -> None:
        self.plan = plan
        self.there = {name: 0 for name in plan.rows if name not in plan.late}
        self.is_written = False

    def write(self, draw: Random) -> bool:
        """Writes some rows of a partition, and returns whether all are there."""
        name = draw.choice([*self.plan.rows])
        there = self.there.get(name, 0)
        stops = [rows for rows in (*self.plan.ends[name], len(self.plan.rows[name])) if rows > there]
        self.there[name] = min([*stops, there + draw.randint(1, 6)]) if stops else there
        self.is_written = self.there == {name: len(rows) for name, rows in self.plan.rows.items()}
        return self.is_written

    def is_complete(self, name: str, at: int) -> bool:
        """Whether a partition has ended for now at a row."""
        return at == self.there[name] and at in self.plan.ends[name]


class Sources:
    """What a coordinator knows of its input besides the positions of partitions at work.

    Args:
        ended: the rows at which partitions have finished.
    """

    def __init__(self, stored: Input, ended: dict[str, int]) -> None:
        self.ended = dict(ended)
        self._input = stored
        self._at_work = set[str]()

    def look(self) -> tuple[str, ...]:
        """Returns the partitions that are new, or have grown since they finished."""
        there = self._input.there.items()
        found = [name for name, rows in there if name not in self._at_work and rows > self.ended.get(name, -1)]
        self._at_work.update(found)
        return tuple(sorted(found))

    def end(self, name: str, at: int) -> None:
        """Takes note that a partition has finished."""
        self.ended[name] = at
        self._at_work.discard(name)
