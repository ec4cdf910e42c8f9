"""Reads spans of message partitions as row batches; see :mod:`mrcore.formats.discovery.message_ranges`."""

from __future__ import annotations

import contextlib
import time
from typing import Any

import msgspec

from mrcore.engine.scan.job_sources import job_source
from mrcore.engine.scan.joined_values import JoinedValues
from mrcore.engine.scan.json_rows import JsonRows
from mrcore.engine.scan.message_rows import (
    Batch,
    Fault,
    MessageRows,
    dead_letter_of_message,
    error_of,
    report_tombstones,
)
from mrcore.engine.scan.row_faults import ROW_SHARE
from mrcore.engine.skipped_rows import TEXT_BYTES
from mrcore.errors import BadRecordError, BudgetError, InputUnavailableError, Unavailable, local_fault, shown
from mrcore.kernels.base.hash import drawn

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from mrcore.engine.scan.job_sources import Fetched
    from mrcore.engine.skipped_rows import SkipLog
    from mrcore.engine.spec import RowRange, RowSource, Span
    from mrcore.kernels.values.columns import Columns

PREFETCH_MAX = 32 << 20
"""The maximum prefetch memory of a source's reader. Messages prefetched past the end of a span are wasted."""
# The wait between attempts to reach a schema registry.
RETRY_S = 0.25


class _Parser(MessageRows):
    @property
    def json(self) -> JsonRows | None:
        """The JSON parser, or None if the messages are parsed as CSV."""
        return self._files if isinstance(self._files, JsonRows) else None


