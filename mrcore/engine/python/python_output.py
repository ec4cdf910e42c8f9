"""Encodes the elements that a task's functions produce, and writes them to the task's part."""

from __future__ import annotations

import functools
import os

from mrcore.engine.python.user_code import Enough, exit_if_forked
from mrcore.engine.value_pickles import dumps, loads
from mrcore.errors import UserCodeError
from mrcore.kernels.python.codec import ValueCodec
from mrcore.kernels.python.output import BYTES_LINE, STR_LINE, Output

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.parts import Part
    from mrcore.kernels.values.columns import Columns


class PythonOutput:
    """Writes elements and row batches to an open part. Call :meth:`finish` before closing the part.

    Args:
        columns: the number of columns per line, as for :class:`mrcore.kernels.python.output.Output`.
        types: the type of each column; by default, its first value decides.
        may_fork: whether user code runs, in which case each batch costs a system call to check the process id.

    Attributes:
        sink: receives the elements, and raises :class:`Enough` at the limit of the part's target.
    """

    def __init__(self, part: Part, columns: int, types: tuple[str | None, ...] = (), *, may_fork: bool = True) -> None:
        self._may_fork = may_fork
        self.part = part
        self._limit = part.target.limit
        self._pid = os.getpid()
        self._rows = 0  # rows written in batches
        self._line_types: tuple[str, ...] = ()  # set by write_lines()
        self._records_in_folders = 0  # records in completed partition directories
        literal = None
        if part.target.form == "elements":
            columns = 0
        else:
            from mrcore.engine.python import literals

            literal = literals.literal
        self.sink = Output(
            # A bound method would form a cycle that keeps the part's rows until the next garbage collection.
            functools.partial(_write, part, self._pid),
            ValueCodec(dumps, loads),
            columns=columns,
            keyed=part.target.kind == "run",
            literal=literal,
            limit=self._limit,
            enough=Enough,
            types=types,
        )

    @property
    def records(self) -> int:
        """The number of elements and rows written. If only the last rows are kept, it is known only after closing."""
        return self.part.rows if self.part.target.last_rows else self.sink.records + self._rows

    @property
    def types(self) -> tuple[str | None, ...]:
        """The type of each column of the lines, as the manifest lists them."""
        return self._line_types or self.sink.types

    def write_lines(self, columns: Columns) -> None:
        """Appends each value of a batch with one column of text, and without nulls, as a line.

        Raises:
            UserCodeError: a value contains a newline.
        """
        if not columns.rows:
            return
        text = columns.text(0)
        if text.count(b"\n") > columns.rows:
            newline = b"\n" if columns.types[0] == "binary" else "\n"
            value = next(value for value in columns.values(0) if newline in value)
            raise UserCodeError(
                f"a value contains a newline: {value[:60]!r}: write_text writes one line each: replace it with "
                "str.replace_all(), or use write_jsonl()"
            )
        self._flush()
        self.part.write(text)
        self._rows += columns.rows
        self._line_types = (BYTES_LINE if columns.types[0] == "binary" else STR_LINE,)

    def write_rows(self, columns: Columns) -> None:
        """Appends a batch of rows, after the elements that ``sink`` has received.

        Raises:
            Enough: the limit is reached.
        """
        if self._may_fork or self.sink.records:
            self._flush()
        if self._limit is not None and self.records + columns.rows > self._limit:
            columns.keep(list(range(self._limit - self.records)))
        self._rows += columns.rows
        self.part.add(columns)
        if self._limit is not None and self.records == self._limit:
            raise Enough

    def end_folder(self, folder: str) -> None:
        """Completes the file with the rows written since the last call, which belongs in the directory ``folder``."""
        self._flush()
        self.part.end_folder(folder, self.records - self._records_in_folders)
        self._records_in_folders = self.records

    def finish(self) -> None:
        """Flushes the buffered elements to the part, and sets its record count."""
        self._flush()
        self.part.records = self.sink.blocks

    def _flush(self) -> None:
        exit_if_forked(self._pid)
        self.sink.finish()


def _write(part: Part, pid: int, data: memoryview) -> None:
    exit_if_forked(pid)  # a process that a function has forked shares the file
    part.write(data)
