"""Writes a part that spans several partition directories: one file per directory, in turn, plus a list of them."""

from __future__ import annotations

import contextlib

import msgspec

from mrcore.engine.parts.list_part import ListPart
from mrcore.errors import UsageError
from mrcore.formats.discovery.folders import FOLDERS_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.parts import Part
    from mrcore.kernels.values.columns import Columns


class FolderParts(ListPart):
    """Writes one text or table file for each partition directory."""

    def _open(self) -> None:
        super()._open()
        self._current: Part | None = None
        self._current_opened = self._opened.enter_context(contextlib.ExitStack())

    def write(self, data: bytes | memoryview) -> None:
        """Appends text to the file of the current directory."""
        self._current_part().write(data)

    def add(self, columns: Columns) -> None:
        """Appends a batch of rows to the file of the current directory."""
        self._current_part().add(columns)

    def end_folder(self, folder: str, records: int) -> None:
        """Completes the current file. The next row begins another one.

        Raises:
            UsageError: there are too many partition directories.
        """
        part = self._current_part()
        self._current_opened.close()
        self._current = None
        self.list_file(part, folder, records)
        check_folder_count(len(self._listed))

    def _current_part(self) -> Part:
        if self._current is None:
            target = msgspec.structs.replace(self.target, folders=())
            self._current = self._current_opened.enter_context(self.open_file(target))
            self._current.line_format = self.line_format
        return self._current

    def _finish(self) -> None:
        assert self._current is None
        super()._finish()


def check_folder_count(count: int) -> None:
    """Checks the number of partition directories in an output.

    Raises:
        UsageError: there are more than ``FOLDERS_MAX``.
    """
    if count > FOLDERS_MAX:
        raise UsageError(
            f"the output would have more than {FOLDERS_MAX:,} partition directories: partition by fewer columns, or "
            "by coarser values"
        )
