"""Decompresses a whole file straight into the buffer of its reader, without a temporary file.

Readers ask for bytes by their offsets, as they do of a plain file. The first MiB stays in memory, because headers are
read more than once. Any other step backward decompresses the file again; only error messages take one, to count lines.
"""

from __future__ import annotations

import contextlib

from msgspec.structs import force_setattr, replace

from mrcore.errors import InputError
from mrcore.formats.codecs.decompression import planned_decompressor
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input
from mrcore.storage.inputs.remote_files import virtual_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.spec import RowSource, Span

UNKNOWN_SIZE = 1 << 62
HEAD_BYTES = (1 << 20) + 1  # more than a reader's first window, so that it knows if that is the whole text
_STEP_BYTES = 256 << 10  # most libraries return a new object for each call, which at this size stays in the L2 cache


@contextlib.contextmanager
def decompressed(
    packed: Span, rows: RowSource | None, encoding: str, on_estimate: Callable[[int], None]
) -> Iterator[Span]:
    """Yields the span of a file's text; see :func:`mrcore.engine.scan.unpacking.sequential`.

    A checksum comes after its data. So the file is always read to its end, also if the body needs less or fails: a
    faulty row may be the result of damage, and then the damage is the error.
    """
    with contextlib.ExitStack() as files:
        text = _Text(packed, rows, encoding, on_estimate, files)
        with virtual_file(text.read) as path:
            force_setattr(text.span, "file", path)
            try:
                yield text.span
            except Exception:
                if not text.has_failed:
                    text.finish()
                raise
            text.finish()


class _Text:
    """The text of a compressed file.

    Attributes:
        span: its readers hold it already when the size turns up, so this one span is changed in place.
        has_failed: a read has raised an error, after which the library's state is of no use.
    """

    def __init__(
        self,
        packed: Span,
        rows: RowSource | None,
        encoding: str,
        on_estimate: Callable[[int], None],
        files: contextlib.ExitStack,
    ) -> None:
        self.span = replace(packed, start=0, stop=UNKNOWN_SIZE, size=UNKNOWN_SIZE, raw=True, state=None, rows=0)
        self.has_failed = False
        self._packed = packed
        self._encoding = encoding
        self._on_estimate = on_estimate
        self._files = files
        # If rows end too early, their reader says so when it gets there: a job may want only the first.
        self._may_be_cut = rows is not None and not encoding
        self._expects_cut = rows is not None and self._may_be_cut and bool(rows.skips)
        self._rewind()
        head = memoryview(bytearray(HEAD_BYTES))
        self._head = head[: self._fill(head, 0)]

    def read(self, view: memoryview, offset: int) -> int:
        """Fills a buffer with the text from an offset on, as far as it goes. Returns the number of bytes."""
        cached = self._head[offset : offset + len(view)]
        view[: len(cached)] = cached
        self.has_failed = True
        count = len(cached) + self._fill(view[len(cached) :], offset + len(cached))
        self._on_estimate(self._estimated_size())
        self.has_failed = False
        return count

    def finish(self) -> None:
        """Reads to the end of the file, which verifies it and completes the span."""
        while self.span.size == UNKNOWN_SIZE:
            self.read(memoryview(bytearray(_STEP_BYTES)), self._offset)

    def _fill(self, view: memoryview, offset: int) -> int:
        count = 0
        with reading(self._packed.path):
            while count < len(view) and offset + count < self.span.size:
                gap = offset + count - self._offset
                if gap < 0:
                    self._rewind()
                elif gap:
                    self._decompress(memoryview(bytearray(min(gap, _STEP_BYTES))))
                    self._on_estimate(self._estimated_size())
                else:
                    count += self._decompress(view[count : count + _STEP_BYTES])
        return count

    def _decompress(self, view: memoryview) -> int:
        try:
            count = self._read(view)
        except InputError as error:
            if self._expects_cut or not self._may_be_cut or not isinstance(error.__cause__, EOFError):
                raise
            self._expects_cut = True  # the quicker reader of gzip loses the last text before a cut
            self._rewind()
            return 0
        self._offset += count
        if not count:
            force_setattr(self.span, "stop", self._offset)
            force_setattr(self.span, "size", self._offset)
            if self._decompressor is not None and self._decompressor.is_cut:
                force_setattr(self.span, "cut", str(self._decompressor.damaged(EOFError())))
            self._files.close()  # which checks that the file has not changed
        return count

    def _rewind(self) -> None:
        self._files.close()
        fd = self._files.enter_context(open_input(self._packed.original, self._packed.state))
        self._read, self._decompressor = planned_decompressor(
            fd, self._packed, self._encoding, may_be_cut=self._expects_cut
        )
        self._offset = 0

    def _estimated_size(self) -> int:
        if self.span.size != UNKNOWN_SIZE:
            return self.span.size
        if self._decompressor is None or not self._decompressor.packed_bytes:
            return max(self._offset, self._packed.planned_bytes or 0)
        return self._offset * self._packed.size // self._decompressor.packed_bytes
