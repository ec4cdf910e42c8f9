"""Splits a WARC file (ISO 28500) into records by their ``Content-Length``.

A record is valid only if the next record, or the end of the file, follows its content. After a malformed record,
reading resumes at the next version line and header, so a wrong length loses no other record.
"""

from __future__ import annotations

import re
import sys

from mrcore.base.config import KIB, MIB
from mrcore.base.tuples import NamedTuple
from mrcore.corpus.extraction.removals import CONTENT_MAX
from mrcore.corpus.warc import is_arc
from mrcore.kernels.corpus.warc import INCOMPLETE, parse_header

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.formats.codecs.decompression import ReadInto
    from mrcore.kernels.corpus.documents import Arena

HEADER_BYTES = 64 * KIB  # the read-ahead; only a header with a huge URL needs more
HEADER_MAX = MIB
READ_BYTES = 256 * KIB
PEEKED_BYTES = 64 * KIB  # the prefix kept of oversized content, which includes the HTTP header
_LOOKAHEAD = 64  # bytes after the content, for the line ends and the next version line
_RECORD_END = re.compile(rb"(?i)[\r\n]*(?:WARC/|\Z)|[\r\n]+W(?:A(?:RC?)?)?\Z")  # the next one may be truncated
_VERSION = re.compile(rb"(?i)WARC/[01]\.\d+\r?\n[\w-]+:")
_BLANKS = re.compile(rb"(?:\xef\xbb\xbf)?\s*")
_COPY_AGAIN = "copy the file again"
_FAULTS = {  # (problem, remedy) by mr_warc_fault code
    2: ("no WARC record", "name only WARC or WET files"),
    3: ("a WARC header with a malformed line", _COPY_AGAIN),
    4: ("a WARC record without a valid Content-Length", _COPY_AGAIN),
    5: ("a WARC record without a WARC-Type", _COPY_AGAIN),
}
TRUNCATED = ("a truncated WARC record", _COPY_AGAIN)
_ARC = ("an ARC file, the format that WARC has replaced", "convert it with warcio recompress FILE NAME.warc.gz")


class Record(NamedTuple):
    """A record, whose views are valid until the next one is read.

    Attributes:
        offset: the record's offset in the decompressed file.
        type: the ``WARC-Type``, in lower case.
        segment: the segment number, or empty if the record is not a segment.
        content: the content, or only its first bytes if ``is_oversized``.
    """

    offset: int
    type: bytes
    id: bytes
    url: bytes
    date: bytes
    segment: bytes
    header: memoryview
    content: memoryview
    is_oversized: bool = False


def values_of(header: bytes, name: bytes) -> list[str]:
    """Returns all values of a field in a WARC or HTTP header. ``name`` must be lower case."""
    if name not in header.lower():  # ten times faster than the regex search
        return []
    values = re.findall(rb"(?i)\n%b[ \t]*:(.*(?:\n[ \t].*)*)" % name, header)
    return [b" ".join(value.split()).decode("latin-1") for value in values]


class WarcRecords:
    """Iterates over the records of one WARC file.

    Args:
        read: reads the file's decompressed bytes.
        window: the read buffer.
        on_fault: called with the offset of each malformed record and a (problem, remedy) pair.
        is_text: returns whether an oversized record declares a text type, and so cannot contain other records.
    """

    def __init__(
        self,
        read: ReadInto,
        window: Arena,
        on_fault: Callable[[int, tuple[str, str]], None],
        is_text: Callable[[Record], bool],
    ) -> None:
        self._read = read
        self._window = window
        self._on_fault = on_fault
        self._is_text = is_text
        self._base = 0  # the offset of the window in the file
        self._start = 0  # the start of the unconsumed bytes in the window
        self._end = 0
        self._is_at_end = False

    @property
    def offset(self) -> int:
        """The file offset of the first unconsumed byte."""
        return self._base + self._start

    def __iter__(self) -> Iterator[Record]:
        while view := self._at_record():
            header = parse_header(view[:HEADER_MAX])
            if header == INCOMPLETE and len(view) < HEADER_MAX:
                view = self._peek(HEADER_MAX)
                header = parse_header(view[:HEADER_MAX])
            if isinstance(header, int):
                fault = _FAULTS.get(header) or (TRUNCATED if len(view) < HEADER_MAX else _FAULTS[3])
                self._skip(_ARC if is_arc(bytes(view[:_LOOKAHEAD])) else fault)
                continue
            header_size, content_length, kind, record_id, url, date, segment = header
            end = header_size + content_length
            if content_length > CONTENT_MAX:
                view = memoryview(bytes(self._peek(header_size + PEEKED_BYTES)[: header_size + PEEKED_BYTES]))
                record = Record(
                    self.offset, kind, record_id, url, date, segment, view[:header_size], view[header_size:], True
                )
                if self._pass_oversized(end, is_text=self._is_text(record)):
                    yield record
                continue
            if len(view) < end + _LOOKAHEAD:
                view = self._peek(end + _LOOKAHEAD)
            if len(view) < end or not _RECORD_END.match(view, end, end + _LOOKAHEAD):
                self._skip(TRUNCATED)
                continue
            yield Record(self.offset, kind, record_id, url, date, segment, view[:header_size], view[header_size:end])
            self._start += end

    def _at_record(self) -> memoryview:
        """Skips white space and returns the buffered bytes from the next record on; empty at the end of the file."""
        while True:
            view = self._peek(HEADER_BYTES)
            blanks = _BLANKS.match(view)
            assert blanks is not None
            self._start += blanks.end()
            if self._is_at_end or len(view) - blanks.end() >= HEADER_BYTES:
                return view[blanks.end() :]

    def _peek(self, size: int) -> memoryview:
        """Returns at least ``size`` unconsumed bytes, or fewer if the file ends."""
        window = self._window
        buffered = self._end - self._start
        if buffered < size and not self._is_at_end:
            window.view[:buffered] = window.view[self._start : self._end]
            self._base += self._start
            self._start = 0
            window.reserve(size + READ_BYTES, buffered)
            while buffered < size and not self._is_at_end:
                count = self._read(window.view[buffered : size + READ_BYTES])
                self._is_at_end = not count
                buffered += count
            self._end = buffered
        return window.view[self._start : self._end]

    def _pass_oversized(self, size: int, *, is_text: bool) -> bool:
        """Skips an oversized record of ``size`` bytes, and returns whether it is well-formed."""
        offset = self.offset
        end = offset + size
        if is_text:  # a version line inside a text means that the length is wrong; stop there to keep the next record
            self._resynchronize(end)
        while not is_text and self.offset < end and (view := self._peek(1)):
            self._start += min(end - self.offset, len(view))
        if self.offset == end and _RECORD_END.match(self._peek(_LOOKAHEAD), 0, _LOOKAHEAD):
            return True
        self._on_fault(offset, TRUNCATED)
        if self.offset == end:
            self._resynchronize()
        return False

    def _skip(self, fault: tuple[str, str]) -> None:
        self._on_fault(self.offset, fault)
        self._resynchronize()

    def _resynchronize(self, offset_max: int = sys.maxsize) -> None:
        """Skips at least one byte, and then up to the next version line or ``offset_max``.

        The version need not start a line, since it may directly follow truncated content.
        """
        self._start = min(self._start + 1, self._end)
        while self.offset < offset_max and (view := self._peek(2 * _LOOKAHEAD)):
            version = _VERSION.search(view)
            searched = len(view) if self._is_at_end else len(view) - _LOOKAHEAD
            self._start += min(version.start() if version else searched, offset_max - self.offset)
            if version:
                return
