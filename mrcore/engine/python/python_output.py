"""The output file of a task with users' functions: lines of text, rows, or a run file of keyed lines or elements."""

from __future__ import annotations

import itertools
import os

from mrcore.engine.python.literals import literal
from mrcore.engine.udf.pickling import dumps, loads
from mrcore.engine.udf.user_code import Enough, leave_if_forked
from mrcore.formats.text_encoder import TextPart
from mrcore.kernels.codec import ValueCodec
from mrcore.kernels.output import Output
from mrcore.storage.partfile import PartWriter
from mrcore.storage.runfile import RunWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import TracebackType

    from mrcore.engine.rows.column_part import ColumnPart
    from mrcore.engine.rows.folder_parts import FolderParts
    from mrcore.engine.rows.parquet_part import ParquetPart
    from mrcore.engine.spec import KeySample
    from mrcore.formats.row_form import Column, TableForm
    from mrcore.formats.text_options import TextOptions
    from mrcore.kernels.columns import Columns, LineWriter
    from mrcore.storage.budget import DiskBudget


class PythonOutput:
    """Writes the elements that a task makes; a context manager that leaves either the whole file or none.

    Args:
        columns: as for :class:`mrcore.kernels.output.Output`.
        keyed: write a run file with one partition, which can be merged with others by key.
        types: type of each column; by default its first value decides.
        limit: number of elements after which ``sink`` raises :class:`Enough`.
        head: text before the first element.
        table: the file is Parquet or Arrow; the elements are lines of CSV.
        left: the file is a column file of these columns; the elements are lines of CSV.
        partition_by: the columns by which it is partitioned.
        in_folders: there is a file for each call of :meth:`end_folder`.
        text: what happens to lines on their way into the file.
        samples, seed: of a run file; see :class:`mrcore.storage.runfile.RunWriter`.
    """

    def __init__(
        self, path: bytes, *, columns: int, keyed: bool, sync: bool, disk: DiskBudget | None, limit: int | None = None,
        types: tuple[str | None, ...] = (), head: bytes = b"", table: TableForm | None = None,
        in_folders: bool = False, text: TextOptions | None = None, samples: int = 0, seed: int = 0,
        left: tuple[Column, ...] | None = None, partition_by: tuple[str, ...] = (),
    ) -> None:  # fmt: skip
        self._keyed, self._head = keyed, b"" if in_folders else head
        self._is_text = not keyed and table is None and left is None
        self._file: PartWriter | RunWriter | ParquetPart | FolderParts | ColumnPart
        self._left: ColumnPart | None = None
        self._folders: FolderParts | None = None
        if in_folders:
            from mrcore.engine.rows.folder_parts import FolderParts

            self._file = self._folders = FolderParts(path, head=head, table=table, text=text, sync=sync)
        elif keyed:
            self._file = RunWriter(path, 1, kind="values", sync=sync, disk=disk, samples=samples, seed=seed)
        elif left is not None:
            from mrcore.engine.rows.column_part import ColumnPart

            self._file = self._left = ColumnPart(path, left, sync=sync, disk=disk, partition_by=partition_by)
        elif table is not None:
            from mrcore.engine.rows.parquet_part import ParquetPart

            self._file = ParquetPart(path, table, sync=sync, disk=disk)
        else:
            self._file = TextPart(path, text, sync=sync, disk=disk)
        self._pid, self._rows, self._told, self._limit = os.getpid(), 0, 0, limit
        self.sink = Output(
            self._write, ValueCodec(dumps, loads), columns=columns, keyed=keyed, literal=literal, limit=limit,
            enough=Enough, types=types,
        )  # fmt: skip

    def _write(self, data: memoryview) -> None:
        leave_if_forked(self._pid)
        if isinstance(self._file, RunWriter):
            self._file.block(data)
        else:
            self._file.write(data)

    def write_rows(self, columns: Columns, lines: LineWriter) -> None:
        """Appends a batch of rows, behind the elements that ``sink`` has taken.

        Raises:
            Enough: the limit is reached.
        """
        self.sink.finish()
        if self._limit is not None and self.records + columns.rows > self._limit:
            columns.keep(list(range(self._limit - self.records)))
        self._rows += columns.rows
        if self._is_text:
            for text in itertools.chain(lines.write(columns), lines.finish()):  # each is overwritten by the next
                self._write(text)
        elif not isinstance(self._file, RunWriter | PartWriter):
            self._file.add(columns)
        if self.records == self._limit:
            raise Enough

    def end_folder(self, folder: str) -> None:
        """Ends the part file of the rows since the last call, which belongs into a folder."""
        self.sink.finish()
        assert self._folders is not None
        self._folders.end(folder, self.records - self._told)
        self._told = self.records

    @property
    def records(self) -> int:
        """Number of elements and rows."""
        return self.sink.records + self._rows

    def finish(self) -> None:
        """Writes what is left. No element may follow."""
        self.sink.finish()
        if isinstance(self._file, RunWriter):
            self._file.end(0, self.sink.blocks)
        elif not isinstance(self._file, PartWriter):
            self._file.finish()

    @property
    def size(self) -> int:
        """Bytes of the file."""
        return self._file.size

    @property
    def check(self) -> str:
        """XXH3-64 of the file, as 16 hexadecimal digits."""
        return self._file.check

    @property
    def raw_bytes(self) -> int:
        """Of the values in a column file."""
        return 0 if self._left is None else self._left.raw_bytes

    @property
    def sizes(self) -> tuple[int, ...]:
        """The rows of each partition of a column file."""
        return () if self._left is None else tuple(self._left.sizes)

    @property
    def samples(self) -> tuple[KeySample, ...] | None:
        """Of the keys in a run file, if any were requested."""
        return self._file.samples if isinstance(self._file, RunWriter) else None

    def __enter__(self) -> PythonOutput:
        self._file.__enter__()
        if isinstance(self._file, RunWriter):
            self._file.begin()
        elif self._head:
            self._file.write(self._head)
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        self._file.__exit__(kind, error, tb)
