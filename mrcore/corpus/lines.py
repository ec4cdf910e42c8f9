"""Reads and writes documents stored one per line, as JSON objects or plain text."""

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
FAULTS = {  # (problem, remedy) by mr_document_fault code
    1: ("a line that is not a JSON object", "fix the line"),
    2: ("objects and arrays nested more than 1,000 deep", "fix the line"),
    3: ("an invalid escape or an unescaped control character", "fix the line"),
    NOT_UTF8: ("text that is not UTF-8", "convert the file, as iconv does"),
    5: ("an object with a duplicate key", "keep the last value with --duplicates last (duplicates='last')"),
    NO_TEXT: ("a text that is missing or is no string", "fix the record"),
}


class LineReader:
    """Reads the lines that start within a span of an uncompressed file.

    Args:
        edit: is called with the lines of each batch before they are parsed, and may overwrite them.

    Attributes:
        frame: the number of the input frame (see ``FRAME``) in which all lines of the current batch start.
        lacks_newline: the batch is the file's last line, which has no newline and may be truncated.
    """

    unit = "line"

    def __init__(
        self, batch: Documents, fd: int, span: Span, form: RowForm, edit: Callable[[memoryview], None] | None = None
    ) -> None:
        self._batch = batch
        self._edit = edit
        self._fd = fd
        self._span = span
        self._form = form
        self.frame = 0
        self.lacks_newline = False

    def batches(self, progress: Callable[[int], None]) -> Iterator[None]:
        """Refills the batch and yields, until the span ends.

        The incomplete last line of a truncated file is dropped.
        """
        span = self._span
        raw = self._batch.raw
        buffered = 0
        with reading(span.path):
            head = b"" if span.start > len(BOM) else read_at(self._fd, WARC_HEAD_BYTES, 0)
            check_not_warc(span.path, head)
            begin = len(BOM) if head.startswith(BOM) else 0
            base = next_line(self._fd, span.start, span.stop) if span.start > begin else begin
        # The buffer holds ``buffered`` bytes, starting at file offset ``base``.
        while base < span.stop:
            if buffered >= LINE_MAX:
                raise InputError(
                    f"a document is too large (1 GiB or more): {shown(span.path)}, byte {base}: split or remove the "
                    "document"
                )
            target_size = min(buffered + max(WINDOW, buffered // 2), span.size - base, LINE_MAX)
            raw.reserve(target_size + 1, buffered)
            if target_size > buffered:
                with reading(span.path):
                    count = read_into(self._fd, raw.view[buffered:target_size], base + buffered)
                if not count and base + buffered < span.size:  # the read may have updated the size of decompressed text
                    raise changed(span.path, span.state)
            elif span.cut:
                return
            else:
                raw.view[buffered] = ord("\n")
                count = 1
                self.lacks_newline = True
            buffered = buffered + count
            # Yield the complete lines in batches that never cross a frame boundary.
            batch_start = 0
            while True:
                self.frame = (base + batch_start) // FRAME
                batch_end = self._batch.split(
                    batch_start, min(span.stop, (self.frame + 1) * FRAME) - base, buffered, base
                )
                if batch_end == batch_start:
                    break
                if self._edit is not None:
                    self._edit(raw.view[batch_start:batch_end])
                yield
                batch_start = batch_end
            progress(min(batch_start, span.stop - base))
            if batch_start:
                raw.view[: buffered - batch_start] = raw.view[batch_start:buffered]
            base = base + batch_start
            buffered = buffered - batch_start

    def decode(self, field: int) -> list[tuple[int, int]]:
        """Loads a field as the batch's texts. Returns the index and fault code of each malformed record."""
        return self._batch.parse(field)

    def place(self, index: int) -> str:
        """Returns the file and line of a record, for an error message."""
        return line_at(self._fd, self._span, self._batch.record(index)[1], bool(self._form.encoding))

    def keys(self, index: int) -> list[str]:
        """Returns the dotted names of a record's string fields."""
        try:
            return list(_strings_in(json.loads(self._batch.record(index)[2], strict=False), ""))
        except ValueError, RecursionError:
            return []


def _strings_in(value: Any, name: str) -> Iterator[str]:
    """Yields the dotted path of each string in a JSON value. ``name`` is the value's own path, with a leading dot."""
    if isinstance(value, str):
        yield name[1:]
    for key, inner in value.items() if isinstance(value, dict) else ():
        yield from _strings_in(inner, f"{name}.{key}")


def missing_field_hint(name: str, available: Sequence[str], option: str) -> str:
    """Returns the advice that ends an error message about a missing text field."""
    available_text = f": it has {shown(', '.join(available[:12]))}" if available else ""
    return did_you_mean(name, available, f"name the text with --{option} ({option.replace('-', '_')}=){available_text}")


class LineWriter:
    """Writes lines to a file or a piece of one, ending a compressed frame at each frame boundary of the input."""

    def __init__(self, write: Callable[[Any], object], compression: str, *, is_piece: bool = False) -> None:
        self._write = write
        self._is_piece = is_piece
        self._compressor = Compressor(compression) if compression else None
        self._frame = 0
        self._is_empty = True

    def add(self, batch: Documents, reader: LineReader, key: str, marks: list[bytes | None] | None) -> int:
        """Writes the records of a batch and returns their count. ``marks``, if given, are added under ``key``."""
        if reader.frame != self._frame:
            self._frame = reader.frame
            self._flush()
        head = json.dumps(key, ensure_ascii=False).encode() + b":" if key else b""
        return batch.write(self.write, marks and [mark and head + mark for mark in marks])

    def write(self, text: bytes | memoryview) -> None:
        """Writes lines, compressing them if the output is compressed."""
        self._is_empty = False
        for data in (text,) if self._compressor is None else self._compressor.feed(text):
            self._write(data)

    def append(self, blocks: Iterable[bytes | memoryview]) -> None:
        """Copies a piece that a task has already encoded and compressed."""
        for data in blocks:
            self._is_empty = False
            self._write(data)

    def _flush(self) -> None:
        for data in () if self._compressor is None else self._compressor.flush():
            self._write(data)

    def close(self) -> None:
        """Flushes the compressor, and writes the codec's trailer unless this writer produces only part of a file."""
        self._flush()
        if self._compressor is not None and not self._is_piece:
            self._write(self._compressor.trailer(is_empty=self._is_empty))

    def abandon(self) -> None:
        """Does nothing: a line writer has no resources to release after an error."""
