"""Finds places in the middle of compressed files where decompression can begin, so that several tasks can share one.

Two kinds of file have such places: gzip as ``bgzip`` writes it, in small members whose headers say how long they are
(SAM/BAM Format Specification, section 4.1), and zstd with several frames, if each says how long its text is (RFC 8878,
section 3.1.1); those of ``pzstd`` do not. The numbers are taken on trust: the libraries that decompress the blocks
compare them with what they find.
"""

from __future__ import annotations

import os
import struct

from mrcore.base.tuples import NamedTuple
from mrcore.errors import InputError, suppress_unless_outage
from mrcore.formats.codecs.compressed import HEAD_BYTES, kind_of, unicode_of
from mrcore.formats.codecs.decompression import Decompressor, open_packed, reader_of
from mrcore.formats.codecs.zstd_dictionary import DICTIONARY_FRAME

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.discovery.inputs import Input

APART = 256 << 10
"""Bytes of text between two places that are kept, at least."""

_MEMBER = struct.Struct("<4s6xH2sHH")  # of gzip: magic, flags; length, name and size of the extra field; last byte
_ZSTD = 0xFD2FB528
_SKIPPABLE = 0x184D2A50


class Entry(NamedTuple):
    """A place where decompression can begin: its offset in the file, and that of its first byte in the text."""

    packed: int
    text: int


def find_entries(source: Input) -> list[Entry]:
    """Returns such places, in their order; the last one is the end of the text. Empty: there is only the beginning.

    Cost: it reads a few bytes of each block, a millisecond for some 50 MB.
    """
    hops = {"gzip": _next_member, "zstd": _next_frame}.get(kind_of(source.packing))
    if hops is None or source.size is None:
        return []
    found = [Entry(0, 0)]
    packed = 0
    text = 0
    blocks = 0
    with open_packed(source) as fd:
        while packed < source.size:
            hop = hops(fd, packed, source.size)
            if hop is None:
                return []
            packed = packed + hop.packed
            text = text + hop.text
            blocks += hop.text > 0
            if text >= found[-1].text + APART:
                found.append(Entry(packed, text))
        if packed != source.size or blocks < 2 or _is_recoded(fd, source):
            return []
    return [*found, Entry(packed, text)] if found[-1].text < text else found


def _is_recoded(fd: int, source: Input) -> bool:
    """Whether the text is in UTF-16 or UTF-32, so that the sizes of blocks are not those of what tasks read."""
    text = Decompressor(reader_of(fd), source.packing, source.path, looks=False)
    head = bytearray(HEAD_BYTES)
    size = 0
    with suppress_unless_outage(InputError):  # the task that reads it says so
        while size < len(head) and (count := text.readinto(memoryview(head)[size:])):
            size += count
    return bool(unicode_of(bytes(head[:size])))


def _next_member(fd: int, at: int, size: int) -> Entry | None:
    """Returns how long a member of gzip is, packed and as text; None: it does not say."""
    head = os.pread(fd, _MEMBER.size, at)
    if len(head) < _MEMBER.size:
        return None
    magic, extra, name, length, last = _MEMBER.unpack(head)
    if magic != b"\x1f\x8b\x08\x04" or (extra, name, length) != (6, b"BC", 2) or at + last >= size:
        return None
    return Entry(last + 1, int.from_bytes(os.pread(fd, 4, at + last - 3), "little"))


def _next_frame(fd: int, at: int, size: int) -> Entry | None:
    """Returns how long a frame of zstd is, packed and as text; None: it does not say."""
    head = os.pread(fd, 18, at)
    magic = int.from_bytes(head[:4], "little")
    if head.startswith(DICTIONARY_FRAME):  # a task that began behind it would lack the dictionary
        return None
    if magic & ~15 == _SKIPPABLE:
        return Entry(8 + int.from_bytes(head[4:8], "little"), 0)
    if magic != _ZSTD or len(head) < 9:
        return None
    flags = head[4]
    is_single = flags >> 5 & 1
    size_bytes = (0, 2, 4, 8)[flags >> 6]
    size_bytes = size_bytes or is_single
    start = 5 + (not is_single) + (0, 1, 2, 4)[flags & 3]
    text = int.from_bytes(head[start : start + size_bytes], "little") + (256 if size_bytes == 2 else 0)
    if not size_bytes:
        return None
    end = at + start + size_bytes
    while end < size:
        block = int.from_bytes(os.pread(fd, 3, end), "little")
        end += 3 + (1 if block >> 1 & 3 == 1 else block >> 3)  # a block that repeats a byte has only that
        if block & 1:
            return Entry(end + 4 * (flags >> 2 & 1) - at, text)
    return None
