"""Writes the parts of a task's output that belong into several folders, one file after the other."""

from __future__ import annotations

import contextlib
import os
from typing import Any

from mrcore.errors import UsageError
from mrcore.formats.folders import FOLDERS_MAX, folder_of
from mrcore.formats.text_encoder import TextPart
from mrcore.storage.part_list import FolderPart, beside, encode_list, part_name
from mrcore.storage.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from types import TracebackType

    from mrcore.engine.rows.parquet_part import ParquetPart
    from mrcore.formats.row_form import TableForm
    from mrcore.formats.text_options import TextOptions
    from mrcore.kernels.columns import Columns


class FolderParts:
    """Part files and, in the file ``path``, the list of them; used like a :class:`mrcore.storage.partfile.PartWriter`.

    Args:
        head: text with which each of them begins.
        table: they are Parquet or Arrow.
        text: what happens to their lines.
    """

    def __init__(
        self, path: bytes, *, head: bytes, table: TableForm | None, sync: bool, text: TextOptions | None = None
    ) -> None:
        self._path, self._head, self._table, self._text, self._sync = path, head, table, text, sync
        self._part: PartWriter | ParquetPart | None = None
        self._listed: list[FolderPart] = []
        self.size, self.check = 0, ""  # of the list

    def __enter__(self) -> FolderParts:
        return self

    def _open(self) -> PartWriter | ParquetPart:
        if self._part is None:
            path = part_name(self._path, len(self._listed))
            if self._table is None:
                self._part = TextPart(path, self._text, sync=self._sync).__enter__()
                self._part.write(self._head)
            else:
                from mrcore.engine.rows.parquet_part import ParquetPart

                self._part = ParquetPart(path, self._table, sync=self._sync, disk=None).__enter__()
        return self._part

    def write(self, data: bytes | memoryview) -> None:
        """Appends text to the part at work."""
        self._open().write(data)

    def add(self, columns: Columns) -> None:
        """Appends a batch of rows to the part at work, which is no text."""
        part = self._open()
        assert not isinstance(part, PartWriter)
        part.add(columns)

    def end(self, folder: str, records: int) -> None:
        """Ends the part at work, which belongs into a folder. The next row begins another one.

        Raises:
            UsageError: there are too many folders.
        """
        part = self._open()
        if not isinstance(part, PartWriter):
            part.finish()
        part.__exit__(None, None, None)
        self._part = None
        name = os.path.basename(part_name(self._path, len(self._listed)))
        self._listed.append(FolderPart(name, folder, records, part.size, part.check))
        check_number(len(self._listed))

    def finish(self) -> None:
        """Writes the list."""
        assert self._part is None
        with PartWriter(self._path, sync=self._sync) as file:
            file.write(encode_list(self._listed))
        self.size, self.check = file.size, file.check

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        if kind is None:
            return
        if self._part is not None:
            self._part.__exit__(kind, error, tb)
        for part in self._listed:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(beside(self._path, part))
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self._path)


class FolderRow:
    """Returns a row without the columns that its folder stands for.

    Args:
        by: these columns.

    Attributes:
        end_folder: is called with a folder when all its rows have passed; the last one is for the caller to end.
        folder: of the last row; empty before the first one.
    """

    def __init__(self, by: tuple[str, ...]) -> None:
        self.by, self.folder = by, ""
        self.end_folder: Callable[[str], None] = lambda folder: None
        self._values: tuple[Any, ...] | None = None

    def __reduce__(self) -> tuple[type[FolderRow], tuple[tuple[str, ...]]]:
        return FolderRow, (self.by,)

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        values = tuple([row[name] for name in self.by])
        if values != self._values:
            self._values, folder = values, folder_of(self.by, values)
            if self.folder not in ("", folder):
                self.end_folder(self.folder)
            self.folder = folder
        return {name: value for name, value in row.items() if name not in self.by}


def check_number(folders: int) -> None:
    """Refuses too many folders.

    Raises:
        UsageError: they are.
    """
    if folders > FOLDERS_MAX:
        raise UsageError(
            f"more than {FOLDERS_MAX:,} partition directories: partition by fewer columns, or by coarser values"
        )
