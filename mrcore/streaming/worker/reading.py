"""How a worker reads its partitions: as rows of text or of tables, or as text."""

from __future__ import annotations

from typing import Any, Protocol

from mrcore.engine.scan.folder_reader import FolderColumns, without_folders
from mrcore.engine.scan.table_rows import TableReader
from mrcore.formats.row_form import Columnar
from mrcore.streaming.program import CountProgram
from mrcore.streaming.worker.followed_rows import FollowedRows, RowFormat
from mrcore.streaming.worker.followed_tables import FollowedTables
from mrcore.streaming.worker.followed_text import FollowedText, TextBuffer

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.base import Growing
    from mrcore.connectors.files.identity import Position
    from mrcore.engine.spec import RowSource
    from mrcore.streaming.program import StreamProgram
    from mrcore.streaming.worker.followed_file import FollowedFile


class Reading(Protocol):
    """What the partitions of a worker share."""

    def open(self, lineage: Growing, position: Position | None, records: int) -> FollowedFile[Any]:
        """Begins to read a partition; see :class:`mrcore.streaming.worker.followed_file.FollowedFile`."""


class _Rows:
    def __init__(self, form: RowFormat) -> None:
        self._form = form

    def open(self, lineage: Growing, position: Position | None, records: int) -> FollowedRows:
        return FollowedRows(lineage, self._form, position, records)


class _Tables:
    def __init__(self, source: RowSource) -> None:
        self._source, self._reader = source, TableReader(source)

    def open(self, lineage: Growing, position: Position | None, records: int) -> FollowedTables:
        return FollowedTables(lineage, self._source, self._reader, position, records)


class _InFolders:
    """Adds to the rows the columns that the folders of their files stand for."""

    def __init__(self, source: RowSource, rows: Reading) -> None:
        self._folders, self._rows = FolderColumns(source), rows

    def open(self, lineage: Growing, position: Position | None, records: int) -> FollowedFile[Any]:
        file = self._rows.open(lineage, position, records)
        file.complete = lambda columns: self._folders.program_of(lineage.path).run(columns)
        return file


class _Text:
    def __init__(self, buffer: TextBuffer) -> None:
        self._buffer = buffer

    def open(self, lineage: Growing, position: Position | None, records: int) -> FollowedText:
        return FollowedText(lineage, self._buffer, position, records)


def reading_of(program: StreamProgram, memory: int) -> Reading:
    """Returns how the partitions of a program are read.

    Args:
        memory: bytes of the worker, of which a single record may take a part.
    """
    if isinstance(program, CountProgram) or program.source is None:
        return _Text(TextBuffer(memory))
    own = without_folders(program.source)
    rows = _Tables(own) if isinstance(own.form, Columnar) else _Rows(RowFormat(own, memory))
    return rows if own.columns == program.source.columns else _InFolders(program.source, rows)
