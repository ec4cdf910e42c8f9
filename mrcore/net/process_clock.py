"""The clock of a process: hybrid stamps of the machine's time, for all its connections, log lines and records.

A coordinator and a worker keep a file with a number that no stamp has reached
(:mod:`mrcore.storage.journals.clock_file`). So their stamps go on after a restart, also when the machine's clock was
set back by an hour meanwhile.
"""

from __future__ import annotations

import contextlib
import threading
import time

from mrcore.cluster.clocks.hybrid import COUNTER_BITS, HybridClock
from mrcore.errors import MrcoreError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.storage.journals.clock_file import ClockFile

LEAD_MS = 10_000
"""How far ahead the number in a file is when it is written. A thread writes the next one after half of that, so that no
message waits for a disk that needs less than 5 seconds."""

AHEAD_S = 60.0
"""A user is told of stamps that are so far ahead of the clock when a process begins: they catch up by themselves."""

_NEVER = 1 << 64


class ProcessClock:
    """See :class:`mrcore.cluster.HybridClock`. Any thread may call this object.

    Args:
        time_ns: returns the time of the machine, in nanoseconds since 1970.
        last: the stamp behind which this clock goes on.

    Attributes:
        wrong_ms: by how many milliseconds this machine's clock is ahead of the coordinator's, if stamps cannot bear so
            much; below zero: behind. Whoever talks with the coordinator sets it.
    """

    def __init__(self, time_ns: Callable[[], int] = time.time_ns, last: int = 0) -> None:
        self.wrong_ms = 0
        self._time_ns = time_ns
        self._clock = HybridClock(last)
        self._lock = threading.Lock()
        self._files: dict[ClockFile, Callable[[str], None]] = {}  # and who hears that one cannot be written
        self._writing = threading.Lock()
        self._bound = 0  # in the files: no stamp is given that has reached it
        self._near = _NEVER  # from this stamp on, a larger bound is wanted
        self._has_failed = False  # whether a file could not be written last time

    @property
    def last(self) -> int:
        """The largest stamp that it has given or taken over."""
        return self._clock.last

    def stamp(self) -> int:
        """Returns the stamp of an event that happens now: larger than all that this process has given or taken over."""
        with self._lock:
            stamp = self._clock.stamp(self._time_ns() // 1_000_000)
        if stamp >= self._near:
            self._want_bound(stamp)
        return stamp

    def receive(self, stamp: int) -> int:
        """Takes over a stamp that came with a message, unless it is too far ahead.

        Returns:
            By how many milliseconds it is ahead of this machine's time; below zero: behind it.
        """
        now_ms = self._time_ns() // 1_000_000
        with self._lock:
            self._clock.receive(stamp, now_ms)
        return (stamp >> COUNTER_BITS) - now_ms

    # ---- over restarts ------------------------------------------------------------------------------

    def keep(self, file: ClockFile, note: Callable[[str], None]) -> None:
        """Gives no stamp from now on that an earlier process with this file can have given.

        Args:
            file: belongs to this process until :meth:`release`.
            note: takes a line for the log if the file can no longer be written. Stamps go on then.

        Raises:
            MrcoreError: the file cannot be read or written.
        """
        now_ms = self._time_ns() // 1_000_000
        first = file.first(now_ms)
        with self._lock:
            last = max(self._clock.last, first)
            self._clock.last = last
        with self._writing:
            bound = self._next_bound(last, now_ms)
            file.write(bound, last, now_ms)
            self._files[file] = note
            self._set_bound(bound if len(self._files) == 1 else self._bound)  # the other files have the old one
        if (ahead_s := ((last >> COUNTER_BITS) - now_ms) / 1000) > AHEAD_S:
            note(
                f"its timestamps are {ahead_s:,.0f} s ahead of this machine's clock, which was set back: if the clock "
                f"is correct now, stop this process and remove {shown(file.path)}"
            )

    def release(self, file: ClockFile) -> None:
        """Writes down where the next process with this file can go on."""
        with self._writing:
            del self._files[file]
            if not self._files:
                self._near = _NEVER
            with contextlib.suppress(MrcoreError):  # the bound that is there holds, too
                file.write(self._clock.last + 1, self._clock.last, self._time_ns() // 1_000_000)

    def _want_bound(self, stamp: int) -> None:
        while self._files and stamp >= self._bound:  # the clock was set forward, or the disk stands still
            self._raise_bound(self._bound)
        if stamp < self._near:
            return
        self._near = self._bound
        with contextlib.suppress(RuntimeError):  # Python ends, and starts no threads any more
            threading.Thread(target=self._raise_bound, args=(self._bound,), name="mrcore-clock", daemon=True).start()

    def _raise_bound(self, old: int) -> None:
        """Makes a larger bound durable, unless another thread has just done that."""
        errors = []
        had_failed = self._has_failed
        with self._writing:
            if self._bound != old:
                return
            last = self._clock.last
            now_ms = self._time_ns() // 1_000_000
            bound = self._next_bound(last, now_ms)
            for file, note in self._files.items():
                try:
                    file.write(bound, last, now_ms)
                except MrcoreError as error:
                    errors.append((note, error))
            self._has_failed = bool(errors)
            self._set_bound(bound)
        for note, why in errors if not had_failed else ():  # outside of the lock: a line of a log has a stamp, too
            note(f"timestamps may repeat if this process is killed and the clock is set back: {why}")

    def _next_bound(self, last: int, now_ms: int) -> int:
        return max(self._bound, max(last, now_ms << COUNTER_BITS) + (LEAD_MS << COUNTER_BITS))

    def _set_bound(self, bound: int) -> None:
        self._bound = bound
        self._near = bound - (LEAD_MS // 2 << COUNTER_BITS)


_clock = ProcessClock()


def process_clock() -> ProcessClock:
    """Returns the clock of this process."""
    return _clock
