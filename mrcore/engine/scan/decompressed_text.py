"""Decompresses a whole file straight into the buffer of its reader, without a temporary file.

Readers request bytes by offset, as from an uncompressed file. The first MiB is cached, because headers are read more
than once. Any other backward seek restarts decompression. Only error messages do that, to count lines.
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

    OnText = Callable[[memoryview, int], None]

UNKNOWN_SIZE = 1 << 62  # a placeholder for the decompressed size until the end of the text is reached
# Larger than a reader's first read, so that the reader knows whether that read covers the whole text.
HEAD_BYTES = (1 << 20) + 1
_STEP_BYTES = 256 << 10  # most libraries return a new object for each call, which at this size stays in the L2 cache


@contextlib.contextmanager
def decompressed(
    packed: Span,
    rows: RowSource | None,
    encoding: str,
    on_estimate: Callable[[int], None],
    on_text: OnText | None = None,
) -> Iterator[Span]:
    """Yields a span over the decompressed text of a file; see :func:`mrcore.engine.scan.unpacking.sequential`.

    The checksum follows the data, so the file is always read to its end, even if the ``with`` block stops early or
    fails. A malformed row may be caused by corruption, in which case the corruption is reported instead.
    """
    with contextlib.ExitStack() as files:
        text = _DecompressedText(packed, rows, encoding, on_estimate, on_text, files)
        with virtual_file(text.read) as path:
            force_setattr(text.span, "file", path)
            try:
                yield text.span
            except Exception:
                if not text.has_failed:
                    text.finish()
                raise
            text.finish()


class _DecompressedText:
    """Serves reads by offset from the decompressed text of a file.

    Attributes:
        span: the span of the text. It is updated in place once the size is known, because readers already hold it.
        has_failed: whether a read has raised an error, which leaves the decompressor unusable.
    """

    def __init__(
        self,
        packed: Span,
        rows: RowSource | None,
        encoding: str,
        on_estimate: Callable[[int], None],
        on_text: OnText | None,
        files: contextlib.ExitStack,
    ) -> None:
        self.span = replace(packed, start=0, stop=UNKNOWN_SIZE, size=UNKNOWN_SIZE, raw=True, state=None, rows=0)
        self.has_failed = False
        self._packed = packed
        self._encoding = encoding
        self._on_estimate = on_estimate
        self._on_text = on_text
        self._files = files
        # The row reader reports a truncated file only when it reaches the end, because a job may need just the first
        # rows.
        self._may_be_cut = rows is not None and not encoding
        self._expects_cut = rows is not None and self._may_be_cut and bool(rows.skips)
        self._rewind()
        head = memoryview(bytearray(HEAD_BYTES))
        self._head = head[: self._fill(head, 0)]

    def read(self, view: memoryview, offset: int) -> int:
        """Fills ``view`` with the text at ``offset``. Returns the number of bytes, which is smaller at the end."""
        cached = self._head[offset : offset + len(view)]
        view[: len(cached)] = cached
        self.has_failed = True
        count = len(cached) + self._fill(view[len(cached) :], offset + len(cached))
        self._on_estimate(self._estimated_size())
        self.has_failed = False
        return count

    def finish(self) -> None:
        """Reads to the end of the file, which verifies its checksum and sets the span's size."""
        while self.span.size == UNKNOWN_SIZE:
            self.read(memoryview(bytearray(_STEP_BYTES)), self._offset)

    def _fill(self, view: memoryview, offset: int) -> int:
        """Decompresses the text at ``offset`` into ``view``, and returns the number of bytes.

        Seeks forward by discarding text, and backward by restarting from the beginning of the file.
        """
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
        """Decompresses the next bytes into ``view``, and returns their number.

        At the end of the file, sets the span's size and returns 0. Also returns 0 after restarting with a decompressor
        that tolerates truncation.
        """
        try:
            count = self._read(view)
        except InputError as error:
            if self._expects_cut or not self._may_be_cut or not isinstance(error.__cause__, EOFError):
                raise
            self._expects_cut = True  # restart, because the faster gzip reader loses the last text before a truncation
            self._rewind()
            return 0
        if self._on_text is not None:
            self._on_text(view[:count], self._offset)
        self._offset += count
        if not count:
            force_setattr(self.span, "stop", self._offset)
            force_setattr(self.span, "size", self._offset)
            if self._decompressor is not None and self._decompressor.is_cut:
                force_setattr(self.span, "cut", str(self._decompressor.to_input_error(EOFError())))
            self._files.close()  # closing checks that the file has not changed
        return count

    def _rewind(self) -> None:
        """Reopens the file and restarts decompression from its beginning."""
        self._files.close()
        fd = self._files.enter_context(open_input(self._packed.original, self._packed.state))
        self._read, self._decompressor = planned_decompressor(
            fd, self._packed, self._encoding, may_be_cut=self._expects_cut
        )
        self._offset = 0

    def _estimated_size(self) -> int:
        """Returns the decompressed size if it is known, or else extrapolates it from the compression ratio so far."""
        if self.span.size != UNKNOWN_SIZE:
            return self.span.size
        if self._decompressor is None or not self._decompressor.packed_bytes:
            return max(self._offset, self._packed.planned_bytes or 0)
        return self._offset * self._packed.size // self._decompressor.packed_bytes
