"""Makes one file of the ordered parts of a result, where to append them is not enough.

Where one part ends and the next begins depends on workers and splits. The bytes of the file must not, so text is
compressed in blocks at fixed offsets of the whole, and rows of Parquet and Arrow are put into batches anew.
"""

from __future__ import annotations

import os
from typing import Protocol

import msgspec

from mrcore.engine.copy_task import read_range
from mrcore.engine.spec import NO_DOCUMENT, CopyText, PartWrite, Span, TaskSpec, TextSource
from mrcore.executors.base import Step
from mrcore.formats.compression import Compressor, block_bytes, compressed
from mrcore.formats.text_encoder import TextEncoder
from mrcore.formats.text_options import TextOptions
from mrcore.runtime.stages.left_parts import remove_file
from mrcore.storage.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.engine.spec import TaskResult
    from mrcore.formats.row_form import TableForm
    from mrcore.runtime.sinks.base import Sink
    from mrcore.runtime.sinks.single import DescriptorSink, FileSink
    from mrcore.runtime.stages.stage_steps import StageSteps

TASK_BYTES = 8 << 20  # of text that a task compresses: a fifth of a second of gzip
TASKS_MAX = 1024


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
    """Returns what makes the file of an end that is Parquet, Arrow, compressed or escaped."""
    lines = steps.graph.stages[stage].lines
    if lines is not None and lines.table is not None:
        return _TableFile(steps, stage, sink, lines.table)
    options = TextOptions(compression=sink.compression) if lines is None or lines.text is None else lines.text
    # A resumed job finds each step by the number of its stage, so it cannot have a further one.
    if options.compression and not steps.execution.is_resumable:
        return _CompressedByTasks(steps, stage, sink, options)
    return _TextFile(steps, sink, options)


class _TextFile:
    """Escapes and compresses in this process, as the text arrives."""

    def __init__(self, steps: StageSteps, sink: Sink, options: TextOptions) -> None:
        self._disk, self._sink, self._encoder, self.size = steps.execution.disk, sink, TextEncoder(options), 0

    def take(self, part: TaskResult) -> None:
        self.write(read_range(part.output, 0, part.bytes_out))
        remove_file(part.output, self._disk)

    def write(self, blocks: Iterable[bytes]) -> None:
        self.size += self._sink.write((piece for block in blocks for piece in self._encoder.feed(block)), 0)

    def finish(self) -> None:
        self.size += self._sink.write(self._encoder.finish(), 0)


class _CompressedByTasks:
    """Keeps the text in files until all offsets are known, and then has the workers compress ranges of it."""

    def __init__(self, steps: StageSteps, stage: int, sink: Sink, options: TextOptions) -> None:
        self._steps, self._stage, self._sink, self._compression = steps, stage, sink, options.compression
        self._escaper = TextEncoder(TextOptions(options.formulas)) if options.formulas else None
        self._files: list[tuple[bytes, int]] = []  # paths and sizes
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
        with PartWriter(path, sync=False, disk=scope.disk) as file:
            for text in blocks if self._escaper is None else self._escaper.encode(blocks):
                file.write(text)
        self._files.append((path, file.size))

    def finish(self) -> None:
        steps, total = self._steps, sum(size for _, size in self._files)
        if total <= TASK_BYTES or not steps.executor.workers:
            text = (piece for path, size in self._files for piece in read_range(path, 0, size))
            self.size = self._sink.write(compressed(text, self._compression), 0)
            return
        block, target = block_bytes(self._compression), PartWrite(text=TextOptions(compression=self._compression))
        specs = [
            TaskSpec(task, TextSource(spans), (CopyText(),), target, steps.grant.memory, sync=False)
            for task, spans in enumerate(self._ranges(max(TASK_BYTES, total // TASKS_MAX + block) // block * block))
        ]
        steps.executor.grow(min(steps.sizing.workers, len(specs)))
        steps.run(self._stage, Step("compress", specs), self._append)
        self.size += self._sink.write([Compressor(self._compression).trailer(is_empty=False)], 0)

    def _ranges(self, task_bytes: int) -> Iterator[tuple[Span, ...]]:
        """Yields the spans of each task."""
        spans, room = list[Span](), task_bytes
        for path, size in self._files:
            start = 0
            while start < size:
                stop = min(size, start + room)
                spans.append(Span(os.path.basename(path), start, stop, size, NO_DOCUMENT, raw=True))
                start, room = stop, room - (stop - start)
                if not room:
                    yield tuple(spans)
                    spans, room = [], task_bytes
        if spans:
            yield tuple(spans)

    def _append(self, part: TaskResult) -> None:
        self._sink.take(part)
        self.size += part.bytes_out
        remove_file(part.output, self._steps.execution.disk)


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
