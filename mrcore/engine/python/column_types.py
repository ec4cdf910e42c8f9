"""Reconciles the column types of lines that several tasks wrote for one file.

Each task types a column by the first value that it writes. In the merged file, a column has the type from the first
piece that has a value in it. A piece with other types is parsed and rewritten, which is rare and runs no user code.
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

_BATCH_BYTES = 100_000  # the approximate bytes of lines read at a time

Types = tuple[str | None, ...]


def merged_types(pieces: Sequence[Types]) -> Types:
    """Returns the column types of a file that joins several tasks' output, given the types that each task wrote.

    Mixed numeric types merge to ``number``. A partition whose only key is None does not determine the type, because the
    other keys precede it in the file.

    Raises:
        UserCodeError: one task wrote raw lines of text, and another task wrote a different type.
    """
    columns = max(map(len, pieces), default=0)
    merged: list[str | None] = []
    for column in range(columns):
        piece_types = [types[column] for types in pieces if types[column]]
        if ONLY_NONE in piece_types:
            piece_types = [piece_type for piece_type in piece_types if piece_type != ONLY_NONE] + ["literal"]
        first = piece_types[0] if piece_types else None
        if columns == 1 and any(
            piece_type != first and not LINES.isdisjoint((piece_type, first)) for piece_type in piece_types
        ):
            raise UserCodeError(
                mixed_lines(str(first), str(next(piece_type for piece_type in piece_types if piece_type != first)))
            )
        if first == "literal" and not CALLS.isdisjoint(piece_types):
            first = "repr"
        merged.append("number" if first in NUMBERS and len(NUMBERS.intersection(piece_types)) > 1 else first)
    return tuple(merged)


def differ(actual_types: Types, target_types: Types) -> bool:
    """Whether any column would be written differently with its target type."""
    return any(
        None not in (actual, target)
        and actual != target
        and not ({actual, target} <= NUMBERS or {actual, target} <= LITERALS)
        for actual, target in zip(actual_types, target_types, strict=True)
    )


class Retyped:
    """Iterates over blocks of a file's lines, rewritten from ``source_types`` to ``target_types``.

    Attributes:
        types: the column types after the lines produced so far.
    """

    def __init__(self, path: bytes, source_types: Types, target_types: Types) -> None:
        self._path = path
        self._found = source_types
        self.types = target_types

    def __iter__(self) -> Iterator[bytes]:
        blocks: list[bytes] = []
        target_types = self.types
        output = Output(
            lambda data: blocks.append(bytes(data)), columns=len(target_types), literal=_literal, types=target_types
        )
        chain = Chain((), output)
        with reading(self._path), open(self._path, "rb") as file:
            while lines := file.readlines(_BATCH_BYTES):
                chain.push_all([parse_line(line, self._found, _load) for line in lines], "a function")
                output.finish()
                self.types = output.types
                yield from blocks
                blocks.clear()


class _Pickled(NamedTuple):
    """A value that stays pickled, because its text does not depend on the column type."""

    data: bytes


class _PlainUnpickler(pickle.Unpickler):
    """An unpickler that refuses to load any class or function."""

    def find_class(self, module: str, name: str) -> Any:
        raise pickle.UnpicklingError(name)


def _load(data: bytes) -> Any:
    """Unpickles a number, such as NaN, which a numeric column writes as plain text. Other objects stay pickled."""
    with contextlib.suppress(pickle.UnpicklingError):
        if type(value := _PlainUnpickler(io.BytesIO(data)).load()) in (int, float):
            return value
    return _Pickled(data)


def _literal(value: Any, marked: bool) -> bytes:
    """Formats a value for text output. A value that is still pickled is written as base64 without being loaded."""
    return PICKLE_MARK + base64.b64encode(value.data) if type(value) is _Pickled else literal(value, marked)
