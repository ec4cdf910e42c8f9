"""Detects and logs clock skew between the coordinator and other machines."""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

REPEAT_WARNING_NS = 3_600_000_000_000  # the minimum time between warnings about the same machine
CLOCK_CHECK_INTERVAL_NS = 1_000_000_000  # the minimum time between checks for clock skew


def offset_text(ahead_ms: int) -> str:
    """Formats a clock offset for display, such as ``2.5 s ahead``."""
    return f"{abs(ahead_ms) / 1000:,.1f} s {'ahead' if ahead_ms > 0 else 'behind'}"


class ClockWatch:
    """Logs a warning for each machine whose clock is skewed.

    A warning is repeated after an hour, or sooner if the clock was correct in between.

    Args:
        note: writes a line to the log.
    """

    def __init__(self, note: Callable[[str], None]) -> None:
        self._note = note
        self._next_ns = 0
        self._warned_ns: dict[str, int] = {}  # the time of the last warning, by machine name

    def check_clocks(self, clocks: Iterable[tuple[str, int | None]], now_ns: int) -> None:
        """Warns about skewed clocks. Does nothing if the last check was less than a second ago.

        Args:
            clocks: each machine's name and its skew in milliseconds, which is 0 for a correct clock and None if
                unknown.
            now_ns: the current monotonic time.
        """
        if now_ns < self._next_ns:
            return
        self._next_ns = now_ns + CLOCK_CHECK_INTERVAL_NS
        self._warned_ns = {
            name: warned_ns for name, warned_ns in self._warned_ns.items() if now_ns < warned_ns + REPEAT_WARNING_NS
        }
        for name, skew_ms in clocks:
            if skew_ms and name not in self._warned_ns:
                self._warned_ns[name] = now_ns
                advice = "jobs are not affected, but log lines may be out of order: check time synchronization (NTP)"
                self._note(f"the clock of {name} is {offset_text(skew_ms)}, compared with the local clock: {advice}")
            elif skew_ms == 0:
                self._warned_ns.pop(name, None)
