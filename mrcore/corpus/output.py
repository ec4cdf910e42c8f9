"""Gives the sink of a corpus job its files under their names: joins pieces, and the lists of all tasks."""

from __future__ import annotations

import contextlib
import itertools
import os
from typing import Any

import msgspec

from mrcore.base import config
from mrcore.base.notes import note
from mrcore.corpus import names
from mrcore.corpus.dataset_config import dataset_config
from mrcore.corpus.lines import LineWriter
from mrcore.corpus.steps import Tokenize, Write
from mrcore.corpus.task import NAMED, REMOVED, SUMMARY, Summary
from mrcore.engine.parts import open_part
from mrcore.engine.spec import PartWrite, TaskResult
from mrcore.errors import OutputExistsError, UsageError, shown
from mrcore.formats.codecs.compressed import kind_of
from mrcore.formats.codecs.compression import Compressor
from mrcore.formats.discovery.folders import columns_in
from mrcore.formats.row_form import Columnar
from mrcore.runtime.sinks.directory import DirectorySink
from mrcore.runtime.stages.delivery import listed_parts
from mrcore.runtime.stages.left_parts import remove_file
from mrcore.storage.inputs.remote_files import local_copy
from mrcore.storage.outputs.manifest import DATASET_CONFIG, REPORTS
from mrcore.storage.outputs.partfile import pieces_of_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from mrcore.corpus.corpus_files import CorpusFiles
    from mrcore.corpus.job import CorpusJob
    from mrcore.corpus.report import Report
    from mrcore.corpus.tables import Layout
    from mrcore.engine.parts import Part
    from mrcore.kernels.corpus.documents import Places
    from mrcore.runtime.stages.stage_steps import StageSteps
    from mrcore.storage.outputs.part_list import FolderPart

_REMOVED, _REPORT, _CONTAMINATED, _UNCHECKED, _PAGE, _ = REPORTS
FILES_MAX = 400_000  # that a manifest can list


