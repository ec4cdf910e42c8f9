"""Watermarks: the progress of event time in each partition of a stream, and in the whole stream.

A partition is an ordered part of the input, such as one file. Its watermark says that no more events up to that time
are expected. It depends only on the partition's events (Akidau et al., *The Dataflow Model*, VLDB 2015, section 2.3):
it trails the greatest event time by the out-of-orderness bound (``disorder``), plus one microsecond.

The stream's watermark is the minimum over its partitions, and windows close when it passes their end. An event is late
relative to the watermark of its own partition, so the order in which partitions are read does not matter.

- Watermarks advance with each row. Otherwise results would depend on the size of batches.
- A large jump in time needs a second row to confirm it, because one outlier would make all other rows late. Dropping
  outliers would fail after a quiet period, when every row is far ahead.
- Rows beyond the wall clock plus ``max_ahead`` do not advance time, because a host with a wrong clock writes many rows.
  The journal records this horizon for a replay.
- Rows that are filtered out before ``with_time`` do not advance the watermark, so that lateness is the same as in a
  batch job. They do keep their partition from blocking others.
- A file in a directory stops holding back windows once it has no writer, or it would block them for ever. Logs that are
  named explicitly are waited for.
- If all partitions are idle, time follows the wall clock with ``idle=``, so that the last windows close. With
  ``exclude_idle=``, it stays at their greatest watermark. Such results depend on timing.
"""

from __future__ import annotations

from mrcore.base.states import Machine, Row, Table
from mrcore.windowing.times import TIME_MAX, TIME_MIN, add

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

TABLE = Table(
    "partition",
    "waiting",
    ("finished",),
    [
        Row("waiting", "advanced", "active", "its first events arrived"),
        Row("waiting", "rested", "idle", "it is fully read, and no event arrived within the idle timeout"),
        Row("waiting", "ended", "finished", "it ended without events"),
        Row("active", "advanced", "active", "more events arrived"),
        Row("active", "rested", "idle", "it is fully read, and no event arrived within the idle timeout"),
        Row("active", "ended", "finished", "no more events will arrive"),
        Row("idle", "advanced", "active", "events arrived again; those behind the global watermark may be late"),
        Row("idle", "rested", "idle", "still no events"),
        Row("idle", "ended", "finished", "no more events will arrive"),
    ],
)
IDLE, FINISHED = map(TABLE.state, ("idle", "finished"))


class PartitionClock:
    """The watermark of one partition, event by event.

    Args:
        disorder: microseconds by which an event may be behind the greatest time before it, and be on time. None: by any
            time, so nothing is late.
        future: an event that is further ahead of all before it, in microseconds, moves time only if the next one is not
            as far behind it, or if none comes. So a single wrong clock does not make late what follows, and a quiet
            night does no harm. The same holds for the first event. None: each event moves time.
        floor: the watermark of all when the partition appeared or came back; its own is never less.
        horizon: an event with a later time is *future-dated*. It does not move time, however many follow it.
        later: pairs of a number and a time: behind so many future-dated events, that time is the horizon.

    Attributes:
        greatest: the greatest time so far, to which events have moved time; None before the first.
    """

    def __init__(
        self,
        disorder: int | None,
        future: int | None = None,
        floor: int = TIME_MIN,
        horizon: int = TIME_MAX,
        later: Iterable[tuple[int, int]] = (),
    ) -> None:
        self.greatest: int | None = None
        self._ahead: int | None = None  # the time of the last event, if the next one decides about it
        self._disorder = disorder
        self._future = future
        self._floor = floor
        self._horizon = horizon
        self._later = dict(later)
        self._events = 0
        self._future_events = 0
        self._future_least = TIME_MAX

    @property
    def watermark(self) -> int:
        """The time up to which no event is expected any more."""
        if self.greatest is None or self._disorder is None:
            return self._floor
        return max(self._floor, add(self.greatest, -self._disorder - 1))

    @property
    def state(self) -> tuple[int, ...]:
        """All that changes, in seven numbers.

        Three say how far time has come: the greatest time, that of the last event if the next one decides about it,
        and the floor; each is ``TIME_MIN`` if there is none. Then follow the horizon, the number of events, and the
        number and the least time of the future-dated ones. To set the first three alone means no horizon.
        """
        greatest, ahead = [TIME_MIN if time is None else time for time in (self.greatest, self._ahead)]
        return greatest, ahead, self._floor, self._horizon, self._events, self._future_events, self._future_least

    @state.setter
    def state(self, times: tuple[int, ...]) -> None:
        self.greatest, self._ahead = [None if time == TIME_MIN else time for time in times[:2]]
        self._floor = times[2]
        self._horizon, self._events, self._future_events, self._future_least = times[3:] or (TIME_MAX, 0, 0, TIME_MAX)

    def take(self, time: int) -> None:
        """Moves time on, if the event is ahead."""
        self._events += 1
        if time > self._horizon:
            self._future_events = self._future_events + 1
            self._future_least = min(self._future_least, time)
            self._horizon = self._later.get(self._future_events, self._horizon)
            return
        if self._future is not None:
            if self._ahead is not None and time >= self._ahead - self._future:
                self.greatest = self._ahead
            self._ahead = None
            if self.greatest is None or time > self.greatest + self._future:
                self._ahead = time
                return
        if self.greatest is None or time > self.greatest:
            self.greatest = time

    def believe_last(self) -> None:
        """Lets the last event move time, although it is far ahead: no other one will decide about it."""
        if self._ahead is not None:
            self.greatest = self._ahead
            self._ahead = None

    def raise_floor(self, floor: int) -> None:
        """Says that the partition comes back while the watermark of all is here."""
        self._floor = max(self._floor, floor)


