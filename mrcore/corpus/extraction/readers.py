"""The readers that fill a batch with JSON lines which they make of WARC records, or of whole files.

A web page that is removed becomes a line with an empty text and the member ``extraction``, which holds the reason. So
a later stage can list the removal without the WARC file; see :func:`removed_pages`.
"""

from __future__ import annotations

import codecs
import contextlib
import io
import os

import msgspec

from mrcore.base.config import MIB, show_size
from mrcore.base.urls import without_secrets
from mrcore.corpus.extraction.charsets import check_readable
from mrcore.corpus.extraction.html_text import HtmlExtractor, PageTooLarge
from mrcore.corpus.extraction.removals import CONTENT_MAX, RemovedPage
from mrcore.corpus.extraction.responses import header_value, is_page, states_html
from mrcore.corpus.extraction.segments import joined
from mrcore.corpus.extraction.warc_records import READ_BYTES, TRUNCATED, WarcRecords
from mrcore.corpus.job import EXTRACTION_BYTES, FRAME
from mrcore.corpus.lines import FAULTS, NOT_UTF8, WINDOW
from mrcore.corpus.steps import Extract
from mrcore.errors import BudgetError, InputError, StoreUnavailableError, shown
from mrcore.formats.codecs.compressed import HEAD_BYTES, packing_of
from mrcore.formats.codecs.decompression import Decompressor, reader_of
from mrcore.formats.row_form import BOM
from mrcore.kernels.corpus.documents import Arena
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input, read_unchanged, shown_name
from mrcore.storage.inputs.remote_files import read_at

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.corpus.extraction.warc_records import Record
    from mrcore.corpus.scan import Scan
    from mrcore.engine.spec import Span
    from mrcore.formats.codecs.decompression import Reading

FILE_MAX = 128 * MIB  # of a whole file; with escapes its line stays below the limit of lines
_SMALL_FILE = MIB  # which is read in one call
_TEXT_END = b'"}\n'
_encode = msgspec.json.encode


class _ExtractingReader:
    """Has the interface of :class:`mrcore.corpus.lines.LineReader`. Places are offsets in the lines that it makes."""

    unit = "row"
    lacks_newline = False

    def __init__(self, scan: Scan) -> None:
        self._scan = scan
        self._batch = scan.batch
        self._window = Arena(scan.task.allocate)
        self._used = 0  # bytes of the lines that no batch has taken yet
        self._base = 0  # bytes of the lines before these
        self.frame = 0

    def _add(self, members: dict[str, str | None], text: bytes | memoryview, tail: bytes = _TEXT_END) -> bool:
        """Adds a line; returns False if the text is not UTF-8."""
        end = self._batch.append_line(self._used, _encode(members)[:-1] + b',"text":"', text, tail)
        self._used = max(self._used, end)
        return end >= 0

    def _flush(self) -> Iterator[None]:
        """Fills the batch with the lines so far, a frame at a time."""
        start = 0
        while start < self._used:
            self.frame = (self._base + start) // FRAME
            start = self._batch.split(start, (self.frame + 1) * FRAME - self._base, self._used, self._base)
            yield
        self._base += self._used
        self._used = 0

    def decode(self, field: int) -> list[tuple[int, int]]:
        """See :meth:`mrcore.corpus.lines.LineReader.decode`."""
        return self._batch.parse(field)

    def place(self, index: int) -> str:
        """Returns the file of a document, for an error."""
        return shown(self._scan.span.path)

    def keys(self, index: int) -> list[str]:
        """Returns the names of the strings in a document."""
        return list(msgspec.json.decode(self._batch.record(index)[2]))


