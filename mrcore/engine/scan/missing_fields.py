"""Counts and describes the messages that lack the field of a column, for :mod:`mrcore.engine.scan.message_rows`.

The native parser finds these messages while it reads them. Python parses one again only to write a note or an error.
A field that is null, or is inside an object that is null, is not missing.
"""

from __future__ import annotations

import json
from typing import NamedTuple

from mrcore.base.findings import Kind, report
from mrcore.errors import plain_text, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

    from mrcore.formats.row_form import Column
    from mrcore.kernels.formats.json import JsonReader

INCOMPLETE_ROWS = Kind("rows_incomplete", "rows with null in place of a missing field", is_told=False)
SHOWN_KEYS = 20
SHOWN_KEY_CHARACTERS = 80
_UPGRADE = "and for a stream also pass upgrade=True"


class _Gap(NamedTuple):
    """Where the path of a column leaves a message.

    Attributes:
        parent: the part of the path that the message has.
        key: the next key of the path, which it lacks. None if the value at ``parent`` is not an object.
        keys: the keys that the message has there.
    """

    parent: tuple[str, ...]
    key: str | None = None
    keys: tuple[str, ...] = ()


def note_of(names: Iterable[str], advice: str, *, is_avro: bool) -> Kind:
    """Returns the kind of finding for messages that lack some fields."""
    messages = "Avro messages" if is_avro else "messages"
    what = f"{messages} that lack {', '.join(sorted(names))} are read with null in place of each missing field"
    return Kind("", what, advice)


class MissingFields:
    """Directs a parser's search for missing fields, and reports what it finds.

    Args:
        columns: the parser's columns, without the one for whole lines.
        added: the names of the columns that do not come from a message's value.
        noted: the names of the columns that a note has named. This object adds to it.
    """

    def __init__(
        self, reader: JsonReader, columns: Sequence[Column], added: Collection[str], noted: set[str], *, is_avro: bool
    ) -> None:
        self._reader = reader
        self._columns = columns
        self._noted = noted
        self._is_avro = is_avro
        self._fields = [column for column in columns if column.name not in added]
        self._all_flags = bytes([column.name not in added for column in columns])
        self._declared_flags = bytes([column.name not in added and not column.guessed for column in columns])
        self._partition = ""
        self._lines: Sequence[bytes] = ()
        self._offsets: Sequence[int] = ()
        self._is_tombstone = memoryview(b"")

    def begin(
        self,
        partition: str,
        lines: Sequence[bytes],
        offsets: Sequence[int],
        tombstones: Iterable[int],
        *,
        requires_fields: bool,
    ) -> None:
        """Prepares the parser for messages.

        Args:
            lines: the messages as JSON lines, without the added columns.
            tombstones: the indexes of the messages that become rows although they have no fields.
        """
        self._partition = partition
        self._lines = lines
        self._offsets = offsets
        self._is_tombstone = memoryview(bytearray(len(lines)))
        for index in tombstones:
            self._is_tombstone[index] = True
        self._reader.expect(self._all_flags if requires_fields else self._declared_flags, requires_fields)

    def read(self, size: int, first: int) -> int:
        """Parses the batch that starts at message ``first``, in a text of ``size`` bytes. Returns its number of rows.

        It counts the incomplete rows, and writes a note for each field that is missing for the first time.
        """
        self._reader.exempt(self._is_tombstone[first:])
        rows = self._reader.read(size, size, True)
        count, first_rows = self._reader.missing()
        if count:
            report(INCOMPLETE_ROWS, count)
        for number, row in first_rows.items():
            if self._columns[number].name not in self._noted:
                names, contents, remedy = self._describe(self._columns[number], first + row)
                self._noted.update(names)
                advice = f"{remedy}; or refuse such messages with require_fields=True"
                example = f"offset {self._offsets[first + row]} of {self._partition} has {contents}"
                report(note_of(names, advice, is_avro=self._is_avro), 0, example)
        return rows

    def fault_of(self, index: int) -> tuple[str, str, str]:
        """Returns the column, the reason and the remedy for the message at which the parser has stopped."""
        column = self._columns[self._reader.fault_column]
        _, contents, remedy = self._describe(column, index)
        reason = f"a message that lacks the field {column.name}, and has {contents}"
        return column.name, reason, f"{remedy}; or read null by removing require_fields=True"

    def _describe(self, column: Column, index: int) -> tuple[list[str], str, str]:
        """Returns the columns that a message lacks together with ``column``, what it has instead, and a remedy.

        The columns are grouped so that all workers write the same note: all fields if the message has none of them, and
        otherwise those below the same missing key.
        """
        try:
            message = json.loads(self._lines[index].decode(errors="replace"), strict=False, parse_int=str)
        except ValueError, RecursionError:  # the native parser checks only the structure of values that it skips
            return [column.name], "invalid JSON", "correct the producer"
        gaps = {field.name: _gap_in(message, field.path) for field in self._fields}
        # The parser misses a key that is present only if an added column hides it.
        gap = gaps[column.name] or _Gap(column.path[:-1])
        gaps[column.name] = gap
        names = list(gaps) if all(gaps.values()) else [name for name, other in gaps.items() if other == gap]
        parent = gap.parent
        remedy = f"correct the name in schema=, {_UPGRADE}"
        if gap.key is None:
            return names, f"no object in {'.'.join(parent) or column.name}", remedy
        if not parent and set(gap.keys) == {"schema", "payload"} and column.path[0] != "payload":
            remedy = (
                "this is Kafka Connect's envelope, so put 'payload.' before the name of each field, as in "
                f"'payload.{column.name}', {_UPGRADE}"
            )
        # The keys that no column reads come first, since one of them may be the field's new name.
        read_keys = {field.path[len(parent)] for field in self._fields if field.path[:-1][: len(parent)] == parent}
        keys = sorted(gap.keys, key=read_keys.__contains__)
        contents = listed_keys([".".join((*parent, key)) for key in keys])
        return names, contents or (f"no keys in {'.'.join(parent)}" if parent else "no keys"), remedy


def _gap_in(value: object, path: tuple[str, ...]) -> _Gap | None:
    """Returns where a parsed message lacks a path, or None if the path leads to a value or through a null."""
    for depth, key in enumerate(path):
        if value is None:
            return None
        if not isinstance(value, dict):
            return _Gap(path[:depth])
        if key not in value:
            return _Gap(path[:depth], key, tuple(value))
        value = value[key]
    return None


def listed_keys(keys: Sequence[str]) -> str:
    """Returns the keys of a message for a note or an error, within limits on their number and length."""
    names = [shown(plain_text(key[:SHOWN_KEY_CHARACTERS])) for key in keys[:SHOWN_KEYS]]
    return ", ".join(names) + (", ..." if len(keys) > SHOWN_KEYS else "")
