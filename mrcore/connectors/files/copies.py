"""Determines whether a plain or compressed file is a copy of data that was read from another file.

A position holds checksums of the first bytes of its file and of the bytes before its offset. Names and first bytes may
match by chance: for example, daily exports all have the same header. So a copy must match both checksums.
"""

from __future__ import annotations

import enum
import os
import sys

from xxhash import xxh3_64_intdigest

from mrcore.connectors.files.identity import HEAD_BYTES, FileId, Position
from mrcore.connectors.files.open_file import OpenFile, opened
from mrcore.errors import InputError
from mrcore.formats.codecs.compressed import HEAD_BYTES as MARK_BYTES
from mrcore.formats.codecs.compressed import UNICODE, has_compressed_suffix, packing_of
from mrcore.formats.codecs.decompression import Decompressor

_SECOND_NS = 1_000_000_000  # some programs preserve a file's mtime only to the second
_PIECE_BYTES = 256 << 10


class Match(enum.Enum):
    """How the content of a file compares with the data that was read up to a position."""

    OTHER = "it is something else"
    SHORTER = "it begins alike, and ends before the position: more was written and read after the copy was made"
    EQUAL = "it ends at the position"
    LONGER = "it goes on behind the position"


def compare(path: bytes, position: Position) -> Match:
    """Compares the content of a file with the data that was read up to a position, and returns how they match.

    A compressed file whose first bytes match may have to be decompressed up to the position.

    Raises:
        InputError: the file cannot be opened.
    """
    with opened(path) as file:
        return Match.OTHER if file is None else compare_open(file, position)


def compare_open(file: OpenFile, position: Position) -> Match:
    """Compares the content of an open file with the data read up to a position, and returns how they match."""
    status = file.status()
    # Compression preserves the mtime.
    has_same_mtime = status.written_ns // _SECOND_NS == position.written_ns // _SECOND_NS
    try:
        codec = packing_of(file.path, os.pread(file.fd, MARK_BYTES, 0))
        if position.inner >= 0 or has_compressed_suffix(position.path) or codec in ("", *UNICODE):
            return _compare_bytes(file, status.size, position)
        if position.file.head_bytes:
            return _compare_text(file, codec, position, is_untouched=status.written_ns == position.written_ns)
    except InputError:  # unsupported or corrupt; the error is reported if the file's rows are read
        has_same_mtime = status.written_ns == position.written_ns
    return Match.EQUAL if has_same_mtime and position.is_complete and position.offset else Match.OTHER


def is_beginning_of(copy: OpenFile, log: OpenFile) -> bool:
    """Whether the whole content of ``copy``, which may be compressed, is a prefix of the plain file ``log``."""
    return shared_size(copy, log) > 0


def shared_size(copy: OpenFile, log: OpenFile) -> int:
    """Returns the uncompressed size of ``copy`` if its content is a prefix of the plain file ``log``, or else 0."""
    try:
        codec = packing_of(copy.path, os.pread(copy.fd, MARK_BYTES, 0))
        if codec in ("", *UNICODE):
            end = copy.position(copy.status().size) if copy.file.head_bytes else None
        else:
            end = _end_of_text(copy, codec, log, log.status().size + 1)
    except InputError:  # unsupported or corrupt; the error is reported if the file's rows are read
        return 0
    return end.offset if end is not None and log.matches_position(end) else 0


def is_extended_by(file: OpenFile, later: OpenFile) -> bool:
    """Whether the content of ``file`` is a proper prefix of ``later``. Both may be compressed."""
    try:
        codec = packing_of(file.path, os.pread(file.fd, MARK_BYTES, 0))
        if codec in ("", *UNICODE):
            return compare_open(later, file.position(file.status().size)) is Match.LONGER
        end = _end_of_text(file, codec, None, sys.maxsize)
    except InputError:  # unsupported or corrupt; the error is reported if the file's rows are read
        return False
    return end is not None and compare_open(later, end) is Match.LONGER


def padding_of(path: bytes) -> int:
    """Returns the number of leading NUL bytes in a file's uncompressed content.

    Raises:
        InputError: the file cannot be read.
    """
    with opened(path) as file:
        if file is None:
            return 0
        codec = packing_of(path, os.pread(file.fd, MARK_BYTES, 0))
        return DecompressedScanner(file, codec).measure_padding() if codec else file.padding


