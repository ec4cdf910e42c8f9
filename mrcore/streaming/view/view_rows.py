"""The row representation of a view: an encoded key, by which rows are sorted, and the row's staged text."""

from __future__ import annotations

import contextlib
from datetime import datetime
from decimal import Context, Decimal
from typing import Any, Protocol

import msgspec

from mrcore.engine.column_names import BOUNDS
from mrcore.engine.python.literals import literal
from mrcore.engine.scan.csv_pieces import CsvPieces
from mrcore.errors import UsageError
from mrcore.formats.csv.csv_header import encode_row
from mrcore.formats.row_form import Column
from mrcore.formats.typed_text import PICKLE_MARK, parse_line
from mrcore.kernels.python.codec import KeyTypeError, decode_key
from mrcore.kernels.python.codec import encode_key as encode_pair_key
from mrcore.kernels.values.columns import encode_key
from mrcore.kernels.values.value import DECIMALS, counted
from mrcore.storage.outputs.partfile import lines_of_part, pieces_of_part
from mrcore.streaming.program import TYPED
from mrcore.streaming.view.view_blocks import BlockReader
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.kernels.values.columns import Columns
    from mrcore.streaming.view.view_blocks import Block

REPLACES = "replaces"
"""The column of a session's row that lists the earlier sessions that it supersedes."""


class ViewForm(msgspec.Struct, frozen=True):
    """The schema of a view.

    Attributes:
        columns: the columns of its rows; empty if it holds pairs.
        key: the key columns.
        has_objects: whether the pairs have keys and values of any type, rather than words and counts.
    """

    columns: tuple[Column, ...] = ()
    key: tuple[str, ...] = ()
    has_objects: bool = False


class Change(msgspec.Struct, array_like=True):
    """An insertion, update or deletion of one row.

    Attributes:
        row: the row's text; None for a deletion.
        end: the end of the row's window; ``TIME_MIN`` if it has no window.
    """

    key: bytes
    row: bytes | None
    end: int = TIME_MIN


class RowText(Protocol):
    """Encodes the keys and parses the row text of one kind of view. By default, blocks are not supported."""

    def changes(self, path: bytes) -> Iterator[Change]:
        """Yields a change for each row of a staged file."""

    def blocks(self, text: bytes, *, has_head: bool) -> list[Block] | None:
        """Parses text into blocks, or returns None if the rows are not window rows in key order.

        Args:
            has_head: whether the text is a staged file, with a header. If such rows can supersede others, None is
                returned.
        """
        return None

    def block(self, text: bytes) -> Block:
        """Rebuilds a single block from its text."""
        raise AssertionError("this kind of view does not store its rows in blocks")

    def key_of(self, key: Any) -> bytes:
        """Encodes a key, or its leading columns."""

    def value_of(self, row: bytes) -> Any:
        """Decodes a row's text into the value that a lookup returns."""

    def elements(self, rows: list[tuple[bytes, bytes]]) -> list[Any]:
        """Returns the elements of the dataset, given their keys and text."""


def row_text(form: ViewForm) -> RowText:
    """Returns the key and row codec for a view's schema."""
    if form.columns:
        return _Rows(form)
    return _Pairs() if form.has_objects else _Numbers()


class _Numbers(RowText):
    """The codec for (word, count) pairs."""

    def changes(self, path: bytes) -> Iterator[Change]:
        for line in lines_of_part(path):
            word, _, number = line[:-1].rpartition(b"\t")
            yield Change(word, number)

    def key_of(self, key: Any) -> bytes:
        if not isinstance(key, bytes | str):
            raise UsageError(f"invalid key: {key!r}: the keys of this view are words, so use bytes or str")
        return key.encode() if isinstance(key, str) else key

    def value_of(self, row: bytes) -> int:
        return int(row)

    def elements(self, rows: list[tuple[bytes, bytes]]) -> list[Any]:
        return [(key, int(row)) for key, row in rows]


class _Pairs(RowText):
    """The codec for pairs from user functions. A row is the whole line; a str key equals its UTF-8 bytes."""

    def changes(self, path: bytes) -> Iterator[Change]:
        for line in lines_of_part(path):
            yield Change(self.key_of(parse_line(line, TYPED)[0]), line)

    def key_of(self, key: Any) -> bytes:
        if isinstance(key, bytes | str):
            return key.encode() if isinstance(key, str) else key
        text = literal(key, True)
        if text.startswith(PICKLE_MARK):
            # A key that a shuffle would reject is looked up unchanged.
            with contextlib.suppress(KeyTypeError, ValueError):
                return literal(decode_key(*encode_pair_key(key)), True)  # normalizes equal times and Decimals
        return text

    def value_of(self, row: bytes) -> Any:
        return parse_line(row, TYPED)[1]

    def elements(self, rows: list[tuple[bytes, bytes]]) -> list[Any]:
        return [parse_line(row, TYPED) for _, row in rows]


