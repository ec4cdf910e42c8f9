"""Watermarks track the progress of event time in each partition of a stream, and in the whole stream.

A partition is an ordered part of the input, such as one file. Its watermark is the time up to which no more events are
expected from it. The watermark depends only on the partition's own events (Akidau et al., *The Dataflow Model*, VLDB
2015, section 2.3). It trails the greatest event time by the out-of-orderness bound (``disorder``) plus one microsecond.
For example, with a bound of 5 seconds, an event at 12:00:10 moves the watermark to just before 12:00:05.

The stream's watermark is the minimum of its partitions' watermarks, and a window closes when that minimum passes the
window's end. Whether an event is late depends on the watermark of its own partition, so the order in which partitions
are read does not matter.

Watermarks advance by these rules:

- A watermark advances with each row. If it advanced once per batch of rows, results would depend on the batch size.
- A large jump in event time moves the watermark only when a second row confirms it. Otherwise, one row with a wrong
  timestamp would make all other rows late. Simply dropping such outliers would not work, because after a quiet period
  every row is far ahead.
- A row that is more than ``max_ahead`` ahead of the wall clock does not advance the watermark. This guards against a
  host with a wrong clock, whose many rows would confirm each other. The journal records the cutoff time, so that a
  replay after a crash makes the same decisions.
- Rows that are filtered out before ``with_time`` do not advance the watermark, so the same rows are late as in a batch
  job. They do show that their partition is making progress, so it does not hold back the other partitions.
- A file in a followed directory stops holding back the stream's watermark once no process is writing it. Otherwise it
  would keep windows open for ever. The stream does keep waiting for a log file that was named explicitly.
- If all partitions are idle and ``idle=`` is set, the stream's watermark follows the wall clock, so that the last
  windows close. With ``exclude_idle=``, it stays at the greatest watermark of any partition. In both cases, the results
  depend on timing.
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
        Row("waiting", "advanced", "active", "the partition's first events arrived"),
        Row("waiting", "rested", "idle", "all its data is read, and no event arrived within the idle timeout"),
        Row("waiting", "ended", "finished", "the partition ended without any events"),
        Row("active", "advanced", "active", "more events arrived"),
        Row("active", "rested", "idle", "all its data is read, and no event arrived within the idle timeout"),
        Row("active", "ended", "finished", "the partition has ended, so no more events will arrive"),
        Row("idle", "advanced", "active", "events arrived again; any older than the stream's watermark may be late"),
        Row("idle", "rested", "idle", "the partition still has no further events"),
        Row("idle", "ended", "finished", "the partition has ended, so no more events will arrive"),
    ],
)
IDLE, FINISHED = map(TABLE.state, ("idle", "finished"))


class PartitionClock:
    """Computes the watermark of one partition, event by event.

    Args:
        disorder: the out-of-orderness bound in microseconds. None means unbounded, so that no event is late.
        future: the largest jump ahead, in microseconds, that needs no confirmation. A larger jump, or the first event,
            advances time only if the next event trails it by at most this much, or if no event follows. A single wrong
            timestamp thus does not make later events late, and a quiet night does no harm. With None, every event
            advances time.
        floor: the stream's watermark when the partition appeared or resumed, a lower bound for its own.
        horizon: an event after this time is *future-dated*. It never advances time, however many follow it.
        later: (count, time) pairs: after that many future-dated events, the horizon becomes that time.

    Attributes:
        greatest: the greatest accepted event time so far; None before the first.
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
        self._ahead: int | None = None  # the time of the last event, if it is an unconfirmed jump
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
        """The clock's mutable state, as seven numbers.

        The first three are the greatest time, the time of an unconfirmed jump, and the floor, each ``TIME_MIN`` if
        unset. Then come the horizon, the number of events, and the count and earliest time of the future-dated events.
        Setting only the first three removes the horizon.
        """
        greatest, ahead = [TIME_MIN if time is None else time for time in (self.greatest, self._ahead)]
        return greatest, ahead, self._floor, self._horizon, self._events, self._future_events, self._future_least

    @state.setter
    def state(self, times: tuple[int, ...]) -> None:
        self.greatest, self._ahead = [None if time == TIME_MIN else time for time in times[:2]]
        self._floor = times[2]
        self._horizon, self._events, self._future_events, self._future_least = times[3:] or (TIME_MAX, 0, 0, TIME_MAX)

    def take(self, time: int) -> None:
        """Advances the clock to an event's time, unless the event is older, future-dated or an unconfirmed jump."""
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
        """Accepts the last event's unconfirmed jump in time, because no further event will confirm it."""
        if self._ahead is not None:
            self.greatest = self._ahead
            self._ahead = None

    def raise_floor(self, floor: int) -> None:
        """Raises the watermark's lower bound to ``floor``, the stream's watermark when the partition resumes."""
        self._floor = max(self._floor, floor)