def _end_of_text(file: OpenFile, codec: str, reference: OpenFile | None, size_max: int) -> Position | None:
    """Returns the position at the end of a compressed file's content, reading at most up to ``size_max``.

    Returns None if the content is empty, or if it does not start with the same bytes as ``reference``.
    """
    text = DecompressedScanner(file, codec)
    head = text.head()
    identity = FileId(0, 0, 0, xxh3_64_intdigest(head), len(head))
    if not head or (reference is not None and not reference.has_same_head(identity)):
        return None
    tail = text.read_to(size_max)
    return Position(identity, b"", text.offset, xxh3_64_intdigest(tail), len(tail), 0)


def _compare_bytes(file: OpenFile, size: int, position: Position) -> Match:
    """Compares the raw bytes of a file with the checksums and the offset of a position."""
    if not position.file.head_bytes or not file.has_same_head(position.file):
        return Match.OTHER
    if size < position.offset:
        return Match.SHORTER
    if position.checked >= 0 and not file.matches_position(position):
        return Match.OTHER
    return Match.LONGER if size > position.offset else Match.EQUAL


def _compare_text(file: OpenFile, codec: str, position: Position, *, is_untouched: bool) -> Match:
    """Compares the decompressed content of a file with the checksums and the offset of a position.

    ``is_untouched`` is whether the file has exactly the position's mtime. If so, a large file that was read to its end
    is compared only by its first bytes.
    """
    text = DecompressedScanner(file, codec)
    head_size = position.file.head_bytes
    head = text.head()
    if position.file.head not in (
        xxh3_64_intdigest(head[:head_size]),
        text.padding and xxh3_64_intdigest(bytes(head_size)),
    ):
        return Match.OTHER
    if is_untouched and position.is_complete and position.offset > _PIECE_BYTES:
        return Match.EQUAL
    tail = text.read_to(position.offset)
    if text.offset < position.offset:
        return Match.SHORTER
    if position.checked >= 0 and xxh3_64_intdigest(tail) != position.check:
        return Match.OTHER
    text.read_to(position.offset + 1)
    return Match.LONGER if text.offset > position.offset else Match.EQUAL


class DecompressedScanner:
    """Scans the decompressed content of a file once, in bounded memory.

    Attributes:
        padding: the number of leading NUL bytes, once :meth:`head` has been called.
        offset: the offset that :meth:`read_to` has reached.
    """

    def __init__(self, file: OpenFile, packing: str) -> None:
        self._file = file
        self._compressed_offset = 0
        self._decompressor = Decompressor(self._read_compressed, packing, file.path, may_grow=True)
        # The most recently decompressed bytes, and the offset after them.
        self._buffer = b""
        self._end = 0
        self.padding = 0
        self.offset = 0

    def head(self) -> bytes:
        """Returns the first bytes after any leading NUL bytes. It must be the first method called."""
        head = b""
        while len(head) < HEAD_BYTES and (piece := self._read(_PIECE_BYTES if self._end else 4 * HEAD_BYTES)):
            head += piece if head else b"" if piece == bytes(len(piece)) else piece.lstrip(b"\0")
            self.padding = self._end - len(head)
        self._buffer = bytes(min(self.padding, HEAD_BYTES)) + head
        return head[:HEAD_BYTES]

    def measure_padding(self) -> int:
        """Returns the number of leading NUL bytes. Call it instead of :meth:`head`."""
        self.head()
        return self.padding

    def read_to(self, offset: int) -> bytes:
        """Advances to an offset or to the end, and returns up to ``HEAD_BYTES`` bytes that precede that point."""
        while self._end < offset and (piece := self._read(_PIECE_BYTES)):
            self._buffer = self._buffer[-HEAD_BYTES:] + piece
        self.offset = min(offset, self._end)
        tail = self._buffer[: max(0, len(self._buffer) - (self._end - self.offset))][-HEAD_BYTES:]
        return tail.rjust(min(self.offset, HEAD_BYTES), b"\0")

    def _read(self, size: int) -> bytes:
        """Decompresses and returns the next bytes, at most ``size``."""
        with memoryview(bytearray(size)) as view:
            piece = bytes(view[: self._decompressor.readinto(view)])
        self._end += len(piece)
        return piece

    def _read_compressed(self, view: memoryview) -> int:
        """Reads the next compressed bytes into ``view``, and returns their number."""
        count = os.preadv(self._file.fd, [view], self._compressed_offset)
        self._compressed_offset += count
        return count