class _Rows(RowText):
    """The codec for rows with a schema, stored as CSV lines."""

    def __init__(self, form: ViewForm) -> None:
        self._names = tuple([column.name for column in form.columns])
        self._types = [column.type for column in form.columns]
        self._key = [self._names.index(name) for name in form.key]
        self._pieces = CsvPieces(self._types)
        self._end = self._names.index(BOUNDS[1]) if BOUNDS[1] in self._names else -1
        self._start = self._names.index(BOUNDS[0]) if BOUNDS[0] in form.key else -1
        self._replaces = self._names.index(REPLACES) if REPLACES in self._names and self._start >= 0 else -1
        self._blocks: BlockReader | None = None
        is_plain = all(self._types[index] != "json" for index in self._key)
        if is_plain and self._key and self._key[0] == self._start and self._end >= 0:
            self._blocks = BlockReader(self._types, self._key, self._end)

    def changes(self, path: bytes) -> Iterator[Change]:
        for columns in self._pieces.read_all(pieces_of_part(path, len(encode_row(self._names)))):
            yield from self._changes_in(columns)

    def blocks(self, text: bytes, *, has_head: bool) -> list[Block] | None:
        if self._blocks is None or (has_head and self._replaces >= 0):
            return None
        return self._blocks.read(text, len(encode_row(self._names)) if has_head else 0)

    def block(self, text: bytes) -> Block:
        assert self._blocks is not None, "expected a view whose rows can be stored in blocks"
        return self._blocks.read_one(text)

    def _changes_in(self, columns: Columns) -> Iterator[Change]:
        """Yields a change for each row of a batch, preceded by deletions of the sessions that it supersedes."""
        nulls = [None] * columns.rows
        values = [columns.values(index) for index in self._key]
        ends, replaced = [nulls if index < 0 else columns.values(index) for index in (self._end, self._replaces)]
        for key, row, end, superseded in zip(
            zip(*values, strict=True), self._pieces.lines(), ends, replaced, strict=True
        ):
            for start, _ in superseded or ():
                yield Change(
                    _encode_key_prefix(
                        [
                            datetime.fromisoformat(start) if index == self._start else value
                            for index, value in zip(self._key, key, strict=True)
                        ]
                    ),
                    None,
                )
            counted_end = counted(end)
            yield Change(_encode_key_prefix(key), row, TIME_MIN if counted_end is None else counted_end[1])

    def key_of(self, key: Any) -> bytes:
        values = key if isinstance(key, tuple) else (key,)
        if len(values) > len(self._key):
            names = ", ".join([self._names[index] for index in self._key])
            raise UsageError(f"key has {len(values)} values, which is too many: {key!r}: the key columns are {names}")
        try:
            return _encode_key_prefix(
                [_coerce_to_type(self._types[index], value) for index, value in zip(self._key, values, strict=False)]
            )
        except (TypeError, OverflowError) as error:
            raise UsageError(f"invalid key: {key!r}: {error}") from error

    def value_of(self, row: bytes) -> dict[str, Any]:
        element: dict[str, Any] = self.elements([(b"", row)])[0]
        return element

    def elements(self, rows: list[tuple[bytes, bytes]]) -> list[Any]:
        pieces = CsvPieces(self._types)  # a new parser, because several threads may query at once
        text = b"".join([row for _, row in rows])
        return [element for columns in pieces.read_all([text]) for element in columns.dicts(self._names)]


def _encode_key_prefix(values: Any) -> bytes:
    """Encodes key values so that the result is a prefix of the encoding of any longer key."""
    return encode_key([*values, None])[:-1]


def _coerce_to_type(kind: str, value: Any) -> Any:
    """Converts a key value to the representation of a column of type ``kind``."""
    if kind == "float" and type(value) is int:
        return float(value)
    if kind in DECIMALS and isinstance(value, int | Decimal):
        # The thread's context is the user's, and may have too few digits.
        return Decimal(value).quantize(Decimal(f"1e-{DECIMALS.index(kind)}"), context=Context(prec=28))
    return value
