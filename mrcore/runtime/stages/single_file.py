"""Makes one file of the ordered parts of a result, where the driver does not simply append them.

Where one part ends and the next begins depends on workers and splits. The bytes of the file must not, so text is
compressed in blocks at fixed offsets of the whole, and rows of Parquet and Arrow are put into batches anew.

There is a class for each encoding. Each passes its bytes on to the next, and the last one gives them to the sink::

    parts ─▶ _EscapedFile ─▶ _CompressedFile ─▶ PlainFile ─▶ sink          the first two only if they are wanted
    parts ─▶ _TableFile ──────────────────────▶ PlainFile ─▶ sink

Tasks write their ranges of a plain file themselves (:mod:`mrcore.engine.parts.range_writer`). That includes standard
output if it is at the end of a regular file, and neither in append mode nor shared with standard error. A failed job
truncates the unfinished ranges; ``kill -9`` may leave them filled with zeros. The driver appends the parts for a pipe,
a cluster, ``--tmp-limit`` or a small result. It also appends the oldest ones when those that wait exceed the memory
budget or half of the free disk space.
"""

from __future__ import annotations

import contextlib
import os
from collections import deque
from typing import Protocol

import msgspec

from mrcore.engine.parts.text_part import read_range
from mrcore.engine.spec import CopyText, PartWrite, TaskResult, TaskSpec, TextSource
from mrcore.executors.base import Step
from mrcore.formats.codecs.compression import compressed
from mrcore.formats.registry import FORMATS
from mrcore.formats.text.text_options import TextOptions
from mrcore.runtime.stages.joined_parts import compressed_range_bytes, compression_specs, spans_of_pieces
from mrcore.runtime.stages.left_parts import ranges_of, remove_file
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.formats.arrow.table_writer import TableWriter
    from mrcore.formats.row_form import TableForm
    from mrcore.runtime.sinks.single import DescriptorSink, FileSink
    from mrcore.runtime.stages.stage_steps import StageSteps

COPIED_BYTES = 16 << 20  # the least that a task copies: a step takes about as long


class SingleFile(Protocol):
    """Takes the pieces of a result in their order, and gives the bytes of one file to a sink."""

    def take(self, part: TaskResult) -> None:
        """Takes the part that a task wrote, and removes its file when it is not needed any more."""
        ...

    def write(self, blocks: Iterable[bytes]) -> None:
        """Takes whole lines that are in no file."""
        ...

    def finish(self) -> int:
        """Writes the rest, after all stages have run; returns the size of the file."""
        ...


def single_file(steps: StageSteps, stage: int, sink: FileSink | DescriptorSink) -> SingleFile:
    """Returns what makes the file of an end."""
    lines = steps.graph.stages[stage].lines
    file: SingleFile = PlainFile(steps, stage, sink)
    if lines is not None and lines.table is not None:
        return _TableFile(steps, stage, file, lines.table)
    options = TextOptions(compression=sink.compression) if lines is None or lines.text is None else lines.text
    if options.compression:
        file = _CompressedFile(steps, stage, file, options.compression)
    return _EscapedFile(steps, file, options) if options.formulas else file


