"""Reconciles the column types of lines that several tasks wrote for one file.

A task gives each column the type of its own first value. In the file, a column has the type of the first piece with a
value in it. A piece with other types is parsed and written again, which is rare, and runs no code of the user's.
"""

from __future__ import annotations

import base64
import contextlib
import io
import pickle
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.engine.python.literals import literal
from mrcore.errors import UserCodeError
from mrcore.formats.typed_text import CALLS, LINES, LITERALS, NUMBERS, PICKLE_MARK, parse_line
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.output import ONLY_NONE, Output, mixed_lines
from mrcore.storage.filesystem.files import reading

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

_BATCH_BYTES = 100_000

Types = tuple[str | None, ...]


def merged_types(pieces: Sequence[Types]) -> Types:
    """Returns the column types of one file with all pieces. A column with several types of numbers is a ``number``.

    A partition that has only the key None does not decide, because in the file the other keys come before it.

    Raises:
        UserCodeError: one piece has lines of text as they are, and another piece has another type.
    """
    columns = max(map(len, pieces), default=0)
    merged: list[str | None] = []
    for column in range(columns):
        piece_types = [types[column] for types in pieces if types[column]]
        if ONLY_NONE in piece_types:
            piece_types = [each for each in piece_types if each != ONLY_NONE] + ["literal"]
        first = piece_types[0] if piece_types else None
        if columns == 1 and any(each != first and not LINES.isdisjoint((each, first)) for each in piece_types):
            raise UserCodeError(mixed_lines(str(first), str(next(each for each in piece_types if each != first))))
        if first == "literal" and not CALLS.isdisjoint(piece_types):
            first = "repr"
        merged.append("number" if first in NUMBERS and len(NUMBERS.intersection(piece_types)) > 1 else first)
    return tuple(merged)


def differ(found: Types, wanted: Types) -> bool:
    """Whether a column would be written differently if it had the wanted type."""
    return any(
        None not in (one, other) and one != other and not ({one, other} <= NUMBERS or {one, other} <= LITERALS)
        for one, other in zip(found, wanted, strict=True)
    )


class Retyped:
    """The lines of a file, in blocks, with columns of the wanted types.

    Attributes:
        types: of the columns, after the lines so far.
    """

    def __init__(self, path: bytes, found: Types, wanted: Types) -> None:
        self._path = path
        self._found = found
        self.types = wanted

    def __iter__(self) -> Iterator[bytes]:
        made: list[bytes] = []
        wanted = self.types
        output = Output(lambda data: made.append(bytes(data)), columns=len(wanted), literal=_literal, types=wanted)
        chain = Chain((), output)
        with reading(self._path), open(self._path, "rb") as file:
            while lines := file.readlines(_BATCH_BYTES):
                chain.push_all([parse_line(line, self._found, _load) for line in lines], "a function")
                output.finish()
                self.types = output.types
                yield from made
                made.clear()


class _Pickled(NamedTuple):
    """An object whose text is the same in a column of any type."""

    data: bytes


class _PlainUnpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        raise pickle.UnpicklingError(name)


def _load(data: bytes) -> Any:
    """Loads a number, such as NaN, because it has a plain text in a column of numbers. Other objects stay pickled."""
    with contextlib.suppress(pickle.UnpicklingError):
        if type(value := _PlainUnpickler(io.BytesIO(data)).load()) in (int, float):
            return value
    return _Pickled(data)


def _literal(value: Any, marked: bool) -> bytes:
    return PICKLE_MARK + base64.b64encode(value.data) if type(value) is _Pickled else literal(value, marked)
