"""Reads and writes documents that are lines: objects of JSON, or plain text."""

from __future__ import annotations

import json
from typing import Any

from mrcore.corpus.job import FRAME
from mrcore.corpus.warc import WARC_HEAD_BYTES, check_not_warc
from mrcore.engine.scan.json_rows import line_at
from mrcore.engine.scan.row_boundaries import next_line
from mrcore.errors import InputError, did_you_mean, shown
from mrcore.formats.codecs.compression import Compressor
from mrcore.formats.row_form import BOM
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import changed
from mrcore.storage.inputs.remote_files import read_at, read_into

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.engine.spec import Span
    from mrcore.formats.row_form import RowForm
    from mrcore.kernels.corpus.documents import Documents

WINDOW = 256 << 10
LINE_MAX = 1 << 30
NOT_UTF8 = 4
NO_TEXT = 6
FAULTS = {  # by mr_document_fault, with remedies
    1: ("a line that is not a JSON object", "fix the line"),
    2: ("objects and arrays nested more than 1,000 deep", "fix the line"),
    3: ("an invalid escape or an unescaped control character", "fix the line"),
    NOT_UTF8: ("text that is not UTF-8", "convert the file, as iconv does"),
    5: ("an object with a duplicate key", "keep the last value with --duplicates last (duplicates='last')"),
    NO_TEXT: ("a text that is missing or is no string", "fix the record"),
}


class LineReader:
    """Reads the lines that begin in a span of a plain file.

    Attributes:
        frame: the number of the frame in which all lines of the batch begin.
        lacks_newline: the batch is the last line of the file, which may be truncated.
    """

    unit = "line"

    def __init__(self, batch: Documents, fd: int, span: Span, form: RowForm) -> None:
        self._batch = batch
        self._fd = fd
        self._span = span
        self._form = form
        self.frame = 0
        self.lacks_newline = False

    def batches(self, progress: Callable[[int], None]) -> Iterator[None]:
        """Fills the batch again and again. Of a file that ends too early, the incomplete line is left out."""
        span = self._span
        raw = self._batch.raw
        held = 0
        with reading(span.path):
            head = b"" if span.start > len(BOM) else read_at(self._fd, WARC_HEAD_BYTES, 0)
            check_not_warc(span.path, head)
            begin = len(BOM) if head.startswith(BOM) else 0
            base = next_line(self._fd, span.start, span.stop) if span.start > begin else begin
        while base < span.stop:
            if held >= LINE_MAX:
                raise InputError(f"a document of 1 GiB or more: {shown(span.path)}, byte {base}: divide or remove it")
            wanted = min(held + max(WINDOW, held // 2), span.size - base, LINE_MAX)
            raw.reserve(wanted + 1, held)
            if wanted > held:
                with reading(span.path):
                    count = read_into(self._fd, raw.view[held:wanted], base + held)
                if not count and base + held < span.size:  # a read may find out the size of decompressed text
                    raise changed(span.path, span.state)
            elif span.cut:
                return
            else:
                raw.view[held] = ord("\n")
                count = 1
                self.lacks_newline = True
            held = held + count
            at = 0
            while True:
                self.frame = (base + at) // FRAME
                behind = self._batch.split(at, min(span.stop, (self.frame + 1) * FRAME) - base, held, base)
                if behind == at:
                    break
                yield
                at = behind
            progress(min(at, span.stop - base))
            if at:
                raw.view[: held - at] = raw.view[at:held]
            base = base + at
            held = held - at

    def decode(self, field: int) -> list[tuple[int, int]]:
        """Makes the values of a field the texts of the batch; returns the index and fault of each bad record."""
        return self._batch.parse(field)

    def place(self, index: int) -> str:
        """Returns the file and the line of a record, for an error."""
        return line_at(self._fd, self._span, self._batch.record(index)[1], bool(self._form.encoding))

    def keys(self, index: int) -> list[str]:
        """Returns the names of the strings in a record."""
        try:
            return list(_strings_in(json.loads(self._batch.record(index)[2], strict=False), ""))
        except (ValueError, RecursionError):
            return []


def _strings_in(value: Any, name: str) -> Iterator[str]:
    if isinstance(value, str):
        yield name[1:]
    for key, inner in value.items() if isinstance(value, dict) else ():
        yield from _strings_in(inner, f"{name}.{key}")


def other_field(name: str, known: Sequence[str], option: str) -> str:
    """Returns the end of the message about a field that a record lacks."""
    listed = f": it has {shown(', '.join(known[:12]))}" if known else ""
    return did_you_mean(name, known, f"name the text with --{option} ({option.replace('-', '_')}=){listed}")


class LineWriter:
    """Writes a file or a piece of one, whose compressed frames end where the frames of its input do."""

    def __init__(self, write: Callable[[Any], object], compression: str, *, is_piece: bool = False) -> None:
        self._write = write
        self._is_piece = is_piece
        self._compressor = Compressor(compression) if compression else None
        self._frame = 0
        self._is_empty = True

    def add(self, batch: Documents, reader: LineReader, key: str, marks: list[bytes | None] | None) -> int:
        """Writes the records of a batch, and returns how many."""
        if reader.frame != self._frame:
            self._frame = reader.frame
            self._flush()
        head = json.dumps(key, ensure_ascii=False).encode() + b":" if key else b""
        return batch.write(self.write, marks and [mark and head + mark for mark in marks])

    def write(self, text: bytes | memoryview) -> None:
        """Writes some lines."""
        self._is_empty = False
        for data in (text,) if self._compressor is None else self._compressor.feed(text):
            self._write(data)

    def append(self, blocks: Iterable[bytes | memoryview]) -> None:
        """Copies a piece that a task has written, and compressed."""
        for data in blocks:
            self._is_empty = False
            self._write(data)

    def _flush(self) -> None:
        for data in () if self._compressor is None else self._compressor.flush():
            self._write(data)

    def close(self) -> None:
        """Writes the rest."""
        self._flush()
        if self._compressor is not None and not self._is_piece:
            self._write(self._compressor.trailer(is_empty=self._is_empty))

    def abandon(self) -> None:
        """Does nothing, because nothing is held but memory."""
