"""Writes a part in a format of :mod:`mrcore.formats.registry` that pyarrow encodes, such as Parquet or Arrow."""

from __future__ import annotations

import os

from mrcore.engine.parts import RowPart
from mrcore.errors import InputError, shown
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.table_writer import FixedBatches, cell_type
from mrcore.formats.registry import FORMATS
from mrcore.storage.inputs.mapped import open_input
from mrcore.storage.outputs.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.parts import Progress
    from mrcore.kernels.values.columns import Columns

_ARROW_MAGIC = b"ARROW1"


class TablePart(RowPart):
    """A file of the format and the columns that ``target.table`` names."""

    def _open(self) -> None:
        table = self.target.table
        assert table is not None
        self._format = FORMATS[table.form]
        self._types = [cell_type(column) for column in table.columns]
        file = self._opened.enter_context(PartWriter(self.path, sync=self._sync, disk=self._disk))
        self._file = file
        self._writer = self._format.create(file.write, table.columns)
        self.pass_arrays = self._writer.pass_arrays
        self._opened.push(self._abandon_on_error)
        self._converted = FixedBatches()  # makes the output independent of the boundaries between appended files

    def append_file(self, path: bytes, progress: Progress, start: int = 0, stop: int = 0) -> None:
        """Appends all rows of a file in this format. pyarrow does all the work, so other threads are not blocked.

        A Parquet part also accepts Arrow files, which is the format of the parts of an ordered result.

        Raises:
            InputError: the file cannot be read, or is corrupt.
        """
        with open_input(path) as fd:
            try:
                is_converted = self._format.name != "arrow" and os.pread(fd, len(_ARROW_MAGIC), 0) == _ARROW_MAGIC
                if is_converted:
                    batches = self._converted.add_arrow_file(fd)
                else:
                    batches = self._format.open(fd, path).all_batches()
                for batch in batches:
                    self._writer.add_batch(batch)
                    progress(0)
            except (import_pyarrow().ArrowException, OSError) as error:
                reason = str(error).partition("\n")[0]
                raise InputError(f"a part file is damaged: {shown(path)}: {reason}") from error

    def _append(self, columns: Columns) -> None:
        self._writer.add(columns)

    def _finish(self) -> None:
        super()._finish()
        for batch in self._converted.flush():
            self._writer.add_batch(batch)
        self._writer.close()

    def _abandon_on_error(self, kind: type[BaseException] | None, *error: object) -> None:
        if kind is not None:
            self._writer.abandon()
