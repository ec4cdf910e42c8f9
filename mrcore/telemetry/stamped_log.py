"""Formats a job's events as log lines that can be merged with the logs of a cluster's machines.

Each line begins with the hybrid logical timestamp of its event, taken on the machine where it happened, so sorting puts
causes before effects. All lines of one message share a timestamp, so the sort must be stable.
"""

from __future__ import annotations

from mrcore.errors import shown
from mrcore.storage.job_history.history_timeline import TimelineReader, count_in, text_in

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.storage.job_history.history_reader import StoredJob
    from mrcore.storage.job_history.history_timeline import Attempt

PRINTED_BYTES = 64 << 10  # the end of what one attempt printed


class StampedLog(TimelineReader):
    """Converts timeline events to timestamped log lines.

    Args:
        job: the job's record, which holds the output of attempts on the driver's machine.
        stamp_text: formats a timestamp as it appears in logs.

    Attributes:
        lines: the pending lines, which the caller drains.
    """

    def __init__(self, job: StoredJob, stamp_text: Callable[[int], str]) -> None:
        self._job = job
        self._stamp_text = stamp_text
        self.lines: list[str] = []

    def _write(self, stamp: int, source: str, text: str) -> None:
        if stamp:  # version 1 records have no timestamps
            head = f"{self._stamp_text(stamp)} {self._job.id} {shown(source)}"
            self.lines += [f"{head}: {shown(line)}\n" for line in text.removesuffix("\n").split("\n")]

    def on_worker_end(self, t_ns: int, worker: str, how: str, stamp: int) -> None:
        """Writes how the worker ended."""
        self._write(stamp, worker, f"ended: {how}")

    def on_start(self, attempt: Attempt) -> None:
        """Writes where the attempt starts."""
        self._write(attempt.stamp, attempt.key, f"starts on {attempt.worker or 'the driver'}")

    def on_note(self, t_ns: int, attempt: Attempt | None, kind: str, text: str, stamp: int) -> None:
        """Writes a user function's message, or the output that it printed on another machine."""
        self._write(stamp, kind if attempt is None else f"{attempt.key} {kind}", text)

    def on_end(self, attempt: Attempt) -> None:
        """Writes what the attempt printed on the driver's machine, and how it ended."""
        stamp = count_in(attempt.ending.get("at"))
        error = text_in(attempt.ending.get("error"))
        match attempt.ending.get("log"):
            case (int(start), int(stop)) if 0 <= start < stop < 1 << 62 and not attempt.host:
                if printed := b"".join(self._job.read_log(attempt.worker, max(start, stop - PRINTED_BYTES), stop)):
                    self._write(stamp, f"{attempt.key} printed", printed.decode("utf-8", "backslashreplace"))
        self._write(stamp, attempt.key, f"{attempt.outcome}: {error}" if error else attempt.outcome)
