"""The process-wide hybrid logical clock, which timestamps all messages, log lines and records.

Coordinators and workers store an upper bound on their timestamps in a file (:mod:`mrcore.storage.journals.clock_file`).
So their timestamps keep increasing after a restart, even if the machine's clock was set back in the meantime.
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
"""How far ahead the stored bound is when it is written.

A background thread writes the next bound after half this time, so no message waits unless the disk takes 5 seconds or
more.
"""

AHEAD_S = 60.0
"""Warn at startup if timestamps are this far ahead of the machine's clock. The gap closes by itself over time."""

_NEVER = 1 << 64


class ProcessClock:
    """A thread-safe :class:`mrcore.cluster.HybridClock` that can stay monotonic across restarts.

    Args:
        time_ns: returns the time of the machine, in nanoseconds since 1970.
        last: all new timestamps are greater than this one.

    Attributes:
        wrong_ms: how far this machine's clock is ahead of the coordinator's (negative: behind), if that is more than
            timestamps can tolerate. The connection to the coordinator sets it.
    """

    def __init__(self, time_ns: Callable[[], int] = time.time_ns, last: int = 0) -> None:
        self.wrong_ms = 0
        self._time_ns = time_ns
        self._clock = HybridClock(last)
        self._lock = threading.Lock()
        self._files: dict[ClockFile, Callable[[str], None]] = {}  # each with its callback for write errors
        self._writing = threading.Lock()
        self._bound = 0  # stored in the files; all issued timestamps are below it
        self._renew_at = _NEVER  # the timestamp at which to start raising the bound
        self._has_failed = False  # whether a file could not be written last time

    @property
    def last(self) -> int:
        """The largest timestamp issued or received so far."""
        return self._clock.last

    def stamp(self) -> int:
        """Returns a new timestamp, greater than all that this process has issued or received."""
        with self._lock:
            stamp = self._clock.stamp(self._time_ns() // 1_000_000)
        if stamp >= self._renew_at:
            self._ensure_bound_above(stamp)
        return stamp

    def receive(self, stamp: int) -> int:
        """Advances the clock to a received timestamp, unless that is too far ahead.

        Returns:
            The milliseconds by which the timestamp is ahead of this machine's time; negative if it is behind.
        """
        now_ms = self._time_ns() // 1_000_000
        with self._lock:
            self._clock.receive(stamp, now_ms)
        return (stamp >> COUNTER_BITS) - now_ms

    # ---- over restarts ------------------------------------------------------------------------------

    def keep(self, file: ClockFile, note: Callable[[str], None]) -> None:
        """Persists the clock in ``file``, and advances it past all timestamps of earlier processes that used the file.

        Args:
            file: belongs to this process until :meth:`release`.
            note: logs a line if the file can no longer be written. The clock keeps running then.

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
            self._set_bound(bound if len(self._files) == 1 else self._bound)  # the other files have the old bound
        if (ahead_s := ((last >> COUNTER_BITS) - now_ms) / 1000) > AHEAD_S:
            note(
                f"this process's timestamps are {ahead_s:,.0f} s ahead of this machine's clock, which was set back: "
                f"if the clock is correct now, stop this process and remove {shown(file.path)}"
            )

    def release(self, file: ClockFile) -> None:
        """Stops using a file, and stores the exact timestamp from which the next process can continue."""
        with self._writing:
            del self._files[file]
            if not self._files:
                self._renew_at = _NEVER
            with contextlib.suppress(MrcoreError):  # the bound already stored is also valid
                file.write(self._clock.last + 1, self._clock.last, self._time_ns() // 1_000_000)

    def _ensure_bound_above(self, stamp: int) -> None:
        """Keeps the durable upper bound on this process's timestamps above ``stamp``.

        If ``stamp`` has reached the bound, writes a larger one before returning. If it is only close, a background
        thread writes it.
        """
        while self._files and stamp >= self._bound:  # the clock was set forward, or the disk has stalled
            self._raise_bound(self._bound)
        if stamp < self._renew_at:
            return
        self._renew_at = self._bound
        with contextlib.suppress(RuntimeError):  # the interpreter is shutting down
            threading.Thread(target=self._raise_bound, args=(self._bound,), name="mrcore-clock", daemon=True).start()

    def _raise_bound(self, old: int) -> None:
        """Writes a larger upper bound on timestamps to the clock files, unless another thread has replaced ``old``."""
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
        # Log outside the lock, because a log line needs a timestamp too.
        for note, write_error in errors if not had_failed else ():
            note(f"timestamps may repeat if this process is killed and the clock is set back: {write_error}")

    def _next_bound(self, last: int, now_ms: int) -> int:
        """Returns the next upper bound on timestamps: at least ``LEAD_MS`` after both ``last`` and now."""
        return max(self._bound, max(last, now_ms << COUNTER_BITS) + (LEAD_MS << COUNTER_BITS))

    def _set_bound(self, bound: int) -> None:
        """Sets the upper bound on timestamps, and schedules its renewal for ``LEAD_MS / 2`` before it is reached."""
        self._bound = bound
        self._renew_at = bound - (LEAD_MS // 2 << COUNTER_BITS)


_clock = ProcessClock()


def process_clock() -> ProcessClock:
    """Returns the clock of this process."""
    return _clock
