"""Frames the records of a WARC file (ISO 28500) by their ``Content-Length``.

A record counts only if the next one, or the end of the file, follows its content. After a malformed record, reading
goes on at the next version and header, so a wrong length loses no other record.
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

    from mrcore.formats.codecs.decompression import Reading
    from mrcore.kernels.corpus.documents import Arena

HEADER_BYTES = 64 * KIB  # that are read ahead; only a header with a huge URL needs more
HEADER_MAX = MIB
READ_BYTES = 256 * KIB
PEEKED_BYTES = 64 * KIB  # of a longer content, which has the HTTP header
_LOOKAHEAD = 64  # bytes behind a content, for the line ends and the next version
_RECORD_END = re.compile(rb"(?i)[\r\n]*(?:WARC/|\Z)|[\r\n]+W(?:A(?:RC?)?)?\Z")  # the next one may be truncated
_VERSION = re.compile(rb"(?i)WARC/[01]\.\d+\r?\n[\w-]+:")
_BLANKS = re.compile(rb"(?:\xef\xbb\xbf)?\s*")
_COPY_AGAIN = "copy the file again"
_FAULTS = {  # by mr_warc_fault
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
        offset: in the decompressed file.
        type: in lower case.
        segment: its number, if the record is a segment; else empty.
        content: only the first bytes if ``is_oversized``.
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
    """Returns the values of a field, whose name is given in lower case, in a header of WARC or HTTP."""
    if name not in header.lower():  # which takes a tenth of the time of a search
        return []
    values = re.findall(rb"(?i)\n%b[ \t]*:(.*(?:\n[ \t].*)*)" % name, header)
    return [b" ".join(value.split()).decode("latin-1") for value in values]


class WarcRecords:
    """The records of one file.

    Args:
        read: reads its decompressed bytes.
        window: the buffer.
        on_fault: is told the offset of each malformed record, what is wrong with it, and a remedy.
        is_text: tells whether an oversized record says that it is a text, and so cannot hold other records.
    """

    def __init__(
        self,
        read: Reading,
        window: Arena,
        on_fault: Callable[[int, tuple[str, str]], None],
        is_text: Callable[[Record], bool],
    ) -> None:
        self._read = read
        self._window = window
        self._on_fault = on_fault
        self._is_text = is_text
        self._base = 0  # the offset of the window in the file
        self._start = 0  # of the bytes in the window that are not consumed yet
        self._end = 0
        self._is_at_end = False

    @property
    def offset(self) -> int:
        """Of the first byte that is not consumed yet."""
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
            size, length, kind, record_id, url, date, segment = header
            end = size + length
            if length > CONTENT_MAX:
                view = memoryview(bytes(self._peek(size + PEEKED_BYTES)[: size + PEEKED_BYTES]))
                record = Record(self.offset, kind, record_id, url, date, segment, view[:size], view[size:], True)
                if self._pass_oversized(end, is_text=self._is_text(record)):
                    yield record
                continue
            if len(view) < end + _LOOKAHEAD:
                view = self._peek(end + _LOOKAHEAD)
            if len(view) < end or not _RECORD_END.match(view, end, end + _LOOKAHEAD):
                self._skip(TRUNCATED)
                continue
            yield Record(self.offset, kind, record_id, url, date, segment, view[:size], view[size:end])
            self._start += end

    def _at_record(self) -> memoryview:
        """Consumes line ends, and returns the bytes from the next record on; none at the end of the file."""
        while True:
            view = self._peek(HEADER_BYTES)
            blanks = _BLANKS.match(view)
            assert blanks is not None
            self._start += blanks.end()
            if self._is_at_end or len(view) - blanks.end() >= HEADER_BYTES:
                return view[blanks.end() :]

    def _peek(self, size: int) -> memoryview:
        """Returns the bytes that are not consumed yet: at least so many, unless the file ends."""
        window = self._window
        held = self._end - self._start
        if held < size and not self._is_at_end:
            window.view[:held] = window.view[self._start : self._end]
            self._base += self._start
            self._start = 0
            window.reserve(size + READ_BYTES, held)
            while held < size and not self._is_at_end:
                count = self._read(window.view[held : size + READ_BYTES])
                self._is_at_end = not count
                held += count
            self._end = held
        return window.view[self._start : self._end]

    def _pass_oversized(self, size: int, *, is_text: bool) -> bool:
        """Consumes a record of so many bytes; returns whether it is sound."""
        offset = self.offset
        end = offset + size
        if is_text:  # then a version before its end shows that the length is wrong, and that record is not lost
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
        """Consumes at least a byte, and all up to the next version. That may follow a truncated text directly."""
        self._start = min(self._start + 1, self._end)
        while self.offset < offset_max and (view := self._peek(2 * _LOOKAHEAD)):
            version = _VERSION.search(view)
            searched = len(view) if self._is_at_end else len(view) - _LOOKAHEAD
            self._start += min(version.start() if version else searched, offset_max - self.offset)
            if version:
                return