class PlainFile:
    """Keeps the pieces until all offsets are known, and then has tasks copy them into the file in parallel.

    This process appends the pieces instead if they are small, if tasks cannot write the file, or if keeping more of
    them would fill the disk or push them out of the page cache. Without ``holds``, it always does.
    """

    def __init__(self, steps: StageSteps, stage: int, sink: FileSink | DescriptorSink, *, holds: bool = True) -> None:
        self._steps = steps
        self._stage = stage
        self._sink = sink
        self._size = 0
        self._held: deque[TaskResult] = deque()
        self._held_bytes = 0
        self._can_hold = holds and steps.can_copy_into(sink)

    def take(self, part: TaskResult) -> None:
        """See :meth:`SingleFile.take`."""
        self._held.append(part)
        self._held_bytes += part.bytes_out
        self._size += part.bytes_out
        most = 0
        if self._can_hold:
            with reading(part.output):
                disk = os.statvfs(part.output)
            most = min(self._steps.sizing.memory, disk.f_bavail * disk.f_frsize // 2)
        self._append_beyond(most)

    def write(self, blocks: Iterable[bytes]) -> None:
        """See :meth:`SingleFile.write`."""
        self._append_beyond(0)
        self._size += self._sink.write(blocks, 0)

    def finish(self) -> int:
        """See :meth:`SingleFile.finish`."""
        steps = self._steps
        size = max(COPIED_BYTES, -(-self._held_bytes // steps.sizing.slots))
        ranges = list(ranges_of(spans_of_pieces(self._held), size))
        sizes = [sum(span.stop - span.start for span in spans) for spans in ranges]
        places = self._sink.reserve(sizes) if len(ranges) > 1 and steps.executor.workers else None
        if places is None:
            self._append_beyond(0)
            return self._size
        specs = [
            TaskSpec(task, TextSource(spans), (CopyText(),), PartWrite(into=into), steps.grant.memory)
            for task, (spans, into) in enumerate(zip(ranges, places, strict=True))
        ]
        steps.executor.grow(min(steps.sizing.workers, len(specs)))
        steps.run(self._stage, Step("copy", specs), is_resumed=False)
        steps.executor.remove([part.output for part in self._held])
        return self._size

    def _append_beyond(self, most: int) -> None:
        """Appends the oldest pieces until no more than ``most`` bytes are held."""
        while self._held and (self._held_bytes > most or not most):
            part = self._held.popleft()
            self._sink.take(part)
            self._held_bytes -= part.bytes_out
            remove_file(part.output, self._steps.execution.disk)


class _EscapedFile:
    """Escapes formulas in this process, as the text arrives."""

    def __init__(self, steps: StageSteps, output: SingleFile, options: TextOptions) -> None:
        from mrcore.formats.csv.formulas import FormulaEscaper

        self._disk = steps.execution.disk
        self._output = output
        self._escaper = FormulaEscaper(options.formulas)

    def take(self, part: TaskResult) -> None:
        self.write(read_range(part.output, 0, part.bytes_out))
        remove_file(part.output, self._disk)

    def write(self, blocks: Iterable[bytes]) -> None:
        self._output.write(map(self._escaper.feed, blocks))

    def finish(self) -> int:
        return self._output.finish()


class _CompressedFile:
    """Keeps the text in files until all offsets are known, and then has the workers compress ranges of it."""

    def __init__(self, steps: StageSteps, stage: int, output: SingleFile, compression: str) -> None:
        self._steps = steps
        self._stage = stage
        self._output = output
        self._compression = compression
        self._pieces: list[TaskResult] = []

    def take(self, part: TaskResult) -> None:
        self._pieces.append(part)

    def write(self, blocks: Iterable[bytes]) -> None:
        self.take(_write_piece(self._steps, f"lines-{self._stage}-{len(self._pieces)}", PartWrite(), blocks))

    def finish(self) -> int:
        steps = self._steps
        total = sum(piece.bytes_out for piece in self._pieces)
        size = compressed_range_bytes(total, self._compression)
        if total <= size or not steps.executor.workers:
            text = (block for piece in self._pieces for block in read_range(piece.output, 0, piece.bytes_out))
            self._output.write(compressed(text, self._compression))
        else:
            target = PartWrite(text=TextOptions(compression=self._compression))
            specs = compression_specs(self._pieces, target, size, 0, steps.grant.memory)
            steps.executor.grow(min(steps.sizing.workers, len(specs)))
            # Functions that a resumed run calls again may make other text, to which old ranges would not fit.
            steps.run(self._stage, Step("compress", specs), self._output.take, is_resumed=False)
        return self._output.finish()


class _TableFile:
    """Writes one file of Parquet or Arrow as its row groups become complete. The parts are files of Arrow.

    Raises:
        UsageError: pyarrow is missing.
    """

    def __init__(self, steps: StageSteps, stage: int, output: SingleFile, table: TableForm) -> None:
        from mrcore.formats.arrow.arrow_library import import_pyarrow
        from mrcore.formats.arrow.table_writer import FixedBatches

        import_pyarrow()
        self._steps = steps
        self._stage = stage
        self._output = output
        self._table = table
        self._batches = FixedBatches()
        self._writer: TableWriter | None = None
        self._gate = _Gate()

    def take(self, part: TaskResult) -> None:
        with self._writing() as writer, open_input(part.output) as fd:
            for batch in self._batches.add_arrow_file(fd):
                writer.add_batch(batch)
        remove_file(part.output, self._steps.execution.disk)

    def write(self, blocks: Iterable[bytes]) -> None:
        target = PartWrite(table=msgspec.structs.replace(self._table, form="arrow"))
        self.take(_write_piece(self._steps, f"merged-{self._stage}", target, blocks))

    def finish(self) -> int:
        with self._writing() as writer:
            for fixed in self._batches.flush():
                writer.add_batch(fixed)
            writer.close()
        return self._output.finish()

    @contextlib.contextmanager
    def _writing(self) -> Iterator[TableWriter]:
        self._gate.output = self._output
        try:
            self._writer = self._writer or FORMATS[self._table.form].create(self._gate.pass_on, self._table.columns)
            yield self._writer
        finally:
            self._gate.output = None


class _Gate:
    """Passes the bytes of a writer on. It has an output only while in use: a cycle through pyarrow is never freed."""

    def __init__(self) -> None:
        self.output: SingleFile | None = None

    def pass_on(self, data: memoryview) -> None:
        if self.output is not None:  # else the job has failed, and pyarrow ends the file as its writer is collected
            self.output.write((bytes(data),))


def _write_piece(steps: StageSteps, name: str, target: PartWrite, blocks: Iterable[bytes]) -> TaskResult:
    """Writes lines into a file of the job's folder, as a task would have."""
    with steps.open_part(name, target) as piece:
        for block in blocks:
            piece.write(block)
    return TaskResult(0, piece.path, 0, piece.size, 0, 0, piece.check)
