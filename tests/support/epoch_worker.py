"""A worker of a simulated stream, which really counts the rows of windows, as plainly as possible.

Rows stay where they were read. When windows close, their counts go to the workers that write the files of an epoch.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, NamedTuple
from zlib import crc32

import msgspec

from mrcore.storage.epochs.epoch_records import Output, PartitionCut, StateRun
from mrcore.streaming.epochs import events
from mrcore.windowing.lattice import Lattice
from mrcore.windowing.panes import place_of
from mrcore.windowing.times import TIME_MAX, TIME_MIN
from mrcore.windowing.watermarks import PartitionClock
from mrcore.windowing.windows import Sliding

if TYPE_CHECKING:
    from random import Random

    from epoch_input import Input, Plan

SETTLE_US = 30
"""A partition is complete when nobody has written to it for so long."""

Group = tuple[int, str]
"""The end of a window, and a key."""


class Count(NamedTuple):
    """How many rows a group has; whether some came since its last early row; whether its window closes."""

    rows: int
    is_new: bool
    closes: bool = False


class Row(NamedTuple):
    """What comes out."""

    end: int
    key: str
    rows: int
    is_early: bool


class Disk:
    """What workers write, and a process that dies leaves there.

    Attributes:
        runs: parts of the state, by file.
        staged: rows, by epoch and file.
    """

    def __init__(self) -> None:
        self.runs = dict[str, dict[Group, Count]]()
        self.staged = dict[int, dict[str, tuple[Row, ...]]]()


class Reading:
    """A partition that a worker reads."""

    def __init__(self, cut: PartitionCut, disorder: int) -> None:
        self.cut = cut
        self.rows = cut.rows
        self.state = cut.state
        self.at = int(cut.position)
        self.floor = cut.times[2]
        self.clock = PartitionClock(disorder, floor=self.floor)
        self.clock.greatest = None if cut.times[0] == TIME_MIN else cut.times[0]
        self.is_changed = True
        self.empty_us = 0

    def take_cut(self) -> PartitionCut:
        """Returns how far it was read."""
        greatest = TIME_MIN if self.clock.greatest is None else self.clock.greatest
        self.is_changed = False
        self.cut = PartitionCut(
            self.cut.name,
            self.cut.number,
            b"%d" % self.at,
            (greatest, TIME_MIN, self.floor),
            self.rows,
            self.state,
            self.clock.watermark,
        )
        return self.cut

    def raise_floor(self, floor: int) -> None:
        """Says where the watermark of all is while the partition is idle."""
        self.floor = max(self.floor, floor)
        self.clock.raise_floor(floor)


class Worker:
    """One worker.

    Attributes:
        inbox: what the coordinator wants, as far as it was not done.
        outbox: what the coordinator has not heard, and the partitions that have finished since the message before.
        peers: all workers, by their numbers.
    """

    def __init__(self, number: int, plan: Plan, stored: Input, disk: Disk) -> None:
        self.number = number
        self._plan = plan
        self._input = stored
        self._disk = disk
        windows = plan.windows
        every = windows.every if isinstance(windows, Sliding) else windows.size
        self._lattice = Lattice(windows.size, every)
        self.inbox = deque[events.Action]()
        self.outbox = deque[tuple[events.Event, dict[str, int]]]()
        self.peers = list[Worker]()
        self.partitions = dict[str, Reading]()
        self._groups = dict[Group, Count]()
        self._ended = dict[str, int]()
        self._may_read = False
        self._has_rows = False
        self._empty_us = 0
        self._silence_us = 0
        self._counters = dict[str, int]()
        self._writing: tuple[int, dict[Group, Count]] | None = None  # a snapshot, and what is left of it
        self._closing: events.Close | None = None
        self._received = list[dict[tuple[str, Group], Count]]()

    def step(self, draw: Random, now_us: int) -> None:
        """Does one thing."""
        if self._closing is not None:
            if len(self._received) == len(self.peers):
                self._stage(self._closing)
        elif self.inbox:
            self._handle(self.inbox.popleft())
        elif self._writing is not None and draw.random() < 0.3:
            self._write(draw.randint(0, 4))
        elif self._may_read:
            self._read(1 + int(8 * draw.random()), now_us)

    def _say(self, event: events.Event) -> None:
        self.outbox.append((event, self._ended))
        self._ended = {}

    def _handle(self, action: events.Action) -> None:
        match action:
            case events.Restore(_, runs):
                for run in runs[self.number :: len(self.peers)]:
                    for group, count in self._disk.runs[run.file].items():
                        self._add(group, count)
            case events.Assign(_, cut):
                self.partitions[cut.name] = Reading(cut, self._plan.disorder)
                self._empty_us = 0
                self._silence_us = 0
            case events.Read():
                self._may_read = True
            case events.Cut(_, epoch, until):
                self._cut(epoch, until or ())
            case events.Close():
                self._closing = action
                self._hand_over(action)
            case events.Seal(_, epoch, is_urgent):
                if self._writing is not None:
                    self._write(1 << 60)
                assert f"{epoch}-{self.number}" not in self._disk.runs
                self._disk.runs[f"{epoch}-{self.number}"] = {}
                self._writing = epoch, dict(self._groups)
                if is_urgent:
                    self._write(1 << 60)

    def _write(self, most: int) -> None:
        """Writes groups of a snapshot, and says so if these were the last ones."""
        assert self._writing is not None
        epoch, left = self._writing
        name = f"{epoch}-{self.number}"
        for group in list(left)[:most]:
            self._disk.runs[name][group] = left.pop(group)
        if not left:
            self._writing = None
            self._say(events.Sealed(self.number, epoch, (StateRun(name, 0),)))

    # ---- reading ----------------------------------------------------------------------------------

    def _read(self, most: int, now_us: int) -> None:
        """Reads the partition that is most behind and has rows."""
        changed = list[Reading]()
        waiting = [one for one in self.partitions.values() if one.state != "finished"]
        for one in sorted(waiting, key=lambda one: one.clock.watermark):
            is_read = self._take(one, self._input.there[one.cut.name], most)
            if is_read or self._rest(one, now_us):
                changed.append(one)
            if is_read:
                self._empty_us = 0
                self._silence_us = 0
                break
        else:
            self._empty_us = self._empty_us or now_us
            self._silence_us = 1 + now_us - self._empty_us
        if changed or not self.outbox:
            progress = tuple([events.Progress(one.cut.name, one.clock.watermark, one.state) for one in changed])
            due = min([end - 1 for end, _ in self._groups], default=TIME_MAX)
            self._say(events.Reported(self.number, progress, due, self._silence_us, self._has_rows))

    def _take(self, one: Reading, until: int, most: int) -> bool:
        """Reads rows of a partition; returns whether there were some."""
        rows = self._plan.rows[one.cut.name][one.at : min(until, one.at + most)]
        for time, key in rows:
            place = place_of(self._lattice, 0, time, one.clock.watermark)
            one.clock.take(time)
            self._count("rows_late" if place is None else "rows_kept")
            if place is not None:
                for end in range(place.kept, self._lattice.last_end(place.pane) + 1, self._lattice.every):
                    self._add((end, key), Count(1, True))
        if rows:
            one.at = one.at + len(rows)
            one.rows = one.rows + len(rows)
            one.state = "active"
            one.is_changed = True
            one.empty_us = 0
            self._has_rows = True
        return bool(rows)

    def _count(self, name: str) -> None:
        self._counters[name] = self._counters.get(name, 0) + 1

    def _add(self, group: Group, count: Count) -> None:
        known = self._groups.get(group, Count(0, False))
        self._groups[group] = Count(known.rows + count.rows, known.is_new or count.is_new)

    def _rest(self, one: Reading, now_us: int) -> bool:
        """Takes note that a partition had no rows; returns whether that makes it another one."""
        one.empty_us = one.empty_us or now_us
        idle_us = self._plan.options.idle_us
        state = one.state
        if now_us - one.empty_us >= SETTLE_US and self._input.is_complete(one.cut.name, one.at):
            self._end(one)
        elif idle_us is not None and now_us - one.empty_us >= idle_us:
            one.state = "idle"
        one.is_changed |= one.state != state
        return one.state != state

    def _end(self, one: Reading) -> None:
        one.state = "finished"
        self._ended[one.cut.name] = one.at

    # ---- the end of an epoch ------------------------------------------------------------------------

    def _cut(self, epoch: int, until: tuple[PartitionCut, ...]) -> None:
        self._may_read = False
        for cut in until:
            one = self.partitions[cut.name]
            if one.at < int(cut.position):
                self._take(one, int(cut.position), 1 << 60)
            if cut.state == "finished":
                self._end(one)
            one.state = cut.state
            one.is_changed = True
        cuts = tuple([one.take_cut() for one in self.partitions.values() if one.is_changed])
        self.partitions = {name: one for name, one in self.partitions.items() if one.state != "finished"}
        self._has_rows = False
        counters = tuple(self._counters.items())
        self._counters = {}
        self._say(events.CutDone(self.number, epoch, cuts, self._silence_us, counters))

    def _hand_over(self, action: events.Close) -> None:
        """Gives the counts that become rows to the workers that write them."""
        files = [dict[tuple[str, Group], Count]() for _ in self.peers]
        for group, count in list(self._groups.items()):
            closes = group[0] - 1 <= action.watermark
            if closes or action.is_early:
                part = crc32(repr(group).encode()) % action.parts
                files[part % len(self.peers)][f"part-{part}", group] = count._replace(closes=closes)
                self._groups[group] = count._replace(is_new=False)
            if closes:
                del self._groups[group]
        for peer, counts in zip(self.peers, files, strict=True):
            peer._received.append(counts)
        for name in action.floors:
            self.partitions[name].raise_floor(action.watermark)

    def _stage(self, action: events.Close) -> None:
        """Writes the rows of which all workers have given their parts."""
        sums = dict[tuple[str, Group], Count]()
        for counts in self._received:
            for place, count in counts.items():
                known = sums.get(place, Count(0, False))
                sums[place] = Count(known.rows + count.rows, known.is_new or count.is_new, count.closes)
        files = dict[str, list[Row]]()
        for (part, (end, key)), count in sorted(sums.items()):
            if count.closes or count.is_new:
                files.setdefault(part, []).append(Row(end, key, count.rows, not count.closes))
        self._closing = None
        self._received = []
        staged = self._disk.staged.setdefault(action.epoch, {})
        staged.update({part: tuple(rows) for part, rows in files.items()})
        outputs = [Output(name, len(rows), 0, msgspec.json.encode(rows).decode()) for name, rows in files.items()]
        self._say(events.Staged(self.number, action.epoch, tuple(outputs)))
