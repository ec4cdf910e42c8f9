"""Names machines whose clocks are wrong in the log: once, and again if it was right in between, or after an hour."""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

AGAIN_NS = 3_600_000_000_000
LOOK_NS = 1_000_000_000


def offset_text(ahead_ms: int) -> str:
    """Returns by how much a clock is wrong, for people: ``2.5 s ahead``."""
    return f"{abs(ahead_ms) / 1000:,.1f} s {'ahead' if ahead_ms > 0 else 'behind'}"


class ClockWatch:
    """See the module.

    Args:
        note: takes lines for the log.
    """

    def __init__(self, note: Callable[[str], None]) -> None:
        self._note = note
        self._next_ns = 0
        self._told_ns: dict[str, int] = {}  # by name, when the log has last said so

    def look(self, clocks: Iterable[tuple[str, int | None]], now_ns: int) -> None:
        """Looks at clocks if the last look was a second ago.

        Args:
            clocks: whose each is, and by how many milliseconds it is wrong; 0: it is right; None: one does not know.
            now_ns: by a clock that does not jump.
        """
        if now_ns < self._next_ns:
            return
        self._next_ns = now_ns + LOOK_NS
        self._told_ns = {name: told_ns for name, told_ns in self._told_ns.items() if now_ns < told_ns + AGAIN_NS}
        for name, wrong_ms in clocks:
            if wrong_ms and name not in self._told_ns:
                self._told_ns[name] = now_ns
                how = "jobs are not affected, but log lines may be out of order: check time synchronization (NTP)"
                self._note(f"the clock of {name} is {offset_text(wrong_ms)} of ours: {how}")
            elif wrong_ms == 0:
                self._told_ns.pop(name, None)
