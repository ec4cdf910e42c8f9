"""Makes one file of the ordered parts of a result, where the driver does not simply append them.

Where one part ends and the next begins depends on workers and splits. The bytes of the file must not, so text is
compressed in blocks at fixed offsets of the whole, and rows of Parquet and Arrow are put into batches anew.
"""

from __future__ import annotations

import os
from collections import deque
from typing import Protocol

import msgspec

from mrcore.engine.copy_task import read_range
from mrcore.engine.spec import CopyText, PartWrite, TaskSpec, TextSource
from mrcore.executors.base import Step
from mrcore.formats.compression import compressed
from mrcore.formats.text_encoder import TextEncoder
from mrcore.formats.text_options import TextOptions
from mrcore.runtime.stages.joined_parts import compressed_range_bytes, ranges_of, span_of_file
from mrcore.runtime.stages.left_parts import remove_file
from mrcore.storage.files import reading
from mrcore.storage.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.spec import TaskResult
    from mrcore.formats.row_form import TableForm
    from mrcore.runtime.sinks.base import Sink
    from mrcore.runtime.sinks.single import DescriptorSink, FileSink
    from mrcore.runtime.stages.stage_steps import StageSteps

COPIED_BYTES = 16 << 20  # the least that a task copies: a step takes about as long


class SingleFile(Protocol):
    """Takes the pieces of a result in their order, and gives the bytes of one file to a sink."""

    size: int  # bytes that the sink was given

    def take(self, part: TaskResult) -> None:
        """Takes the part that a task wrote, and removes its file when it is not needed any more."""
        ...

    def write(self, blocks: Iterable[bytes]) -> None:
        """Takes whole lines that are in no file."""
        ...

    def finish(self) -> None:
        """Writes the rest, after all stages have run."""
        ...


def single_file(steps: StageSteps, stage: int, sink: FileSink | DescriptorSink) -> SingleFile:
    """Returns what makes the file of an end."""
    lines = steps.graph.stages[stage].lines
    if lines is not None and lines.table is not None:
        return _TableFile(steps, stage, sink, lines.table)
    options = TextOptions(compression=sink.compression) if lines is None or lines.text is None else lines.text
    if options.compression:
        return _CompressedFile(steps, stage, sink, options)
    return _EscapedFile(steps, sink, options) if options.formulas else _PlainFile(steps, stage, sink)


