"""Lays out a job's attempts on tracks for timeline viewers.

The first track has the phases. Each worker has a track with a slice for every attempt, and the attempt's parts nested
inside. Slices on one track must not overlap, so concurrent attempts get extra tracks, and so do fetches. Marks are
emitted as attempts end and not in time order, because sorting would keep them all in memory.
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
NAME_LETTERS = 80  # maximum length of an instant's name


class Track(NamedTuple):
    """Declares a track. It precedes all marks on that track."""

    number: int  # from 1
    name: str
    order: int  # sort key for viewers


class Slice(NamedTuple):
    """An interval of time on a track."""

    track: int
    name: str
    category: str
    start_ns: int
    end_ns: int
    arguments: Arguments
    id: str = ""  # the ID of the matching span
    parts: Sequence[tuple[str, int, int]] = ()  # consecutive nested intervals: name, start and end


class Instant(NamedTuple):
    """A point in time on a track."""

    track: int
    name: str
    t_ns: int
    arguments: Arguments


class Running(NamedTuple):
    """The number of running attempts from ``t_ns`` on."""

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
    """Converts timeline events to marks on tracks, with no overlapping slices on any track.

    Args:
        job: the job's ID.
        stamp_text: formats a timestamp as it appears in logs.

    Attributes:
        marks: the pending marks, which the caller drains.
    """

    def __init__(self, job: str, stamp_text: Callable[[int], str]) -> None:
        self._job = job
        self._stamp_text = stamp_text
        self.marks: list[Mark] = []
        self._tracks: dict[tuple[str | None, int, int], int] = {}  # by worker, lane and row of fetches
        self._workers: dict[str, _Worker] = {}
        self._lanes: dict[str, int] = {}  # the lane of each running attempt
        self._phases = self._track(None, 0)

    def _track(self, worker: str | None, lane: int, row: int = 0) -> int:
        """Returns a track's number, declaring it on first use.

        A lane is a slot that holds one attempt or phase at a time. A ``worker`` of None selects a track for phases. A
        ``row`` above 0 selects a track for the lane's fetches.
        """
        if (number := self._tracks.get((worker, lane, row))) is None:
            number = len(self._tracks) + 1
            self._tracks[worker, lane, row] = number
            name = "phases" if worker is None else worker or "driver"
            name += (f" ({lane + 1})" if lane else "") + (f" fetch {row}" if row else "")
            worker_rank = 0 if worker is None else min(self._worker(worker).number, 1 << 18)
            self.marks.append(Track(number, name, worker_rank << 12 | min(lane, 63) << 6 | min(row, 63)))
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
        """Adds an instant event with a message to a track."""
        arguments: Arguments = {"text": text, "at": self._stamp_text(stamp)} if stamp else {"text": text}
        self.marks.append(Instant(track, f"{kind}: {text}"[:NAME_LETTERS], t_ns, arguments))

    def on_start(self, attempt: Attempt) -> None:
        """Assigns the attempt to its worker's first free lane, a timeline row that shows one attempt at a time."""
        worker = self._worker(attempt.worker)
        if not worker.free:
            worker.free = [worker.lanes]
            worker.lanes = worker.lanes + 1
        self._lanes[attempt.key] = heapq.heappop(worker.free)
        self.marks.append(Running(attempt.start_ns, len(self._lanes)))

    def on_end(self, attempt: Attempt) -> None:
        """Frees the attempt's lane, and emits slices for the attempt and its fetches."""
        lane = self._lanes.pop(attempt.key)
        ending = attempt.ending
        heapq.heappush(self._workers[attempt.worker].free, lane)
        arguments: Arguments = {"attempt": attempt.key, "speculative": attempt.speculative}
        arguments |= {name: count_in(ending[name]) for name in NUMBERS if name in ending}
        if error := text_in(ending.get("error")):
            arguments["error"] = error
        if attempt.stamp:
            arguments["at"] = self._stamp_text(attempt.stamp)
        span_id = xxh3_64_hexdigest(f"{self._job}/{attempt.key}".encode())
        track = self._track(attempt.worker, lane)
        name = attempt.stage.label(attempt.task)
        parts = list(attempt.parts())
        self.marks.append(
            Slice(track, name, attempt.outcome, attempt.start_ns, attempt.end_ns, arguments, span_id, parts)
        )
        ends: list[int] = []
        for holder, start_ns, end_ns, size, is_hedged, error in sorted(attempt.fetches(), key=lambda fetch: fetch[1]):
            arguments = {"holder": holder, "bytes_in": size, "hedged": is_hedged}
            if error:
                arguments["error"] = error
            track = self._track(attempt.worker, lane, 1 + _assign_lane(ends, start_ns, end_ns))
            self.marks.append(Slice(track, f"fetch {holder}", "fetch", start_ns, end_ns, arguments))
        self.marks.append(Running(attempt.end_ns, len(self._lanes)))

    def add_stages(self, stages: Iterable[Stage]) -> None:
        """Emits a slice for each phase. Call it after all attempts have ended."""
        ends: list[int] = []
        for stage in stages:
            track = self._track(None, _assign_lane(ends, stage.start_ns, stage.end_ns))
            arguments: Arguments = {
                "step": stage.step,
                "repeat": stage.repeat,
                "stage": stage.number,
                "tasks": stage.tasks,
            }
            name = f"{stage.name}: {stage.operators}" if stage.operators else stage.name or stage.key
            self.marks.append(Slice(track, name, "phase", stage.start_ns, stage.end_ns, arguments))


def _assign_lane(ends: list[int], start_ns: int, end_ns: int) -> int:
    """Places an interval in the first timeline row that is free at ``start_ns``, and returns the row's index.

    ``ends`` holds the time until which each row is occupied. It is updated, and grows if no row is free.
    """
    lane = next((lane for lane, end in enumerate(ends) if end <= start_ns), len(ends))
    ends[lane : lane + 1] = [end_ns]
    return lane
