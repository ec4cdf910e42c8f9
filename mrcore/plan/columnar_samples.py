"""Samples text columns of Parquet and Arrow files, as :mod:`mrcore.formats.schemas.column_sample` does for CSV."""

from __future__ import annotations

from mrcore.formats.parquet.parquet_footer import open_footer
from mrcore.formats.row_form import Parquet
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator, Sequence

    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.row_form import Column, ColumnarForm

_ROW_BYTES = 16  # sample bytes charged per row; a CSV row that contains a time is rarely shorter


def texts_of(
    source: Input, form: ColumnarForm, columns: Sequence[Column], max_bytes: int
) -> Generator[list[list[str]]]:
    """Yields the first non-null strings of a file in batches, each with one list per column.

    Reads at least as many rows as ``max_bytes`` of CSV would hold.

    Raises:
        InputError: the file cannot be read.
    """
    from mrcore.engine.scan.parquet_rows import ParquetReader
    from mrcore.engine.scan.row_reader import MEMORY
    from mrcore.engine.spec import RowSource

    reader = ParquetReader(RowSource((), form, tuple(columns)), MEMORY)
    rows_left = max(1, max_bytes // _ROW_BYTES)
    with open_input(source.copy or source.path) as fd, reading(source.path):
        for segment in reader.segments(fd, source.path, 0):
            stop = min(segment.stop, segment.start + rows_left)
            for _ in segment.read(segment.start, stop):
                rows = reader.rows_at()[0]
                yield [[row[column.name] for row in rows if row[column.name] is not None] for column in columns]
            rows_left -= stop - segment.start
            if not rows_left:
                return


def extremes_of(source: Input, form: ColumnarForm, column: Column) -> list[str]:
    """Returns a text column's minimum and maximum in the first row group, or ``[]`` if the footer lacks them.

    No data page is read.
    """
    if not isinstance(form, Parquet):
        return []
    with open_input(source.copy or source.path) as fd, reading(source.path):
        footer = open_footer(fd, source.path, form)
    for group in footer.row_groups[:1]:
        value_range = footer.ranges(group, [column]).get(column.name)
        if value_range is not None and value_range.least is not None:
            return [value_range.least.decode(errors="replace"), value_range.most.decode(errors="replace")]
    return []
