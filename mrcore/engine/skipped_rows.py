"""What a task reports of the rows and records that it left out, so that the user can see which they were.

A report has a limit in bytes. It holds the first rows of the task up to that limit, so the first rows of the whole job
are the same however its input is cut into splits. A task does not know how many rows of a file come before its span. It
counts its own, and :func:`numbered` adds them up.
"""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.storage.inputs.mapped import shown_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

REPORT_BYTES = 256 << 10  # of the rows that a job lists; a task's result may have four times as many
TEXT_BYTES = 1000  # of a row's text
OFFSET = "offset"  # the unit of a message
ROW_BYTES = 32  # of a row beside its texts


class SkippedRow(msgspec.Struct, frozen=True, array_like=True):
    """A row that was left out.

    Attributes:
        at: offset of its first byte in the text of the file.
        byte: offset of the fault; -1: it is that in a text that the user does not have.
        before: how many rows, or lines of JSON, begin before it, first in its span and later in its file; -1: unknown.
        unit: ``row`` or ``line``, as ``before`` counts. Of a message it is ``offset``; then ``path`` is the URL of
            its partition, and ``at`` its offset.
        text: its first bytes.
    """

    path: bytes
    at: int
    byte: int
    before: int
    unit: str
    column: str
    reason: str
    text: bytes

    @property
    def size(self) -> int:
        """Bytes that count against the limit."""
        return ROW_BYTES + len(self.path) + len(self.column) + len(self.reason) + len(self.text)

    def as_dict(self) -> dict[str, Any]:
        """Returns the row as users see it; ``docs/reference/formats/output.md`` describes the keys."""
        made: dict[str, Any] = {"file": _text(shown_name(self.path))} if self.path else {}
        if self.unit == OFFSET:
            source, _, partition = _text(self.path).rpartition("/")
            is_number = partition.isascii() and partition.isdigit()
            made = {"source": source, "partition": int(partition) if is_number else partition, "offset": self.at}
        if self.before >= 0:
            made[self.unit] = self.before + 1
        if self.byte >= 0:
            made["byte"] = self.byte
        if self.column:
            made["column"] = self.column
        made["reason"] = self.reason
        return made | ({"text": _text(self.text)} if self.text else {})


def _text(data: bytes) -> str:
    return data.decode("utf-8", "backslashreplace")


class SkipReport(msgspec.Struct, frozen=True, array_like=True):
    """What a task left out.

    Attributes:
        goes_on: the path of the first span, if that begins behind the first row of its file; else empty.
        last: the path of the last span.
        rows: how many rows, or lines, begin in the last span; -1: it was not read to its end.
    """

    skipped: tuple[SkippedRow, ...]
    goes_on: bytes
    last: bytes
    rows: int


class SkipLog:
    """Collects what a task leaves out, span by span."""

    def __init__(self) -> None:
        self._skipped: list[tuple[int, SkippedRow]] = []  # with the number of the span
        self._size = 0
        self._spans = 0
        self._goes_on = b""
        self._last = b""
        self._rows = -1

    @property
    def is_full(self) -> bool:
        """Whether no row behind those that are known has room in the report."""
        return self._size > REPORT_BYTES

    def begin(self, path: bytes, *, goes_on: bool) -> None:
        """Begins a span."""
        if not self._spans and goes_on:
            self._goes_on = path
        self._spans += 1
        self._last = path
        self._rows = -1

    def end(self, rows: int) -> None:
        """Ends the span, which was read completely and has so many rows or lines."""
        self._rows = rows

    def add(self, row: SkippedRow) -> None:
        """Adds a row of the span."""
        self._skipped.append((self._spans, row))
        self._size += row.size

    def report(self) -> SkipReport | None:
        """Returns the report; None if the task read no rows and left out no record."""
        if not self._spans and not self._skipped:
            return None
        self._skipped.sort(key=lambda one: (one[0], one[1].at))
        return SkipReport(tuple(first_rows(row for _, row in self._skipped)), self._goes_on, self._last, self._rows)


def first_rows(skipped: Iterable[SkippedRow]) -> Iterator[SkippedRow]:
    """Yields as many rows as a report may have."""
    size = 0
    for row in skipped:
        size += row.size
        if size > REPORT_BYTES:
            return
        yield row


def numbered(reports: Iterable[SkipReport]) -> Iterator[SkippedRow]:
    """Yields the rows of all reports, which are in the order of the tasks, with their numbers in their files."""
    # the file that the last task read last, and how many of its rows were read; -1: unknown
    path = b""
    before = 0
    for report in reports:
        first = (before if path == report.goes_on else -1) if report.goes_on else 0
        for row in report.skipped:
            start = first if row.path == report.goes_on else 0
            number = -1 if min(start, row.before) < 0 else start + row.before
            yield msgspec.structs.replace(row, before=number)
        start = first if report.last == report.goes_on else 0
        path = report.last
        before = -1 if min(start, report.rows) < 0 else start + report.rows
