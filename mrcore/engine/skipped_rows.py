"""A task's report of the malformed rows and records that it skipped, so that the user can find them.

A report holds the task's first skipped rows up to a byte limit, so the first skipped rows of the whole job do not
depend on the splits. A task does not know how many rows of a file precede its span. It numbers rows within the span,
and :func:`numbered` converts these numbers to positions in the file.
"""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.errors import BadRecordError, MrcoreError, UserCodeError, code_of, plain_text, with_code
from mrcore.storage.inputs.mapped import shown_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

# The size limit of a job's list of skipped rows; a task's whole result may be four times as large.
REPORT_BYTES = 256 << 10
TEXT_BYTES = 1000  # a row's text is truncated to this size
OFFSET = "offset"  # the ``unit`` of a skipped message
ROW_BYTES = 32  # the size counted for a row in addition to its strings


class SkippedRow(msgspec.Struct, frozen=True, array_like=True):
    """A malformed row that a task skipped.

    Attributes:
        at: the offset of the row's first byte in the text of the file.
        byte: the offset of the error, or -1 if it refers to an intermediate text that the user does not have.
        before: the number of preceding rows or JSON lines, or -1 if unknown. A task counts them within its span, and
            :func:`numbered` makes the count relative to the file.
        unit: what ``before`` counts, ``row`` or ``line``. For a message it is ``offset``; then ``path`` is the URL of
            the partition, and ``at`` is the message's offset.
        text: the row's first bytes.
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
        """The bytes that the row counts against a report's size limit."""
        return ROW_BYTES + len(self.path) + len(self.column) + len(self.reason) + len(self.text)

    def as_dict(self) -> dict[str, Any]:
        """Returns the row as users see it; ``docs/reference/formats/output.md`` describes the keys."""
        fields: dict[str, Any] = {"file": _text(shown_name(self.path))} if self.path else {}
        if self.unit == OFFSET:
            source, _, partition = _text(self.path).rpartition("/")
            is_number = partition.isascii() and partition.isdigit()
            fields = {"source": source, "partition": int(partition) if is_number else partition, "offset": self.at}
        if self.before >= 0:
            fields[self.unit] = self.before + 1
        if self.byte >= 0:
            fields["byte"] = self.byte
        if self.column:
            fields["column"] = self.column
        fields["reason"] = self.reason
        return fields | ({"text": _text(self.text)} if self.text else {})


def _text(data: bytes) -> str:
    return data.decode("utf-8", "backslashreplace")


class SkipReport(msgspec.Struct, frozen=True, array_like=True):
    """The rows that a task skipped, with the counts needed to number them within their files.

    Attributes:
        goes_on: the path of the task's first span if it starts after the first row of its file; otherwise empty.
        last: the path of the last span.
        rows: the number of rows or lines that begin in the last span, or -1 if it was not read to its end.
    """

    skipped: tuple[SkippedRow, ...]
    goes_on: bytes
    last: bytes
    rows: int


class FailedRecords(msgspec.Struct, frozen=True, array_like=True):
    """How many records were skipped because user functions failed on them, and the error of one.

    Attributes:
        count: a batch counts as one record here.
        text: the message, which names the record; empty if only crashes are known.
        is_malformed: whether the error is a ``BadRecordError`` instead of a ``UserCodeError``.
        code: the error's :class:`mrcore.errors.ErrorCode`, if it has one.
    """

    count: int
    text: str = ""
    user_traceback: str = ""
    is_malformed: bool = False
    code: str = ""

    @classmethod
    def of(cls, error: MrcoreError) -> FailedRecords:
        """Describes one failure. The exception itself is not kept, because its frames hold the task's buffers."""
        traceback = error.user_traceback if isinstance(error, UserCodeError) else ""
        return cls(1, plain_text(str(error)), traceback, isinstance(error, BadRecordError), code_of(error)[0])

    def error(self, addition: str = "") -> MrcoreError:
        """Returns the error as an exception, with ``addition`` after its message."""
        text = "; ".join(filter(None, (self.text, addition)))
        if self.is_malformed:
            return with_code(BadRecordError(text), self.code)
        error = with_code(UserCodeError(text), self.code)
        if self.user_traceback:
            error.user_traceback = self.user_traceback
            error.add_note(self.user_traceback)
        return error

    def limit_error(self, limit: int) -> MrcoreError:
        """Returns the error for a job that has more bad records than ``limit``."""
        error = self.error(f"the bad records exceed the limit of {limit:,}: raise --skip-bad")
        error._exceeds_skip_limit = True
        return error


def failure_reason(exception: str) -> str:
    """Returns the reason that is listed for a record on which a function raised ``exception``, or crashed if empty."""
    return ": ".join(filter(None, ("a function failed on it", exception)))


class SkipLog:
    """Collects the rows that a task skips, span by span."""

    def __init__(self) -> None:
        self._skipped: list[tuple[int, SkippedRow]] = []  # (span number, row)
        self._size = 0
        self._spans = 0
        self._continued_path = b""
        self._last = b""
        self._rows = -1

    @property
    def is_full(self) -> bool:
        """Whether the report has reached its size limit, so that later rows would not be listed."""
        return self._size > REPORT_BYTES

    def begin(self, path: bytes, *, goes_on: bool) -> None:
        """Starts a span of the file ``path``. ``goes_on`` means that it starts after the file's first row."""
        if not self._spans and goes_on:
            self._continued_path = path
        self._spans += 1
        self._last = path
        self._rows = -1

    def end(self, rows: int) -> None:
        """Ends the current span, which was read completely and contains ``rows`` rows or lines."""
        self._rows = rows

    def add(self, row: SkippedRow) -> None:
        """Records a skipped row of the current span."""
        self._skipped.append((self._spans, row))
        self._size += row.size

    def report(self) -> SkipReport | None:
        """Returns the report, or None if the task read no rows and skipped no record."""
        if not self._spans and not self._skipped:
            return None
        self._skipped.sort(key=lambda entry: (entry[0], entry[1].at))
        return SkipReport(
            tuple(first_rows(row for _, row in self._skipped)), self._continued_path, self._last, self._rows
        )


def first_rows(skipped: Iterable[SkippedRow]) -> Iterator[SkippedRow]:
    """Yields the leading rows that fit in a report's size limit."""
    size = 0
    for row in skipped:
        size += row.size
        if size > REPORT_BYTES:
            return
        yield row


def numbered(reports: Iterable[SkipReport]) -> Iterator[SkippedRow]:
    """Yields the rows of the reports, given in task order, with row numbers relative to their files."""
    # The last file of the previous task, and the number of its rows read so far (-1 if unknown).
    previous_path = b""
    rows_read = 0
    for report in reports:
        if not report.goes_on:
            first_row = 0
        elif previous_path == report.goes_on:
            first_row = rows_read
        else:
            first_row = -1
        for row in report.skipped:
            start = first_row if row.path == report.goes_on else 0
            number = -1 if min(start, row.before) < 0 else start + row.before
            yield msgspec.structs.replace(row, before=number)
        start = first_row if report.last == report.goes_on else 0
        previous_path = report.last
        rows_read = -1 if min(start, report.rows) < 0 else start + report.rows
