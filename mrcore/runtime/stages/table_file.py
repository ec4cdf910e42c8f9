"""Combines the Arrow parts of an ordered result into one Parquet or Arrow file.

The bytes of the file must not depend on the parts, so its row groups end by a rule on the rows alone
(:meth:`mrcore.formats.arrow.table_writer.TableWriter._group_end`). For a large Parquet file, the driver finds these
ends, tasks encode the groups (:mod:`mrcore.engine.row_group_task`), and the driver joins their footers. Otherwise the
driver encodes the rows itself.
"""

from __future__ import annotations

import bisect
import contextlib
import importlib.util
import itertools
import os

import msgspec

from mrcore.base.config import MIB
from mrcore.engine.spec import NO_DOCUMENT, EncodeRows, NumberOnly, PartWrite, Span, TaskResult, TaskSpec, TextSource
from mrcore.errors import CorruptionError, shown
from mrcore.executors.base import Step
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.formats.arrow.group_limits import GROUP_BYTES, GROUP_ROWS, STEP_ROWS
from mrcore.formats.parquet.parquet_splice import MAGIC, CutFooter, Splicer
from mrcore.formats.registry import FORMATS
from mrcore.runtime.stages.stage_outputs import remove_file
from mrcore.storage.filesystem.files import reading, writing
from mrcore.storage.inputs.mapped import open_input
from mrcore.storage.outputs.partfile import pieces_of_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.formats.arrow.table_writer import TableWriter
    from mrcore.formats.row_form import TableForm
    from mrcore.runtime.sinks.single import DescriptorSink, FileSink
    from mrcore.runtime.stages.single_file import SingleFile
    from mrcore.runtime.stages.stage_steps import StageSteps

    Take = Callable[[TaskResult], None]

SPLICED_BYTES_MIN = 8 * MIB  # the driver encodes fewer bytes of Arrow parts faster than two more steps would
TASKS_PER_SLOT = 4
TASK_BYTES_MAX = 512 * MIB
MEASURED_ROWS_MAX = STEP_ROWS << 16  # the sizes of more rows might not fit into a task's result
# If the average group of GROUP_ROWS rows is this many times smaller than GROUP_BYTES, the rows are not measured first.
NARROW_FACTOR = 2


class TableFile:
    """Keeps the parts of a Parquet file until tasks encode them, or passes them to an encoder in the driver.

    Raises:
        UsageError: pyarrow is missing.
    """

    def __init__(
        self, steps: StageSteps, stage: int, output: SingleFile, sink: FileSink | DescriptorSink, table: TableForm
    ) -> None:
        if importlib.util.find_spec("pyarrow") is None:
            import_pyarrow()
        self._steps = steps
        self._stage = stage
        self._output = output
        self._sink = sink
        self._table = table
        self._parts: list[TaskResult] = []
        self._held_bytes = 0
        self._encoder: _Encoder | None = None

    def take(self, part: TaskResult) -> None:
        """Keeps a part, unless the driver is to encode the rows as they arrive."""
        self._parts.append(part)
        self._held_bytes += part.bytes_out
        if self._encoder is not None or not self._can_hold(part):
            self._encode_here()

    def write(self, blocks: Iterable[bytes]) -> None:
        """Appends rows that the driver has as lines."""
        target = PartWrite(table=msgspec.structs.replace(self._table, form="arrow"))
        with self._steps.open_part(f"merged-{self._stage}", target) as piece:
            for block in blocks:
                piece.write(block)
        self._parts.append(TaskResult(0, piece.path, 0, piece.size, 0, 0, piece.check))
        self._encode_here()

    def finish(self) -> int:
        """Encodes the remaining rows, and returns the size of the file."""
        if self._encoder is None and self._held_bytes >= SPLICED_BYTES_MIN:
            groups = _RowGroups(self._steps, self._stage, self._output, self._table, self._parts)
            if (ending := groups.encode()) is not None:
                self._steps.executor.remove([part.output for part in self._parts])
                return self._output.finish() + self._sink.write([ending], 0)
        self._encode_here().close()
        return self._output.finish()

    def _can_hold(self, part: TaskResult) -> bool:
        """Returns whether several tasks could encode the parts later, and the disk has room until then."""
        steps = self._steps
        if self._table.form != "parquet" or steps.sizing.slots < 2 or not steps.executor.workers:
            return False
        if steps.execution.disk.limit is not None:
            return False
        with reading(part.output):
            disk = os.statvfs(part.output)
        return self._held_bytes <= disk.f_bavail * disk.f_frsize // 2

    def _encode_here(self) -> _Encoder:
        """Encodes the parts that have been kept, and removes them. All later parts are then encoded here, too."""
        self._encoder = self._encoder or _Encoder(self._output, self._table)
        for part in self._parts:
            self._encoder.add(part.output)
            remove_file(part.output, self._steps.execution.disk)
        self._parts = []
        return self._encoder


