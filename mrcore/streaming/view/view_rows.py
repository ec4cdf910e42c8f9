"""Rows as a view holds them: the bytes of a key, by which they are in order, and the text that an end has of them."""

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
"""The column of sessions that names others whose place a row takes."""


class ViewForm(msgspec.Struct, frozen=True):
    """What the rows of a view are like.

    Attributes:
        columns: of rows; empty: they are pairs of a word and its number.
        key: the columns that name a row.
        has_objects: the pairs have keys and values of any type.
    """

    columns: tuple[Column, ...] = ()
    key: tuple[str, ...] = ()
    has_objects: bool = False


class Change(msgspec.Struct, array_like=True):
    """A row that is new, or has changed.

    Attributes:
        row: None: the key has no row any more.
        end: of its window; ``TIME_MIN``: it has none.
    """

    key: bytes
    row: bytes | None
    end: int = TIME_MIN


class RowText(Protocol):
    """Knows the text of rows. By default, they are in no blocks."""

    def changes(self, path: bytes) -> Iterator[Change]:
        """Yields the rows of a file that an end has got."""

    def blocks(self, text: bytes, *, has_head: bool) -> list[Block] | None:
        """Returns the rows of a text in blocks; None: they are not in the order of their keys, or not of windows.

        Args:
            has_head: it is a file that an end has got. Its rows may take the place of others, and then are in no block.
        """
        return None

    def block(self, text: bytes) -> Block:
        """Returns a block again, given its text."""
        raise AssertionError("such rows are in no blocks")

    def key_of(self, key: Any) -> bytes:
        """Returns the bytes of a key, or of its first columns."""

    def value_of(self, row: bytes) -> Any:
        """Returns what a view answers for a key."""

    def elements(self, rows: list[tuple[bytes, bytes]]) -> list[Any]:
        """Returns the elements of the dataset, given their keys and text."""


def row_text(form: ViewForm) -> RowText:
    """Returns what knows the text of such rows."""
    if form.columns:
        return _Rows(form)
    return _Pairs() if form.has_objects else _Numbers()


class _Numbers(RowText):
    """Pairs of a word and its number."""

    def changes(self, path: bytes) -> Iterator[Change]:
        for line in lines_of_part(path):
            word, _, number = line[:-1].rpartition(b"\t")
            yield Change(word, number)

    def key_of(self, key: Any) -> bytes:
        if not isinstance(key, bytes | str):
            raise UsageError(f"invalid word: {key!r}: use bytes or str")
        return key.encode() if isinstance(key, str) else key

    def value_of(self, row: bytes) -> int:
        return int(row)

    def elements(self, rows: list[tuple[bytes, bytes]]) -> list[Any]:
        return [(key, int(row)) for key, row in rows]


class _Pairs(RowText):
    """Pairs that functions made. A row is the whole line, and text is the same key as its bytes."""

    def changes(self, path: bytes) -> Iterator[Change]:
        for line in lines_of_part(path):
            yield Change(self.key_of(parse_line(line, TYPED)[0]), line)

    def key_of(self, key: Any) -> bytes:
        if isinstance(key, bytes | str):
            return key.encode() if isinstance(key, str) else key
        text = literal(key, True)
        if text.startswith(PICKLE_MARK):
            with contextlib.suppress(KeyTypeError, ValueError):  # what no shuffle takes is looked up as it is
                return literal(decode_key(*encode_pair_key(key)), True)  # equal times and Decimals become one form
        return text

    def value_of(self, row: bytes) -> Any:
        return parse_line(row, TYPED)[1]

    def elements(self, rows: list[tuple[bytes, bytes]]) -> list[Any]:
        return [parse_line(row, TYPED) for _, row in rows]


class _Rows(RowText):
    """Rows of known columns, as lines of CSV."""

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
        assert self._blocks is not None, "it was a block before"
        return self._blocks.read_one(text)

    def _changes_in(self, columns: Columns) -> Iterator[Change]:
        nothing = [None] * columns.rows
        values = [columns.values(index) for index in self._key]
        ends, replaced = [nothing if at < 0 else columns.values(at) for at in (self._end, self._replaces)]
        for key, row, end, others in zip(zip(*values, strict=True), self._pieces.lines(), ends, replaced, strict=True):
            for start, _ in others or ():
                yield Change(
                    _bytes_of(
                        [
                            datetime.fromisoformat(start) if at == self._start else value
                            for at, value in zip(self._key, key, strict=True)
                        ]
                    ),
                    None,
                )
            counted_end = counted(end)
            yield Change(_bytes_of(key), row, TIME_MIN if counted_end is None else counted_end[1])

    def key_of(self, key: Any) -> bytes:
        values = key if isinstance(key, tuple) else (key,)
        if len(values) > len(self._key):
            names = ", ".join([self._names[index] for index in self._key])
            raise UsageError(f"key has {len(values)} values: {key!r}: the key columns are {names}")
        try:
            return _bytes_of([_of_type(self._types[at], value) for at, value in zip(self._key, values, strict=False)])
        except (TypeError, OverflowError) as error:
            raise UsageError(f"invalid key: {key!r}: {error}") from error

    def value_of(self, row: bytes) -> dict[str, Any]:
        found: dict[str, Any] = self.elements([(b"", row)])[0]
        return found

    def elements(self, rows: list[tuple[bytes, bytes]]) -> list[Any]:
        pieces = CsvPieces(self._types)  # of its own, because several threads may ask
        text = b"".join([row for _, row in rows])
        return [made for columns in pieces.read_all([text]) for made in columns.dicts(self._names)]


def _bytes_of(values: Any) -> bytes:
    """Returns the bytes of some columns, with which the bytes of more columns begin."""
    return encode_key([*values, None])[:-1]


def _of_type(kind: str, value: Any) -> Any:
    """Returns a value as rows have it in a column."""
    if kind == "float" and type(value) is int:
        return float(value)
    if kind in DECIMALS and isinstance(value, int | Decimal):
        # The thread's context is the user's, and may have too few digits.
        return Decimal(value).quantize(Decimal(f"1e-{DECIMALS.index(kind)}"), context=Context(prec=28))
    return value
