"""Makes the keys and values of Kafka messages from rows. Unless a function encodes them, no bytecode runs per row."""

from __future__ import annotations

import itertools
import operator
from typing import Any, NamedTuple

import msgspec

from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from mrcore.connectors.epoch_rows import EpochRows

FORMATS = ("jsonl", "csv", "text")
ENCODED_ROWS = 256
"""Rows that a function encodes before they are sent."""

Payload = bytes | str | None
_PAYLOAD_TYPES = (bytes, str, type(None))
_DECODED_TYPES: dict[str, Any] = {"string": str | None, "binary": bytes | None}
_UNESCAPED_TYPES = ("int", "float", "bool", "date", "timestamp")
"""The types whose text is their JSON without any quotes."""
_NULL: dict[bytes, None] = {b"null": None}


class Messages(NamedTuple):
    """Messages in the order of their rows. Text is sent as UTF-8.

    Attributes:
        values: None is a tombstone.
        keys: as many; None if no message has one.
    """

    values: list[Payload]
    keys: list[Payload] | None

    def between(self, start: int, stop: int | None = None) -> Messages:
        """Returns a slice of them."""
        return Messages(self.values[start:stop], self.keys and self.keys[start:stop])

    def sizes(self) -> list[int]:
        """Returns the bytes of each key and value together."""
        keys = self.keys or [None] * len(self.values)
        return [_size(value) + _size(key) for value, key in zip(self.values, keys, strict=True)]


class MessageForm(NamedTuple):
    """How a row becomes a message.

    Attributes:
        format: one of :data:`FORMATS`; it does not count with ``encode``.
        key: the columns of the key.
        text_column: the value in the format ``text``; None: the elements are lines.
    """

    format: str
    key: tuple[str, ...] = ()
    text_column: str | None = None
    encode: Callable[[Any], Payload] | None = None

    def messages(self, rows: EpochRows) -> Iterator[Messages]:
        """Yields the messages of some rows, in batches of bounded size.

        Raises:
            UsageError: an element lacks a column of the key, or cannot be the value of a message.
        """
        keys = itertools.chain.from_iterable(self._keys(rows))
        for values in self._values(rows):
            yield Messages(values, list(itertools.islice(keys, len(values))) if self.key else None)

    def _values(self, rows: EpochRows) -> Iterator[list[Any]]:
        if self.encode is not None:
            return _checked(map(self.encode, rows.dicts()), is_encoded=True)
        if self.format == "jsonl":
            return map(_lines, rows.json_lines())
        if self.format == "csv":
            return map(_csv_rows, rows.csv())
        if self.text_column is not None:
            return _texts_of_column(rows, self.text_column)
        return _checked(rows.dicts(), is_encoded=False)

    def _keys(self, rows: EpochRows) -> Iterator[list[Any]]:
        if len(self.key) == 1:
            return _texts_of_column(rows, self.key[0])
        encoder = msgspec.json.Encoder()
        return (_lines(encoder.encode_lines(fields)) for fields in _fields(rows, self.key, msgspec.Raw))


def value_of(encode: Callable[[Any], Payload] | None, element: Any) -> bytes | None:
    """Returns the value of an element's message; without ``encode``, the element must be text."""
    value = element if encode is None else encode(element)
    if not isinstance(value, _PAYLOAD_TYPES):
        raise _no_payload(value, is_encoded=encode is not None)
    return value.encode() if isinstance(value, str) else value


def _lines(piece: bytes) -> list[bytes]:
    lines = piece.split(b"\n")
    lines.pop()
    return lines


def _csv_rows(piece: bytes) -> list[bytes]:
    """Returns the rows in some CSV, in which a line feed within quotes ends none."""
    lines = _lines(piece)
    if b'"' not in piece:
        return lines
    quotes = itertools.accumulate(map(bytes.count, lines, itertools.repeat(b'"')))
    is_open = list(map(operator.and_, quotes, itertools.repeat(1)))
    if not any(is_open):
        return lines
    ends = [number for number, goes_on in enumerate(is_open, 1) if not goes_on]
    return [b"\n".join(lines[begin:end]) for begin, end in itertools.pairwise([0, *ends])]


def _fields(rows: EpochRows, names: Sequence[str], kind: Any) -> Iterator[list[Any]]:
    """Yields batches of structs with some columns of each row, as the fields ``f0``, ``f1`` and so on."""
    renamed = {f"f{number}": name for number, name in enumerate(names)}
    struct = msgspec.defstruct("Fields", [(field, kind) for field in renamed], rename=renamed, gc=False)
    decoder = msgspec.json.Decoder(struct)
    for piece in rows.json_lines():
        try:
            yield decoder.decode_lines(piece)
        except msgspec.ValidationError as error:
            raise UsageError(f"key= needs dicts with {', '.join(map(repr, names))}: {error}") from None


def _texts_of_column(rows: EpochRows, name: str) -> Iterator[list[Any]]:
    """Yields batches of a column's values as text: the JSON of each, but a string without quotes, and null as None."""
    kind = next((column.type for column in rows.columns if column.name == name), "json")
    for fields in _fields(rows, [name], _DECODED_TYPES.get(kind, msgspec.Raw)):
        values = map(operator.attrgetter("f0"), fields)
        if kind in _DECODED_TYPES:
            yield list(values)
        elif kind in _UNESCAPED_TYPES:
            texts = b"\n".join(values).replace(b'"', b"").split(b"\n")
            yield list(map(_NULL.get, texts, texts))
        else:
            yield [msgspec.json.decode(text) if text[0] in b'"n' else text for text in map(bytes, values)]


def _checked(values: Iterator[Any], *, is_encoded: bool) -> Iterator[list[Any]]:
    while batch := list(itertools.islice(values, ENCODED_ROWS)):
        if not all(map(isinstance, batch, itertools.repeat(_PAYLOAD_TYPES))):
            wrong = next(value for value in batch if not isinstance(value, _PAYLOAD_TYPES))
            raise _no_payload(wrong, is_encoded=is_encoded)
        yield batch


def _no_payload(value: object, *, is_encoded: bool) -> UsageError:
    found = f"{type(value).__name__}: {value!r:.80}"
    if is_encoded:
        return UsageError(f"encode= of write_kafka() has returned {found}: return bytes, a str or None")
    return UsageError(f"write_kafka(format='text') needs lines, got {found}: map() it to text, or remove format=")


def _size(payload: Payload) -> int:
    return len(payload.encode() if isinstance(payload, str) else payload or b"")