class Watermarks:
    """The watermark of all partitions together, which never falls.

    It is the least of those that are active, and does not move while one is waiting for its first event. If all that
    are left are idle, time goes on with the clock, so that the last windows of a quiet stream close.

    Args:
        is_open: more partitions may be found even if all have finished, so that is not the end of time.

    Attributes:
        combined: the watermark of all; :data:`mrcore.windowing.times.TIME_MAX` when all are finished.
        slowest: the first partition by name whose own watermark this is; empty: none that is active.
    """

    def __init__(self, *, is_open: bool = False) -> None:
        self.combined = TIME_MIN
        self.slowest = ""
        self._is_open = is_open
        self._latest = TIME_MIN
        self._machine = Machine(TABLE)
        self._states: dict[str, int] = {}
        self._times: dict[str, int] = {}

    @property
    def latest(self) -> int:
        """The greatest watermark that a partition has had."""
        return self._latest

    @property
    def is_awake(self) -> bool:
        """Whether a partition is neither idle nor finished."""
        return any(state not in (IDLE, FINISHED) for state in self._states.values())

    def state(self, partition: str) -> str:
        """Returns the name of a partition's state."""
        return TABLE.states[self._states[partition]]

    def find(self, partition: str) -> int:
        """Adds a partition, and returns its floor."""
        if partition in self._states:
            raise ValueError(f"partition {partition!r} was found before")
        self.put(partition, "waiting", TIME_MIN)
        return self.combined

    def resume(self, combined: int) -> None:
        """Goes on where the watermark of all was in an earlier run: from there on with the clock, if all are idle."""
        self.combined = max(self.combined, combined)
        self._latest = max(self._latest, combined)

    def put(self, partition: str, state: str, watermark: int, filtered: int = TIME_MIN) -> None:
        """Adds a partition that is in a state already, or sets one to that state.

        Args:
            filtered: the watermark of events that a filter has dropped. Up to it, the partition holds the others up no
                more. It does not move time beyond the watermarks of the events that were kept.
        """
        self._states[partition] = TABLE.state(state)
        self._times[partition] = max(watermark, filtered)
        self._latest = max(self._latest, watermark)

    def forget(self, partition: str) -> None:
        """Forgets a partition that has finished."""
        del self._states[partition], self._times[partition]

    def advance(self, partition: str, watermark: int) -> None:
        """Takes the watermark of a partition whose events came.

        An idle one comes back at the watermark of all: raise the floor of its clock before it takes these events.
        """
        self.change(partition, "advanced", watermark)
        self.combine()

    def rest(self, partition: str, silence: int) -> None:
        """Says that a partition is at its end, and for how many microseconds by the clock no event has come."""
        self.change(partition, "rested")
        self.combine(silence)

    def finish(self, partition: str) -> None:
        """Says that a partition has no more events."""
        self.change(partition, "ended")
        self.combine()

    def change(self, partition: str, event: str, watermark: int = TIME_MIN) -> None:
        """Takes an event of a partition, by its name in :data:`TABLE`; :meth:`combine` is to follow."""
        floor = self.combined if self._states[partition] == IDLE and event == "advanced" else TIME_MIN
        self._states[partition] = self._machine.step(self._states[partition], TABLE.event(event))
        self._times[partition] = max(self._times[partition], watermark, floor)
        self._latest = max(self._latest, self._times[partition])

    def combine(self, silence: int = 0) -> None:
        """Moves the watermark of all on.

        Args:
            silence: for how many microseconds by the clock no event has come in any partition.
        """
        found, slowest = self._least(silence)
        self.slowest = slowest if found >= self.combined else ""
        self.combined = max(self.combined, found)

    def ahead(self, silence: int = 0) -> int:
        """Returns where :meth:`combine` would move the watermark of all. It answers quickly while it would not."""
        slowest = self.slowest
        if slowest and self._times[slowest] <= self.combined and self._states[slowest] not in (IDLE, FINISHED):
            return self.combined
        return max(self.combined, self._least(silence)[0])

    def _least(self, silence: int) -> tuple[int, str]:
        awake = [(self._times[name], name) for name, state in self._states.items() if state not in (IDLE, FINISHED)]
        if awake:
            least = min(awake)
            return least if least[0] <= self._latest else (self._latest, "")
        if not self._is_open and all(state == FINISHED for state in self._states.values()):
            return TIME_MAX, ""
        return TIME_MIN if self._latest == TIME_MIN else add(self._latest, silence), ""
