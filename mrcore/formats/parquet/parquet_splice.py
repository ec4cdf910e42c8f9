"""Builds one Parquet footer for row groups that were encoded as separate files, with the bytes of a single writer.

The pages of a row group do not depend on their place in the file. Only some numbers in the footer do, so a footer is
cut at these numbers, and joined again with their new values. The footer is in Thrift's compact protocol.
"""

from __future__ import annotations

import msgspec

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

MAGIC = b"PAR1"

# Thrift's type codes.
_BYTE = 3
_INTEGERS = (4, 5, 6)
_DOUBLE = 7
_BINARY = 8
_LISTS = (9, 10)
_STRUCT = 12
# Field ids of FileMetaData, RowGroup, ColumnChunk and ColumnMetaData.
_FILE_ROWS = 3
_FILE_GROUPS = 4
_GROUP_COLUMNS = 1
_GROUP_OFFSET = 5
_GROUP_ORDINAL = 7
_CHUNK_OFFSET = 2
_CHUNK_METADATA = 3
_PAGE_OFFSETS = (9, 10, 11)
_LAST_PLAIN_CHUNK_FIELD = 3  # later fields refer to a page index, or to encryption
_BLOOM_FILTER_OFFSET = 14
_ORDINAL = -1


class CutFooter(msgspec.Struct, array_like=True):
    """A footer, cut at the numbers that depend on where its row groups are.

    Attributes:
        head, middle, tail: the bytes before the number of rows, between it and the list of row groups, and after that.
        numbers: for each cut in the row groups, an offset in the file, or -1 for the ordinal of a group.
        texts: the bytes of the row groups before each cut, and after the last.
    """

    head: bytes
    rows: int
    middle: bytes
    groups: int
    texts: list[bytes]
    numbers: list[int]
    tail: bytes


class _NotSpliceable(Exception):
    """The footer refers to data outside the pages, which has offsets of its own."""


class _Cutter:
    """Walks through a footer that pyarrow has just written."""

    def __init__(self, footer: bytes) -> None:
        self._footer = footer
        self._at = 0
        self._cut_end = 0
        self._texts: list[bytes] = []
        self._numbers: list[int] = []

    def cut(self) -> CutFooter:
        footer = CutFooter(b"", 0, b"", 0, self._texts, self._numbers, b"")
        for field, kind in self._fields():
            if field == _FILE_ROWS:
                footer.head = self._text_to(self._at)
                footer.rows = self._varint() >> 1
                self._cut_end = self._at
            elif field == _FILE_GROUPS:
                footer.middle = self._text_to(self._at)
                footer.groups, _ = self._list_header()
                self._cut_end = self._at
                for _ in range(footer.groups):
                    self._cut_group()
                self._texts.append(self._text_to(self._at))
            else:
                self._skip(kind)
        footer.tail = self._text_to(len(self._footer))
        return footer

    def _cut_group(self) -> None:
        for field, kind in self._fields():
            if field == _GROUP_COLUMNS:
                for _ in range(self._list_header()[0]):
                    self._cut_chunk()
            elif field in (_GROUP_OFFSET, _GROUP_ORDINAL):
                self._cut_number(is_ordinal=field == _GROUP_ORDINAL)
            else:
                self._skip(kind)

    def _cut_chunk(self) -> None:
        for field, kind in self._fields():
            if field > _LAST_PLAIN_CHUNK_FIELD:
                raise _NotSpliceable
            if field == _CHUNK_OFFSET:
                self._cut_number()
            elif field == _CHUNK_METADATA:
                self._cut_metadata()
            else:
                self._skip(kind)

    def _cut_metadata(self) -> None:
        for field, kind in self._fields():
            if field == _BLOOM_FILTER_OFFSET:
                raise _NotSpliceable
            if field in _PAGE_OFFSETS:
                self._cut_number()
            else:
                self._skip(kind)

    def _cut_number(self, *, is_ordinal: bool = False) -> None:
        start = self._at
        number = self._varint() >> 1
        if number or is_ordinal:  # an offset of 0 means that there is none
            self._texts.append(self._text_to(start))
            self._numbers.append(_ORDINAL if is_ordinal else number)
            self._cut_end = self._at

    def _text_to(self, end: int) -> bytes:
        """Returns the bytes from the previous cut to ``end``."""
        start = self._cut_end
        self._cut_end = end
        return self._footer[start:end]

    def _fields(self) -> Iterator[tuple[int, int]]:
        """Yields the id and the type of each field of a struct. The caller must read or skip the value."""
        field = 0
        while header := self._footer[self._at]:
            self._at += 1
            field = field + (header >> 4) if header >> 4 else self._varint() >> 1
            yield field, header & 15
        self._at += 1

    def _varint(self) -> int:
        number = 0
        shift = 0
        while (byte := self._footer[self._at]) >= 128:
            number |= (byte & 127) << shift
            shift += 7
            self._at += 1
        self._at += 1
        return number | byte << shift

    def _list_header(self) -> tuple[int, int]:
        """Returns the length of a list, and the type of its items."""
        length, kind = divmod(self._footer[self._at], 16)
        self._at += 1
        return self._varint() if length == 15 else length, kind

    def _skip(self, kind: int) -> None:
        if kind in _INTEGERS:
            self._varint()
        elif kind == _BINARY:
            size = self._varint()
            self._at += size
        elif kind in _LISTS:
            length, item_kind = self._list_header()
            for _ in range(length):
                self._skip(max(item_kind, _BYTE))  # a boolean takes a byte only in a list
        elif kind == _STRUCT:
            for _, field_kind in self._fields():
                self._skip(field_kind)
        elif kind > _BINARY:
            raise _NotSpliceable
        else:
            self._at += {_BYTE: 1, _DOUBLE: 8}.get(kind, 0)


