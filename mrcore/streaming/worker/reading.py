"""Chooses the reader for a source's files: rows of a text format, rows of a columnar format, or plain text."""

from __future__ import annotations

from typing import Any

from mrcore.engine.scan.folder_reader import FolderColumns, without_folders
from mrcore.formats.row_form import Columnar
from mrcore.streaming.worker.followed_rows import FollowedRows, RowFormat
from mrcore.streaming.worker.followed_tables import FollowedTables
from mrcore.streaming.worker.followed_text import FollowedText, TextBuffer

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.connectors.files.growing import GrowingFiles
    from mrcore.connectors.files.identity import Position
    from mrcore.engine.spec import RowSource
    from mrcore.streaming.worker.followed_file import FollowedFile

    OpenPartition = Callable[[GrowingFiles, Position | None, int], FollowedFile[Any]]
    """Begins to read a partition, given the arguments of its :class:`FollowedFile`."""


def reader_factory_for(rows: RowSource | None, memory: int) -> OpenPartition:
    """Returns a function that opens a source's partitions. Readers of text formats share one buffer.

    Args:
        rows: the row format; None for plain text.
        memory: the worker's memory budget in bytes, which limits the size of a record.
    """
    if rows is None:
        buffer = TextBuffer(memory)
        return lambda lineage, position, records: FollowedText(lineage, buffer, position, records)
    stored = without_folders(rows)
    open_rows = _reading_rows(stored, memory)
    if stored.columns == rows.columns:
        return open_rows
    folders = FolderColumns(rows)

    def open_with_folders(lineage: GrowingFiles, position: Position | None, records: int) -> FollowedFile[Any]:
        """Opens a partition whose rows also get the columns encoded in their file's directory names."""
        file = open_rows(lineage, position, records)
        file.complete = lambda columns: folders.program_of(lineage.path).run(columns)
        return file

    return open_with_folders


def _reading_rows(source: RowSource, memory: int) -> OpenPartition:
    """Returns a function that opens partitions as rows of a columnar or text format."""
    if isinstance(source.form, Columnar):
        return lambda lineage, position, records: FollowedTables(lineage, source, memory, position, records)
    row_format = RowFormat(source, memory)
    return lambda lineage, position, records: FollowedRows(lineage, row_format, position, records)
