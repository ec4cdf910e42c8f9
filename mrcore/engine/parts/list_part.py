"""Writes a part that consists of several files.

The file at the part's own path lists them (:mod:`mrcore.storage.outputs.part_list`).
"""

from __future__ import annotations

import contextlib
import itertools
import os

from xxhash import xxh3_64

from mrcore.engine.parts import Part, open_part
from mrcore.storage.outputs.part_list import FolderPart, encode_list, listed_part_path, part_name
from mrcore.storage.outputs.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.spec import FileRange, PartWrite
    from mrcore.storage.intermediate.budget import DiskBudget

    Write = Callable[[bytes | memoryview], None]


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

    @contextlib.contextmanager
    def open_range(self, into: FileRange, folder: str, count: Callable[[], int]) -> Iterator[Write]:
        """Yields the function that fills a range of a file in the work directory, and then lists that range.

        ``count`` is called afterwards and returns the number of records.
        """
        from mrcore.engine.parts.range_writer import RangeWriter

        check = xxh3_64()

        def write(data: bytes | memoryview) -> None:
            check.update(data)
            file.write(data)

        with RangeWriter(into) as file:
            yield write
        name = os.path.basename(into.path)
        self._listed.append(FolderPart(name, folder, count(), file.size, check.hexdigest(), into.offset))

    def _finish(self) -> None:
        file = self._opened.enter_context(PartWriter(self.path, sync=self._sync))
        self._file = file
        file.write(encode_list(self._listed))

    def _remove_on_error(self, kind: type[BaseException] | None, *error: object) -> None:
        if kind is not None:
            for part in self._listed:
                if part.offset is None:
                    with contextlib.suppress(FileNotFoundError):
                        os.unlink(listed_part_path(self.path, part))
