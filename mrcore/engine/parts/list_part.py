"""Writes a part that consists of several files.

The file at the part's own path lists them (:mod:`mrcore.storage.outputs.part_list`).
"""

from __future__ import annotations

import contextlib
import itertools
import os

from mrcore.engine.parts import Part, open_part
from mrcore.storage.outputs.part_list import FolderPart, encode_list, listed_part_path, part_name
from mrcore.storage.outputs.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import PartWrite
    from mrcore.storage.intermediate.budget import DiskBudget


class ListPart(Part):
    """A part with several files. The caller opens each one and lists it once complete; several may be open at once."""

    def _open(self) -> None:
        self._listed: list[FolderPart] = []
        self._numbers = itertools.count()
        self._opened.push(self._remove_on_error)

    def open_file(self, target: PartWrite, disk: DiskBudget | None = None) -> Part:
        """Returns the writer of a further file, as :func:`mrcore.engine.parts.open_part` does."""
        return open_part(part_name(self.path, next(self._numbers)), target, sync=self._sync, disk=disk)

    def list_file(self, file: Part, folder: str, records: int) -> None:
        """Adds a completed file to the list. ``folder`` is the output directory in which the driver must place it."""
        self._listed.append(FolderPart(os.path.basename(file.path), folder, records, file.size, file.check))

    def _finish(self) -> None:
        file = self._opened.enter_context(PartWriter(self.path, sync=self._sync))
        self._file = file
        file.write(encode_list(self._listed))

    def _remove_on_error(self, kind: type[BaseException] | None, *error: object) -> None:
        if kind is not None:
            for part in self._listed:
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(listed_part_path(self.path, part))
