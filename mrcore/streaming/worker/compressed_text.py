"""Exposes parts of a possibly compressed followed file as plain files, for random access.

This is needed for the header, which defines the fields of all rows, and for the text around a malformed row, whose
number the error reports.
"""

from __future__ import annotations

import contextlib
import os

from mrcore.engine.scan.pieces import PieceCutter, borders_of
from mrcore.engine.spec import Span
from mrcore.formats.codecs.decompression import Decompressor, reader_of
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.streams import memory_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.spec import RowSource
    from mrcore.streaming.worker.followed_file import Opened

_PIECE = 16 << 20  # bytes of text that are in memory at a time, while its rows are counted


def _text_of(file: Opened) -> Decompressor:
    """Returns a decompressor at the start of the file. Seeking is safe: all other readers use explicit offsets."""
    os.lseek(file.fd, 0, os.SEEK_SET)
    return Decompressor(reader_of(file.fd), file.packing, file.path, may_grow=True)


@contextlib.contextmanager
def head_of(file: Opened, size: int) -> Iterator[int]:
    """Yields a descriptor of a plain file that starts with the first ``size`` bytes of text after any padding."""
    if not file.packing and not file.padding:
        yield file.fd
        return
    with memory_file() as head, reading(file.path):
        os.lseek(file.fd, file.padding, os.SEEK_SET)
        read = _text_of(file).readinto if file.packing else reader_of(file.fd)
        buffer = memoryview(bytearray(size))
        padding = file.padding if file.packing else 0
        while padding and (count := read(buffer[:padding])):
            padding -= count
        while len(buffer) and (count := read(buffer)):
            head.write(buffer[:count])
            buffer = buffer[count:]
        yield head.fileno()


@contextlib.contextmanager
def piece_of(file: Opened, source: RowSource, start: int, stop: int) -> Iterator[tuple[int, Span]]:
    """Yields a descriptor of a plain file with the text ``[start, stop)`` at its original offset, and its span.

    Args:
        source: determines how rows are counted.
        start: the offset at which a row begins.
    """
    if not file.packing:
        size = os.fstat(file.fd).st_size
        yield file.fd, Span(file.path, 0, size, size, raw=True)
        return
    with memory_file() as piece, reading(file.path):
        cutter = PieceCutter(_text_of(file).readinto, borders_of(source, file.path))
        for until in (*range(_PIECE, start, _PIECE), start):
            cutter.write(piece.fileno(), until)
            os.ftruncate(piece.fileno(), 0)
        written = cutter.write(piece.fileno(), stop)
        yield (
            piece.fileno(),
            Span(
                file.path,
                written.start,
                written.stop,
                written.stop,
                raw=True,
                packing=file.packing,
                rows=written.rows,
                file=b"/proc/self/fd/%d" % piece.fileno(),
            ),
        )
