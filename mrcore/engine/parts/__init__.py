"""The one way to write a part: :func:`open_part` gives the writer for a :class:`~mrcore.engine.spec.PartWrite`.

Tasks of every kind use it, and so do stream workers and the driver. Whoever writes has bytes or batches of columns, and
need not know what kind of file these become. A kind of file is a subclass of :class:`Part` and a line in ``WRITERS``.
Formats that pyarrow writes are all of the kind ``table``, and are listed in :mod:`mrcore.formats.registry`.
"""

from __future__ import annotations

import contextlib
import contextvars
import importlib

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from types import TracebackType
    from typing import Any, Protocol, Self

    from mrcore.engine.scan.csv_pieces import CsvPieces
    from mrcore.engine.spec import KeySample, PartWrite
    from mrcore.kernels.values.columns import Columns
    from mrcore.storage.intermediate.budget import DiskBudget

    Progress = Callable[[int], None]
    MemoryParts = dict[bytes, list[Any]]  # record batches of pyarrow, by the path that their file would have

    class WrittenFile(Protocol):
        """The file beneath a part."""

        @property
        def size(self) -> int: ...

        @property
        def check(self) -> str: ...


WRITERS = {
    "text": "mrcore.engine.parts.text_part.TextPart",
    "table": "mrcore.engine.parts.table_part.TablePart",
    "columns": "mrcore.engine.parts.column_part.ColumnPart",
    "run": "mrcore.engine.parts.run_part.RunPart",
    "list": "mrcore.engine.parts.list_part.ListPart",
    "folders": "mrcore.engine.parts.folder_parts.FolderParts",
}
"""The writer of each :attr:`PartWrite.kind <mrcore.engine.spec.PartWrite.kind>`. It is imported on first use."""

MEMORY_WRITER = "mrcore.engine.parts.memory_part.MemoryPart"
MEMORY_OUTPUT: contextvars.ContextVar[tuple[bytes, MemoryParts | None]] = contextvars.ContextVar("memory_output")
"""The output path of the running task, and where a table for that path is kept instead; None: it becomes a file."""


def open_part(path: bytes, target: PartWrite, *, sync: bool, disk: DiskBudget | None) -> Part:
    """Returns the writer of a part, for a ``with`` statement.

    Args:
        sync: the file is on the disk when the statement ends.
        disk: the budget of intermediate files. A part of the job's result does not count against it.
    """
    output, memory_parts = MEMORY_OUTPUT.get((b"", None))
    in_memory = memory_parts is not None and path == output and target.kind == "table"
    module, _, name = (MEMORY_WRITER if in_memory else WRITERS[target.kind]).rpartition(".")
    writer: type[Part] = getattr(importlib.import_module(module), name)
    return writer(path, target, sync=sync, disk=None if target.is_result else disk)


class Part:
    """A file that is being written. Entering creates it. Leaving completes it, or removes it after an error.

    The caller may mix :meth:`write` and :meth:`add`; the file has the rows in the order of the calls.

    Attributes:
        line_format: the caller sets it before :meth:`add`: the form and the column names with which a file of text
            writes rows, as for :class:`mrcore.kernels.values.columns.LineWriter`.
        ends_file: the caller clears it if the part is a range of a compressed file, and another range follows.
        records: the caller sets it to the number of records that it has written to a run file.
        rows: of a column file. This and the following are final once the part is complete.
        payload, raw_bytes, sizes, samples: for the fields of :class:`mrcore.engine.spec.TaskResult`.

    Raises:
        OutputExistsError: the file exists already or cannot be written.
        DiskFullError: no space is left.
    """

    _file: WrittenFile

    def __init__(self, path: bytes, target: PartWrite, *, sync: bool, disk: DiskBudget | None) -> None:
        self.path = path
        self.target = target
        self.line_format: tuple[str, Sequence[str]] = ("csv", ())
        self.ends_file = True
        self.records = 0
        self.rows = 0
        self.payload = 0
        self.raw_bytes = 0
        self.sizes: tuple[int, ...] = ()
        self.samples: tuple[KeySample, ...] | None = None
        self._sync = sync
        self._disk = disk
        self._opened = contextlib.ExitStack()

    @property
    def size(self) -> int:
        """Bytes of the file."""
        return self._file.size

    @property
    def check(self) -> str:
        """XXH3-64 of the file, as 16 hexadecimal digits."""
        return self._file.check

    def write(self, data: bytes | memoryview) -> None:
        """Appends bytes: text, which is CSV if the file holds columns, or a block of records for a run file."""
        raise NotImplementedError

    def add(self, columns: Columns) -> None:
        """Appends a batch of rows."""
        raise NotImplementedError

    def append_file(self, path: bytes, progress: Progress, start: int = 0, stop: int = 0) -> None:
        """Appends the rows of a file of the same kind; of text, the bytes ``[start, stop)``."""
        raise NotImplementedError

    def append_first(self, path: bytes, count: int) -> None:
        """Appends the first lines of a file of the same kind."""
        raise NotImplementedError

    def end_folder(self, folder: str, records: int) -> None:
        """Ends the file of the rows since the last call, which belongs into a folder of the output."""
        raise NotImplementedError

    def discard(self) -> None:
        """Leaves a part that was entered without a ``with`` statement, and removes its file."""
        self.__exit__(GeneratorExit, GeneratorExit(), None)

    def _open(self) -> None:
        """Creates the file. What has to be closed goes on ``self._opened``, and removes itself after an error."""
        raise NotImplementedError

    def _finish(self) -> None:
        """Writes what is still buffered, and the end of the file."""
        raise NotImplementedError

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as on_error:
            on_error.push(self._opened)
            self._open()
            on_error.pop_all()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        if kind is not None:
            self._opened.__exit__(kind, error, tb)
            return
        with self._opened:
            self._finish()


class RowPart(Part):
    """The base of parts that take only batches of columns. It parses the lines of CSV that functions make."""

    _types: Sequence[str]  # of the columns; set by _open()
    _parser: CsvPieces | None = None

    def write(self, data: bytes | memoryview) -> None:
        """Appends rows of CSV, as :func:`mrcore.formats.csv.csv_header.encode_row` writes them, in pieces of any
        size.
        """
        if self._parser is None:
            from mrcore.engine.scan.csv_pieces import CsvPieces

            self._parser = CsvPieces(self._types)
        for columns in self._parser.read(data):
            self._append(columns)

    def add(self, columns: Columns) -> None:
        """Appends a batch of rows."""
        if self._parser is not None:
            self.flush_text()
        self._append(columns)

    def _finish(self) -> None:
        self.flush_text()

    def flush_text(self) -> None:
        """Appends the rows that :meth:`write` has held back."""
        if self._parser is not None:
            for columns in self._parser.finish():
                self._append(columns)

    def _append(self, columns: Columns) -> None:
        """Writes a batch, whether the caller has given it or it was parsed."""
        raise NotImplementedError
