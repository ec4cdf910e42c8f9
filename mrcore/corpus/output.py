"""Passes the files of a corpus job to its sink under their final names, and collects the pieces left to join."""

from __future__ import annotations

import contextlib
import functools
import itertools
import os
from typing import Any

import msgspec

from mrcore.base import config
from mrcore.base.notes import note
from mrcore.corpus import names
from mrcore.corpus.dataset_config import dataset_config, has_users_config
from mrcore.corpus.removal_lists import BLOCK_BYTES, RemovalList, final_lines
from mrcore.corpus.shared_file import SharedFile
from mrcore.corpus.steps import Tokenize, Write
from mrcore.corpus.task import NAMED, REMOVED, REMOVED_POSITIONS, SUMMARY, Summary, summary_of
from mrcore.engine.parts import open_part
from mrcore.engine.spec import PartWrite, TaskResult
from mrcore.errors import UsageError, shown
from mrcore.formats.codecs.compressed import kind_of
from mrcore.formats.codecs.compression import Compressor, compressed
from mrcore.formats.discovery.folders import columns_in
from mrcore.formats.row_form import Columnar
from mrcore.runtime.sinks.directory import DirectorySink
from mrcore.runtime.stages.delivery import listed_parts
from mrcore.runtime.stages.stage_outputs import remove_file
from mrcore.storage.filesystem.files import sync_file, writing
from mrcore.storage.inputs.remote_files import local_copy
from mrcore.storage.intermediate.work_files import SHARED
from mrcore.storage.outputs.manifest import DATASET_CONFIG, REPORTS
from mrcore.storage.outputs.part_list import FolderPart
from mrcore.storage.outputs.partfile import pieces_of_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.corpus.corpus_files import CorpusFiles
    from mrcore.corpus.job import CorpusJob
    from mrcore.corpus.report import Report
    from mrcore.corpus.tables import Layout, TableWriter
    from mrcore.engine.spec import FileRange
    from mrcore.kernels.corpus.documents import Places
    from mrcore.runtime.stages.single_file import SingleFile
    from mrcore.runtime.stages.stage_steps import StageSteps

_REMOVED, _REPORT, _CONTAMINATED, _UNCHECKED, _PAGE, _ = REPORTS
FILES_MAX = 400_000  # the most files that a manifest can list


