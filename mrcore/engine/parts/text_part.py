"""Writes a text part: its header and lines, escaped and compressed as the target specifies."""

from __future__ import annotations

import itertools
import os

from mrcore.engine.parts import Part
from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input
from mrcore.storage.outputs.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.parts import Progress
    from mrcore.engine.parts.range_writer import RangeWriter
    from mrcore.formats.text.text_encoder import TextEncoder
    from mrcore.kernels.values.columns import Columns, LineWriter

READ_BYTES = 1 << 20  # the maximum bytes of text read from a file at a time


class TextPart(Part):
    """Writes text to a separate file, or to a range of the job's single output file."""

    _file: PartWriter | RangeWriter
    _encoder: TextEncoder | None = None
    _formatter: LineWriter | None = None  # buffers formatted rows until it has a full chunk

    def _open(self) -> None:
        if self.target.into is None:
            self._file = self._opened.enter_context(PartWriter(self.path, sync=self._sync, disk=self._disk))
        else:
            from mrcore.engine.parts.range_writer import RangeWriter

            self._file = self._opened.enter_context(RangeWriter(self.target.into))
        if self.target.text is not None:
            from mrcore.formats.text.text_encoder import TextEncoder

            self._encoder = TextEncoder(self.target.text)
        self._encode(self.target.head)

    def write(self, data: bytes | memoryview) -> None:
        """Appends text."""
        self._flush_rows()
        self._encode(data)

    def add(self, columns: Columns) -> None:
        """Appends a line for each row."""
        if self._formatter is None:
            from mrcore.kernels.values.columns import LineWriter

            self._formatter = LineWriter(*self.line_format)
        for text in self._formatter.write(columns):
            self._encode(text)

    def append_file(self, path: bytes, progress: Progress, start: int = 0, stop: int = 0) -> None:
        """Appends a range of a file of plain text."""
        if self._encoder is None and not isinstance(self._file, PartWriter):  # a RangeWriter can copy without a buffer
            with open_input(path) as fd:
                while start < stop and (count := self._file.copy(fd, start, stop - start)):
                    start += count
                    progress(0)
        for text in read_range(path, start, stop):
            self.write(text)
            progress(0)

    def append_first(self, path: bytes, count: int) -> None:
        """Appends the first lines of a file of plain text."""
        with reading(path), open(path, "rb") as file:
            size = sum(map(len, itertools.islice(file, count)))
        self.append_file(path, lambda count: None, 0, size)

    def _finish(self) -> None:
        """Flushes the buffered rows and the encoder, and records the file's size."""
        self._flush_rows()
        if self._encoder is not None:
            for data in self._encoder.finish(is_last=self.ends_file):
                self._file.write(data)
        self.payload = self.size

    def _flush_rows(self) -> None:
        if self._formatter is not None:
            for text in self._formatter.finish():
                self._encode(text)

    def _encode(self, text: bytes | memoryview) -> None:
        """Writes text to the file, through the encoder if there is one."""
        for data in (text,) if self._encoder is None else self._encoder.feed(text):
            self._file.write(data)


def read_range(path: bytes, start: int, stop: int) -> Iterator[bytes]:
    """Yields the bytes ``[start, stop)`` of a file, in chunks.

    Raises:
        CorruptionError: the file ends before ``stop``.
    """
    with open_input(path) as fd, reading(path):
        while start < stop:
            text = os.pread(fd, min(READ_BYTES, stop - start), start)
            if not text:
                raise CorruptionError(f"corrupt part file: {shown(path)}: it ends at byte {start}: run the job again")
            start += len(text)
            yield text
