"""The output of a corpus stage that later stages read: a file for each input file, or for each part of a shuffle.

The files stay on the workers. A task of the last pass has a single output, so it writes its pieces of all files into
that output, and reports their sizes. Further tasks then assemble each file, unless it already is exactly one task's
output.
"""

from __future__ import annotations

import os

from mrcore.base import config
from mrcore.corpus import names
from mrcore.corpus.task import summary_of
from mrcore.engine.spec import NO_DOCUMENT, Span
from mrcore.formats.row_form import Columnar
from mrcore.runtime.stages.intermediate_files import concatenate
from mrcore.runtime.stages.stage_outputs import MaterializedPart

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.corpus.corpus_files import CorpusFiles
    from mrcore.corpus.job import CorpusJob
    from mrcore.corpus.report import Report
    from mrcore.engine.spec import TaskResult
    from mrcore.runtime.stages.stage_steps import StageSteps


class IntermediateOutput:
    """Collects the results of a corpus stage's writing tasks, in order, and assembles files for later stages.

    Attributes:
        parts: the number of files that a shuffle writes.
        compressions: the compression of each file, which is always empty.
    """

    is_single = False

    def __init__(self, job: CorpusJob, report: Report, steps: StageSteps, index: int, corpus: CorpusFiles) -> None:
        splits = corpus.splits
        inputs = splits.inputs
        self._job = job
        self._steps = steps
        self._index = index
        self._report = report
        self.parts = config.reducers(corpus.text_bytes)
        if job.extracts and not job.filters:  # the next stage writes and reports under the names of the inputs
            self._names = [f"{number:09d}/{name}" for number, name in enumerate(corpus.names)]
        elif job.shuffle is None:
            outdated = job.outdated_partition
            self._names = [names.stored_name(number, file, job.form, outdated) for number, file in enumerate(inputs)]
        else:
            self._names = [names.part_name(number, job.form, "") for number in range(self.parts)]
        self.compressions = [""] * max(len(inputs), self.parts)
        self._pieces: dict[int, list[Span]] = {}  # by the number of their file
        self._unjoined: set[int] = set()  # columnar files whose pieces must be joined as rows, not as bytes

    def take(self, result: TaskResult, piece_of: int | None = None) -> None:
        """Records a task's output. ``piece_of`` is the number of a file if the output is only a piece of that file."""
        summary = summary_of(result)
        self._report.add(summary)
        start = 0
        for number, size in summary.pieces:
            piece = Span(os.path.basename(result.output), start, start + size, result.bytes_out, NO_DOCUMENT, raw=True)
            self._pieces.setdefault(number, []).append(piece)
            start += size
            if piece_of is not None and isinstance(self._job.form, Columnar):
                self._unjoined.add(number)

    def finish(self, join_tables: Callable[[dict[int, list[bytes]]], Sequence[TaskResult]]) -> list[MaterializedPart]:
        """Assembles the pieces into whole files, and returns these with their names.

        Args:
            join_tables: receives the task outputs for each columnar file by its number, and runs one task per file that
                combines their rows.
        """
        work = self._steps.execution.work
        tables = {number: [piece.path for piece in self._pieces[number]] for number in sorted(self._unjoined)}
        joined = zip(tables, join_tables(tables), strict=True)
        files = {number: (table.output, table.bytes_out) for number, table in joined}
        to_copy = {}
        for number, pieces in self._pieces.items():
            if number in tables:
                continue
            if len(pieces) == 1 and pieces[0].stop - pieces[0].start == pieces[0].size:
                files[number] = work.file(os.fsdecode(pieces[0].path)), pieces[0].size
            else:
                to_copy[number] = pieces
        copies = concatenate(self._steps, self._index, list(to_copy.values()))
        files |= {number: (copy.output, copy.bytes_out) for number, copy in zip(to_copy, copies, strict=True)}
        return [
            MaterializedPart(path, size, size, name=self._names[number])
            for number, (path, size) in sorted(files.items())
        ]
