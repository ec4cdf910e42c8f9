"""Whether a new file only holds what was read before: a compressed file of the past, or a copy of an emptied log.

Names and beginnings may be alike without that: exports of every day have the same header. So a compressed file must
also be as old or as long as what was read, and a plain one must hold the bytes before the place to which its original
was read.
"""

from __future__ import annotations

import os

from xxhash import xxh3_64_intdigest

from mrcore.formats.compressed import HEAD_BYTES, UNICODE, has_packed_name, packing_of
from mrcore.formats.decompression import Decompressor
from mrcore.streaming.sources.identity import Position
from mrcore.streaming.sources.open_file import OpenFile, open_file
from mrcore.streaming.sources.rotation import original_names

_SECOND_NS = 1_000_000_000  # some programs keep the time of a file only to the second


def is_copy(path: bytes, of: Position) -> bool:
    """Whether a file holds what was read up to a position, as far as that can be told without reading all of it.

    Raises:
        InputError: the file cannot be read.
    """
    may_be = _may_be_packed(path, of) if has_packed_name(path) else of.path in original_names(path)[1:]
    file = open_file(path) if may_be and of.offset else None  # any file begins with what an empty one held
    if file is None:
        return False
    try:
        packing = packing_of(path, os.pread(file.fd, HEAD_BYTES, 0))
        return _is_packed_copy(file, packing, of) if packing not in ("", *UNICODE) else file.has(of)
    finally:
        file.close()


def may_go_on(path: bytes, behind: Position) -> bool:
    """Whether a compressed file seems to hold what comes behind a position in a plain one.

    Only its text tells for sure; see :meth:`mrcore.streaming.sources.packed_file.PackedFile.holds`.

    Raises:
        InputError: the file cannot be read.
    """
    file = open_file(path) if has_packed_name(path) and _may_be_packed(path, behind) else None
    if file is None:
        return False
    try:
        packing = packing_of(path, os.pread(file.fd, HEAD_BYTES, 0))
        is_later = file.status().written_ns // _SECOND_NS >= behind.written_ns // _SECOND_NS
        return bool(packing) and behind.checked >= 0 and is_later and _begins_alike(file, packing, behind)
    finally:
        file.close()


def _may_be_packed(path: bytes, of: Position) -> bool:
    """Whether a compressed file has the name for it. A log may be renamed several times before it is compressed."""
    names = original_names(path)
    is_renamed = of.checked >= 0 and original_names(of.path)[-1] in names
    return (is_renamed or of.path in names) and not has_packed_name(of.path)


def _is_packed_copy(file: OpenFile, packing: str, of: Position) -> bool:
    status = file.status()
    is_as_old = status.written_ns // _SECOND_NS == of.written_ns // _SECOND_NS
    if of.checked < 0:  # nobody has seen what the original held
        return is_as_old
    if packing == "gzip" and of.is_complete:  # whose end says how long the text is
        size = int.from_bytes(os.pread(file.fd, 4, max(0, status.size - 4)), "little")
        is_as_old = size == of.offset & 0xFFFF_FFFF
    return (is_as_old or not of.is_complete) and _begins_alike(file, packing, of)


def _begins_alike(file: OpenFile, packing: str, of: Position) -> bool:
    offset = 0

    def read(view: memoryview) -> int:
        nonlocal offset
        count = os.preadv(file.fd, [view], offset)
        offset += count
        return count

    text, size = bytearray(max(1, of.file.head_bytes)), 0
    reader = Decompressor(read, packing, file.path, looks=False).readinto
    with memoryview(text) as view:
        while size < len(text) and (count := reader(view[size:])):
            size += count
    return size == of.file.head_bytes and xxh3_64_intdigest(text[:size]) == of.file.head
