"""Compares a file, plain or compressed, with what was read of another one.

A position has checksums of the first bytes of its file and of those before its offset. Names and beginnings may be
alike by chance: the exports of every day have the same header. So a copy must have both.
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
from mrcore.formats.codecs.compressed import UNICODE, has_packed_name, packing_of
from mrcore.formats.codecs.decompression import Decompressor

_SECOND_NS = 1_000_000_000  # some programs keep the time of a file only to the second
_PIECE_BYTES = 256 << 10


class Match(enum.Enum):
    """How the text of a file compares with what was read up to a position."""

    OTHER = "it is something else"
    SHORTER = "it begins alike, and ends before the position: more was written and read after the copy was made"
    EQUAL = "it ends at the position"
    LONGER = "it goes on behind the position"


def compare(path: bytes, position: Position) -> Match:
    """Compares a file with what was read. Cost: a compressed file that begins alike may be read up to the position.

    Raises:
        InputError: the file cannot be opened.
    """
    with opened(path) as file:
        return Match.OTHER if file is None else compare_open(file, position)


def compare_open(file: OpenFile, position: Position) -> Match:
    """Does the same with an open file."""
    status = file.status()
    is_as_old = status.written_ns // _SECOND_NS == position.written_ns // _SECOND_NS  # compression keeps that time
    try:
        packing = packing_of(file.path, os.pread(file.fd, MARK_BYTES, 0))
        if position.inner >= 0 or has_packed_name(position.path) or packing in ("", *UNICODE):
            return _compare_bytes(file, status.size, position)
        if position.file.head_bytes:
            return _compare_text(file, packing, position, is_untouched=status.written_ns == position.written_ns)
    except InputError:  # a format that we cannot read, or damage: whoever needs its rows will say so
        is_as_old = status.written_ns == position.written_ns
    return Match.EQUAL if is_as_old and position.is_complete and position.offset else Match.OTHER


def is_beginning_of(copy: OpenFile, log: OpenFile) -> bool:
    """Whether a plain file begins with all of the text of another one, which may be compressed."""
    return shared_size(copy, log) > 0


def shared_size(copy: OpenFile, log: OpenFile) -> int:
    """Returns the size of the text of a file if a plain one begins with all of it, and else 0."""
    try:
        packing = packing_of(copy.path, os.pread(copy.fd, MARK_BYTES, 0))
        if packing in ("", *UNICODE):
            end = copy.position(copy.status().size) if copy.file.head_bytes else None
        else:
            end = _end_of_text(copy, packing, log, log.status().size + 1)
    except InputError:  # as above
        return 0
    return end.offset if end is not None and log.has(end) else 0


def is_extended_by(file: OpenFile, later: OpenFile) -> bool:
    """Whether another file has all the text of this one, and more. Both may be compressed."""
    try:
        packing = packing_of(file.path, os.pread(file.fd, MARK_BYTES, 0))
        if packing in ("", *UNICODE):
            return compare_open(later, file.position(file.status().size)) is Match.LONGER
        end = _end_of_text(file, packing, None, sys.maxsize)
    except InputError:  # as above
        return False
    return end is not None and compare_open(later, end) is Match.LONGER


def padding_of(path: bytes) -> int:
    """Returns how many NUL bytes the text of a file begins with.

    Raises:
        InputError: it cannot be read.
    """
    with opened(path) as file:
        if file is None:
            return 0
        packing = packing_of(path, os.pread(file.fd, MARK_BYTES, 0))
        return Text(file, packing).measure_padding() if packing else file.padding


def _end_of_text(file: OpenFile, packing: str, like: OpenFile | None, size_max: int) -> Position | None:
    """Returns the end of a compressed file's text; None: it is empty, or does not begin like another file."""
    text = Text(file, packing)
    head = text.head()
    identity = FileId(0, 0, 0, xxh3_64_intdigest(head), len(head))
    if not head or (like is not None and not like.begins_as(identity)):
        return None
    tail = text.read_to(size_max)
    return Position(identity, b"", text.offset, xxh3_64_intdigest(tail), len(tail), 0)


def _compare_bytes(file: OpenFile, size: int, position: Position) -> Match:
    if not position.file.head_bytes or not file.begins_as(position.file):
        return Match.OTHER
    if size < position.offset:
        return Match.SHORTER
    if position.checked >= 0 and not file.has(position):
        return Match.OTHER
    return Match.LONGER if size > position.offset else Match.EQUAL


def _compare_text(file: OpenFile, packing: str, position: Position, *, is_untouched: bool) -> Match:
    text = Text(file, packing)
    count = position.file.head_bytes
    head = text.head()
    if position.file.head not in (xxh3_64_intdigest(head[:count]), text.padding and xxh3_64_intdigest(bytes(count))):
        return Match.OTHER
    if is_untouched and position.is_complete and position.offset > _PIECE_BYTES:
        return Match.EQUAL
    before = text.read_to(position.offset)
    if text.offset < position.offset:
        return Match.SHORTER
    if position.checked >= 0 and xxh3_64_intdigest(before) != position.check:
        return Match.OTHER
    text.read_to(position.offset + 1)
    return Match.LONGER if text.offset > position.offset else Match.EQUAL


class Text:
    """Goes through the text of a compressed file once, in little memory.

    Attributes:
        padding: how many NUL bytes it begins with, once :meth:`head` was called.
        offset: how far :meth:`read_to` has come.
    """

    def __init__(self, file: OpenFile, packing: str) -> None:
        self._file = file
        self._taken = 0
        self._text = Decompressor(self._take, packing, file.path, may_grow=True)
        # the last text that was decompressed, and the offset behind it
        self._held = b""
        self._end = 0
        self.padding = 0
        self.offset = 0

    def head(self) -> bytes:
        """Returns the first bytes behind the padding. It must be the first call."""
        head = b""
        while len(head) < HEAD_BYTES and (piece := self._read(_PIECE_BYTES if self._end else 4 * HEAD_BYTES)):
            head += piece if head else b"" if piece == bytes(len(piece)) else piece.lstrip(b"\0")
            self.padding = self._end - len(head)
        self._held = bytes(min(self.padding, HEAD_BYTES)) + head
        return head[:HEAD_BYTES]

    def measure_padding(self) -> int:
        """Returns the padding, in the place of a call of :meth:`head`."""
        self.head()
        return self.padding

    def read_to(self, offset: int) -> bytes:
        """Goes on to an offset or to the end, and returns the last bytes before that."""
        while self._end < offset and (piece := self._read(_PIECE_BYTES)):
            self._held = self._held[-HEAD_BYTES:] + piece
        self.offset = min(offset, self._end)
        before = self._held[: max(0, len(self._held) - (self._end - self.offset))][-HEAD_BYTES:]
        return before.rjust(min(self.offset, HEAD_BYTES), b"\0")

    def _read(self, size: int) -> bytes:
        with memoryview(bytearray(size)) as view:
            piece = bytes(view[: self._text.readinto(view)])
        self._end += len(piece)
        return piece

    def _take(self, view: memoryview) -> int:
        count = os.preadv(self._file.fd, [view], self._taken)
        self._taken += count
        return count