class Output:
    """Takes the results of the tasks that write, in their order.

    Args:
        layout_of: returns the layout of an input that is a table, by its number.
        stack: closes its files after an error.

    Attributes:
        parts: the number of a shuffle's files.
        compressions: of each output.
        names: of the outputs. Partitions and shards have their own, which tasks tell.
        job: the driver replaces it when it learns the types of a model's columns.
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
        self._report_sink: Any = steps.report_sink or self._sink
        self._has_reports = end.writes_reports and job.has_reports
        self.parts = end.reducers or config.reducers(splits.text_bytes)
        self.compressions = [job.compression_of(source) for source in inputs]
        self.names = self._choose_names(end, corpus.names)
        self._are_named_by_tasks = isinstance(end, Tokenize) or bool(end.partition_by)
        self._files = stack.enter_context(contextlib.ExitStack())
        self._joined = stack.enter_context(contextlib.ExitStack())
        self._lists: dict[str, Part] = {}
        self._records: dict[str, int] = {}  # of each file that has been begun
        self._writer: Any = None
        self._numbers = itertools.count()

    def _choose_names(self, end: Write, relative: Sequence[str]) -> list[str]:
        inputs = self._inputs
        form = self.job.form
        changed = [
            file for file, new in zip(inputs, self.compressions, strict=True) if new and new != kind_of(file.packing)
        ]
        if changed and end.compression is None and not self.job.extracted:
            note(
                f"mrcore cannot write {kind_of(changed[0].packing)}, so the output of {shown(changed[0].path)} is zstd"
            )
        for compression in dict.fromkeys(filter(None, self.compressions)):
            Compressor(compression)  # its library may be missing
        folders = columns_in([folder for name in relative for folder in os.fsencode(name).split(b"/")[:-1]])
        if folders and self._sink is not None and (end.single or self.job.shuffle) and not isinstance(end, Tokenize):
            how = "to keep it, put it into the records with mrcore convert first"
            note(f"the output lacks the Hive partition column {next(iter(folders))!r}: {how}")
        if end.writes_reports and isinstance(self._report_sink, DirectorySink):
            reports = [_REMOVED, _REPORT, _CONTAMINATED, _UNCHECKED]
            self._report_sink.check_free([*reports, _PAGE] if end.html else reports)
        if end.single:
            if end.by and not end.writes_reports:
                how = "write to a directory, or add --report DIR (report=)"
                note(f"the totals by {end.by!r} are in _report.json, which only an output directory has: {how}")
            return [""]
        if not self._sink.is_resumable:
            raise UsageError(
                f"corpus jobs write no cluster dataset: {shown(self._sink.path)}: name a directory or a URL"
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

    def take(self, result: TaskResult, places: Places | None = None, *, are_pieces: bool) -> None:
        """Takes the files of a task."""
        for path, part in listed_parts(result):
            if part.folder == SUMMARY:
                with local_copy(path, must_exist=True) as copy:
                    self._report.add(msgspec.msgpack.decode(b"".join(pieces_of_part(copy)), type=Summary))
            elif part.folder == REMOVED:
                if part.size and places is not None:
                    self._add_removed(path, places)
            elif part.folder.startswith(NAMED):
                self._take_named(part.folder.removeprefix(NAMED), path, part, result.uploaded)
            elif are_pieces:
                self._begin(number := 0 if self.is_single else int(part.folder))
                self._writer.append(path)
                self._records[self.names[number]] += part.records
            else:
                self._records[name := self.names[int(part.folder)]] = part.records
                self._publish(name, path, part.size, part.check, result.uploaded)
            if self.is_single:
                remove_file(path, self._steps.execution.disk)

    def _take_named(self, name: str, path: bytes, part: FolderPart, uploaded: int | None) -> None:
        """Takes a file of a partition or of a shard. Beside a single file of ids, their map is a report."""
        if not self.is_single:
            if len(self._records) >= FILES_MAX:
                raise UsageError(f"an output of more than {FILES_MAX:,} files: partition by a column with fewer values")
            if isinstance(self._sink, DirectorySink):
                self._sink.check_free([name])
            self._records[name] = part.records
            self._publish(name, path, part.size, part.check, uploaded)
        elif part.records:
            self._records[""] = part.records
            for piece in pieces_of_part(path):
                self._send(piece)
        elif self._has_reports:
            self._records[name] = 0
            with self._file(name) as file:
                for piece in pieces_of_part(path):
                    file.write(piece)

    def _add_removed(self, path: bytes, places: Places) -> None:
        rest = b""
        with local_copy(path, must_exist=True) as copy:
            for piece in pieces_of_part(copy):
                lines, count, rest = places.complete(rest + piece)
                self._list(_REMOVED, lines, count)

    def list_examples(self, contaminated: TaskResult, unchecked: TaskResult) -> None:
        """Takes the lists of a decontamination."""
        for name, result in (_CONTAMINATED, contaminated), (_UNCHECKED, unchecked):
            for piece in itertools.chain([b""], pieces_of_part(result.output)):
                self._list(name, piece)

    def _list(self, name: str, lines: bytes, count: int | None = None) -> None:
        if self._has_reports:
            if name not in self._lists:
                self._lists[name] = self._files.enter_context(self._file(name))
                self._records[name] = 0
            self._lists[name].write(lines)
            self._records[name] += lines.count(b"\n") if count is None else count

    def _begin(self, number: int) -> None:
        """Makes this process the writer of an output, unless that has been begun."""
        if (name := self.names[number]) in self._records:
            return
        self._end()
        self._records[name] = 0
        write = self._send if self.is_single else self._joined.enter_context(self._file(name)).write
        if isinstance(self.job.form, Columnar) and not self._are_named_by_tasks:
            from mrcore.corpus.tables import TableWriter

            self._writer = TableWriter(write, self._layout_of(number), self.job)
        else:
            self._writer = LineWriter(write, self.compressions[number])
        self._joined.callback(self._writer.abandon)

    def _send(self, data: bytes | memoryview) -> None:
        self._delivery.bytes += self._sink.write([bytes(data)], 0)

    def _end(self) -> None:
        if self._writer is not None:
            self._writer.close()
        self._writer = None
        self._joined.close()

    @contextlib.contextmanager
    def _file(self, name: str) -> Iterator[Part]:
        path = self._steps.fresh_file(f"merged-{next(self._numbers)}")
        with open_part(path, PartWrite(is_result=True), sync=True, disk=None) as file:
            yield file
        self._publish(name, path, file.size, file.check)

    def _publish(self, name: str, path: bytes, size: int, check: str, uploaded: int | None = None) -> None:
        is_report = self.is_single or name in REPORTS
        sink = self._report_sink if is_report and name != DATASET_CONFIG else self._sink
        sink.take(TaskResult(0, path, 0, size, 0, self._records[name], check, folder=name, uploaded=uploaded))
        self._delivery.bytes += 0 if is_report else size

    def finish(self) -> int:
        """Writes the outputs of empty inputs and the report; returns the number of outputs."""
        if self._are_named_by_tasks and not self.is_single:
            self.names = [name for name in self._records if name not in REPORTS]
        for number in range(len(self.names)):
            self._begin(number)
        self._end()
        self._delivery.records = sum(self._records[name] for name in self.names)
        if not self.job.mark:
            self._list(_REMOVED, b"")
        self._list(_REPORT, self._report.encode())
        if self.job.html:
            self._list(_PAGE, self._report.page())
        self._files.close()
        if not self.is_single and not isinstance(self.job.end, Tokenize):
            self._write_dataset_config()
        return len(self.names)

    def _write_dataset_config(self) -> None:
        if isinstance(self._sink, DirectorySink):
            try:
                self._sink.check_free([DATASET_CONFIG])
            except OutputExistsError:  # the user has written one, which stays
                return
        self._records[DATASET_CONFIG] = 0
        with self._file(DATASET_CONFIG) as file:
            file.write(dataset_config({name: self._records[name] for name in self.names}))
