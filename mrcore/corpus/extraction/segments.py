"""Joins the segments of a record (WARC 1.1, section 7), in whatever order and between whatever records they come.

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

_HELD_MAX = CONTENT_MAX + MIB  # bytes of all incomplete records; beyond it, the oldest one is given up
_SEGMENT_BYTES = 1024  # what the objects of a segment count for


def joined(records: Iterable[Record]) -> Iterator[Record]:
    """Yields the records, and a segmented one in the place of its last segment.

    A record that still has its ``segment`` lacks others. Those come at the end, without their content.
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
        while held_bytes > _HELD_MAX:
            oldest = incomplete.pop(next(iter(incomplete)))
            held_bytes -= oldest.held_bytes
            yield oldest.record()
    for segments in incomplete.values():
        yield segments.record()


class _Segments:
    """Copies of the segments of one record."""

    def __init__(self) -> None:
        self._first: Record | None = None  # or any, until the first one comes
        self._contents: dict[int, bytes] = {}  # by number
        self._count: int | None = None  # the number of the last segment, once that has come
        self._total_length = ""  # as the last segment states it
        self._length = 0
        self._is_oversized = False
        self.held_bytes = 0

    def add(self, record: Record) -> None:
        """Takes a segment. One without a valid number can never be placed, so it leaves the record incomplete."""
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
        """Whether all segments have come, with as many bytes as the last one says."""
        if len(self._contents) != self._count or not all(number + 1 in self._contents for number in range(self._count)):
            return False
        return self._is_oversized or self._total_length.lstrip("0") == str(self._length).lstrip("0")

    def record(self) -> Record:
        """Returns the whole record, or else what describes the incomplete one."""
        assert self._first is not None
        if not self.is_complete:
            return self._first._replace(segment=self._first.segment or b"0")
        content = b"".join([self._contents[number] for number in sorted(self._contents)])
        return self._first._replace(content=memoryview(content), segment=b"", is_oversized=self._is_oversized)
