"""Notices steps that no worker can run, so that their drivers can say why nothing happens.

A driver hears of it when its step has waited for :data:`PATIENCE_S`, and again only when the reason is another one.
"""

from __future__ import annotations

from typing import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

PATIENCE_S = 5.0
LOOK_S = 1.0


class _Wait(NamedTuple):
    since: float
    told: str


class StepWaits:
    """See the module.

    Args:
        why: returns why a step waits; empty: it does not.
        tell: takes a step and its reason; an empty one when the step goes on.
    """

    def __init__(self, why: Callable[[str], str], tell: Callable[[str, str], None]) -> None:
        self._why = why
        self._tell = tell
        self._waits: dict[str, _Wait] = {}
        self._next_look = 0.0

    def look(self, steps: Iterable[str], now: float) -> None:
        """Looks at all running steps, once a second."""
        if now >= self._next_look:
            self._next_look = now + LOOK_S
            before = self._waits
            self._waits = {}
            for step in steps:
                self._look_at(step, before.get(step) or _Wait(now, ""), now)

    def forget(self, step: str) -> None:
        """Begins anew with a step, because another driver may have submitted it again."""
        self._waits.pop(step, None)

    def _look_at(self, step: str, wait: _Wait, now: float) -> None:
        reason = self._why(step)
        if reason != wait.told and (not reason or now - wait.since >= PATIENCE_S):
            self._tell(step, reason)
            wait = wait._replace(told=reason)
        if reason:
            self._waits[step] = wait
