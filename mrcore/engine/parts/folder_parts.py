"""Writes a part whose rows belong into several folders: a file for each, one after the other, and a list of them."""

from __future__ import annotations

import contextlib
import os

import msgspec

from mrcore.engine.parts import Part, open_part
from mrcore.errors import UsageError
from mrcore.formats.folders import FOLDERS_MAX
from mrcore.storage.part_list import FolderPart, beside, encode_list, part_name
from mrcore.storage.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.kernels.columns import Columns


class FolderParts(Part):
    """Files of text or tables. The part's own file is their list (:mod:`mrcore.storage.part_list`)."""

    def _open(self) -> None:
        self._listed: list[FolderPart] = []
        self._current: Part | None = None
        self._opened.push(self._remove_on_error)
        self._current_opened = self._opened.enter_context(contextlib.ExitStack())

    def write(self, data: bytes | memoryview) -> None:
        """Appends text to the file of the current folder."""
        self._current_part().write(data)

    def add(self, columns: Columns) -> None:
        """Appends a batch of rows to the file of the current folder."""
        self._current_part().add(columns)

    def end_folder(self, folder: str, records: int) -> None:
        """Completes the current file. The next row begins another one.

        Raises:
            UsageError: there are too many folders.
        """
        part = self._current_part()
        self._current_opened.close()
        self._current = None
        self._listed.append(FolderPart(os.path.basename(part.path), folder, records, part.size, part.check))
        check_folder_count(len(self._listed))

    def _current_part(self) -> Part:
        if self._current is None:
            path = part_name(self.path, len(self._listed))
            target = msgspec.structs.replace(self.target, folders=())
            self._current = self._current_opened.enter_context(open_part(path, target, sync=self._sync, disk=None))
            self._current.line_format = self.line_format
        return self._current

    def _finish(self) -> None:
        assert self._current is None
        self._file = file = self._opened.enter_context(PartWriter(self.path, sync=self._sync))
        file.write(encode_list(self._listed))

    def _remove_on_error(self, kind: type[BaseException] | None, *error: object) -> None:
        if kind is not None:
            for part in self._listed:
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(beside(self.path, part))


def check_folder_count(count: int) -> None:
    """Refuses an output with too many folders.

    Raises:
        UsageError: it has them.
    """
    if count > FOLDERS_MAX:
        raise UsageError(
            f"more than {FOLDERS_MAX:,} partition directories: partition by fewer columns, or by coarser values"
        )
