"""Reassembles segmented records (WARC 1.1, section 7), whose segments may be out of order and interleaved.

A task sees one file at a time, so a record whose segments lie in several files stays incomplete in each of them.
"""

from __future__ import annotations

from mrcore.base.config import MIB
from mrcore.corpus.extraction.removals import CONTENT_MAX
from mrcore.corpus.extraction.warc_records import PEEKED_BYTES, values_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.corpus.extraction.warc_records import Record

_BUFFERED_BYTES_MAX = CONTENT_MAX + MIB  # the total bytes of incomplete records; above this, the oldest is abandoned
_SEGMENT_BYTES = 1024  # the memory charged for a segment's Python objects


def join_segments(records: Iterable[Record]) -> Iterator[Record]:
    """Yields the records, replacing the segments of a record with the whole record once all have arrived.

    Incomplete records are yielded at the end, or when the buffer overflows, without content and with ``segment`` still
    set.
    """
    incomplete: dict[bytes, _Segments] = {}  # by the id of the first segment
    held_bytes = 0
    for record in records:
        if not record.segment and record.type != b"continuation":
            yield record
            continue
        origin = "".join(values_of(bytes(record.header), b"warc-segment-origin-id")).encode("latin-1") or record.id
        origin = origin.strip(b"<>")
        segments = incomplete.setdefault(origin, _Segments())
        held_bytes -= segments.held_bytes
        segments.add(record)
        if segments.is_complete:
            yield incomplete.pop(origin).record()
            continue
        held_bytes += segments.held_bytes
        while held_bytes > _BUFFERED_BYTES_MAX:
            oldest = incomplete.pop(next(iter(incomplete)))
            held_bytes -= oldest.held_bytes
            yield oldest.record()
    for segments in incomplete.values():
        yield segments.record()


class _Segments:
    """Copies of the segments of one record."""

    def __init__(self) -> None:
        self._first: Record | None = None  # segment 1, or any other until that arrives
        self._contents: dict[int, bytes] = {}  # by segment number
        self._count: int | None = None  # the number of the last segment, once it has arrived
        self._total_length = ""  # as declared by the last segment
        self._length = 0
        self._is_oversized = False
        self.held_bytes = 0

    def add(self, record: Record) -> None:
        """Adds a segment. A segment without a valid number leaves the record permanently incomplete."""
        header = bytes(record.header)
        number = int(record.segment) if record.segment.isdigit() and len(record.segment) < 10 else 0
        if number in self._contents:
            return
        if self._first is None or number == 1:
            self._first = record._replace(header=memoryview(header), content=memoryview(b""))
            self.held_bytes += len(header)
        if total_lengths := values_of(header, b"warc-segment-total-length"):
            self._count = number
            self._total_length = total_lengths[0]
        self._length += len(record.content)
        self._is_oversized |= record.is_oversized or self._length > CONTENT_MAX
        kept_bytes = len(record.content)
        if self._is_oversized:
            kept_bytes = PEEKED_BYTES if number == 1 else 0
        self._contents[number] = bytes(record.content[:kept_bytes])
        self.held_bytes += _SEGMENT_BYTES + len(self._contents[number])

    @property
    def is_complete(self) -> bool:
        """Whether all segments have arrived, and add up to the length that the last one declares."""
        if len(self._contents) != self._count or not all(number + 1 in self._contents for number in range(self._count)):
            return False
        return self._is_oversized or self._total_length.lstrip("0") == str(self._length).lstrip("0")

    def record(self) -> Record:
        """Returns the reassembled record, or only its metadata if it is incomplete."""
        assert self._first is not None
        if not self.is_complete:
            return self._first._replace(segment=self._first.segment or b"0")
        content = b"".join([self._contents[number] for number in sorted(self._contents)])
        return self._first._replace(content=memoryview(content), segment=b"", is_oversized=self._is_oversized)