class _PlainFile:
    """Keeps the pieces until all offsets are known, and then has tasks copy them into the file in parallel.

    This process appends the pieces instead if they are small, if tasks cannot write the file, or if keeping more of
    them would fill the disk or push them out of the page cache.
    """

    def __init__(self, steps: StageSteps, stage: int, sink: FileSink | DescriptorSink) -> None:
        self._steps, self._stage, self._sink, self.size = steps, stage, sink, 0
        self._held: deque[TaskResult] = deque()
        self._held_bytes = 0
        self._can_hold = steps.can_copy_into(sink)

    def take(self, part: TaskResult) -> None:
        self._held.append(part)
        self._held_bytes += part.bytes_out
        self.size += part.bytes_out
        most = 0
        if self._can_hold:
            with reading(part.output):
                disk = os.statvfs(part.output)
            most = min(self._steps.sizing.memory, disk.f_bavail * disk.f_frsize // 2)
        self._append_beyond(most)

    def write(self, blocks: Iterable[bytes]) -> None:
        self._append_beyond(0)
        self.size += self._sink.write(blocks, 0)

    def finish(self) -> None:
        steps = self._steps
        size = max(COPIED_BYTES, -(-self._held_bytes // steps.sizing.slots))
        ranges = list(ranges_of([span_of_file(part.output, part.bytes_out) for part in self._held], size))
        sizes = [sum(span.stop - span.start for span in spans) for spans in ranges]
        places = self._sink.reserve(sizes) if len(ranges) > 1 and steps.executor.workers else None
        if places is None:
            self._append_beyond(0)
            return
        specs = [
            TaskSpec(task, TextSource(spans), (CopyText(),), PartWrite(into=into), steps.grant.memory)
            for task, (spans, into) in enumerate(zip(ranges, places, strict=True))
        ]
        steps.executor.grow(min(steps.sizing.workers, len(specs)))
        steps.run(self._stage, Step("copy", specs), is_resumed=False)
        steps.executor.remove([part.output for part in self._held])

    def _append_beyond(self, most: int) -> None:
        """Appends the oldest pieces until no more than ``most`` bytes are held."""
        while self._held and (self._held_bytes > most or not most):
            part = self._held.popleft()
            self._sink.take(part)
            self._held_bytes -= part.bytes_out
            remove_file(part.output, self._steps.execution.disk)


class _EscapedFile:
    """Escapes in this process, as the text arrives."""

    def __init__(self, steps: StageSteps, sink: Sink, options: TextOptions) -> None:
        self._disk, self._sink, self._encoder, self.size = steps.execution.disk, sink, TextEncoder(options), 0

    def take(self, part: TaskResult) -> None:
        self.write(read_range(part.output, 0, part.bytes_out))
        remove_file(part.output, self._disk)

    def write(self, blocks: Iterable[bytes]) -> None:
        self.size += self._sink.write((piece for block in blocks for piece in self._encoder.feed(block)), 0)

    def finish(self) -> None:
        self.size += self._sink.write(self._encoder.finish(), 0)


class _CompressedFile:
    """Keeps the text in files until all offsets are known, and then has the workers compress ranges of it."""

    def __init__(self, steps: StageSteps, stage: int, sink: FileSink | DescriptorSink, options: TextOptions) -> None:
        self._steps, self._stage, self._compression = steps, stage, options.compression
        self._escaper = TextEncoder(TextOptions(options.formulas)) if options.formulas else None
        self._files: list[tuple[bytes, int]] = []  # paths and sizes
        self._output = _PlainFile(steps, stage, sink)
        self.size = 0

    def take(self, part: TaskResult) -> None:
        if self._escaper is None:
            self._files.append((part.output, part.bytes_out))
            return
        self.write(read_range(part.output, 0, part.bytes_out))
        remove_file(part.output, self._steps.execution.disk)

    def write(self, blocks: Iterable[bytes]) -> None:
        scope = self._steps.execution
        path = scope.work.file(f"lines-{self._stage}-{len(self._files)}")
        remove_file(path, scope.disk)  # left by the run that this one resumes
        with PartWriter(path, sync=False, disk=scope.disk) as file:
            for text in blocks if self._escaper is None else self._escaper.encode(blocks):
                file.write(text)
        self._files.append((path, file.size))

    def finish(self) -> None:
        steps, total = self._steps, sum(size for _, size in self._files)
        size = compressed_range_bytes(total, self._compression)
        if total <= size or not steps.executor.workers:
            text = (piece for path, stop in self._files for piece in read_range(path, 0, stop))
            self._output.write(compressed(text, self._compression))
        else:
            ranges = list(ranges_of([span_of_file(*file) for file in self._files], size))
            target, memory = PartWrite(text=TextOptions(compression=self._compression)), steps.grant.memory
            specs = [
                TaskSpec(task, TextSource(spans), (CopyText(task == len(ranges) - 1),), target, memory, sync=False)
                for task, spans in enumerate(ranges)
            ]
            steps.executor.grow(min(steps.sizing.workers, len(specs)))
            # Functions that a resumed run calls again may make other text, to which old ranges would not fit.
            steps.run(self._stage, Step("compress", specs), self._output.take, is_resumed=False)
            self._output.finish()
        self.size = self._output.size


class _TableFile:
    """Writes one file of Parquet or Arrow, from parts that are files of Arrow."""

    def __init__(self, steps: StageSteps, stage: int, sink: Sink, table: TableForm) -> None:
        from mrcore.formats.joined_table import JoinedTable

        self._scope, self._stage, self._sink, self._table, self.size = steps.execution, stage, sink, table, 0
        self._joined = JoinedTable(table, self._put)

    def take(self, part: TaskResult) -> None:
        self._add(part.output)

    def write(self, blocks: Iterable[bytes]) -> None:
        from mrcore.engine.rows.parquet_part import ParquetPart

        path = self._scope.work.file(f"merged-{self._stage}")
        remove_file(path, self._scope.disk)  # left by the run that this one resumes
        form = msgspec.structs.replace(self._table, form="arrow")
        with ParquetPart(path, form, sync=False, disk=self._scope.disk) as part:
            for block in blocks:
                part.write(block)
            part.finish()
        self._add(path)

    def _add(self, path: bytes) -> None:
        self._joined.add(path)
        remove_file(path, self._scope.disk)

    def finish(self) -> None:
        self._joined.finish()

    def _put(self, data: bytes) -> None:
        self.size += self._sink.write((data,), 0)