def cut_footer(footer: bytes) -> CutFooter | None:
    """Cuts a footer for :class:`Splicer`. Returns None if its file has a page index or Bloom filters."""
    try:
        return _Cutter(footer).cut()
    except _NotSpliceable:
        return None


class Splicer:
    """Collects the footers of files whose pages follow each other in one file, after its ``MAGIC``."""

    def __init__(self) -> None:
        self._last: CutFooter | None = None
        self._encoded_groups = bytearray()
        self._groups = 0
        self._rows = 0
        self._page_bytes = 0

    def add(self, footer: CutFooter, page_bytes: int) -> None:
        """Adds the next file, which has this many bytes between its leading magic and its footer."""
        ordinal = self._groups
        for text, number in zip(footer.texts, footer.numbers, strict=False):
            self._encoded_groups += text
            if number == _ORDINAL:
                self._encoded_groups += _encode_signed((ordinal + 0x8000) % 0x10000 - 0x8000)  # it has 16 bits
                ordinal += 1
            else:
                self._encoded_groups += _encode_signed(number + self._page_bytes)
        self._encoded_groups += footer.texts[-1]
        self._last = footer
        self._groups += footer.groups
        self._rows += footer.rows
        self._page_bytes += page_bytes

    def ending(self) -> bytes:
        """Returns the bytes that follow the last page: the footer, its size and the magic."""
        last = self._last
        assert last is not None
        count = self._groups
        header = bytes([count << 4 | _STRUCT]) if count < 15 else bytes([15 << 4 | _STRUCT]) + _encode_varint(count)
        footer = b"".join([last.head, _encode_signed(self._rows), last.middle, header, self._encoded_groups, last.tail])
        return footer + len(footer).to_bytes(4, "little") + MAGIC


def _encode_signed(number: int) -> bytes:
    return _encode_varint(number << 1 ^ number >> 63)


def _encode_varint(number: int) -> bytes:
    encoded = bytearray()
    while number >= 128:
        encoded.append(number & 127 | 128)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)
