"""Decides, for both the planner and the tasks, whether the native scan can read given columns of a Parquet file."""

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
# A bit for each Parquet encoding up to BYTE_STREAM_SPLIT; writers often list BIT_PACKED without using it.
_ENCODINGS = 0b11_1111_1101


def leaves_of(footer: Footer, columns: Sequence[Column], nested: Container[int] = ()) -> list[Leaf | None] | str:
    """Returns the Parquet leaf of each column, or a string with the reason to fall back to pyarrow.

    A file that does not match the columns also falls back, because the pyarrow reader reports the mismatch.

    The leaf is None for an optional column that the file lacks, for a column of the null type, and for the indices in
    ``nested``, which :mod:`mrcore.engine.scan.nested_columns` reads.
    """
    file_columns = footer.schema.columns
    leaves = list["Leaf | None"]()
    if footer.is_encrypted or footer.schema.has_duplicates:
        return "encrypted columns" if footer.is_encrypted else "duplicate column names"
    for index, column in enumerate(columns):
        if index in nested:
            leaves.append(None)
            continue
        name = ".".join(column.path) or column.name
        names = column.path[:1] or (name, name.partition(".")[0])
        leaf = None if len(column.path) > 1 else file_columns.get(name)
        if column.arrow.startswith(STORED):
            return f"column {name!r} keeps its type in the output"
        if is_wide_cell(column.type) and leaf is not None and _has_wide_cells(leaf, column.type):
            leaves.append(leaf)
            continue
        if column.type not in PLAIN_TYPES:
            return f"column {name!r} is of type {logical_type(column.type)}"
        if leaf is None and any(candidate in file_columns for candidate in names):
            return f"column {name!r} is nested"
        if leaf is None and not column.optional:
            return f"column {name!r} is missing"
        if leaf is not None and leaf.type is None:
            return f"column {name!r} has an uncommon type"
        if leaf is not None and leaf.type is not None and leaf.type.is_null:
            leaf = None
        elif leaf is not None and not _converts(leaf, column.type):
            return f"column {name!r} is converted to {column.type}"
        leaves.append(leaf)
    return leaves


def _has_wide_cells(leaf: Leaf, kind: str) -> bool:
    """Returns whether a leaf's bytes can be used as the wide decimal type ``kind``: big-endian, with equal scale."""
    is_decimal = leaf.type is not None and leaf.type.precision > 0 and kind.startswith("decimal")
    return is_decimal and leaf.physical in (BYTE_ARRAY, FIXED_LEN_BYTE_ARRAY) and leaf.annotation[1] == scale_of(kind)


def _converts(leaf: Leaf, kind: str) -> bool:
    """Returns whether the native scan can read a leaf as the column type ``kind``."""
    assert leaf.type is not None
    if leaf.physical == BYTE_ARRAY and leaf.type.kind in ("string", "binary"):
        return kind in ("string", "binary")
    return leaf.type.kind == kind or (leaf.type.kind, kind) == ("date", "timestamp")


def why_unreadable(leaf: Leaf, chunk: Chunk) -> str:
    """Returns the reason why a column chunk needs pyarrow, or an empty string if the native scan can read it."""
    if codec_of(chunk.codec) is None:
        return f"{CODECS[chunk.codec] if 0 <= chunk.codec < len(CODECS) else 'unknown'} compression"
    has_old_levels = (leaf.is_optional or not leaf.is_flat) and chunk.encodings & (_RLE | _BIT_PACKED) == _BIT_PACKED
    if chunk.encodings & ~_ENCODINGS or has_old_levels:
        return f"column {leaf.path[0]!r} has an uncommon encoding"
    return f"column {leaf.path[0]!r} is in another file" if chunk.is_external else ""
