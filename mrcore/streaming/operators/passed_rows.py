"""Rows that come out of a stream as they are read, such as those that are too late for windows.

Each partition has a file of them in an epoch. So the files are the same for any number of workers, and whenever a
partition was read.
"""

from __future__ import annotations

import os
import tempfile
from typing import Any

from mrcore.engine.row_spec import Explode, Select, Where, columns_after
from mrcore.engine.rows.row_pipeline import RowPipeline
from mrcore.errors import MrcoreError
from mrcore.kernels.values.columns import LineWriter
from mrcore.storage.epochs.epoch_records import Output
from mrcore.storage.filesystem.files import writing
from mrcore.streaming.operators.base import ByEventTime, Timeless, Wrapper
from mrcore.streaming.operators.row_text import ResultSteps
from mrcore.streaming.worker.staged_rows import stage_rows
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.kernels.values.columns import Columns
    from mrcore.streaming.operators.base import Operator
    from mrcore.streaming.program import Output as Files
    from mrcore.streaming.program import RowsProgram

HELD_BYTES = 4 << 20
"""Text of an epoch that is held in memory. If there is more, all of it goes into a file without a name."""


class PassedText:
    """Keeps text of partitions until the epoch ends.

    Args:
        output: what the text is, and what the files are to be.
        folder: takes what does not fit.

    Attributes:
        clock: an operator that only says how far event time has come.
    """

    def __init__(self, output: Files, folder: bytes) -> None:
        self._output, self._folder = output, folder
        self.clock: ByEventTime | Timeless = Timeless()
        self._begin()

    def _begin(self) -> None:
        with writing(self._folder):
            place = os.fsdecode(self._folder)
            self._text = tempfile.SpooledTemporaryFile(HELD_BYTES, dir=place)  # noqa: SIM115 - see __del__()
        self._pieces: dict[int, list[tuple[int, int, int]]] = {}  # by partition: number of rows, place and size

    @property
    def is_empty(self) -> bool:
        """Whether there are no rows in this epoch."""
        return not self._pieces

    def take(self, batch: Any, partition: int, first: int) -> None:
        """Takes a batch of a partition; see :class:`mrcore.streaming.operators.base.Operator`."""
        raise NotImplementedError

    def _keep(self, partition: int, rows: int, text: bytes) -> None:
        self._pieces.setdefault(partition, []).append((rows, self._text.tell(), len(text)))
        with writing(self._folder):
            self._text.write(text)

    def stage(self, epoch: int, folders: tuple[bytes, ...]) -> tuple[Output, ...]:
        """Writes the rows of an epoch into files that nobody reads yet.

        Args:
            folders: of all ends of the stream; the last ones are those of these rows.
        """
        found, first = list[Output](), len(folders) - len(self._output.ends)
        for partition in sorted(self._pieces):
            name = f"epoch-{epoch:012}/part-{partition:05}"
            found += stage_rows(self._rows(partition), folders[first:], name, self._output, first)
        self._text.close()
        self._begin()
        return tuple(found)

    def close(self) -> None:
        """Closes the file of an epoch that has not ended, because the stream has."""
        self._text.close()

    __del__ = close

    def _rows(self, partition: int) -> Iterator[tuple[int, bytes]]:
        for rows, place, size in self._pieces[partition]:
            self._text.seek(place)
            yield rows, self._text.read(size)


class PassedRows(PassedText):
    """Takes the steps of a program on rows."""

    def __init__(self, program: RowsProgram, folder: bytes) -> None:
        super().__init__(program.output, folder)
        source, output = program.source, program.output
        # The last steps behind a clock may get only the late rows, so the worker cannot try them beforehand.
        timed = [at + 1 for at, step in enumerate(source.steps) if not isinstance(step, Where | Select | Explode)]
        count = max(timed, default=len(source.steps))
        self._pipeline = RowPipeline(source.columns, source.steps[:count])
        self._last = ResultSteps(columns_after(source.columns, source.steps[:count]), source.steps[count:])
        if timed:
            self.clock = ByEventTime(self._pipeline.clock)
        self._lines = LineWriter(output.form, [column.name for column in output.columns])

    def take(self, batch: Columns, partition: int, first: int) -> None:
        """Takes a batch of rows of a partition."""
        try:
            for made in self._last.run(self._pipeline.run(batch)):
                if made.rows:
                    text = b"".join([bytes(one) for one in (*self._lines.write(made), *self._lines.finish())])
                    self._keep(partition, made.rows, text)
        except OverflowError as error:
            raise MrcoreError(str(error)) from error


class RowsBeside(Wrapper):
    """The operator of a stream with such rows, beside the windows of another one.

    Args:
        operator: the other one; None: there are no windows.
    """

    def __init__(self, passed: PassedText, operator: Operator | None) -> None:
        super().__init__(passed.clock if operator is None else operator)
        self._passed = passed
        self.passed: PassedText | None = passed
        self.is_passing = operator is None

    @property
    def times(self) -> tuple[int, ...]:
        """See :class:`mrcore.streaming.operators.base.Operator`, as for the other methods."""
        return self._operator.times

    @times.setter
    def times(self, times: tuple[int, ...]) -> None:
        self._operator.times = self._passed.clock.times = times

    @property
    def due(self) -> int:
        return self._operator.due if self._passed.is_empty else TIME_MIN

    def take(self, batch: Any, partition: int, first: int) -> None:
        self._passed.take(batch, partition, first)
        self._operator.take(batch, partition, first)