class WarcReader(_ExtractingReader):
    """Reads one file. Its documents are the ``conversion`` records, and the web pages.

    Attributes:
        has_removals: it has made a line for a removed page.
    """

    def __init__(self, scan: Scan) -> None:
        super().__init__(scan)
        self._span = scan.span
        self._step = scan.task.job.extraction or Extract("warc")
        self._extractor: HtmlExtractor | None = None
        self._has_fault_at_end = False
        self.has_removals = False

    def batches(self, progress: Callable[[int], None]) -> Iterator[None]:
        """Fills the batch again and again."""
        span = self._span
        with contextlib.closing(_Text(span)) as text:
            records = WarcRecords(text.readinto, self._window, self._skip, _is_text)
            reported = 0
            for record in joined(self._sound(records)):
                if record.type in (b"conversion", b"continuation") or is_page(record):
                    self._add_record(record)
                if self._used >= WINDOW:
                    yield from self._flush()
                if text.packed_bytes > reported:
                    progress((text.packed_bytes - reported) * (span.planned_bytes or 0) // span.size)
                    reported = text.packed_bytes
            if text.is_cut and not self._has_fault_at_end:  # the compressed data ends between two records
                self._skip(records.offset, TRUNCATED)
            self._scan.count_bytes(records.offset)
        yield from self._flush()

    def _skip(self, offset: int, fault: tuple[str, str]) -> None:
        self._has_fault_at_end = True
        self._scan.skip_input(self._span.path, offset, fault)

    def _sound(self, records: WarcRecords) -> Iterator[Record]:
        """Yields the records, and notes that no fault has followed them."""
        for record in records:
            self._has_fault_at_end = False
            yield record

    def _add_record(self, record: Record) -> None:
        """Adds the line of a document, or of its removal."""
        try:
            if record.segment:
                raise RemovedPage("missing_segment")
            if record.type == b"conversion":
                self._add_text(record)
            else:
                self._add_page(record)
        except RemovedPage as removal:
            self.has_removals = True
            self._add(self._members_of(record), b"", b'","extraction":%b}\n' % _encode(removal.reason))

    def _add_text(self, record: Record) -> None:
        if self._step.keep_html:
            raise RemovedPage("not_html", "text/plain")
        if record.is_oversized:
            raise RemovedPage("too_large", limit=CONTENT_MAX)
        if not self._add(self._members_of(record), record.content):
            text = str(record.content, "utf-8", "replace")
            check_readable(text, "utf-8")
            self._add(self._members_of(record), text.encode())

    def _add_page(self, record: Record) -> None:
        if self._extractor is None:
            self._extractor = HtmlExtractor(self._scan.task.memory // 2 + EXTRACTION_BYTES["warc"])
        text_of = self._extractor.html_of if self._step.keep_html else self._extractor.text_of
        try:
            self._add(self._members_of(record), text_of(record).encode(errors="replace"))
        except PageTooLarge as error:
            what = f"a web page may take {show_size(error.args[0])} of memory"
            place = f"{shown(self._span.path)}, byte {record.offset}"
            how = f"raise --memory to {show_size(2 * error.args[0])} for each worker, or lower -j"
            raise BudgetError(f"{what}: {place}: {how}") from None

    def _members_of(self, record: Record) -> dict[str, str | None]:
        url = record.url.decode(errors="replace")
        if url.startswith("<") and url.endswith(">"):  # the grammar of WARC 1.0 has brackets, which wget writes
            url = url[1:-1]
        headers = {name: header_value(record, name) for name in self._step.headers}
        return {
            "id": record.id.decode(errors="replace"),
            "url": url,
            "date": record.date.decode(errors="replace"),
            **headers,
        }


def _is_text(record: Record) -> bool:
    return record.type == b"conversion" or states_html(record)


class _Text:
    """Reads the decompressed bytes of a file, up to where it may be truncated.

    Attributes:
        packed_bytes: of the file that were read.
        is_cut: the compressed data ends too early.
    """

    def __init__(self, span: Span) -> None:
        self._span = span
        self._opened = contextlib.ExitStack()
        self._delivered = 0
        self.packed_bytes = 0
        self.is_cut = False
        self._read = self._open()

    def _open(self) -> Reading:
        span = self._span
        fd = self._opened.enter_context(open_input(span.original, span.state))
        with reading(span.path):
            packing = "" if span.raw else packing_of(span.path, read_at(fd, HEAD_BYTES, 0))
        read_packed = reader_of(fd, span.state)
        consumed = 0

        def read(view: memoryview) -> int:
            nonlocal consumed
            with reading(span.path):
                count = read_packed(view)
            consumed += count
            self.packed_bytes = max(self.packed_bytes, consumed)
            return count

        return Decompressor(read, packing, span.path, may_grow=self.is_cut, looks=False).readinto if packing else read

    def readinto(self, view: memoryview) -> int:
        """Fills a part of the buffer; returns how many bytes, and 0 at the end."""
        try:
            count = self._read(view)
        except InputError as error:
            if self.is_cut or not isinstance(error.__cause__, EOFError):
                raise
            # The quick reader of gzip loses the last text before a cut, so the other one begins again.
            self.is_cut = True
            self._opened.close()
            self._read = self._open()
            behind = self._delivered
            while behind and (skipped := self._read(view[:behind])):
                behind -= skipped
            count = self._read(view)
        self._delivered += count
        return count

    def close(self) -> None:
        """Closes the file, and raises ``InputError`` if it has changed."""
        self._opened.close()


class FilesReader(_ExtractingReader):
    """Reads all files of a task. The task's arguments have their ids."""

    def batches(self, progress: Callable[[int], None]) -> Iterator[None]:
        """Fills the batch again and again."""
        for span, name in zip(self._scan.source.spans, self._scan.task.arguments.names, strict=True):
            fault = self._add_file(span, os.fsdecode(name).encode(errors="backslashreplace").decode())
            if fault is not None:
                self._scan.skip_input(span.path, *fault)
            progress(span.planned_bytes or 0)
            if self._used >= WINDOW:
                yield from self._flush()
        yield from self._flush()

    def _add_file(self, span: Span, name: str) -> tuple[int, tuple[str, str]] | None:
        """Adds a document; else returns the offset of what is wrong with it, what that is, and a remedy."""
        small = read_unchanged(span.original, span.size, span.state) if span.size <= _SMALL_FILE else None
        with contextlib.ExitStack() as stack, reading(span.path):
            if small is None:
                fd = stack.enter_context(open_input(span.original, span.state))
                head = read_at(fd, HEAD_BYTES, 0)
                read = reader_of(fd, span.state)
            else:
                head = small[:HEAD_BYTES]
                read = io.BytesIO(small).readinto
            try:
                packing = "" if span.raw else packing_of(span.path, head)
                if small is None or packing:
                    text = self._read_all(Decompressor(read, packing, span.path).readinto if packing else read)
                else:
                    text = memoryview(small)
            except StoreUnavailableError:
                raise
            except InputError as error:  # an archive, or damaged compressed data
                return 0, (str(error).partition(":")[0], "leave the file out")
        self._scan.count_bytes(len(text))
        if len(text) > FILE_MAX:
            return 0, (f"a file of more than {FILE_MAX // MIB} MiB", "divide it, or read its lines as documents")
        if self._scan.task.job.is_verbatim:
            path = os.fsencode(without_secrets(os.fsdecode(shown_name(span.path))))
            self._add({"id": path.decode("latin-1")}, str(text, "latin-1").encode())
            return None
        if self._add({"id": name}, text[len(BOM) :] if text[: len(BOM)] == BOM else text):
            return None
        return _first_fault(text), FAULTS[NOT_UTF8]

    def _read_all(self, read: Reading) -> memoryview:
        """Returns the text of a file, or more than the limit of it."""
        size = 0
        while size <= FILE_MAX:
            self._window.reserve(size + READ_BYTES, size)
            count = read(self._window.view[size : size + READ_BYTES])
            if not count:
                break
            size += count
        return self._window.view[:size]


def _first_fault(text: memoryview) -> int:
    """Returns the offset of the first byte that is not UTF-8."""
    start = 0
    try:
        while start < len(text):
            piece = text[start : start + READ_BYTES]
            start += codecs.utf_8_decode(piece, "strict", start + len(piece) == len(text))[1]
    except UnicodeDecodeError as error:
        return start + error.start
    return start


def removed_pages(scan: Scan) -> Callable[[], None]:
    """Returns the filter that gives the lines of removed web pages their reasons."""

    def apply() -> None:
        if not getattr(scan.reader, "has_removals", True):
            return
        scan.decode("text" if "text" in scan.names else "")  # which later steps would parse the lines for again
        reasons = scan.batch.reasons
        for index, reason in enumerate(scan.column("extraction")):
            if reason and reasons[index] is None:
                reasons[index] = b"," + reason[1:-1]

    return apply
