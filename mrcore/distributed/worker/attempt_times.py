"""Notes what an attempt waits for on the machine of a worker, and adds that to the report of its process.

All times count from the moment at which the worker was told to start the attempt. So the driver can put them below the
attempt's span, whatever the clock of this machine says.
"""

from __future__ import annotations

import time
from typing import TypeVar

import msgspec

from mrcore.wire.cluster_fields import FETCHES_MAX, SPANS_MAX
from mrcore.wire.cluster_messages import AttemptFailed, AttemptFinished

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.transfer.fetch_events import ReportLost
    from mrcore.transfer.fetcher import Fetched

M = TypeVar("M", bound=AttemptFinished | AttemptFailed)


class AttemptTimes:
    """The times of one attempt, which begins when this object is made.

    Attributes:
        fetched_bytes: of outputs that have come over the network for it.
    """

    def __init__(self) -> None:
        self._began_ns = time.monotonic_ns()
        self._staged_ns = 0
        self.fetched_bytes = 0
        self._wanted: dict[str, int] = {}  # by task, since when its output is being fetched
        self._fetches: dict[str, tuple[str, int, int, int, bool, str]] = {}  # by holder

    def stage(self) -> None:
        """Notes that a file of the driver is here."""
        self._staged_ns = self._now_ns()

    def want(self, task: str) -> None:
        """Notes that the output of a task is fetched from now on."""
        self._wanted.setdefault(task, self._now_ns())

    def get(self, task: str, news: Fetched) -> None:
        """Notes that the output of a task has come."""
        self._add(task, news.holder, news.size, "", is_hedged=news.is_hedged)

    def miss(self, task: str, news: ReportLost) -> None:
        """Notes that a holder does not give the output of a task."""
        self._add(task, news.holder, 0, news.reason.value, is_hedged=False)

    def _add(self, task: str, holder: str, size: int, error: str, *, is_hedged: bool) -> None:
        now_ns = self._now_ns()
        start_ns = self._wanted.pop(task, now_ns)
        _, first_ns, _, before, was_hedged, earlier = self._fetches.get(holder, ("", start_ns, 0, 0, False, ""))
        self._fetches[holder] = (
            holder,
            min(first_ns, start_ns),
            now_ns,
            before + size,
            was_hedged or is_hedged,
            error or earlier,
        )

    def added_to(self, report: M) -> M:
        """Returns the report of the attempt, which has just ended, with all its times.

        The process has counted from a later moment, and its last span has ended just now. Of too many holders, those
        are named that failed or ended last, because the attempt has waited for them.
        """
        shift_ns = max(0, self._now_ns() - max([end for _, _, end in report.spans], default=0))
        spans = [("stage_input", 0, self._staged_ns)] if self._staged_ns else []
        spans += [(name, min(start, end) + shift_ns, end + shift_ns) for name, start, end in report.spans]
        fetches = sorted(self._fetches.values(), key=lambda one: (bool(one[5]), one[2]))[-FETCHES_MAX:]
        return msgspec.structs.replace(
            report, spans=tuple(spans[:SPANS_MAX]), fetches=tuple(fetches), fetched_bytes=self.fetched_bytes
        )

    def _now_ns(self) -> int:
        return time.monotonic_ns() - self._began_ns
