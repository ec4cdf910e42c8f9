"""Parses a program's standard error: counters and statuses in Hadoop's syntax, and ordinary log lines.

::

    reporter:counter:GROUP,NAME,AMOUNT      adds to the counter "GROUP,NAME"
    reporter:status:TEXT                    sets the status of the task
"""

from __future__ import annotations

import collections
import contextlib
import os
import re
import time

from mrcore.base.findings import Kind, report
from mrcore.engine.context import COUNT_MAX
from mrcore.errors import shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.context import Context

REPORTER = b"reporter:"
KEPT_BYTES = 1 << 20
"""The bytes kept from the start of a program's log. Its tail is kept too."""
_TAIL_BYTES = 2 << 10  # the bytes from the end of the log that are kept in memory
_TAIL_LINES = 20  # the maximum lines shown from the end of the log
_STATUS_INTERVAL_S = 0.1  # each status is a message to the driver
_GROUP_CHARS_MAX = 128  # Hadoop truncates names to these lengths
_NAME_CHARS_MAX = 64
_COUNTER = re.compile(rb"counter:[\0- ]*([^,]*),([^,]*),([-+]?[0-9]{1,19}),*[\0- ]*")
_MALFORMED = Kind(
    "reports_malformed",
    "lines of standard error that are not a valid counter or status were ignored",
    "write reporter:counter:GROUP,NAME,AMOUNT or reporter:status:TEXT",
)


class ProgramLog:
    """The standard error of one program.

    Args:
        ctx: receives the counters and the status.
        prefix: the prefix of counter and status lines.

    Attributes:
        logged_bytes: the total size of all other lines.
    """

    def __init__(self, ctx: Context, prefix: bytes = REPORTER) -> None:
        self.logged_bytes = 0
        self._ctx = ctx
        self._prefix = prefix
        self._tail = b""
        self._status: bytes | None = None  # the latest status not yet sent to the driver
        self._status_due = 0.0

    def take(self, text: bytes) -> None:
        """Processes complete lines of standard error: applies counters and statuses, and logs the other lines."""
        if self._prefix in text:
            text = self._without_reports(text)
        if (remaining := KEPT_BYTES - self.logged_bytes) > 0:
            _write(text[:remaining])
        self.logged_bytes += len(text)
        self._tail = (self._tail + text[-_TAIL_BYTES:])[-_TAIL_BYTES:]
        self.report_status()

    def report_status(self) -> None:
        """Sends a pending status to the driver, at most once per ``_STATUS_INTERVAL_S``."""
        if self._status is not None and time.monotonic() >= self._status_due:
            self._ctx.status(self._status.decode(errors="replace"))
            self._status = None
            self._status_due = time.monotonic() + _STATUS_INTERVAL_S

    def close(self) -> None:
        """Sends any pending status, and writes the tail of a log that was truncated."""
        self._status_due = 0.0
        self.report_status()
        if (unwritten := self.logged_bytes - KEPT_BYTES) > len(self._tail):
            _write(b"\n[mrcore: %d bytes of this log are left out]\n" % (unwritten - len(self._tail)))
        if unwritten > 0:
            _write(self._tail[-unwritten:])

    def last_lines(self) -> list[str]:
        """Returns the end of the log, as printable text."""
        return [shown(line.expandtabs()) for line in self._tail.splitlines()[-_TAIL_LINES:]]

    def _without_reports(self, text: bytes) -> bytes:
        """Applies the counter and status lines in ``text``, and returns the remaining lines."""
        lines = text.splitlines(keepends=True)
        status_prefix = self._prefix + b"status:"
        statuses = set()
        has_others = False
        # Many programs report once for each record, in few distinct lines.
        for line, times in collections.Counter(lines).items():
            if line.startswith(status_prefix):
                statuses.add(line)
            elif line.startswith(self._prefix):
                self._count(line, times)
            else:
                has_others = True
        if statuses:
            self._status = next(line for line in reversed(lines) if line in statuses)[len(status_prefix) :].strip()
        return b"".join([line for line in lines if not line.startswith(self._prefix)]) if has_others else b""

    def _count(self, line: bytes, times: int) -> None:
        """Applies a counter line that occurred ``times`` times, or warns if it is malformed or would overflow."""
        if (match := _COUNTER.fullmatch(line, len(self._prefix))) is not None:
            group, name, amount = match.groups()
            counter = self._ctx.counter(f"{shown(group)[:_GROUP_CHARS_MAX]},{shown(name)[:_NAME_CHARS_MAX]}")
            if abs(counter.value + int(amount) * times) <= COUNT_MAX:
                counter.add(int(amount) * times)
                return
        report(_MALFORMED, times, repr(shown(line.rstrip(b"\n")[:100])))


def _write(text: bytes) -> None:
    """Writes to the task's log. Errors are ignored, because they must not fail the job."""
    with contextlib.suppress(OSError):
        while text:
            text = text[os.write(2, text) :]
