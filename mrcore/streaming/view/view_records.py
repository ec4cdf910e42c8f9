"""Converts the output lines of a job or an epoch to records of an on-disk view (:mod:`mrcore.views.kinds`)."""

from __future__ import annotations

import datetime
from typing import Any

from mrcore.engine.column_names import BOUNDS
from mrcore.engine.scan.csv_pieces import CsvPieces
from mrcore.errors import UsageError
from mrcore.formats.csv.csv_header import encode_row
from mrcore.formats.typed_text import parse_line
from mrcore.kernels.values.value import counted
from mrcore.storage.outputs.partfile import lines_of_part, pieces_of_part
from mrcore.streaming.program import TYPED
from mrcore.streaming.view.view_rows import REPLACES
from mrcore.views.keys import PairKeys, RowKeys, WordKeys
from mrcore.views.values import pack
from mrcore.windowing.times import TIME_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.views.form import Form


def pairs_of_epoch(path: bytes) -> Iterator[tuple[Any, Any]]:
    """Yields the (key, value) pairs in a staged file written by a stream's user functions."""
    return (parse_line(line, TYPED) for line in lines_of_part(path))


def records_of_pairs(pairs: Iterable[tuple[Any, Any]], form: Form) -> Iterator[tuple[bytes, Any]]:
    """Encodes (key, value) pairs as view records.

    Raises:
        UsageError: a key is not a word although the view counts words, or its type is unsupported.
    """
    encode_key = WordKeys().whole if form.kind == "counts" else PairKeys().stored
    for key, value in pairs:
        yield encode_key(key), value if form.kind == "counts" else pack([key, value])


def records_of_rows(
    path: bytes, form: Form, extra_columns: Sequence[tuple[str, str]] = (), watermark: int = TIME_MAX
) -> Iterator[tuple[bytes, bytes]]:
    """Yields the (key, value) view records of a CSV file. A superseded session gets an empty value.

    Args:
        extra_columns: the names and types of the file's columns after the view's own.
        watermark: rows of windows that are still open at this time are left out.

    Raises:
        UsageError: a key contains objects or lists.
    """
    names, types = zip(*form.columns, *extra_columns, strict=True)
    keys = RowKeys(form)
    width = len(form.columns)
    key_indexes = [names.index(name) for name in form.key]
    end = -1 if watermark == TIME_MAX else names.index(BOUNDS[1])
    replaces = names.index(REPLACES, width) if REPLACES in names[width:] and BOUNDS[0] in form.key else -1
    for columns in CsvPieces(types).read_all(pieces_of_part(path, len(encode_row(names)))):
        for row in zip(*[columns.values(index) for index in range(len(names))], strict=True):
            key = tuple([row[index] for index in key_indexes])
            for start, _ in () if replaces < 0 else row[replaces] or ():
                index = form.key.index(BOUNDS[0])
                yield keys.whole((*key[:index], datetime.datetime.fromisoformat(start), *key[index + 1 :])), b""
            if end < 0 or _microseconds(row[end]) - 1 <= watermark:
                yield keys.whole(key), pack(list(row[:width]))


def _microseconds(time: object) -> int:
    """Returns a window's end as microseconds since 1970, or raises UsageError if it is not a timestamp."""
    type_and_count = counted(time)
    if type_and_count is None:
        raise UsageError(f"{BOUNDS[1]} is {time!r}, not a timestamp: do not change that window column")
    return type_and_count[1]
