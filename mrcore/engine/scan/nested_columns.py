"""Finds the nested columns of a Parquet file that the native scan can read, and opens their cursors.

A column qualifies if the file stores exactly the layout that the plan expects, with lists and maps in the standard
three-level encoding. Legacy lists, decimals, and values that need a cast or a correction fall back to pyarrow.
"""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.engine.scan.parquet_columns import why_unreadable
from mrcore.errors import InputError, shown, suppress_unless_outage
from mrcore.formats.arrow.arrow_types import STORED, output_type
from mrcore.formats.parquet.parquet_codecs import codec_of
from mrcore.formats.parquet.parquet_schema import (
    BOOLEAN,
    BYTE_ARRAY,
    DOUBLE,
    FLOAT,
    INT32,
    INT64,
    INT96,
    REPEATED,
    REQUIRED,
    Leaf,
    leaf_type,
)
from mrcore.kernels.values.cell_types import Layout, is_nested, layout_in

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.formats.parquet.parquet_footer import Chunk, Footer, RowGroup
    from mrcore.formats.row_form import Column
    from mrcore.kernels.formats.parquet_pages import ColumnCursor, PagePool
    from mrcore.storage.inputs.byte_ranges import ByteRanges

    # For each field, its name (None matches any name) and whether it is repeated.
    Path = tuple[tuple[str | None, bool], ...]

_TYPE_NAMES = {"float32": "float", "float64": "double", "bool8": "bool", "date32": "date32[day]"}
_MEASURED_AS = {BOOLEAN: "bool", INT32: "int", INT64: "int", INT96: "timestamp", FLOAT: "float", DOUBLE: "float"}
_ENTRY_BYTES = 8  # the offset and the levels of a value, as in csrc/formats/mr_parquet_nested.h


class NestedColumn(NamedTuple):
    """A nested Parquet column that the native scan can read: its type layout and its leaf columns."""

    layout: Layout
    leaves: tuple[Leaf, ...]
    levels: tuple[tuple[int, int], ...]  # the definition and repetition level of each node of the layout
    checks_values: bool  # whether a step reads the values, so that text must be UTF-8 and times must be in range

    def open(self, pool: PagePool, source: ByteRanges, footer: Footer, group: RowGroup) -> ColumnCursor:
        """Returns a cursor at the start of a row group."""
        from mrcore.kernels.formats.parquet_nested import NestedCursor
        from mrcore.kernels.formats.parquet_pages import ColumnCursor
        from mrcore.kernels.values.cells import CellCodec

        kinds = {"bool": "bool", "binary": "binary", "string": "string" if self.checks_values else "binary"}
        cursors = []
        for leaf, layout in zip(self.leaves, [node for node in self.layout.nodes() if not node.children], strict=True):
            kind = kinds.get(layout.kind, "int")
            # Reading floats as ints preserves every bit.
            physical = {FLOAT: INT32, DOUBLE: INT64}.get(leaf.physical, leaf.physical)
            cursor = ColumnCursor(pool, 0, leaf.path[0], physical, kind, 0, _levels_of(leaf.repetitions)[0])
            chunk = footer.chunk(group, leaf)
            codec = codec_of(chunk.codec)
            assert codec is not None
            cursor.open(source.read_into, shown(footer.path), chunk.start, chunk.size, codec, chunk.values)
            cursors.append((cursor, kind))
        return NestedCursor(CellCodec(self.layout), list(self.levels), cursors, self.checks_values)


def nested_columns(footer: Footer, columns: Sequence[Column]) -> dict[int, NestedColumn]:
    """Returns the nested columns that the native scan can read, by their index in ``columns``.

    A column that is both read by a step and passed through to the output has two equal entries.
    """
    read_paths = {column.path or (column.name,) for column in columns if is_nested(column.type)}
    nested = {}
    for index, column in enumerate(columns):
        layout = layout_in(column.type) if is_nested(column.type) else None
        if column.arrow.startswith(STORED):
            from mrcore.formats.arrow.arrow_cells import layout_of

            layout = layout_of(output_type(column))
        if layout is not None and layout.children:
            path = column.path or (column.name,)
            leaves = tuple([leaf for leaf in footer.schema.leaves if leaf.path[:1] == path])
            if levels := _matched_levels(footer, layout, list(leaves)):
                nested[index] = NestedColumn(layout, leaves, levels, path in read_paths)
    return nested


