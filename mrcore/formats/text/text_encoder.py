"""Applies formula escaping and compression to output text, and decompresses such files for reading.

The options are a :class:`mrcore.formats.text.text_options.TextOptions`.
"""

from __future__ import annotations

import contextlib
import os

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.formats.text.text_options import TextOptions

_PIECE_BYTES = 1 << 20


class TextEncoder:
    """Escapes and compresses the lines of one output file, which arrive in pieces of any size."""

    def __init__(self, options: TextOptions) -> None:
        from mrcore.formats.codecs.compression import Compressor  # lazy: all jobs load this module, few need these

        self._escaper = None
        if options.formulas:
            from mrcore.formats.csv.formulas import FormulaEscaper

            self._escaper = FormulaEscaper(options.formulas, is_strict=options.is_strict)
        self._compressor = Compressor(options.compression) if options.compression else None
        self._is_empty = True

    def feed(self, text: bytes | memoryview) -> Iterator[bytes]:
        """Consumes a piece of text, and yields the encoded bytes that are ready to be written."""
        return self._compress(text if self._escaper is None else self._escaper.feed(text))

    def finish(self, *, is_last: bool = True) -> Iterator[bytes]:
        """Yields the buffered bytes, followed by the file's trailer if this is the last range of the file."""
        if self._escaper is not None and (rest := self._escaper.flush()):
            yield from self._compress(rest)
        if self._compressor is not None:
            yield from self._compressor.flush()
            if is_last:
                yield self._compressor.trailer(is_empty=self._is_empty)

    def encode(self, pieces: Iterable[bytes]) -> Iterator[bytes]:
        """Yields the encoded bytes of a complete file with this text."""
        for piece in pieces:
            yield from self.feed(piece)
        yield from self.finish()

    def _compress(self, text: bytes | memoryview) -> Iterator[bytes]:
        self._is_empty &= not text
        yield from (bytes(text),) if self._compressor is None else self._compressor.feed(text)


@contextlib.contextmanager
def plain_copy(path: bytes, compression: str) -> Iterator[bytes]:
    """Decompresses a file into a temporary file, and yields the path of that copy.

    Raises:
        InputError: the file cannot be read, or is damaged.
    """
    import tempfile

    from mrcore.formats.codecs.decompression import Decompressor
    from mrcore.storage.filesystem.files import reading, writing
    from mrcore.storage.inputs.mapped import open_input

    with writing(os.fsencode(tempfile.gettempdir())), tempfile.TemporaryFile() as copy:
        with open_input(path) as fd, memoryview(bytearray(_PIECE_BYTES)) as piece:
            text = Decompressor(lambda view: os.readv(fd, [view]), compression, path)
            while True:
                with reading(path):
                    count = text.readinto(piece)
                if not count:
                    break
                copy.write(piece[:count])
        copy.flush()
        yield b"/proc/self/fd/%d" % copy.fileno()
