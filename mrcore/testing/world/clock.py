"""Virtual time: the simulation's event queue, and the skewed clocks of its nodes.

The world has one :class:`Clock`, whose ``now_ns`` is the true time in nanoseconds. Events at the same nanosecond run in
the order in which they were scheduled. Each node reads its own :class:`NodeClock`, which has an offset from the true
time, drifts, and jumps forward or backward as if corrected by a time server.
"""

from __future__ import annotations

import heapq
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import random
    from collections.abc import Callable
    from typing import Any

    from mrcore.testing.world.coverage import Coverage
    from mrcore.testing.world.faults import ClockFaults

EVENTS_MAX = 100_000_000
"""The event limit of one ``run``: minutes of real time, and far more than a simulation of 10,000 workers needs."""

_COMPACT_MIN = 1024  # a heap smaller than this is not worth rebuilding
_MILLION = 1_000_000


class LivelockError(AssertionError):
    """The simulation reached its event limit and still has events due."""


class Timer:
    """A scheduled callback that can be cancelled."""

    __slots__ = ("_args", "_callback", "_clock", "time_ns")

    def __init__(self, clock: Clock, time_ns: int, callback: Callable[..., object], args: tuple[Any, ...]) -> None:
        self.time_ns = time_ns
        self._clock = clock
        self._callback: Callable[..., object] | None = callback
        self._args = args

    @property
    def pending(self) -> bool:
        """Whether the timer has neither fired nor been cancelled."""
        return self._callback is not None

    def cancel(self) -> None:
        """Cancels the timer. Does nothing if it has already fired."""
        if self._callback is not None:
            self._callback = None
            self._args = ()
            self._clock._on_timer_cancelled()


class Clock:
    """The simulation's true time and event queue. Time jumps from one event to the next.

    Args:
        start_ns: the initial time.
    """

    __slots__ = ("_cancelled", "_heap", "_sequence", "now_ns")

    def __init__(self, start_ns: int = 0) -> None:
        self.now_ns = start_ns
        self._heap: list[tuple[int, int, Timer]] = []
        self._sequence = 0
        self._cancelled = 0  # the number of cancelled timers that are still in the heap

    def __len__(self) -> int:
        """Returns the number of pending timers."""
        return len(self._heap) - self._cancelled

    def at(self, time_ns: int, callback: Callable[..., object], *args: Any) -> Timer:
        """Schedules ``callback(*args)`` at a time. A past time means now, after the events that are already due."""
        if time_ns < self.now_ns:
            time_ns = self.now_ns
        timer = Timer(self, time_ns, callback, args)
        self._sequence += 1
        heapq.heappush(self._heap, (time_ns, self._sequence, timer))
        return timer

    def after(self, delay_ns: int, callback: Callable[..., object], *args: Any) -> Timer:
        """Schedules ``callback(*args)`` to run ``delay_ns`` from now."""
        return self.at(self.now_ns + delay_ns, callback, *args)

    def step(self) -> bool:
        """Runs the next event. Returns False if none is pending."""
        return self.run(events_max=1, patient=True) == 1

    def run(self, until_ns: int | None = None, events_max: int = EVENTS_MAX, patient: bool = False) -> int:
        """Runs all events up to and including ``until_ns``, advances the clock to it, and returns the event count.

        Args:
            until_ns: the time to stop at. None runs until nothing is pending, and leaves the clock at the last event.
            events_max: the maximum number of events to run.
            patient: whether to return at the event limit, with the clock at the last event, instead of raising.

        Raises:
            LivelockError: more events are due after ``events_max``, and ``patient`` is false.
        """
        heap = self._heap
        pop = heapq.heappop
        event_count = 0
        while heap and (until_ns is None or heap[0][0] <= until_ns):
            timer = heap[0][2]
            callback = timer._callback
            if callback is None:
                pop(heap)
                self._cancelled -= 1
                continue
            if event_count == events_max:
                if patient:
                    return event_count
                raise LivelockError(
                    f"the simulation may be livelocked: it ran {event_count:,} events, and more are due at "
                    f"{self.now_ns:,} ns"
                )
            self.now_ns = pop(heap)[0]
            timer._callback = None
            event_count += 1
            callback(*timer._args)
        if until_ns is not None and until_ns > self.now_ns:
            self.now_ns = until_ns
        return event_count

    def _on_timer_cancelled(self) -> None:
        """Counts a cancelled timer, and compacts a large heap once more than half of its timers are cancelled."""
        self._cancelled += 1
        if self._cancelled * 2 > len(self._heap) > _COMPACT_MIN:  # most are leases that were renewed
            self._heap[:] = [entry for entry in self._heap if entry[2].pending]  # in place: run() holds the list
            heapq.heapify(self._heap)
            self._cancelled = 0