class Output:
    """Receives the results of the writing tasks, in task order, and publishes their files.

    Args:
        layout_of: returns the layout of a Parquet or Arrow input, given its number.
        stack: closes the open files after an error.

    Attributes:
        parts: the number of files that a shuffle writes.
        compressions: the codec of each output file.
        names: the names of the output files. Partitions and token shards are named by the tasks instead.
        job: the job, which the driver replaces once it knows the types of a model's columns.
        pieces: for each output file, the results of the tasks that wrote a piece of it.
        removals: the tasks' removal lists, unless they write ranges of the final file.
        syncs_files: whether the tasks leave it to the driver to sync their files.
    """

    def __init__(
        self,
        job: CorpusJob,
        report: Report,
        steps: StageSteps,
        index: int,
        corpus: CorpusFiles,
        layout_of: Callable[[int], Layout],
        stack: contextlib.ExitStack,
    ) -> None:
        splits = corpus.splits
        inputs = splits.inputs
        self.job = job
        self._steps = steps
        self._inputs = inputs
        self._delivery = steps.deliveries[index]
        self._layout_of = layout_of
        self._sink: Any = self._delivery.sink
        end = job.end if isinstance(job.end, Write) else Write(single=True)
        self._report = report
        self.is_single = end.single
        self._has_reports = end.writes_reports and job.has_reports
        self.parts = end.reducers or config.reducers(corpus.text_bytes)
        self.compressions = [job.compression_of(source) for source in inputs]
        self.names = self._choose_names(end, corpus.names)
        self._are_named_by_tasks = isinstance(end, Tokenize) or bool(end.partition_by)
        self._is_table = isinstance(job.form, Columnar) and not isinstance(end, Tokenize)
        self.pieces: dict[int, list[TaskResult]] = {}
        self.removals: list[RemovalList] = []
        self.syncs_files = False
        self._shared: dict[str, SharedFile] = {}  # by the kind under which tasks list their ranges
        self._stack = stack
        self._examples: dict[str, list[bytes]] = {}  # the files that make up each decontamination report
        self._records: dict[str, int] = {}  # record counts by file name
        self._published: dict[str, FolderPart] = {}
        self._single_bytes = 0  # the total size of a single output's pieces
        self._index = index
        self._numbers = itertools.count()

    def _choose_names(self, end: Write, relative: Sequence[str]) -> list[str]:
        """Checks that the output can be written and returns its file names, given the inputs' relative names."""
        inputs = self._inputs
        form = self.job.form
        recompressed = [
            file
            for file, codec in zip(inputs, self.compressions, strict=True)
            if codec and codec != kind_of(file.packing)
        ]
        if recompressed and end.compression is None and not self.job.extracted:
            note(
                f"mrcore cannot write {kind_of(recompressed[0].packing)}, so the output of "
                f"{shown(recompressed[0].path)} is zstd"
            )
        for compression in dict.fromkeys(filter(None, self.compressions)):
            Compressor(compression)  # fail early if the codec's library is missing
        partition_columns = columns_in([folder for name in relative for folder in os.fsencode(name).split(b"/")[:-1]])
        if (
            partition_columns
            and self._sink is not None
            and (end.single or self.job.shuffle)
            and not isinstance(end, Tokenize)
        ):
            remedy = "to keep it, put it into the records with mrcore convert first"
            note(f"the output lacks the Hive partition column {next(iter(partition_columns))!r}: {remedy}")
        reports = [_REMOVED, _REPORT, _CONTAMINATED, _UNCHECKED]
        self._steps.execution.report.check_free([*reports, _PAGE] if end.html else reports)
        if end.single:
            return [""]
        if not self._sink.is_resumable:
            raise UsageError(
                f"a corpus job cannot write a cluster dataset: {shown(self._sink.path)}: name a directory or a URL"
            )
        if isinstance(end, Tokenize):
            return []
        if self.job.shuffle:
            self.compressions = [next(filter(None, self.compressions), "")] * self.parts
            file_names = [names.part_name(number, form, codec) for number, codec in enumerate(self.compressions)]
        elif self.job.extracted:
            file_names = list(map(names.extracted_name, relative, self.compressions))
            names.check_distinct(file_names, inputs)
        else:
            file_names = list(map(names.with_compression, relative, inputs, self.compressions))
            names.check_distinct(file_names, inputs)
        if isinstance(self._sink, DirectorySink) and not end.partition_by:
            self._sink.check_free(file_names)
        return file_names

    def take(self, result: TaskResult, piece_of: int | None = None) -> None:
        """Counts a task's results and publishes its files, or keeps them to be joined later.

        If the task wrote only part of an output file, ``piece_of`` is the number of that file.
        """
        self._report.add(summary_of(result))
        if piece_of is not None and not self.is_single:
            self.pieces.setdefault(piece_of, []).append(result)
            return
        for path, part in listed_parts(result):
            if part.folder == SUMMARY:
                with local_copy(path, must_exist=True) as copy:
                    self._report.add(msgspec.msgpack.decode(b"".join(pieces_of_part(copy)), type=Summary))
                if self.is_single:
                    remove_file(path, self._steps.execution.disk)
            elif part.offset is not None:
                self._shared[part.folder].take(part)
            elif part.folder in (REMOVED, REMOVED_POSITIONS):
                lines = part.records if part.folder == REMOVED else None
                self.removals.append(RemovalList(result.task, path, part.size, lines))
            elif self.is_single:
                self._take_single(path, part)
            else:
                if self.syncs_files:
                    with writing(path):
                        sync_file(path)
                self._publish(self._name_of(part), path, part, result.uploaded)

    def share_file(self, kind: str, sizes: Sequence[int]) -> list[FileRange]:
        """Creates a file that local tasks fill with ranges of these sizes, and returns the ranges.

        Args:
            kind: ``REMOVED``, or the number of an output file.
        """
        path = self._steps.execution.work.file(f"{SHARED}{self._index}-{'removed' if kind == REMOVED else kind}")
        self._shared[kind] = SharedFile(path, sizes, max(1, self._steps.sizing.workers))
        return self._shared[kind].ranges

    def publish_shared_files(self) -> None:
        """Publishes the files of :meth:`share_file`, after all their ranges have been taken."""
        for kind, file in self._shared.items():
            self._publish(_REMOVED if kind == REMOVED else self.names[int(kind)], file.path, file.finish())

    def _name_of(self, part: FolderPart) -> str:
        """Returns the name of an output file, validating it if a task chose it (for partitions and token shards)."""
        if not part.folder.startswith(NAMED):
            return self.names[int(part.folder)]
        name = part.folder.removeprefix(NAMED)
        if len(self._records) >= FILES_MAX:
            raise UsageError(f"the output has more than {FILES_MAX:,} files: partition by a column with fewer values")
        if isinstance(self._sink, DirectorySink):
            self._sink.check_free([name])
        return name

    def _take_single(self, path: bytes, part: FolderPart) -> None:
        """Appends a task's output to the job's single output file.

        The exception is the file that maps tokens to their documents, which is written as a report.
        """
        self._records[""] = self._records.get("", 0) + part.records
        if part.folder.startswith(NAMED) and not part.records:
            if self._has_reports:
                self._write_file(part.folder.removeprefix(NAMED), pieces_of_part(path))
        elif self._is_table:
            with open(path, "rb") as piece:
                self._single_table.append(piece)
        else:
            self._single_bytes += part.size
            self._single_file.take(TaskResult(0, path, 0, part.size, 0, part.records, part.check))
            return
        remove_file(path, self._steps.execution.disk)

    @functools.cached_property
    def _single_file(self) -> SingleFile:
        from mrcore.runtime.stages.single_file import PlainFile

        return PlainFile(self._steps, self._index, self._sink)

    @functools.cached_property
    def _single_table(self) -> TableWriter:
        """The writer of a single table. As in other jobs, it encodes rows on arrival, since the sink may be a pipe."""
        return self._table_writer(0, lambda data: self._single_file.write([bytes(data)]))

    def _table_writer(self, number: int, write: Callable[[memoryview], None]) -> TableWriter:
        from mrcore.corpus.tables import TableWriter

        writer = TableWriter(write, self._layout_of(number), self.job, self._steps.execution.work.path)
        self._stack.callback(writer.abandon)
        return writer

    def take_removed(self, result: TaskResult) -> None:
        """Publishes ``_removed.jsonl`` from the result of the task that joined :attr:`removals`."""
        path = result.output
        part = FolderPart(b"", "", result.records_out, result.bytes_out, result.check)
        if result.uploaded is not None:
            ((path, part),) = listed_parts(result)
        self._publish(_REMOVED, path, part, result.uploaded)

    def write_removed(self, places: Places) -> None:
        """Concatenates the local lists in :attr:`removals` into ``_removed.jsonl``."""
        blocks = (
            final_lines(entry.lines, pieces_of_part(entry.path, piece_bytes=BLOCK_BYTES), places)
            for entry in sorted(self.removals)
        )
        self._write_counted(_REMOVED, itertools.chain.from_iterable(blocks))

    def list_examples(self, contaminated: TaskResult, unchecked: TaskResult) -> None:
        """Records a decontamination step's lists of contaminated and unchecked examples."""
        self._examples.setdefault(_CONTAMINATED, []).append(contaminated.output)
        self._examples.setdefault(_UNCHECKED, []).append(unchecked.output)

    def _write_report(self, name: str, blocks: Iterable[bytes]) -> None:
        if self._has_reports:
            self._write_counted(name, ((block, block.count(b"\n")) for block in blocks))

    def _write_file(self, name: str, blocks: Iterable[bytes]) -> None:
        self._write_counted(name, ((block, 0) for block in blocks))

    def _write_counted(self, name: str, blocks: Iterable[tuple[bytes, int]]) -> None:
        """Writes blocks, each with its number of records, to a temporary file and publishes it under ``name``."""
        path = self._steps.fresh_file(f"merged-{next(self._numbers)}")
        records = 0
        with open_part(path, PartWrite(is_result=True), sync=True, disk=None) as file:
            for block, count in blocks:
                file.write(block)
                records += count
        self._publish(name, path, FolderPart(b"", "", records, file.size, file.check))

    def _publish(self, name: str, path: bytes, part: FolderPart, uploaded: int | None = None) -> None:
        """Passes a finished file to the job's report or to its sink, and counts its records and bytes."""
        if not part.records and self._omits_if_empty(name):
            self._records[name] = 0
            return
        is_report = self.is_single or name in REPORTS
        sink = self._steps.execution.report if is_report and name != DATASET_CONFIG else self._sink
        sink.take(TaskResult(0, path, 0, part.size, 0, part.records, part.check, folder=name, uploaded=uploaded))
        self._records[name] = part.records
        self._published[name] = part
        self._delivery.bytes += 0 if is_report else part.size

    def _omits_if_empty(self, name: str) -> bool:
        """Whether a file's Hive partition would be left as the only trace of a value whose rows were all removed."""
        return bool(self.job.filters) and bool(columns_in(os.fsencode(name).split(b"/")[:-1]))

    def _drop_omitted_names(self) -> None:
        """Forgets the omitted files. If no other is left, writes one empty file, so that the output can be read."""
        has_names = bool(self.names)
        self.names = [name for name in self.names if name in self._published]
        if has_names and not self.names:
            self.names = [names.part_name(0, self.job.form, self.compressions[0])]
            self._write_empty(0)

    def finish(self) -> int:
        """Writes the reports and the output files of empty inputs. Returns the number of output files."""
        if self.is_single:
            self._finish_single()
        elif self._are_named_by_tasks:
            self.names = [name for name in self._records if name not in REPORTS]
        for number, name in enumerate(self.names):
            if name not in self._records:
                self._write_empty(number)
        if not self.is_single:
            self._drop_omitted_names()
        self._delivery.records = sum(self._records[name] for name in self.names)
        if not self.job.mark and _REMOVED not in self._records:
            self._write_report(_REMOVED, [])
        for name, paths in self._examples.items():
            self._write_report(name, itertools.chain.from_iterable(map(pieces_of_part, paths)))
        self._write_report(_REPORT, [self._report.encode()])
        if self.job.html:
            self._write_report(_PAGE, [self._report.page()])
        if not self.is_single and not isinstance(self.job.end, Tokenize):
            self._write_dataset_config()
        return len(self.names)

    def _finish_single(self) -> None:
        self._records.setdefault("", 0)
        if self._is_table:
            self._single_table.close()
        self._delivery.bytes += self._single_file.finish()
        if compression := self.compressions[0]:
            trailer = Compressor(compression).trailer(is_empty=not self._single_bytes)
            self._delivery.bytes += self._sink.write([trailer], 0)

    def _write_empty(self, number: int) -> None:
        """Writes the output of an empty input, which no task has read."""
        blocks = list(compressed([], self.compressions[number]))
        if self._is_table:
            self._table_writer(number, lambda data: blocks.append(bytes(data))).close()
        self._write_file(self.names[number], blocks)

    def _write_dataset_config(self) -> None:
        if has_users_config(self._sink.read_foreign):
            return
        self._write_file(DATASET_CONFIG, [dataset_config({name: self._published[name] for name in self.names})])
