"""Assembles a result's ordered parts into a single file, when the driver does not simply append them.

Part boundaries depend on the workers and the splits, but the bytes of the file must not. Text is therefore compressed
in blocks at fixed offsets of the whole output, and Parquet and Arrow rows are regrouped into new batches.

Each encoding has a class that passes its bytes to the next class, and the last writes to the sink::

    parts ─▶ _EscapedFile ─▶ _CompressedFile ─▶ PlainFile ─▶ sink          the first two only if they are wanted
    parts ─▶ TableFile ───────────────────────▶ PlainFile ─▶ sink          see :mod:`.table_file`

Tasks copy ranges of a plain file into place in parallel (:mod:`mrcore.engine.parts.range_writer`). This includes
standard output if it is at the end of a regular file, and neither in append mode nor shared with standard error. A
failed job truncates the unfinished ranges; ``kill -9`` may leave them filled with zeros. The driver appends the parts
itself, as they arrive, for a pipe, a cluster or ``--tmp-limit``, and with few slots while other tasks still run. It
also appends a small result, and the oldest pending parts when they exceed the memory budget or half of the free disk.
"""

from __future__ import annotations

import os
from collections import deque
from typing import Protocol, cast

from mrcore.base.notes import note
from mrcore.engine.parts.text_part import read_range
from mrcore.engine.spec import CopyText, PartWrite, TaskResult, TaskSpec, TextSource
from mrcore.errors import shown
from mrcore.executors.base import Step
from mrcore.formats.codecs.compression import compressed
from mrcore.formats.text.text_options import TextOptions
from mrcore.runtime.sinks.single import FileSink
from mrcore.runtime.stages.joined_parts import compressed_range_bytes, compression_specs, spans_of_pieces
from mrcore.runtime.stages.stage_outputs import ranges_of, remove_file
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.runtime.sinks.single import DescriptorSink
    from mrcore.runtime.stages.stage_steps import StageSteps

COPIED_BYTES = 16 << 20  # the minimum per copy task: copying this much takes about as long as a step's overhead


class SingleFile(Protocol):
    """Receives the pieces of a result in order, and writes them to a sink as one file."""

    def take(self, part: TaskResult) -> None:
        """Appends a task's part, and removes its file once it is no longer needed."""
        ...

    def write(self, blocks: Iterable[bytes]) -> None:
        """Appends whole lines from memory."""
        ...

    def finish(self) -> int:
        """Writes the rest, after all stages have run; returns the size of the file."""
        ...


def single_file(steps: StageSteps, stage: int, sink: FileSink | DescriptorSink) -> SingleFile:
    """Returns the chain of writers that assembles a final stage's output into one file."""
    lines = steps.graph.stages[stage].lines
    file: SingleFile = PlainFile(steps, stage, sink)
    if lines is not None and lines.table is not None:
        from mrcore.runtime.stages.table_file import TableFile

        return TableFile(steps, stage, file, sink, lines.table)
    options = TextOptions(compression=sink.compression) if lines is None or lines.text is None else lines.text
    if options.compression:
        file = _CompressedFile(steps, stage, file, options.compression)
    # The name of a pipe or a device, such as /dev/stdout, is no file that a spreadsheet will open.
    if options.formulas and (options.is_strict or isinstance(sink, FileSink)):
        return _EscapedFile(steps, file, sink, options)
    return file