class _RowGroups:
    """Has tasks encode the rows of Arrow parts, and passes their pages to the output."""

    def __init__(
        self, steps: StageSteps, stage: int, output: SingleFile, table: TableForm, parts: Sequence[TaskResult]
    ) -> None:
        self._steps = steps
        self._stage = stage
        self._output = output
        self._table = table
        self._parts = [part for part in parts if part.records_out]
        self._part_starts = [0, *itertools.accumulate([part.records_out for part in self._parts])]
        self._rows = self._part_starts[-1]
        self._bytes = sum(part.bytes_out for part in self._parts)
        self._splicer = Splicer()
        self._encoded_rows = 0
        self._can_splice = True

    def encode(self) -> bytes | None:
        """Returns the bytes that end the file; or None, with nothing written, if the driver must encode it."""
        if self._bytes * GROUP_ROWS * NARROW_FACTOR < GROUP_BYTES * self._rows:
            # Probably every group is full. A task that finds otherwise ends this step's use.
            self._encode_groups([*range(0, self._rows, GROUP_ROWS), self._rows])
        if self._can_splice and self._encoded_rows < self._rows:
            self._encode_groups(self._measure_groups())
        if not self._encoded_rows:
            return None
        if self._encoded_rows < self._rows:
            place = f"{shown(self._parts[0].output)}, row {self._encoded_rows:,}"
            raise CorruptionError(f"a row group does not end where it was measured to: {place}: run the job again")
        return self._splicer.ending()

    def _measure_groups(self) -> list[int]:
        """Returns the first row of each group that is not yet encoded, and then the number of all rows."""
        first = self._encoded_rows
        task_rows = min(
            MEASURED_ROWS_MAX, -(-(self._rows - first) // (STEP_ROWS * self._steps.sizing.slots)) * STEP_ROWS
        )
        results = self._run("measure", [*range(first, self._rows, task_rows), self._rows], None)
        bounds = [first]
        size = 0
        for number, step_bytes in enumerate(itertools.chain.from_iterable(result.sizes for result in results), 1):
            size += step_bytes
            end = first + number * STEP_ROWS
            if end < self._rows and (size >= GROUP_BYTES or end - bounds[-1] == GROUP_ROWS):
                bounds.append(end)
                size = 0
        return [*bounds, self._rows]

    def _encode_groups(self, group_bounds: Sequence[int]) -> None:
        """Encodes the groups between these rows, up to the first task whose last group does not end as expected."""
        groups = len(group_bounds) - 1
        tasks = min(groups, max(TASKS_PER_SLOT * self._steps.sizing.slots, self._bytes // TASK_BYTES_MAX))
        bounds = [group_bounds[task * groups // tasks] for task in range(tasks + 1)]

        def take(piece: TaskResult) -> None:
            (rows_left,) = piece.sizes
            is_next = self._can_splice and bounds[piece.task] == self._encoded_rows
            if is_next and (not rows_left or bounds[piece.task + 1] == self._rows) and self._append(piece):
                self._encoded_rows = bounds[piece.task + 1]
            else:
                self._steps.executor.remove([piece.output])

        self._run("encode", bounds, take)

    def _append(self, piece: TaskResult) -> bool:
        """Passes a task's pages to the output, and its footer to the splicer. Returns False if that is impossible."""
        data = b"".join(pieces_of_part(piece.output, piece.payload))
        if (footer := msgspec.msgpack.decode(data, type=CutFooter | None)) is None:
            self._can_splice = False
            return False
        if not self._encoded_rows:
            self._output.write([MAGIC])
        self._splicer.add(footer, piece.payload)
        with writing(piece.output):
            os.truncate(piece.output, piece.payload)
        self._steps.execution.disk.give(len(data))
        self._output.take(msgspec.structs.replace(piece, bytes_out=piece.payload, check=""))
        return True

    def _run(self, name: str, bounds: Sequence[int], take: Take | None) -> list[TaskResult]:
        """Runs a step with a task for each range of rows between ``bounds``."""
        steps = self._steps
        operator = EncodeRows(self._table.columns, only_measures=take is None)
        target = NumberOnly() if take is None else PartWrite()
        specs = [
            TaskSpec(task, TextSource(tuple(self._spans_of(*rows))), (operator,), target, steps.grant.memory, False)
            for task, rows in enumerate(itertools.pairwise(bounds))
        ]
        steps.executor.grow(min(steps.sizing.workers, len(specs)))
        # Never reuse the step: in a resumed run, user functions may produce other rows.
        return steps.run(self._stage, Step(name, specs), take, is_resumed=False)[0]

    def _spans_of(self, start: int, stop: int) -> Iterator[Span]:
        """Yields a span for each part that has some of the rows ``[start, stop)``."""
        starts = self._part_starts
        for number in range(bisect.bisect_right(starts, start) - 1, bisect.bisect_left(starts, stop)):
            part = self._parts[number]
            rows = max(0, start - starts[number]), min(part.records_out, stop - starts[number])
            name = os.path.basename(part.output)
            yield Span(name, 0, part.bytes_out, part.bytes_out, NO_DOCUMENT, raw=True, row_range=rows)


class _Encoder:
    """Encodes the rows of Arrow files in this process, and writes each row group once it is complete."""

    def __init__(self, output: SingleFile, table: TableForm) -> None:
        from mrcore.formats.arrow.table_writer import FixedBatches

        self._output = output
        self._table = table
        self._batches = FixedBatches()
        self._writer: TableWriter | None = None
        self._gate = _DetachableOutput()

    def add(self, path: bytes) -> None:
        with self._writing() as writer, open_input(path) as fd:
            for batch in self._batches.add_arrow_file(fd):
                writer.add_batch(batch)

    def close(self) -> None:
        with self._writing() as writer:
            for batch in self._batches.flush():
                writer.add_batch(batch)
            writer.close()

    @contextlib.contextmanager
    def _writing(self) -> Iterator[TableWriter]:
        """Yields the table writer, created on first use, and connects it to the output for the duration."""
        self._gate.output = self._output
        try:
            self._writer = self._writer or FORMATS[self._table.form].create(self._gate.pass_on, self._table.columns)
            yield self._writer
        finally:
            self._gate.output = None


class _DetachableOutput:
    """Forwards a table writer's bytes to an output.

    The output is attached only during writes, because a reference cycle through pyarrow is never collected.
    """

    def __init__(self) -> None:
        self.output: SingleFile | None = None

    def pass_on(self, data: memoryview) -> None:
        # The output is None if the job has failed and pyarrow closes the file during garbage collection.
        if self.output is not None:
            self.output.write((bytes(data),))