class NodeClock:
    """One node's local clock, which may be skewed, drift and jump. It never reads below zero.

    Args:
        clock: the true time.
        offset_ns: how far the clock is ahead initially; negative if it is behind.
        drift_ppm: the microseconds that it gains per true second; must be above -1,000,000.
    """

    __slots__ = ("_clock", "_drift_ppm", "_local_ns", "_since_ns", "_timer")

    def __init__(self, clock: Clock, offset_ns: int = 0, drift_ppm: int = 0) -> None:
        if drift_ppm <= -_MILLION:
            raise ValueError(f"a clock that gains {drift_ppm} ppm does not run forward")
        self._clock = clock
        self._since_ns = clock.now_ns
        self._local_ns = clock.now_ns + offset_ns  # the clock's reading at _since_ns
        self._drift_ppm = drift_ppm
        self._timer: Timer | None = None

    @property
    def now_ns(self) -> int:
        """The current time on this node's clock."""
        elapsed = self._clock.now_ns - self._since_ns
        return max(0, self._local_ns + elapsed + elapsed * self._drift_ppm // _MILLION)

    def jump(self, delta_ns: int) -> None:
        """Moves the clock forward, or back if ``delta_ns`` is negative. Timers of :meth:`after` are unaffected."""
        self._local_ns += delta_ns

    def after(self, delay_ns: int, callback: Callable[..., object], *args: Any) -> Timer:
        """Schedules a callback after ``delay_ns`` on this clock. Like a monotonic timer, it ignores jumps."""
        return self._clock.after(-(-delay_ns * _MILLION // (_MILLION + self._drift_ppm)), callback, *args)

    def start_faults(self, faults: ClockFaults, rng: random.Random, coverage: Coverage) -> None:
        """Gives the clock a random offset and drift, and makes it jump at random until :meth:`calm`.

        Counts clock.skew, clock.drift, clock.jump_forward and clock.jump_backward.
        """
        self.calm()
        if faults.offset_ns_max:
            self.jump(rng.randint(-faults.offset_ns_max, faults.offset_ns_max))
            coverage.add("clock.skew")
        if faults.drift_ppm_max:
            self._set_drift(rng.randint(-faults.drift_ppm_max, faults.drift_ppm_max))
            coverage.add("clock.drift")
        if faults.jump_interval_ns:
            self._schedule_jump(faults, rng, coverage)

    def calm(self) -> None:
        """Stops the clock's jumps and drift. Its offset remains."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self._set_drift(0)

    def _schedule_jump(self, faults: ClockFaults, rng: random.Random, coverage: Coverage) -> None:
        delay_ns = rng.randint(1, 2 * faults.jump_interval_ns)
        self._timer = self._clock.after(delay_ns, self._jump_and_reschedule, faults, rng, coverage)

    def _jump_and_reschedule(self, faults: ClockFaults, rng: random.Random, coverage: Coverage) -> None:
        backward = rng.random() < 0.5
        size_ns = rng.randint(1, faults.jump_ns_max)
        self.jump(-size_ns if backward else size_ns)
        coverage.add("clock.jump_backward" if backward else "clock.jump_forward")
        self._schedule_jump(faults, rng, coverage)

    def _set_drift(self, drift_ppm: int) -> None:
        """Changes the drift from now on, without changing the clock's current reading."""
        elapsed = self._clock.now_ns - self._since_ns
        self._local_ns += elapsed + elapsed * self._drift_ppm // _MILLION
        self._since_ns = self._clock.now_ns
        self._drift_ppm = drift_ppm
