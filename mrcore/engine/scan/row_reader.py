"""Chooses the row reader for a source, and computes its share of the memory budget.

Readers are imported on demand, so that a job on Parquet does not load the CSV and JSON modules.
"""

from __future__ import annotations

import os
from typing import Any, cast

from mrcore.engine.scan.row_faults import ROW_SHARE as ROW_SHARE
from mrcore.engine.scan.row_faults import UnverifiedRowError as UnverifiedRowError
from mrcore.engine.spec import RowSource, Span
from mrcore.formats.registry import ARROW_MEMORY, SCAN_BYTES_MIN, SCAN_SHARE
from mrcore.formats.row_form import Column, Columnar, ColumnFiles, Csv

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from typing import TypeAlias

    from mrcore.engine.scan.column_rows import ColumnReader
    from mrcore.engine.scan.folder_reader import FolderReader
    from mrcore.engine.scan.message_reader import MessageReader
    from mrcore.engine.scan.parquet_rows import ParquetReader
    from mrcore.engine.scan.text_rows import RowReader
    from mrcore.engine.skipped_rows import SkipLog
    from mrcore.formats.row_form import RowForm

    Reader: TypeAlias = "RowReader | ParquetReader | FolderReader | ColumnReader | MessageReader"

MEMORY = 1 << 30  # the memory budget of a reader that runs in the driver


def reader_of(
    source: RowSource,
    memory: int,
    progress: Callable[[int], None] = lambda count: None,
    log: SkipLog | None = None,
    folder: bytes = b"",
) -> Reader:
    """Returns a row reader for the source's format. :class:`mrcore.engine.scan.text_rows.RowReader` has the interface.

    Args:
        folder: the directory for temporary files, if the pages of a Parquet scan exceed its memory.
    """
    if isinstance(source.form, ColumnFiles):
        from mrcore.engine.scan.column_rows import ColumnReader

        return ColumnReader(source, progress)
    if source.spans and (messages := source.spans[0].messages) is not None:
        from mrcore.engine.scan.message_reader import MessageReader

        return MessageReader(source, messages.source, memory, progress, log)
    if any(column.in_path for column in source.columns):
        from mrcore.engine.scan.folder_reader import FolderReader, without_folders

        reader = reader_of(without_folders(source), memory, progress, log, folder)
        return FolderReader(source, cast("RowReader | ParquetReader", reader))
    if isinstance(source.form, Columnar):
        from mrcore.engine.scan.parquet_rows import ParquetReader

        return ParquetReader(source, _scan_bytes(source.spans, memory), progress, folder)
    from mrcore.engine.scan.text_rows import RowReader

    return RowReader(source, memory, progress, log)


def held_by_reader(form: RowForm, spans: Sequence[Span], memory: int) -> int:
    """Returns how many bytes of a task's ``memory`` are reserved for its row reader."""
    if not isinstance(form, Columnar):
        return memory // ROW_SHARE
    return _scan_bytes(spans, memory) if all(span.reader_bytes for span in spans) else ARROW_MEMORY


def _scan_bytes(spans: Sequence[Span], memory: int) -> int:
    """Returns the memory budget of a Parquet scan: the planned size, capped at a share of the task's memory.

    The cap is needed because a cluster worker may have less memory than the planner assumed.
    """
    planned = max([span.reader_bytes for span in spans], default=0) or ARROW_MEMORY
    return min(planned, max(SCAN_BYTES_MIN, memory // SCAN_SHARE))


def read_rows(path: bytes, columns: tuple[Column, ...], delimiter: str = ",") -> Iterator[dict[str, Any]]:
    """Yields the rows of a CSV file that a job wrote."""
    from mrcore.engine.scan.text_rows import RowReader

    size = os.path.getsize(path)
    reader = RowReader(RowSource((), Csv(delimiter), columns, certain=True), MEMORY)
    for _ in reader.batches(Span(path, 0, size, size, raw=True)):
        yield from reader.rows_at()[0]
