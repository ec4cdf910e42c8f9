"""Makes the records of a view in a folder (:mod:`mrcore.views.kinds`) of the lines of a job or an epoch."""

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
    """Yields the pairs that functions of a stream have made."""
    return (parse_line(line, TYPED) for line in lines_of_part(path))


def records_of_pairs(pairs: Iterable[tuple[Any, Any]], form: Form) -> Iterator[tuple[bytes, Any]]:
    """Yields keys and values, given pairs.

    Raises:
        UsageError: the view has counts of words, and these are none; or it cannot have such a key.
    """
    bytes_of = WordKeys().whole if form.kind == "counts" else PairKeys().stored
    for key, value in pairs:
        yield bytes_of(key), value if form.kind == "counts" else pack([key, value])


def records_of_rows(
    path: bytes, form: Form, more: Sequence[tuple[str, str]] = (), watermark: int = TIME_MAX
) -> Iterator[tuple[bytes, bytes]]:
    """Yields keys and values, given a file of CSV. The value of a session that another one has replaced is empty.

    Args:
        more: names and types of the columns that the file has behind those of the view.
        watermark: rows of windows that are still open at this time are left out.

    Raises:
        UsageError: a key has objects or lists.
    """
    names, types = zip(*form.columns, *more, strict=True)
    keys = RowKeys(form)
    width = len(form.columns)
    places = [names.index(name) for name in form.key]
    end = -1 if watermark == TIME_MAX else names.index(BOUNDS[1])
    replaces = names.index(REPLACES, width) if REPLACES in names[width:] and BOUNDS[0] in form.key else -1
    for columns in CsvPieces(types).read_all(pieces_of_part(path, len(encode_row(names)))):
        for row in zip(*[columns.values(at) for at in range(len(names))], strict=True):
            key = tuple([row[at] for at in places])
            for start, _ in () if replaces < 0 else row[replaces] or ():
                at = form.key.index(BOUNDS[0])
                yield keys.whole((*key[:at], datetime.datetime.fromisoformat(start), *key[at + 1 :])), b""
            if end < 0 or _microseconds(row[end]) - 1 <= watermark:
                yield keys.whole(key), pack(list(row[:width]))


def _microseconds(time: object) -> int:
    found = counted(time)
    if found is None:
        raise UsageError(f"{BOUNDS[1]} is {time!r}, not a timestamp: do not change that window column")
    return found[1]