class MessageReader:
    """Reads messages as rows, with the interface of :class:`mrcore.engine.scan.text_rows.RowReader`.

    A row's position is the offset of its message.

    Args:
        number: the index of the source among the job's message sources.
    """

    def __init__(
        self,
        source: RowSource,
        number: int,
        memory: int,
        progress: Callable[[int], None] = lambda count: None,
        log: SkipLog | None = None,
    ) -> None:
        self._source = source
        self._memory = memory
        self._progress = progress
        self._log = log if source.skips else None
        self._reader, self._format = job_source(number)
        self._parser = _Parser(source, self._format, memory)
        self._names = tuple([column.name for column in source.columns])
        self._url = ""
        self._messages: Fetched
        self._indexes: Sequence[int] = ()  # for each row of the last batch, its index in _messages
        self.columns: Columns = self._parser.columns
        self.skipped = 0
        self.rows = 0
        self.pruned = 0
        self.ranges: list[RowRange] = []
        self.batch = None

    def batches(self, span: Span) -> Iterator[Columns]:
        """Yields :attr:`columns` for each batch of a span's rows.

        Raises:
            BadRecordError: a message is malformed.
            InputError: the messages are gone, or their server does not answer.
            BudgetError: a message is too long.
        """
        message_range = span.messages
        assert message_range is not None
        self._url = span.path.decode()
        offsets = message_range.offsets_in(span.start, span.stop)
        if self._log is not None:
            self._log.begin(span.path, goes_on=span.start > 0)
        reported_bytes = span.start
        memory = min(PREFETCH_MAX, self._memory // ROW_SHARE)
        with contextlib.closing(
            self._reader.read(message_range, offsets, memory, lambda: self._progress(0))
        ) as message_batches:
            for messages in message_batches:
                if messages.values:
                    yield from self._rows_of(messages)
                reached_bytes = min(
                    span.stop, (messages.next_offset - message_range.start) * message_range.offset_bytes
                )
                self._progress(reached_bytes - reported_bytes)
                reported_bytes = reached_bytes
        self._progress(span.stop - reported_bytes)

    def sample_of(self, values: Sequence[bytes]) -> Iterator[Columns]:
        """Yields :attr:`columns` for each batch of valid rows in sampled message values. Metadata columns are null."""
        for parsed in self._parse_with_retry(values, range(len(values)), None) if values else ():
            if isinstance(parsed, Batch) and not (self._parser.json and self._parser.json.normalize()):
                yield self.columns

    def _rows_of(self, messages: Fetched) -> Iterator[Columns]:
        """Parses fetched messages into batches. Applies sampling, skips malformed messages and counts tombstones."""
        self._messages = messages
        self._check_sizes()
        next_index = 0  # the messages before this index have been checked for tombstones
        for parsed in self._parse_with_retry(messages.values, messages.offsets, messages.metadata):
            index = parsed.first if isinstance(parsed, Batch) else parsed.at
            if index > next_index:
                report_tombstones(self._url, messages.values[next_index:index], messages.offsets[next_index:index])
            if isinstance(parsed, Fault):
                next_index = index + 1
                self._skip(index, parsed.column, parsed.reason, parsed.remedy)
                continue
            next_index = index + self.columns.rows
            self._indexes = range(index, next_index)
            if (sample := self._source.sample) is not None:
                self._keep(drawn(self.places(), sample.salt(self._url.encode()), sample.fraction))
            if self._parser.json is not None and (faults := self._parser.json.normalize()):
                for row, reason in sorted(faults.items()):
                    self._skip(self._indexes[row], "", f"not JSON: {reason}")
                self._keep([row for row in range(self.columns.rows) if row not in faults])
            self.rows += self.columns.rows
            if self.columns.rows:
                yield self.columns
        report_tombstones(self._url, messages.values[next_index:], messages.offsets[next_index:])

    def _parse_with_retry(
        self, values: Sequence[bytes | None], offsets: Sequence[int], metadata: Any
    ) -> Iterator[Batch | Fault]:
        """Yields the parsed batches, and a ``Fault`` for each malformed message.

        Retries for ``patience_s`` seconds if the schema registry is down.
        """
        deadline_s = time.monotonic() + self._reader.patience_s
        while True:
            try:
                yield from self._parser.read(
                    self._url, values, offsets, metadata, requires_fields=self._format.requires_fields
                )
            except Unavailable as error:
                if time.monotonic() >= deadline_s:
                    problem = f"gave up after {self._reader.patience_s:.0f} s: {error}"
                    raise local_fault(InputUnavailableError(problem)) from None
            else:
                return
            self._progress(0)
            time.sleep(RETRY_S)

    def _check_sizes(self) -> None:
        """Raises BudgetError if a fetched message exceeds the share of memory that one row may use."""
        values = self._messages.values
        if isinstance(values, JoinedValues) and len(values.text) <= self._memory // ROW_SHARE:
            return
        longest = max(filter(None, values), key=len, default=b"")
        if len(longest) > self._memory // ROW_SHARE:
            raise BudgetError(
                f"a message of {len(longest):,} bytes is too large: {shown(self._url)}, offset "
                f"{self._messages.offsets[values.index(longest)]}: a task has {self._memory:,} bytes of memory, and "
                f"messages may take 1/{ROW_SHARE} of it: raise --memory (memory=), or lower -j (workers=)"
            )

    def _keep(self, rows: list[int]) -> None:
        """Keeps only the given rows of the current batch."""
        self.columns.keep(rows)
        self._indexes = [self._indexes[row] for row in rows]

    def _skip(self, index: int, column: str, reason: str, remedy: str = "") -> None:
        """Skips and logs the malformed message at ``index``. Raises BadRecordError if the skip limit is reached."""
        value = self._messages.values[index] or b""
        dead_letter = dead_letter_of_message(
            self._url, self._messages.offsets[index], value[:TEXT_BYTES], column, reason
        )
        if self.skipped >= self._source.skips:
            raise BadRecordError(f"{error_of(dead_letter, remedy)}; or skip it with --skip-bad N (skip_bad=N)")
        self.skipped += 1
        if self._log is not None and not self._log.is_full:
            self._log.add(dead_letter)

    def places(self) -> list[int]:
        """Returns the offset of each row of the last batch."""
        return list(map(self._messages.offsets.__getitem__, self._indexes))

    @property
    def begin(self) -> int:
        """The offset of the first row of the last batch."""
        return self._messages.offsets[self._indexes[0]]

    def rows_at(self) -> tuple[list[dict[str, Any]], list[int]]:
        """Returns the rows of the last batch as dicts, and their message offsets.

        Raises:
            BadRecordError: a value of type ``json`` is not valid JSON.
        """
        is_whole = self._source.whole and self._parser.json is not None
        names: tuple[str | None, ...] = (*self._names, None) if is_whole else self._names
        offsets = self.places()
        try:
            rows = self.columns.dicts(names)
        except msgspec.DecodeError:
            rows, offsets = self._decode_valid_rows(names, offsets)
        for row in rows if is_whole else ():
            line = row.pop(None, None)  # the whole message, if it has keys outside the schema
            if line is not None:
                row.update({key: value for key, value in line.items() if key not in row})
        return rows, offsets

    def _decode_valid_rows(
        self, names: tuple[str | None, ...], offsets: list[int]
    ) -> tuple[list[dict[Any, Any]], list[int]]:
        """Decodes the batch row by row, skipping rows with invalid JSON. Returns the valid rows and their offsets."""
        rows = []
        valid_offsets = []
        for row, offset in enumerate(offsets):
            try:
                rows += self.columns.dicts(names, row, row + 1)
                valid_offsets.append(offset)
            except msgspec.DecodeError as error:
                self._skip(self._indexes[row], "", f"not JSON: {error}")
        return rows, valid_offsets

    def sample(self, path: bytes, row_groups: int) -> Iterator[Columns]:
        """Yields nothing, because a partition has no index."""
        yield from ()
