"""Decides whether the native scan can read some columns of a Parquet file. The planner and the tasks both ask."""

from __future__ import annotations

from mrcore.formats.arrow.arrow_types import STORED
from mrcore.formats.parquet.parquet_codecs import codec_of
from mrcore.formats.parquet.parquet_schema import BYTE_ARRAY, FIXED_LEN_BYTE_ARRAY
from mrcore.formats.row_form import PLAIN_TYPES
from mrcore.kernels.values.cell_types import is_wide_cell, logical_type, scale_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from mrcore.formats.parquet.parquet_footer import Chunk, Footer
    from mrcore.formats.parquet.parquet_schema import Leaf
    from mrcore.formats.row_form import Column

CODECS = ("no", "Snappy", "gzip", "LZO", "Brotli", "Hadoop's LZ4", "Zstandard", "LZ4")  # by CompressionCodec
AS_BATCHES = "map_batches() takes its record batches"
_RLE = 1 << 3
_BIT_PACKED = 1 << 4
_ENCODINGS = 0b11_1111_1101  # all of the format up to BYTE_STREAM_SPLIT; BIT_PACKED is often listed without a use


def leaves_of(footer: Footer, columns: Sequence[Column], nested: Container[int] = ()) -> list[Leaf | None] | str:
    """Returns the leaf of each column, with None for an optional one that the file lacks; or why pyarrow must read it.

    That includes files that do not match the columns: the reader with pyarrow reports those.
    The indices in ``nested`` get None, because :mod:`mrcore.engine.scan.nested_columns` reads these columns.
    """
    known = footer.schema.columns
    found = list["Leaf | None"]()
    if footer.is_encrypted or footer.schema.has_duplicates:
        return "encrypted columns" if footer.is_encrypted else "duplicate column names"
    for index, column in enumerate(columns):
        if index in nested:
            found.append(None)
            continue
        name = ".".join(column.path) or column.name
        names = column.path[:1] or (name, name.partition(".")[0])
        leaf = None if len(column.path) > 1 else known.get(name)
        if column.arrow.startswith(STORED):
            return f"column {name!r} keeps its type in the output"
        if is_wide_cell(column.type) and leaf is not None and _has_wide_cells(leaf, column.type):
            found.append(leaf)
            continue
        if column.type not in PLAIN_TYPES:
            return f"column {name!r} is of type {logical_type(column.type)}"
        if leaf is None and any(one in known for one in names):
            return f"column {name!r} is nested"
        if leaf is None and not column.optional:
            return f"column {name!r} is missing"
        if leaf is not None and leaf.type is None:
            return f"column {name!r} has an uncommon type"
        if leaf is not None and leaf.type is not None and leaf.type.is_null:
            leaf = None
        elif leaf is not None and not _converts(leaf, column.type):
            return f"column {name!r} is converted to {column.type}"
        found.append(leaf)
    return found


def _has_wide_cells(leaf: Leaf, kind: str) -> bool:
    """Whether the bytes of a leaf's values are the cells of a wide type: both have decimals in big-endian order."""
    is_decimal = leaf.type is not None and leaf.type.precision > 0 and kind.startswith("decimal")
    return is_decimal and leaf.physical in (BYTE_ARRAY, FIXED_LEN_BYTE_ARRAY) and leaf.annotation[1] == scale_of(kind)


def _converts(leaf: Leaf, kind: str) -> bool:
    assert leaf.type is not None
    if leaf.physical == BYTE_ARRAY and leaf.type.kind in ("string", "binary"):
        return kind in ("string", "binary")
    return leaf.type.kind == kind or (leaf.type.kind, kind) == ("date", "timestamp")


def why_unreadable(leaf: Leaf, chunk: Chunk) -> str:
    """Returns why pyarrow must read a column chunk; empty if the native scan can."""
    if codec_of(chunk.codec) is None:
        return f"{CODECS[chunk.codec] if 0 <= chunk.codec < len(CODECS) else 'unknown'} compression"
    has_old_levels = (leaf.is_optional or not leaf.is_flat) and chunk.encodings & (_RLE | _BIT_PACKED) == _BIT_PACKED
    if chunk.encodings & ~_ENCODINGS or has_old_levels:
        return f"column {leaf.path[0]!r} has an uncommon encoding"
    return f"column {leaf.path[0]!r} is in another file" if chunk.is_external else ""