class Watermarks:
    """Combines the watermarks of all partitions into the stream's watermark, which never decreases.

    It is the minimum over the active partitions, and does not advance while a partition awaits its first event. If all
    remaining partitions are idle, it follows the wall clock, so that the last windows of a quiet stream close.

    Args:
        is_open: whether new partitions may appear after all have finished, so that time does not end then.

    Attributes:
        combined: the stream's watermark; :data:`mrcore.windowing.times.TIME_MAX` once all partitions have finished.
        slowest: the first active partition by name whose watermark equals ``combined``; empty if there is none.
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
        """Whether any partition is neither idle nor finished."""
        return any(state not in (IDLE, FINISHED) for state in self._states.values())

    def state(self, partition: str) -> str:
        """Returns the name of a partition's state."""
        return TABLE.states[self._states[partition]]

    def find(self, partition: str) -> int:
        """Adds a new partition, and returns the stream's watermark as the lower bound for its own."""
        if partition in self._states:
            raise ValueError(f"partition {partition!r} was already added")
        self.put(partition, "waiting", TIME_MIN)
        return self.combined

    def resume(self, combined: int) -> None:
        """Resumes from an earlier run's watermark. If all partitions are idle, time advances from there."""
        self.combined = max(self.combined, combined)
        self._latest = max(self._latest, combined)

    def put(self, partition: str, state: str, watermark: int, filtered: int = TIME_MIN) -> None:
        """Sets a partition's state and watermark, adding the partition if it is new.

        Args:
            filtered: the watermark of the events that a filter dropped. The partition does not hold others back before
                this time, but it never advances the stream beyond the watermarks of the events that were kept.
        """
        self._states[partition] = TABLE.state(state)
        self._times[partition] = max(watermark, filtered)
        self._latest = max(self._latest, watermark)

    def forget(self, partition: str) -> None:
        """Forgets a partition that has finished."""
        del self._states[partition], self._times[partition]

    def advance(self, partition: str, watermark: int) -> None:
        """Updates a partition's watermark after new events, and recomputes the stream's watermark.

        An idle partition resumes at the stream's watermark: raise its clock's floor before passing it these events.
        """
        self.change(partition, "advanced", watermark)
        self.combine()

    def rest(self, partition: str, silence: int) -> None:
        """Marks a fully read partition as idle, after ``silence`` microseconds of wall-clock time without events."""
        self.change(partition, "rested")
        self.combine(silence)

    def finish(self, partition: str) -> None:
        """Marks a partition as finished, and recomputes the stream's watermark."""
        self.change(partition, "ended")
        self.combine()

    def change(self, partition: str, event: str, watermark: int = TIME_MIN) -> None:
        """Applies a state transition of :data:`TABLE` to a partition. Call :meth:`combine` afterwards."""
        floor = self.combined if self._states[partition] == IDLE and event == "advanced" else TIME_MIN
        self._states[partition] = self._machine.step(self._states[partition], TABLE.event(event))
        self._times[partition] = max(self._times[partition], watermark, floor)
        self._latest = max(self._latest, self._times[partition])

    def combine(self, silence: int = 0) -> None:
        """Recomputes the stream's watermark from its partitions.

        Args:
            silence: the microseconds of wall-clock time without an event in any partition.
        """
        candidate, slowest = self._least(silence)
        self.slowest = slowest if candidate >= self.combined else ""
        self.combined = max(self.combined, candidate)

    def ahead(self, silence: int = 0) -> int:
        """Returns the watermark that :meth:`combine` would set, in constant time while ``slowest`` holds it back."""
        slowest = self.slowest
        if slowest and self._times[slowest] <= self.combined and self._states[slowest] not in (IDLE, FINISHED):
            return self.combined
        return max(self.combined, self._least(silence)[0])

    def _least(self, silence: int) -> tuple[int, str]:
        """Returns the watermark that the partitions allow, and the name of the partition that limits it, or ""."""
        active = [(self._times[name], name) for name, state in self._states.items() if state not in (IDLE, FINISHED)]
        if active:
            least = min(active)
            return least if least[0] <= self._latest else (self._latest, "")
        if not self._is_open and all(state == FINISHED for state in self._states.values()):
            return TIME_MAX, ""
        return TIME_MIN if self._latest == TIME_MIN else add(self._latest, silence), ""
