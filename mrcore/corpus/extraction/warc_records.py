"""Frames the records of a WARC file (ISO 28500) by their ``Content-Length``.

A record counts only if the next one, or the end of the file, follows its content. After a malformed record, reading
goes on at the next version and header, so a wrong length loses no other record.
"""

from __future__ import annotations

import re

from mrcore.config import KIB, MIB
from mrcore.kernels.corpus.warc import parse_header
from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.formats.codecs.decompression import Reading
    from mrcore.kernels.corpus.documents import Arena

CONTENT_MAX = 16 * MIB  # Common Crawl cuts pages at 5 MiB
HEADER_MAX = 64 * KIB
READ_BYTES = 256 * KIB
PEEKED_BYTES = 64 * KIB  # of a longer content, which has the HTTP header
_LOOKAHEAD = 64  # bytes behind a content, for the line ends and the next version
_RECORD_END = re.compile(rb"[\r\n]*(?:WARC/|\Z)|[\r\n]+W(?:A(?:RC?)?)?\Z")  # the next record may be truncated
_VERSION = re.compile(rb"WARC/[01]\.\d+\r?\n[\w-]+:")
_BLANKS = re.compile(rb"(?:\xef\xbb\xbf)?\s*")
_COPY_AGAIN = "copy the file again"
_FAULTS = {  # by mr_warc_fault
    2: ("no WARC record", "name only WARC or WET files"),
    3: ("a WARC header with a malformed line", _COPY_AGAIN),
    4: ("a WARC record without a valid Content-Length", _COPY_AGAIN),
    5: ("a WARC record without a WARC-Type", _COPY_AGAIN),
}
TRUNCATED = ("a truncated WARC record", _COPY_AGAIN)
OVERSIZED = (f"a WARC record of more than {CONTENT_MAX // MIB} MiB", "remove it")


class Record(NamedTuple):
    """A record, whose views are valid until the next one is read.

    Attributes:
        offset: in the decompressed file.
        content: only the first bytes if ``is_oversized``.
    """

    offset: int
    type: bytes
    id: bytes
    url: bytes
    date: bytes
    header: memoryview
    content: memoryview
    is_oversized: bool = False


class WarcRecords:
    """The records of one file.

    Args:
        read: reads its decompressed bytes.
        window: the buffer.
        on_fault: is told the offset of each malformed record, what is wrong with it, and a remedy.

    Attributes:
        is_malformed: the caller sets it if it has reported the oversized record that it has just got.
    """

    def __init__(self, read: Reading, window: Arena, on_fault: Callable[[int, tuple[str, str]], None]) -> None:
        self._read = read
        self._window = window
        self._on_fault = on_fault
        self._base = 0  # the offset of the window in the file
        self._start = 0  # of the bytes in the window that are not consumed yet
        self._end = 0
        self._is_at_end = False
        self.is_malformed = False

    @property
    def offset(self) -> int:
        """Of the first byte that is not consumed yet."""
        return self._base + self._start

    def __iter__(self) -> Iterator[Record]:
        while view := self._at_record():
            header = parse_header(view[:HEADER_MAX])
            if isinstance(header, int):
                self._skip(_FAULTS.get(header) or (TRUNCATED if len(view) < HEADER_MAX else _FAULTS[3]))
                continue
            size, length, kind, record_id, url, date = header
            if length > CONTENT_MAX:
                view = self._peek(size + PEEKED_BYTES)
                self.is_malformed = False
                yield Record(self.offset, kind, record_id, url, date, view[:size], view[size:][:PEEKED_BYTES], True)
                self._pass_oversized(size + length)
                continue
            end = size + length
            if len(view) < end + _LOOKAHEAD:
                view = self._peek(end + _LOOKAHEAD)
            if len(view) < end or not _RECORD_END.match(view, end, end + _LOOKAHEAD):
                self._skip(TRUNCATED)
                continue
            yield Record(self.offset, kind, record_id, url, date, view[:size], view[size:end])
            self._start += end

    def _at_record(self) -> memoryview:
        """Consumes line ends, and returns the bytes from the next record on; none at the end of the file."""
        while True:
            view = self._peek(HEADER_MAX)
            blanks = _BLANKS.match(view)
            assert blanks is not None
            self._start += blanks.end()
            if self._is_at_end or len(view) - blanks.end() >= HEADER_MAX:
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

    def _pass_oversized(self, size: int) -> None:
        if self.is_malformed:
            self._resynchronize()
            return
        offset = self.offset
        while size and (view := self._peek(1)):
            step = min(size, len(view))
            self._start += step
            size -= step
        if size or not _RECORD_END.match(self._peek(_LOOKAHEAD), 0, _LOOKAHEAD):
            self._on_fault(offset, TRUNCATED)
            self._resynchronize()

    def _skip(self, fault: tuple[str, str]) -> None:
        self._on_fault(self.offset, fault)
        self._resynchronize()

    def _resynchronize(self) -> None:
        """Consumes at least a byte, and all up to the next version. That may follow a truncated text directly."""
        self._start = min(self._start + 1, self._end)
        while view := self._peek(2 * _LOOKAHEAD):
            if version := _VERSION.search(view):
                self._start += version.start()
                return
            self._start += len(view) if self._is_at_end else len(view) - _LOOKAHEAD
