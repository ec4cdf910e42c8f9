"""Delivers the output of a final stage: text to its sink, or elements to the caller."""

from __future__ import annotations

import itertools
from typing import Any

from msgspec.structs import replace

from mrcore.plan.physical.outputs import Lines, Records
from mrcore.runtime.sinks.group import resumable
from mrcore.runtime.stages.stage_outputs import remove_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.engine.spec import PartWrite, TaskResult
    from mrcore.runtime.sinks.base import Sink
    from mrcore.runtime.sinks.single import DescriptorSink, FileSink
    from mrcore.runtime.stages.single_file import SingleFile
    from mrcore.runtime.stages.stage_steps import StageSteps
    from mrcore.storage.outputs.part_list import FolderPart

DRIVER_LINES_PER_BLOCK = 10_000  # the block size for text that the driver writes itself


class Delivery:
    """Passes the output of one final stage to its sink, or collects it for the caller.

    The stage's :class:`mrcore.runtime.stages.joiner.PartJoiner` supplies the parts in order.

    Args:
        index: the index of the stage that produces the result.
        sink: the destination of the result; None to collect the elements in memory.

    Attributes:
        elements: the elements collected for the caller.
        number: the result of a stage that computes a single number.
        records, bytes: the totals delivered so far.
        types: the column types of each part passed to the sink; empty unless user functions determined them.
    """

    def __init__(self, steps: StageSteps, index: int, sink: Sink | None) -> None:
        self.sink = sink
        self.elements: list[Any] = []
        self.number: int | None = None
        self.records = 0
        self.bytes = 0
        self.types: list[tuple[str | None, ...]] = []
        self._stage = steps.graph.stages[index]
        self._lines = self._stage.lines
        self._disk = steps.execution.disk
        self._workers = steps.sizing.workers
        self._head = b""  # the header that an ordered sink must get first; empty once written
        self._file: SingleFile | None = None  # assembles the file if the parts cannot simply be appended to the sink
        self._direct: FileSink | DescriptorSink | None = None  # the sink, if tasks may write into its file
        self._placed: list[PartWrite] | None = None  # the targets of the tasks that write directly into the file
        if sink is not None and self._lines is not None:
            sink.ending = self._lines.ending
            self._head = _single_head(self._lines) if sink.ordered else b""
        if sink is not None and sink.ordered and not isinstance(self._stage.emit, Records):
            self._prepare_file(steps, index, sink)
        if self.upload:
            from mrcore.runtime.sinks.store_commit import warn_of_large_parts

            warn_of_large_parts(self.upload, sum(splits.text_bytes for splits in steps.sizing.splits.values()))

    def _prepare_file(self, steps: StageSteps, index: int, sink: Sink) -> None:
        """Chooses how a single-file output is assembled, and whether tasks may write directly into it."""
        from mrcore.runtime.sinks.single import DescriptorSink, FileSink

        if not isinstance(sink, FileSink | DescriptorSink):
            return
        lines = self._lines
        is_plain = not sink.compression and (lines is None or (lines.table is None and lines.text is None))
        if not is_plain or steps.can_copy_into(sink):
            from mrcore.runtime.stages.single_file import single_file

            self._file = single_file(steps, index, sink)
        if is_plain and steps.options.cluster is None and not steps.execution.is_resumable:
            # Not for resumable jobs: a resumed run's new file would lack the output of finished tasks.
            self._direct = sink

    @property
    def is_ordered(self) -> bool:
        """Whether the parts are concatenated in order into a single result."""
        return self.sink is None or self.sink.ordered

    @property
    def upload(self) -> str:
        """The URL prefix to which tasks upload the parts; empty if they write local files."""
        return "" if (sink := resumable(self.sink)) is None else sink.upload

    def allow_remote_parts(self, fetch: Callable[[Iterable[bytes]], None]) -> bool:
        """Returns whether the parts may stay on the workers, because the driver does not need to open them.

        Args:
            fetch: downloads parts to the driver, in case the sink needs them after all.
        """
        emit = self._stage.emit
        if self.sink is None or self.sink.ordered or self._stage.ordered:  # this process may have to merge them
            return False
        return isinstance(emit, Lines) and not emit.folders and self.sink.allow_remote_parts(fetch)

    @property
    def may_place(self) -> bool:
        """Whether tasks may be able to write directly into the output; see :meth:`place`."""
        return self._direct is not None

    def place(self, target: PartWrite, sizes: Sequence[int]) -> list[PartWrite]:
        """Returns a target for each task of a step that writes the whole result in pieces of known sizes.

        Where possible, each task writes directly at its offset in the output file. Otherwise all tasks get ``target``.
        Repeated calls return the same targets, because a step may be rerun.
        """
        if self._placed is None and self._direct is not None and isinstance(self._stage.emit, Lines):
            self._write_header_once()
            if (ranges := self._direct.reserve(sizes)) is not None:
                writers = min(max(1, self._workers), len(ranges))
                self._placed = [replace(target, into=replace(into, writers=writers)) for into in ranges]
        return [target] * len(sizes) if self._placed is None else self._placed

    def take(self, part: TaskResult) -> None:
        """Delivers one part, and removes its file if the content was copied to the sink or the caller."""
        if part.uploaded is not None or (self._lines is not None and self._lines.folders):
            self._take_listed(part)
            return
        self._write_header_once()
        self.records += part.records_out
        self.types.append(part.types)
        if self._file is not None and self._placed is None:
            self._file.take(part)
            return
        self.bytes += part.bytes_out
        if self._placed is not None:  # the task has already written it into the output file
            return
        if self._lines is None:
            with open(part.output, "rb") as file:
                self._keep_lines(file)
        elif self.sink is not None:
            self.sink.take(part)
        if self.is_ordered:
            remove_file(part.output, self._disk)

    def _take_listed(self, part: TaskResult) -> None:
        """Delivers the parts listed in a task's output: one file per Hive partition, or uploaded objects."""
        from mrcore.engine.parts.folder_parts import check_folder_count

        assert self.sink is not None
        for path, entry in listed_parts(part):
            self.types.append(() if entry.folder else part.types)
            self.sink.take(
                replace(
                    part,
                    output=path,
                    bytes_out=entry.size,
                    records_out=entry.records,
                    check=entry.check,
                    folder=entry.folder,
                    types=self.types[-1],
                )
            )
            self.records += entry.records
            self.bytes += entry.size
        if self._lines is not None and self._lines.folders:
            check_folder_count(len(self.types))

    def take_lines(self, lines: Sequence[bytes]) -> None:
        """Delivers lines that the driver has in memory, such as the result of a top-N."""
        if self._lines is None:
            self.records += len(lines)
            self._keep_lines(lines)
            return
        starts = range(0, len(lines), DRIVER_LINES_PER_BLOCK)
        self.write((b"".join(lines[start : start + DRIVER_LINES_PER_BLOCK]) for start in starts), len(lines))

    def take_elements(self, elements: Iterable[Any]) -> None:
        """Keeps all elements of the result for the caller, up to the stage's limit."""
        self.elements = list(itertools.islice(elements, self._stage.limit))
        self.records = len(self.elements)

    def take_number(self, number: int) -> None:
        """Delivers the number that the stage computes."""
        self.number = number
        if self.sink is None:
            self.records = 1
        else:
            self.write((b"%d\n" % number,), 1)

    def write(self, blocks: Iterable[bytes], records: int) -> None:
        """Writes text produced by the driver to the sink."""
        assert self.sink is not None
        self._write_header_once()
        if self._file is not None:
            self._file.write(blocks)
        elif self._lines is not None and self._lines.text is not None:  # the only part of a directory
            from mrcore.formats.text.text_encoder import TextEncoder

            self.bytes += self.sink.write(TextEncoder(self._lines.text).encode(blocks), records)
        else:
            self.bytes += self.sink.write(blocks, records)
        self.records += records

    def finish(self) -> None:
        """Completes the result after all stages have run. The header is written even if there were no parts."""
        self._write_header_once()
        if self._file is not None:
            self.bytes += self._file.finish()

    def _write_header_once(self) -> None:
        if head := self._head:
            self._head = b""
            self.write((head,), 0)

    def _keep_lines(self, lines: Iterable[bytes]) -> None:
        """Parses lines into elements for the caller, up to the stage's limit."""
        from mrcore.engine.functions.native_lines import parser_of, read_lines

        limit = self._stage.limit
        remaining = None if limit is None else limit - len(self.elements)
        assert self._stage.parser is not None
        self.elements += read_lines(parser_of(self._stage.parser), itertools.islice(lines, remaining))


def listed_parts(result: TaskResult) -> list[tuple[bytes, FolderPart]]:
    """Returns the files that a task has listed, each with its path or URL."""
    from mrcore.storage.outputs.part_list import listed_part_path, read_list

    if result.uploaded is None:
        return [(listed_part_path(result.output, part), part) for part in read_list(result.output)]
    from mrcore.engine.store_tasks import read_receipt

    return [(part.name, part) for part in read_receipt(result.output)]


def _single_head(lines: Lines) -> bytes:
    """Returns the header of a single-file result."""
    if lines.format not in ("csv", "tabs"):
        return lines.head
    from mrcore.formats.csv.csv_single_header import single_header

    return single_header([column.name for column in lines.columns], b"," if lines.format == "csv" else b"\t")
