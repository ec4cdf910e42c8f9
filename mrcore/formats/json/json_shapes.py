"""Finds the keys of JSON lines whose values have one shape, which Parquet and Arrow can have as structs and lists.

Objects have one shape if they have the same keys, and the values of each key have one shape; arrays, if all of their
items have. Null fits every shape, and ints fit floats as long as these are exact. The whole input is read, because
a schema cannot change after a part is written, and no sample can promise that the last row fits.
"""

from __future__ import annotations

import functools
import json
from typing import Annotated, Any

import msgspec

from mrcore.errors import InputError
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.codecs.decompression import open_head, open_text
from mrcore.formats.csv.csv_schema import SAMPLE_BYTES
from mrcore.formats.row_form import BOM
from mrcore.storage.inputs.remote_files import expect_samples, read_at

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.formats.discovery.inputs import Input

Shape = Any
"""None if there were only nulls, a name of :data:`_LEAVES`, a list of the shape of the items, or shapes by key."""

# pyarrow takes types 64 deep; objects with more keys have data in them
DEPTH_MAX = 30
KEYS_MAX = 1000
PIECE_BYTES = 256 << 10
LINE_BYTES_MAX = 8 << 20
_EXACT = 1 << 53
_INT64 = 1 << 63
_SMALL = Annotated[int, msgspec.Meta(ge=-_EXACT, le=_EXACT)]
_LEAVES: dict[str, tuple[str, Any]] = {  # the type in Arrow, and in msgspec
    "int": ("int64", _SMALL),
    "long": ("int64", Annotated[int, msgspec.Meta(ge=-_INT64, le=_INT64 - 1)]),
    "float": ("double", _SMALL | float),
    "str": ("string", str),
    "bool": ("bool", bool),
}


class _NoShapeError(Exception):
    """Values differ in their shapes, or cannot be looked at."""


@functools.lru_cache(8)  # a job may be planned several times
def find_shapes(inputs: tuple[Input, ...], keys: tuple[str, ...], encoding: str) -> dict[str, Any]:
    """Returns the types of pyarrow for those of some keys whose values have one shape in all rows of files.

    A pipe can be read only once, so its keys have none, unless it ends within the sample.
    """
    shapes: dict[str, Shape] = dict.fromkeys(keys)
    decoder = _decoder_of(shapes)
    try:
        with expect_samples((source.path, 0, source.size or 0) for source in inputs):
            for piece in (piece for source in inputs for piece in _pieces(source, encoding)):
                if decoder is None or not _fits(decoder, piece):
                    _widen(shapes, piece)
                    decoder = _decoder_of(shapes)
                if not shapes:
                    break
    except (_NoShapeError, InputError):  # the job says what is wrong with a file
        return {}
    return {key: _arrow_type(shape) for key, shape in shapes.items() if shape is not None}


def _pieces(source: Input, encoding: str) -> Iterator[bytes]:
    """Yields the text of a file in pieces that end with a line."""
    if source.is_stream:
        with open_head(source, SAMPLE_BYTES, encoding) as head:
            if not head.is_whole or head.size > SAMPLE_BYTES:
                raise _NoShapeError
            yield read_at(head.fd, head.size, 0)
        return
    buffer = bytearray(PIECE_BYTES)
    left = b""
    with open_text(source, encoding) as read:
        while count := read(memoryview(buffer)):
            lines, _, left = (left + buffer[:count]).rpartition(b"\n")
            if len(left) > LINE_BYTES_MAX:
                raise _NoShapeError
            yield lines
    yield left


def _fits(decoder: msgspec.json.Decoder[Any], piece: bytes) -> bool:
    try:
        decoder.decode_lines(piece)
    except (msgspec.DecodeError, ValueError, RecursionError):
        return False
    return True


def _widen(shapes: dict[str, Shape], piece: bytes) -> None:
    """Changes shapes so that the rows of a text fit them, and removes those for which that cannot be."""
    for line in piece.removeprefix(BOM).split(b"\n"):
        try:
            row = json.loads(line.decode(errors="replace"), strict=False)
        except json.JSONDecodeError:  # the job refuses the line, or leaves it out
            continue
        except (ValueError, RecursionError):
            raise _NoShapeError from None
        for key in [key for key in row if key in shapes] if isinstance(row, dict) else ():
            try:
                shapes[key] = _widened(shapes[key], row[key], 0)
            except _NoShapeError:
                del shapes[key]


def _widened(shape: Shape, value: Any, depth: int) -> Shape:
    if value is None:
        return shape
    if isinstance(value, dict | list):
        if depth == DEPTH_MAX or not (shape is None or type(shape) is type(value)):
            raise _NoShapeError
        if isinstance(value, list):
            items = shape and shape[0]
            for item in value:
                items = _widened(items, item, depth + 1)
            return [items]
        known: Any = shape or dict.fromkeys(value)
        if known.keys() != value.keys() or not 0 < len(known) <= KEYS_MAX:  # Parquet has no struct without fields
            raise _NoShapeError
        return {key: _widened(one, value[key], depth + 1) for key, one in known.items()}
    found = type(value).__name__
    if found == "int" and abs(value) > _EXACT:
        found = "long" if -_INT64 <= value < _INT64 else ""
    if found and (shape in (None, found) or (shape == "int" and found in ("long", "float"))):
        return found
    if found == "int" and shape in ("long", "float"):
        return shape
    raise _NoShapeError


def _decoder_of(shapes: dict[str, Shape]) -> msgspec.json.Decoder[Any] | None:
    """Returns what checks many rows much faster than :func:`_widen` does; None if msgspec cannot spell a key."""
    try:
        return msgspec.json.Decoder(_struct_of(shapes, is_row=True))
    except ValueError:
        return None


def _struct_of(shapes: dict[str, Shape], *, is_row: bool = False) -> Any:
    names = {f"f{number}": key for number, key in enumerate(shapes)}
    fields: list[Any] = [(name, _checked_type(shapes[key]), *([None] if is_row else [])) for name, key in names.items()]
    return msgspec.defstruct("Shape", fields, rename=names, forbid_unknown_fields=not is_row)


def _checked_type(shape: Shape) -> Any:
    if isinstance(shape, list):
        return list.__class_getitem__(_checked_type(shape[0])) | None
    return shape and (_struct_of(shape) if isinstance(shape, dict) else _LEAVES[shape][1]) | None


def _arrow_type(shape: Shape) -> Any:
    arrow = import_pyarrow()
    if isinstance(shape, dict):
        return arrow.struct([(key, _arrow_type(one)) for key, one in shape.items()])
    if isinstance(shape, list):
        return arrow.list_(_arrow_type(shape[0]))
    return arrow.null() if shape is None else arrow.type_for_alias(_LEAVES[shape][0])
