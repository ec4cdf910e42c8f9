"""Detects steps that cannot go on, so that their drivers can explain the stall to the user.

A driver is notified once its step has waited for :data:`STALL_REPORT_DELAY_S`, and again only when the reason changes.
"""

from __future__ import annotations

from typing import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

STALL_REPORT_DELAY_S = 5.0
STALL_CHECK_INTERVAL_S = 1.0


class _Wait(NamedTuple):
    """When a step began to wait, and the last reason that was reported to its driver."""

    since: float
    reported_reason: str


class StepWaits:
    """Tracks stalled steps and reports why they are waiting.

    Args:
        wait_reason: returns the reason why a step is waiting, or "" if it is not.
        report: reports a step and its reason to the driver. The reason is "" when the step resumes.
        fault: like ``wait_reason``, for a fault that has lasted some seconds already, and so is reported at once.
    """

    def __init__(
        self,
        wait_reason: Callable[[str], str],
        report: Callable[[str, str], None],
        fault: Callable[[str], str] = lambda step: "",
    ) -> None:
        self._fault = fault
        self._waiting_reason = wait_reason
        self._report = report
        self._waits: dict[str, _Wait] = {}
        self._next_check = 0.0

    def check_steps(self, steps: Iterable[str], now: float) -> None:
        """Checks the given steps for stalls, at most once a second."""
        if now >= self._next_check:
            self._next_check = now + STALL_CHECK_INTERVAL_S
            previous_waits = self._waits
            self._waits = {}
            for step in steps:
                self._check_step(step, previous_waits.get(step) or _Wait(now, ""), now)

    def forget(self, step: str) -> None:
        """Resets the tracking of a step, because a new driver may have resubmitted it."""
        self._waits.pop(step, None)

    def _check_step(self, step: str, wait: _Wait, now: float) -> None:
        """Notifies the driver if the step has resumed, or has waited long enough for an unreported reason."""
        fault = self._fault(step)
        reason = fault or self._waiting_reason(step)
        is_due = fault or not reason or now - wait.since >= STALL_REPORT_DELAY_S
        if reason != wait.reported_reason and is_due:
            self._report(step, reason)
            wait = wait._replace(reported_reason=reason)
        if reason:
            self._waits[step] = wait
