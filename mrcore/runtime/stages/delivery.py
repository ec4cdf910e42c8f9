"""Delivers the output of an end: text to its sink, or elements to the caller."""

from __future__ import annotations

import itertools
from typing import Any

from msgspec.structs import replace

from mrcore.plan.physical.outputs import Lines, Records
from mrcore.runtime.sinks.group import resumable
from mrcore.runtime.stages.left_parts import remove_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.engine.spec import PartWrite, TaskResult
    from mrcore.runtime.sinks.base import Sink
    from mrcore.runtime.sinks.single import DescriptorSink, FileSink
    from mrcore.runtime.stages.single_file import SingleFile
    from mrcore.runtime.stages.stage_steps import StageSteps
    from mrcore.storage.outputs.part_list import FolderPart

LINES_A_BLOCK = 10_000  # of text that this process makes itself


class Delivery:
    """Takes the output of one end, in its order, from the stage's :class:`mrcore.runtime.stages.joiner.PartJoiner`.

    Args:
        index: of the stage that makes the result.
        sink: takes the text of the stage; None: the elements are kept here.

    Attributes:
        elements: the elements for the caller.
        number: the result of a stage that computes one number.
        records, bytes: how much was delivered.
        types: column types of each part that the sink was given; empty unless functions have chosen them.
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
        self._head = b""  # what an ordered sink has still to get before anything else
        self._file: SingleFile | None = None  # stands before the sink, if the parts cannot simply be appended
        self._direct: FileSink | DescriptorSink | None = None  # the sink, if tasks may write into its file
        self._placed: list[PartWrite] | None = None  # the targets of these tasks
        if sink is not None and self._lines is not None:
            sink.ending = self._lines.ending
            self._head = _single_head(self._lines) if sink.ordered else b""
        if sink is not None and sink.ordered and not isinstance(self._stage.emit, Records):
            self._prepare_file(steps, index, sink)
        if self.upload:
            from mrcore.runtime.sinks.store_commit import warn_of_large_parts

            warn_of_large_parts(self.upload, sum(splits.text_bytes for splits in steps.sizing.splits.values()))

    def _prepare_file(self, steps: StageSteps, index: int, sink: Sink) -> None:
        from mrcore.runtime.sinks.single import DescriptorSink, FileSink

        if not isinstance(sink, FileSink | DescriptorSink):
            return
        lines = self._lines
        is_plain = not sink.compression and (lines is None or (lines.table is None and lines.text is None))
        if not is_plain or steps.can_copy_into(sink):
            from mrcore.runtime.stages.single_file import single_file

            self._file = single_file(steps, index, sink)
        if is_plain and steps.options.cluster is None and not steps.execution.is_resumable:
            self._direct = sink  # a resumed run has a new file, without what finished tasks wrote

    @property
    def is_ordered(self) -> bool:
        """Whether the parts become one whole, in their order."""
        return self.sink is None or self.sink.ordered

    @property
    def upload(self) -> str:
        """The URL of the folder into which tasks upload the parts; empty: they write files."""
        return "" if (sink := resumable(self.sink)) is None else sink.upload

    def leave(self, fetch: Callable[[Iterable[bytes]], None]) -> bool:
        """Whether the parts may stay on the machines that have made them, because nobody here opens their files.

        Args:
            fetch: brings them here, if the sink needs one after all.
        """
        emit = self._stage.emit
        if self.sink is None or self.sink.ordered or self._stage.ordered:  # this process may have to merge them
            return False
        return isinstance(emit, Lines) and not emit.folders and self.sink.leave(fetch)

    @property
    def may_place(self) -> bool:
        """Whether tasks may be able to write directly into the output; see :meth:`place`."""
        return self._direct is not None

    def place(self, target: PartWrite, sizes: Sequence[int]) -> list[PartWrite]:
        """Returns the target of each task, if the tasks write the whole result in pieces of these sizes.

        Where possible, each task writes directly at its offset in the output; otherwise all get ``target``. Further
        calls return the same, because a step may be repeated.
        """
        if self._placed is None and self._direct is not None and isinstance(self._stage.emit, Lines):
            self._begin()
            if (ranges := self._direct.reserve(sizes)) is not None:
                writers = min(max(1, self._workers), len(ranges))
                self._placed = [replace(target, into=replace(into, writers=writers)) for into in ranges]
        return [target] * len(sizes) if self._placed is None else self._placed

    def take(self, part: TaskResult) -> None:
        """Delivers a part of text. Removes its file if the sink, or the caller, has a copy."""
        if part.uploaded is not None or (self._lines is not None and self._lines.folders):
            self._take_listed(part)
            return
        self._begin()
        self.records += part.records_out
        self.types.append(part.types)
        if self._file is not None and self._placed is None:
            self._file.take(part)
            return
        self.bytes += part.bytes_out
        if self._placed is not None:  # the task has written it to its place
            return
        if self._lines is None:
            with open(part.output, "rb") as file:
                self._keep_lines(file)
        elif self.sink is not None:
            self.sink.take(part)
        if self.is_ordered:
            remove_file(part.output, self._disk)

    def _take_listed(self, part: TaskResult) -> None:
        """Delivers the parts that a task has listed: files for several folders, or objects that it has uploaded."""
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
        """Delivers lines that this process has chosen."""
        if self._lines is None:
            self.records += len(lines)
            self._keep_lines(lines)
            return
        starts = range(0, len(lines), LINES_A_BLOCK)
        self.write((b"".join(lines[start : start + LINES_A_BLOCK]) for start in starts), len(lines))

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
        """Gives the sink text that this process makes."""
        assert self.sink is not None
        self._begin()
        if self._file is not None:
            self._file.write(blocks)
        elif self._lines is not None and self._lines.text is not None:  # the only part of a directory
            from mrcore.formats.text.text_encoder import TextEncoder

            self.bytes += self.sink.write(TextEncoder(self._lines.text).encode(blocks), records)
        else:
            self.bytes += self.sink.write(blocks, records)
        self.records += records

    def finish(self) -> None:
        """Completes the result, which may have had no part, after all stages have run."""
        self._begin()
        if self._file is not None:
            self.bytes += self._file.finish()

    def _begin(self) -> None:
        if head := self._head:
            self._head = b""
            self.write((head,), 0)

    def _keep_lines(self, lines: Iterable[bytes]) -> None:
        from mrcore.engine.functions.native_lines import parser_of, read_lines

        limit = self._stage.limit
        wanted = None if limit is None else limit - len(self.elements)
        assert self._stage.parser is not None
        self.elements += read_lines(parser_of(self._stage.parser), itertools.islice(lines, wanted))


def listed_parts(result: TaskResult) -> list[tuple[bytes, FolderPart]]:
    """Returns the files that a task has listed, each with its path or URL."""
    from mrcore.storage.outputs.part_list import beside, read_list

    if result.uploaded is None:
        return [(beside(result.output, part), part) for part in read_list(result.output)]
    from mrcore.engine.store_tasks import read_receipt

    return [(part.name, part) for part in read_receipt(result.output)]


def _single_head(lines: Lines) -> bytes:
    """Returns what a result begins with that is one file."""
    if lines.format not in ("csv", "tabs"):
        return lines.head
    from mrcore.formats.csv.csv_single_header import single_header

    return single_header([column.name for column in lines.columns], b"," if lines.format == "csv" else b"\t")
