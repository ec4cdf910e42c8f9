"""Writers of output parts. :func:`open_part` returns the writer for a :class:`~mrcore.engine.spec.PartWrite`.

All tasks use it, and so do stream workers and the driver. The caller supplies bytes or batches of columns, and need not
know the kind of file. Each kind is a subclass of :class:`Part` with an entry in ``WRITERS``. All formats that pyarrow
writes have the kind ``table``, and are listed in :mod:`mrcore.formats.registry`.

Start with :class:`Part`.

- Text and tables: ``text_part``, ``table_part`` and ``memory_part``.
- Intermediate files: ``column_part`` and ``run_part``.
- Parts with several files: ``list_part`` and ``folder_parts``.
- Helpers: ``range_writer``, ``write_behind`` and ``key_rows``.

The underlying files are implemented in :mod:`mrcore.storage`.

To add a writer, use ``column_part`` as a model:

1. To write rows, subclass ``RowPart`` and implement ``_open``, ``_append`` and ``_finish``. Rows from Python functions
   arrive as CSV, which ``RowPart`` parses into column batches for you. To write raw bytes, subclass ``Part`` instead.
2. If several tasks may write pieces of one file, implement ``append_file``, which appends a piece. To support outputs
   with a row limit, implement ``append_first``, which appends only the first N records of a piece.
3. Add the writer to ``WRITERS`` in ``mrcore/engine/parts/__init__.py``, and return its name from ``PartWrite.kind``.
4. To test the writer, add it to ``KINDS`` in ``tests/engine/parts/test_open_part.py``.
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
        """The underlying file of a part."""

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
"""The running task's output path, and the dict that receives a table for that path; with None, a file is written."""


def open_part(path: bytes, target: PartWrite, *, sync: bool, disk: DiskBudget | None) -> Part:
    """Returns the writer of a part, for a ``with`` statement.

    Args:
        sync: whether to fsync the file before the ``with`` block exits.
        disk: the budget of intermediate files. A part of the job's result does not count against it.
    """
    output, memory_parts = MEMORY_OUTPUT.get((b"", None))
    in_memory = memory_parts is not None and path == output and target.kind == "table"
    module, _, name = (MEMORY_WRITER if in_memory else WRITERS[target.kind]).rpartition(".")
    writer: type[Part] = getattr(importlib.import_module(module), name)
    return writer(path, target, sync=sync, disk=None if target.is_result else disk)


class Part:
    """Base class of part writers. ``with`` creates the file, and completes it on exit or removes it after an error.

    The caller may mix :meth:`write` and :meth:`add`; the file has the rows in the order of the calls.

    Attributes:
        line_format: the format and column names with which a text file writes rows, as for
            :class:`mrcore.kernels.values.columns.LineWriter`. The caller sets it before :meth:`add`.
        ends_file: cleared by the caller if the part is a range of a compressed file and another range follows.
        records: set by the caller to the number of records that it wrote to a run file.
        rows: the row count of a column file. This and the following attributes are final once the part is complete.
        payload, raw_bytes, sizes, samples: the values for the same fields of :class:`mrcore.engine.spec.TaskResult`.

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
        """The size of the file in bytes."""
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
        """Appends the rows of a file of the same kind. For text, appends only the bytes ``[start, stop)``."""
        raise NotImplementedError

    def append_first(self, path: bytes, count: int) -> None:
        """Appends the first lines of a file of the same kind."""
        raise NotImplementedError

    def end_folder(self, folder: str, records: int) -> None:
        """Completes the file with the rows written since the last call, which belongs in the directory ``folder``."""
        raise NotImplementedError

    def discard(self) -> None:
        """Aborts a part that was entered without a ``with`` statement, and removes its file."""
        self.__exit__(GeneratorExit, GeneratorExit(), None)

    def _open(self) -> None:
        """Creates the file. Resources go on ``self._opened``, and must remove their files after an error."""
        raise NotImplementedError

    def _finish(self) -> None:
        """Flushes buffered data and writes the end of the file."""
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
    """Base class of parts that store batches of columns. It parses the CSV lines from Python steps into batches."""

    _types: Sequence[str]  # the column types; set by _open()
    _parser: CsvPieces | None = None

    def write(self, data: bytes | memoryview) -> None:
        """Appends CSV in the format of :func:`mrcore.formats.csv.csv_header.encode_row`, split at any point."""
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
        """Appends the rows that are still buffered in the CSV parser."""
        if self._parser is not None:
            for columns in self._parser.finish():
                self._append(columns)

    def _append(self, columns: Columns) -> None:
        """Writes a batch, which came from :meth:`add` or from parsed CSV."""
        raise NotImplementedError
