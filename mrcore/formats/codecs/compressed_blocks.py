"""Finds the offsets in a compressed file where decompression can start, so that several tasks can share the file.

Two kinds of file have such split points. One is gzip from ``bgzip``, whose small members record their size in their
headers (SAM/BAM Format Specification, section 4.1). The other is zstd with several frames that each record their
uncompressed size (RFC 8878, section 3.1.1), which frames from ``pzstd`` do not. The sizes are trusted here, because the
libraries verify them during decompression.
"""

from __future__ import annotations

import os
import struct

from mrcore.base.tuples import NamedTuple
from mrcore.errors import InputError, suppress_unless_outage
from mrcore.formats.codecs.compressed import HEAD_BYTES, kind_of, unicode_of
from mrcore.formats.codecs.decompression import Decompressor, open_raw_input, reader_of
from mrcore.formats.codecs.zstd_dictionary import DICTIONARY_FRAME

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.discovery.inputs import Input

SPLIT_POINT_DISTANCE_MIN = 256 << 10
"""The minimum distance between two split points, in uncompressed bytes."""

# A BGZF header: magic and flags; length, name and size of the extra field; offset of the last byte.
_MEMBER = struct.Struct("<4s6xH2sHH")
_ZSTD = 0xFD2FB528
_SKIPPABLE = 0x184D2A50


class Entry(NamedTuple):
    """A point where decompression can start: its offset in the compressed file and in the uncompressed text."""

    packed: int
    text: int


def find_entries(source: Input) -> list[Entry]:
    """Returns the points where decompression can start, in order, followed by the end of the text.

    Returns an empty list if the file cannot be split. Reads a few bytes of each block, which takes about a millisecond
    per 50 MB.
    """
    measure_block = {"gzip": _next_member, "zstd": _next_frame}.get(kind_of(source.packing))
    if measure_block is None or source.size is None:
        return []
    entries = [Entry(0, 0)]
    file_offset = 0
    text_offset = 0
    blocks = 0
    with open_raw_input(source) as fd:
        while file_offset < source.size:
            block_size = measure_block(fd, file_offset, source.size)
            if block_size is None:
                return []
            file_offset = file_offset + block_size.packed
            text_offset = text_offset + block_size.text
            blocks += block_size.text > 0
            if text_offset >= entries[-1].text + SPLIT_POINT_DISTANCE_MIN:
                entries.append(Entry(file_offset, text_offset))
        if file_offset != source.size or blocks < 2 or _is_recoded(fd, source):
            return []
    return [*entries, Entry(file_offset, text_offset)] if entries[-1].text < text_offset else entries


def _is_recoded(fd: int, source: Input) -> bool:
    """Whether the text is UTF-16 or UTF-32, in which case block sizes do not match the UTF-8 that tasks read."""
    text = Decompressor(reader_of(fd), source.packing, source.path, looks=False)
    head = bytearray(HEAD_BYTES)
    size = 0
    with suppress_unless_outage(InputError):  # the task that reads the file reports the error
        while size < len(head) and (count := text.readinto(memoryview(head)[size:])):
            size += count
    return bool(unicode_of(bytes(head[:size])))


def _next_member(fd: int, offset: int, size: int) -> Entry | None:
    """Returns the compressed and uncompressed size of the BGZF member at ``offset``, or None if there is none."""
    head = os.pread(fd, _MEMBER.size, offset)
    if len(head) < _MEMBER.size:
        return None
    magic, extra, name, length, last = _MEMBER.unpack(head)
    if magic != b"\x1f\x8b\x08\x04" or (extra, name, length) != (6, b"BC", 2) or offset + last >= size:
        return None
    return Entry(last + 1, int.from_bytes(os.pread(fd, 4, offset + last - 3), "little"))


def _next_frame(fd: int, offset: int, size: int) -> Entry | None:
    """Returns the compressed and uncompressed size of a zstd frame, or None if the frame prevents splitting."""
    head = os.pread(fd, 18, offset)
    magic = int.from_bytes(head[:4], "little")
    if head.startswith(DICTIONARY_FRAME):  # a task that started after this frame would lack the dictionary
        return None
    if magic & ~15 == _SKIPPABLE:
        return Entry(8 + int.from_bytes(head[4:8], "little"), 0)
    if magic != _ZSTD or len(head) < 9:
        return None
    # Parse the frame header (RFC 8878, section 3.1.1.1).
    flags = head[4]
    is_single_segment = flags >> 5 & 1
    size_bytes = (0, 2, 4, 8)[flags >> 6]
    size_bytes = size_bytes or is_single_segment
    start = 5 + (not is_single_segment) + (0, 1, 2, 4)[flags & 3]
    text_size = int.from_bytes(head[start : start + size_bytes], "little") + (256 if size_bytes == 2 else 0)
    if not size_bytes:
        return None
    # Walk the block headers to the last block, which a 4-byte checksum may follow.
    end = offset + start + size_bytes
    while end < size:
        block = int.from_bytes(os.pread(fd, 3, end), "little")
        end += 3 + (1 if block >> 1 & 3 == 1 else block >> 3)  # an RLE block stores a single byte
        if block & 1:
            return Entry(end + 4 * (flags >> 2 & 1) - offset, text_size)
    return None