class PlainFile:
    """Queues the pieces until all offsets are known, and then has tasks copy them into the file in parallel.

    The driver appends the pieces itself if they are small, if tasks cannot write to the file, or if queuing more would
    fill the disk or evict them from the page cache.
    """

    def __init__(self, steps: StageSteps, stage: int, sink: FileSink | DescriptorSink) -> None:
        self._steps = steps
        self._stage = stage
        self._sink = sink
        self._size = 0
        self._queued_parts: deque[TaskResult] = deque()
        self._queued_bytes = 0
        self._can_hold = steps.can_copy_into(sink)

    def take(self, part: TaskResult) -> None:
        """Queues a part, and appends the oldest parts if the queue exceeds the memory budget or half the free disk."""
        self._queued_parts.append(part)
        self._queued_bytes += part.bytes_out
        self._size += part.bytes_out
        max_bytes = 0
        if self._can_hold and not (self._steps.has_few_slots and self._steps.has_unfinished_tasks):
            with reading(part.output):
                disk = os.statvfs(part.output)
            max_bytes = min(self._steps.sizing.memory, disk.f_bavail * disk.f_frsize // 2)
        self._append_beyond(max_bytes)

    def write(self, blocks: Iterable[bytes]) -> None:
        """Appends all queued parts, and then the given lines."""
        self._append_beyond(0)
        self._size += self._sink.write(blocks, 0)

    def finish(self) -> int:
        """Copies the queued parts into the file, in parallel if possible, and returns the size of the file."""
        steps = self._steps
        task_bytes = max(COPIED_BYTES, -(-self._queued_bytes // steps.sizing.slots))
        ranges = list(ranges_of(spans_of_pieces(self._queued_parts), task_bytes))
        sizes = [sum(span.stop - span.start for span in spans) for spans in ranges]
        file_ranges = self._sink.reserve(sizes) if len(ranges) > 1 and steps.executor.workers else None
        if file_ranges is None:
            self._append_beyond(0)
            return self._size
        specs = [
            TaskSpec(task, TextSource(spans), (CopyText(),), PartWrite(into=into), steps.grant.memory)
            for task, (spans, into) in enumerate(zip(ranges, file_ranges, strict=True))
        ]
        steps.executor.grow(min(steps.sizing.workers, len(specs)))
        steps.run(self._stage, Step("copy", specs), is_resumed=False)
        steps.executor.remove([part.output for part in self._queued_parts])
        return self._size

    def _append_beyond(self, max_bytes: int) -> None:
        """Appends the oldest queued parts to the sink until at most ``max_bytes`` remain queued."""
        while self._queued_parts and (self._queued_bytes > max_bytes or not max_bytes):
            part = self._queued_parts.popleft()
            self._sink.take(part)
            self._queued_bytes -= part.bytes_out
            remove_file(part.output, self._steps.execution.disk)


class _EscapedFile:
    """Escapes formulas in this process, as the text arrives, and counts them in a note.

    Searching here covers every writer of lines at once. A part without a formula is passed on as it is.
    """

    def __init__(
        self, steps: StageSteps, output: SingleFile, sink: FileSink | DescriptorSink, options: TextOptions
    ) -> None:
        from mrcore.formats.csv.formulas import FormulaEscaper

        self._disk = steps.execution.disk
        self._output = output
        self._sink = sink
        self._is_strict = options.is_strict
        self._escaper = FormulaEscaper(options.formulas, is_strict=options.is_strict)

    def take(self, part: TaskResult) -> None:
        with open_input(part.output) as fd, reading(part.output):
            if has_formula := self._escaper.has_formula(fd):
                self._output.write(cast("Iterable[bytes]", self._escaper.escape_file(fd)))
        if has_formula:
            remove_file(part.output, self._disk)
        else:
            self._output.take(part)

    def write(self, blocks: Iterable[bytes]) -> None:
        self._output.write(self._escaper.escape(blocks))

    def finish(self) -> int:
        size = self._output.finish()
        if (count := self._escaper.count) and not self._is_strict:
            cells = "1 cell that a spreadsheet would run as a formula"
            if count > 1:
                cells = f"{count:,} cells that a spreadsheet would run as formulas"
            remedy = f"for the exact text, pass {self._sink.spelling.exact_cells}"
            note(f"escaped {cells}, with a leading apostrophe: {shown(self._sink.path or b'')}: {remedy}")
        return size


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
        with self._steps.open_part(f"lines-{self._stage}-{len(self._pieces)}", PartWrite()) as piece:
            for block in blocks:
                piece.write(block)
        self.take(TaskResult(0, piece.path, 0, piece.size, 0, 0, piece.check))

    def finish(self) -> int:
        """Compresses the text, in the driver if it is small or there are no workers, and returns the file's size."""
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
            # Never reuse this step: in a resumed run, user functions may produce different text, which the old ranges
            # would not match.
            steps.run(self._stage, Step("compress", specs), self._output.take, is_resumed=False)
        return self._output.finish()