def check_row_sizes(
    pool: PagePool, source: ByteRanges, footer: Footer, group: RowGroup, leaves: Sequence[Leaf]
) -> None:
    """Refuses a row group with a list that exceeds the task's memory, before pyarrow reads it without any bound.

    The pages of a column are read only if all its lists together exceed the limit for one row.

    Raises:
        BudgetError: a row is too large.
    """
    chunks_by_column: dict[str, list[tuple[Leaf, Chunk]]] = {}
    for leaf in leaves:
        if REPEATED in leaf.repetitions:
            chunks_by_column.setdefault(leaf.path[0], []).append((leaf, footer.chunk(group, leaf)))
    for name, chunks in chunks_by_column.items():
        from mrcore.kernels.formats.parquet_nested import row_bytes_max, row_too_large

        if sum(_entries_bytes(leaf, chunk) for leaf, chunk in chunks) > row_bytes_max():
            size = sum(_longest_row_bytes(pool, source, footer, leaf, chunk) for leaf, chunk in chunks)
            if size > row_bytes_max():
                raise row_too_large(shown(footer.path), name, size)


def _entries_bytes(leaf: Leaf, chunk: Chunk) -> int:
    """Estimates the bytes of all entries of a repeated leaf in a row group."""
    text_bytes = max(chunk.decoded_size, chunk.uncompressed_size) if leaf.physical == BYTE_ARRAY else 0
    return chunk.values * (_ENTRY_BYTES + max(8, leaf.width)) + text_bytes


def _longest_row_bytes(pool: PagePool, source: ByteRanges, footer: Footer, leaf: Leaf, chunk: Chunk) -> int:
    """Returns the bytes of the longest row in a repeated leaf, or 0 if the native scan cannot read the leaf."""
    from mrcore.kernels.formats.parquet_nested import longest_row_bytes
    from mrcore.kernels.formats.parquet_pages import ColumnCursor

    if why_unreadable(leaf, chunk) or (codec := codec_of(chunk.codec)) is None:
        return 0
    kind = _MEASURED_AS.get(leaf.physical, "binary")
    definition, repetition = _levels_of(leaf.repetitions)
    with suppress_unless_outage(InputError, ValueError):  # pyarrow reports damaged pages and bad values
        cursor = ColumnCursor(pool, 0, leaf.path[0], leaf.physical, kind, leaf.width, definition)
        cursor.open(source.read_into, shown(footer.path), chunk.start, chunk.size, codec, chunk.values)
        return longest_row_bytes(cursor, kind, repetition)
    return 0


def _matched_levels(footer: Footer, layout: Layout, leaves: list[Leaf]) -> tuple[tuple[int, int], ...]:
    """Returns the definition and repetition level of each layout node, or () if the leaves do not match the layout."""
    levels = []
    for node, path in _paths_in(layout, ((None, False),)):
        if not leaves:
            return ()
        levels.append(_levels_of(leaves[0].repetitions[: len(path)]))
        if not node.children and not _is_stored_as(footer, leaves.pop(0), node, path):
            return ()
    return () if leaves else tuple(levels)


def _levels_of(repetitions: tuple[int, ...]) -> tuple[int, int]:
    """Returns the maximum definition and repetition level of a path, given the repetition type of each field."""
    return len(repetitions) - repetitions.count(REQUIRED), repetitions.count(REPEATED)


def _paths_in(layout: Layout, path: Path) -> Iterator[tuple[Layout, Path]]:
    """Yields each node of a layout in preorder, with its path in Parquet's standard three-level encoding.

    The key-value pair of a map is the repeated group itself, so it adds no field to the path.
    """
    yield layout, path
    if layout.kind == "list":
        path = (*path, (None, True))
    for index, child in enumerate(layout.children):
        name = layout.names[index] if layout.names else None
        yield from _paths_in(child, path if child.kind == "pair" else (*path, (name, False)))


def _is_stored_as(footer: Footer, leaf: Leaf, layout: Layout, path: Path) -> bool:
    """Returns whether a Parquet leaf column has the expected path and type, and needs no conversion."""
    if [repetition == REPEATED for repetition in leaf.repetitions] != [is_repeated for _, is_repeated in path]:
        return False
    if layout.kind == "null":  # Parquet stores it as INT32, but mrcore's null values have zero width
        return False
    stored_type = leaf_type(leaf.physical, leaf.width, leaf.annotation)
    if stored_type is None or any(
        name not in (None, actual) for (name, _), actual in zip(path, leaf.path, strict=True)
    ):
        return False
    if layout.kind in ("date", "timestamp") and (footer.marks is not None or footer.form.clip_dates):
        return False
    name = f"{layout.kind}{8 * layout.width or ''}"
    return leaf.unit == layout.unit if layout.kind == "timestamp" else stored_type.arrow == _TYPE_NAMES.get(name, name)
