"""Records how long an attempt waits for its inputs on a worker, and adds that to the attempt's report.

All times are relative to when the worker received the order to start the attempt. The driver can therefore nest them
under the attempt's span regardless of clock skew.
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
    """The input timings of one attempt, measured from this object's creation.

    Attributes:
        fetched_bytes: the total size of the outputs fetched over the network for the attempt.
    """

    def __init__(self) -> None:
        self._began_ns = time.monotonic_ns()
        self._staged_ns = 0
        self.fetched_bytes = 0
        self._fetch_starts: dict[str, int] = {}  # when the fetch of each task's output started
        # By holder: (holder, first start, last end, bytes, whether hedged, error).
        self._fetches: dict[str, tuple[str, int, int, int, bool, str]] = {}

    def record_staged(self) -> None:
        """Records that one of the driver's files has arrived."""
        self._staged_ns = self._now_ns()

    def record_fetch_start(self, task: str) -> None:
        """Records that the fetch of a task's output has started."""
        self._fetch_starts.setdefault(task, self._now_ns())

    def get(self, task: str, event: Fetched) -> None:
        """Records that a task's output has arrived."""
        self._add(task, event.holder, event.size, "", is_hedged=event.is_hedged)

    def record_fetch_failure(self, task: str, event: ReportLost) -> None:
        """Records that a worker that holds a task's output has failed to serve it."""
        self._add(task, event.holder, 0, event.reason.value, is_hedged=False)

    def _add(self, task: str, holder: str, size: int, error: str, *, is_hedged: bool) -> None:
        """Adds a finished fetch to the totals for ``holder``, the worker from which it was fetched."""
        now_ns = self._now_ns()
        start_ns = self._fetch_starts.pop(task, now_ns)
        _, first_ns, _, previous_bytes, was_hedged, previous_error = self._fetches.get(
            holder, ("", start_ns, 0, 0, False, "")
        )
        self._fetches[holder] = (
            holder,
            min(first_ns, start_ns),
            now_ns,
            previous_bytes + size,
            was_hedged or is_hedged,
            error or previous_error,
        )

    def added_to(self, report: M) -> M:
        """Returns the report of the attempt, which has just ended, with the input timings added.

        The task process started its clock later, so its trace spans are shifted to end now. The report has room for the
        fetches from ``FETCHES_MAX`` workers. It keeps those that failed or finished last, because the attempt waited
        for them.
        """
        shift_ns = max(0, self._now_ns() - max([end for _, _, end in report.spans], default=0))
        spans = [("stage_input", 0, self._staged_ns)] if self._staged_ns else []
        spans += [(name, min(start, end) + shift_ns, end + shift_ns) for name, start, end in report.spans]
        fetches = sorted(self._fetches.values(), key=lambda fetch: (bool(fetch[5]), fetch[2]))[-FETCHES_MAX:]
        return msgspec.structs.replace(
            report, spans=tuple(spans[:SPANS_MAX]), fetches=tuple(fetches), fetched_bytes=self.fetched_bytes
        )

    def _now_ns(self) -> int:
        return time.monotonic_ns() - self._began_ns
