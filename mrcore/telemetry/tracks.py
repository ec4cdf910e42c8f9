"""Lays the attempts of a job out on tracks, as viewers of time lines show them: who did what, and when.

The first track has the phases. Each worker has a track with a slice for every attempt, and the attempt's parts inside
that. Slices of one track must not overlap, so an attempt that would overlap gets a further track, and so do fetches.
Marks come out as attempts end, and not in the order of time: to sort them would take memory for each.
"""

from __future__ import annotations

import heapq

from xxhash import xxh3_64_hexdigest

from mrcore.base.tuples import NamedTuple
from mrcore.storage.job_history.history_timeline import NUMBERS, TimelineReader, count_in, text_in

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.storage.job_history.history_timeline import Attempt, Stage

Arguments = dict[str, str | int]
NAME_LETTERS = 80  # of an instant


class Track(NamedTuple):
    """A track begins. It comes before all marks on it."""

    number: int  # from 1
    name: str
    order: int  # viewers show tracks by this


class Slice(NamedTuple):
    """Something that takes time."""

    track: int
    name: str
    category: str
    start_ns: int
    end_ns: int
    arguments: Arguments
    id: str = ""  # that of its span
    parts: Sequence[tuple[str, int, int]] = ()  # inside it, one after the other: name, start and end


class Instant(NamedTuple):
    """Something that takes no time."""

    track: int
    name: str
    t_ns: int
    arguments: Arguments


class Running(NamedTuple):
    """So many attempts run from now on."""

    t_ns: int
    attempts: int


Mark = Track | Slice | Instant | Running


class _Worker:
    """The lanes of a worker: each has one attempt at a time."""

    def __init__(self, number: int) -> None:
        self.number = number
        self.lanes = 0
        self.free: list[int] = []  # a heap


class Tracks(TimelineReader):
    """See the module.

    Args:
        job: its ID.
        stamp_text: writes a stamp as lines of logs have it.

    Attributes:
        marks: those that the caller has not taken away.
    """

    def __init__(self, job: str, stamp_text: Callable[[int], str]) -> None:
        self._job = job
        self._stamp_text = stamp_text
        self.marks: list[Mark] = []
        self._tracks: dict[tuple[str | None, int, int], int] = {}  # by worker, lane and row of fetches
        self._workers: dict[str, _Worker] = {}
        self._lanes: dict[str, int] = {}  # by the attempts that run
        self._phases = self._track(None, 0)

    def _track(self, worker: str | None, lane: int, row: int = 0) -> int:
        """Returns the number of a track; without a worker, of one for phases. A row above 0 has fetches."""
        if (number := self._tracks.get((worker, lane, row))) is None:
            number = len(self._tracks) + 1
            self._tracks[worker, lane, row] = number
            name = "phases" if worker is None else worker or "driver"
            name += (f" ({lane + 1})" if lane else "") + (f" fetch {row}" if row else "")
            place = 0 if worker is None else min(self._worker(worker).number, 1 << 18)
            self.marks.append(Track(number, name, place << 12 | min(lane, 63) << 6 | min(row, 63)))
        return number

    def _worker(self, name: str) -> _Worker:
        return self._workers.get(name) or self._workers.setdefault(name, _Worker(len(self._workers) + 1))

    def on_worker(self, worker: str) -> None:
        """Gives the worker a track, even if it will run nothing."""
        self._track(worker, 0)

    def on_worker_end(self, t_ns: int, worker: str, how: str, stamp: int) -> None:
        """Marks the end on the worker's track."""
        self._mark(self._track(worker, 0), t_ns, f"{worker} ended", how, 0)

    def on_note(self, t_ns: int, attempt: Attempt | None, kind: str, text: str, stamp: int) -> None:
        """Marks the note on the track of its attempt."""
        track = self._phases if attempt is None else self._track(attempt.worker, self._lanes[attempt.key])
        self._mark(track, t_ns, kind, text, stamp)

    def _mark(self, track: int, t_ns: int, kind: str, text: str, stamp: int) -> None:
        arguments: Arguments = {"text": text, "at": self._stamp_text(stamp)} if stamp else {"text": text}
        self.marks.append(Instant(track, f"{kind}: {text}"[:NAME_LETTERS], t_ns, arguments))

    def on_start(self, attempt: Attempt) -> None:
        """Gives the attempt the first lane of its worker that is free."""
        worker = self._worker(attempt.worker)
        if not worker.free:
            worker.free = [worker.lanes]
            worker.lanes = worker.lanes + 1
        self._lanes[attempt.key] = heapq.heappop(worker.free)
        self.marks.append(Running(attempt.start_ns, len(self._lanes)))

    def on_end(self, attempt: Attempt) -> None:
        """Makes the slices of the attempt."""
        lane = self._lanes.pop(attempt.key)
        ending = attempt.ending
        heapq.heappush(self._workers[attempt.worker].free, lane)
        arguments: Arguments = {"attempt": attempt.key, "speculative": attempt.speculative}
        arguments |= {name: count_in(ending[name]) for name in NUMBERS if name in ending}
        if error := text_in(ending.get("error")):
            arguments["error"] = error
        if attempt.stamp:
            arguments["at"] = self._stamp_text(attempt.stamp)
        own = xxh3_64_hexdigest(f"{self._job}/{attempt.key}".encode())
        track = self._track(attempt.worker, lane)
        name = attempt.stage.label(attempt.task)
        parts = list(attempt.parts())
        self.marks.append(Slice(track, name, attempt.outcome, attempt.start_ns, attempt.end_ns, arguments, own, parts))
        ends: list[int] = []
        for holder, start_ns, end_ns, size, is_hedged, error in sorted(attempt.fetches(), key=lambda one: one[1]):
            arguments = {"holder": holder, "bytes_in": size, "hedged": is_hedged}
            if error:
                arguments["error"] = error
            track = self._track(attempt.worker, lane, 1 + _fit(ends, start_ns, end_ns))
            self.marks.append(Slice(track, f"fetch {holder}", "fetch", start_ns, end_ns, arguments))
        self.marks.append(Running(attempt.end_ns, len(self._lanes)))

    def add_stages(self, stages: Iterable[Stage]) -> None:
        """Makes the slices of the phases, when all attempts have ended."""
        ends: list[int] = []
        for one in stages:
            track = self._track(None, _fit(ends, one.start_ns, one.end_ns))
            arguments: Arguments = {"step": one.step, "repeat": one.repeat, "stage": one.number, "tasks": one.tasks}
            name = f"{one.name}: {one.operators}" if one.operators else one.name or one.key
            self.marks.append(Slice(track, name, "phase", one.start_ns, one.end_ns, arguments))


def _fit(ends: list[int], start_ns: int, end_ns: int) -> int:
    """Returns the first lane whose last slice has ended at a start, and notes the new end there."""
    lane = next((lane for lane, end in enumerate(ends) if end <= start_ns), len(ends))
    ends[lane : lane + 1] = [end_ns]
    return lane
