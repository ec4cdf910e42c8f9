"""Runs the last passes of a corpus stage, which write its documents or token shards, and its reports."""

from __future__ import annotations

import contextlib
import os
from typing import Any

import msgspec

from mrcore.corpus.intermediate import IntermediateOutput
from mrcore.corpus.output import Output
from mrcore.corpus.steps import Mask, Mix, Tokenize, Write
from mrcore.corpus.task import FIRST, REMOVED, summary_of
from mrcore.engine.spec import WHOLE, PartWrite, TaskSpec, TextSource
from mrcore.errors import plain_text
from mrcore.executors.base import Step
from mrcore.formats.row_form import Columnar
from mrcore.kernels.corpus.documents import REMAINING, Places
from mrcore.stages.corpus.input_checks import can_read_again
from mrcore.stages.corpus.passes import NO_SOURCE, partitions_of
from mrcore.stages.corpus.places import is_whole, outputs_of
from mrcore.storage.inputs.mapped import open_input
from mrcore.storage.inputs.remote_files import is_remote

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.corpus.tables import Layout
    from mrcore.corpus.task import Read, Results
    from mrcore.engine.spec import FileRange, Span, TaskResult
    from mrcore.stages.corpus.passes import Passes

# The driver syncs the output files if there are at most this many for each task. More are synced faster in parallel.
DRIVER_SYNCS_PER_TASK = 4


class Writing:
    """Writes the output of a stage. The constructor checks that it can be written, so create it before the first pass.

    Args:
        stack: closes the open files after an error.
    """

    def __init__(self, passes: Passes, stack: contextlib.ExitStack) -> None:
        self._passes = passes
        self._steps = passes.steps
        self._delivery = passes.steps.deliveries.get(passes.index)
        self._tokenizer: list[Read] = []  # the file with the tokenizer's definition, if the job has one
        self._ranges: dict[int, dict[str, FileRange]] = {}  # Arguments.ranges, by task
        stage = passes.job, passes.report, passes.steps, passes.index, passes.corpus
        self._output = IntermediateOutput(*stage) if self._delivery is None else Output(*stage, self._layout_of, stack)

    def write(self) -> None:
        """Runs the passes that write the output and the reports."""
        passes = self._passes
        job = passes.job
        if isinstance(self._output, Output):  # intermediate files have no reports
            self._output.job = job
            self._assign_ranges(self._output)
            for contaminated, unchecked in passes.example_lists:
                self._steps.executor.fetch([contaminated.output, unchecked.output])
                self._output.list_examples(contaminated, unchecked)
        if job.tokenizer:
            from mrcore.stages.corpus.token_shards import shared_tokenizer

            self._tokenizer = [shared_tokenizer(passes)]
        if isinstance(job.shuffle, Mix):
            from mrcore.stages.corpus.mix_shares import plan_epochs

            passes.counts, passes.epochs = plan_epochs(passes, job.shuffle, self._tokenizer[0])
        needs_pass = job.has_reports
        if isinstance(job.end, Tokenize):
            needs_pass = self._tokenize(job.end)
        elif job.shuffle is not None:
            self._shuffle()
        elif job.partition_by:
            self._partition()
        passes.step = len(job.steps) - 1
        if needs_pass:
            self._write()
        if isinstance(self._output, Output):
            self._output.publish_shared_files()
            self._join_pieces(self._output)
            self._join_removals(self._output)

    def finish(self) -> int:
        """Writes the remaining files, or registers the output for later stages. Returns the number of files."""
        return self._output.finish() if isinstance(self._output, Output) else self._register_output(self._output)

    def write_named(self, name: str, reads: Sequence[list[Read]], arguments_of: Callable[[int], bytes]) -> None:
        """Runs the corpus function ``name`` in one task per entry of ``reads``. Each task names its output files."""
        output = self._output
        target = self._files_target(are_results=not output.is_single)
        specs = [
            self._passes.spec(name, task, NO_SOURCE, task_reads, target, arguments_of(task))
            for task, task_reads in enumerate(reads)
        ]
        results = self._passes.run(specs, output.take)
        self._steps.counters.add_reduces(results, native=True)

    def _assign_ranges(self, output: Output) -> None:
        """Lets the last pass write at final offsets, if exact deduplication alone determines the sizes of its output.

        That applies to ``_removed.jsonl``, and to each uncompressed file of lines that several tasks share.
        """
        passes = self._passes
        job = passes.job
        sizes = passes.duplicate_sizes
        if not sizes or len(job.steps) > 2 or type(job.end) is not Write or job.mark:
            return
        if self._steps.deliveries[passes.index].upload:
            return
        self._ranges = {task: {} for task in range(passes.tasks)}
        tasks_of_files: dict[int, list[int]] = {}
        if not (output.is_single or job.partition_by or isinstance(job.form, Columnar)):
            for task in range(passes.tasks):
                if (number := self._piece_of(task)) is not None and not output.compressions[number]:
                    tasks_of_files.setdefault(number, []).append(task)
        for number, tasks in tasks_of_files.items():
            kept_bytes = [sizes[task][0] for task in tasks]
            for task, into in zip(tasks, output.share_file(str(number), kept_bytes), strict=True):
                self._ranges[task][str(number)] = into
        # A task that writes a piece has a single output, which must include its removals.
        has_pieces = not (output.is_single or job.partition_by) and any(
            self._piece_of(task) is not None for task in range(passes.tasks)
        )
        if job.end.writes_reports and not has_pieces:
            for task, into in enumerate(output.share_file(REMOVED, [listed_bytes for _, listed_bytes in sizes])):
                self._ranges[task][REMOVED] = into

    def _files_target(self, *, are_results: bool) -> PartWrite:
        """Returns the target of a task that writes documents: a list of output files, or one intermediate file."""
        return PartWrite() if self._delivery is None else PartWrite("files", are_results)

    def _records_target(self, *, is_piece: bool) -> PartWrite:
        """Returns the target of a task that writes whole output files or, if ``is_piece``, part of one file."""
        if is_piece and not self._output.is_single:
            return PartWrite()
        return self._files_target(are_results=not is_piece)

    def _piece_of(self, task: int) -> int | None:
        """Returns the index of the input file of whose output a task writes a piece, or None if it writes none."""
        span = self._passes.corpus.splits.tasks[task][0]
        has_range = str(span.document) in self._ranges.get(task, ())
        return span.document if self._form_of(span)[1] and not has_range else None

    def _writing_groups(self) -> Sequence[Sequence[int]]:
        """Divides the tasks of the output pass into groups, each of which runs as one step.

        On a cluster, either all outputs of a step stay on the workers or none do. So tasks that write pieces of files
        run separately from tasks that write whole files.
        """
        tasks = range(self._passes.tasks)
        if self._steps.options.cluster is None or self._delivery is None:
            return [tasks]
        pieces = [task for task in tasks if self._piece_of(task) is not None]
        whole_files = [task for task in tasks if self._piece_of(task) is None]
        return [group for group in (pieces, whole_files) if group]

    def _report_arguments(self, task: int) -> dict[str, Any]:
        """Returns the :class:`Arguments` fields for a task that lists and counts removals."""
        passes = self._passes
        corpus = passes.corpus
        fields: dict[str, Any] = {"places": passes.places.of_task(corpus, task), "ranges": self._ranges.get(task, {})}
        if passes.job.html:
            file_numbers = [span.document for span in corpus.splits.tasks[task]]
            fields["origins"] = {number: plain_text(corpus.names[number].partition("/")[0]) for number in file_numbers}
        return fields

    def _write_arguments(self, task: int) -> dict[str, Any]:
        """Returns the :class:`Arguments` fields for a task that writes documents, or concatenates partial files."""
        passes = self._passes
        spans = outputs_of(passes.corpus, task)
        outputs = tuple(map(self._form_of, spans))
        span = spans[0]
        form = passes.corpus.form_of(task)
        # Unchanged lines of a plain local file are copied only once, at concatenation. Until then, the partial files
        # hold only the ranges to copy.
        is_local = self._steps.options.cluster is None and not (span.copy or span.left or is_remote(span.path))
        is_plain = not (isinstance(form, Columnar) or form.encoding or span.packing or passes.job.mark)
        if is_local and is_plain and outputs == (("", True),):
            return {"outputs": outputs, "inputs": ((span.path, span.state),)}
        return {"outputs": outputs}

    def _form_of(self, span: Span) -> tuple[str, bool]:
        """Returns the compression of a span's output, and whether it will be concatenated with other tasks' output."""
        return self._output.compressions[span.document], self._output.is_single or not is_whole(span)

    def _common_layout(self) -> bytes:
        """Returns the encoded schema and codec that columnar inputs must share if their rows are mixed.

        Returns empty bytes if the input is not columnar.
        """
        return msgspec.msgpack.encode(self._layout_of(0)) if isinstance(self._passes.job.form, Columnar) else b""

    def _layout_of(self, number: int) -> Layout:
        """Returns the schema and codec of the columnar input file with index ``number``."""
        from mrcore.corpus.tables import open_table

        corpus = self._passes.corpus.splits
        (source,) = self._steps.local_inputs(corpus._replace(inputs=[corpus.inputs[number]]))
        with open_input(source.path) as fd:
            return open_table(fd, source.path, self._passes.job.form)[1]

    def _register_output(self, output: IntermediateOutput) -> int:
        """Registers the output for later stages, deletes the tasks' other files, and returns the number of files."""
        passes = self._passes
        files = output.finish(self._join_tables)
        self._steps.left.put(passes.index, files)
        output_paths = {file.path for file in files}
        self._steps.left.drop(passes.index, [path for path in passes.unread if path not in output_paths])
        return len(files)

    def _join_tables(self, tables: dict[int, list[bytes]]) -> Results:
        """Runs a task for each columnar input file, which concatenates the partial outputs written for that file."""
        passes = self._passes
        specs: list[TaskSpec] = []
        for number, pieces in tables.items():
            arguments = passes.arguments(layout=msgspec.msgpack.encode(self._layout_of(number)))
            reads: list[Read] = [("pieces", tuple(pieces), WHOLE)]
            specs.append(passes.spec("join table", len(specs), NO_SOURCE, reads, PartWrite(), arguments))
        return passes.run(specs)

    def _shuffle(self) -> None:
        """Writes the documents in a seeded random order: a pass scatters them, and reduce tasks write the parts."""
        passes = self._passes
        output = self._output
        parts = output.parts
        layout = self._common_layout()
        # Parts of uncompressed lines are written in several pieces, so that every slot has a task.
        pieces = 1 if output.compressions[0] or layout else -(-self._steps.sizing.slots // parts)
        is_local = self._steps.options.cluster is None
        sends_references = is_local and passes.persist_decision("references", can_read_again(passes))
        inputs = tuple([(file.path, file.state) for file in passes.corpus.splits.inputs]) if sends_references else ()
        name = "scatter epochs" if isinstance(passes.job.shuffle, Mix) else "scatter"
        runs = passes.scan(name, passes.runs(FIRST + parts * pieces), layout=layout, inputs=inputs)
        is_piece = pieces > 1 or output.is_single
        passes.reduce(
            "write",
            partitions_of("runs", runs, range(FIRST, FIRST + parts * pieces)),
            self._records_target(is_piece=is_piece),
            take=lambda result: output.take(result, result.task // pieces if is_piece else None),
            numbers=(pieces,),
            outputs=((output.compressions[0], is_piece),),
            layout=layout,
            inputs=inputs,
        )

    def _partition(self) -> None:
        """Writes the documents into one directory per value of the ``partition_by`` column.

        A pass shuffles the documents by that value, and reduce tasks write the files.
        """
        passes = self._passes
        output = self._output
        assert isinstance(output, Output)
        layout = self._common_layout()
        target = passes.runs(FIRST + passes.partitions)
        runs = passes.scan("divide", target, [passes.job.partition_by], layout=layout, partitions=passes.partitions)
        outputs = tuple([(compression, False) for compression in output.compressions])
        arguments = passes.arguments(layout=layout, outputs=outputs, names=tuple(map(os.fsencode, output.names)))
        self.write_named("partitions", passes.each_partition(runs, FIRST), lambda task: arguments)

    def _tokenize(self, step: Tokenize) -> bool:
        """Writes token shards. Returns whether the reports need a pass of their own."""
        passes = self._passes
        from mrcore.stages.corpus.token_shards import write_shards

        target = passes.runs(FIRST + passes.partitions)
        if isinstance(passes.job.shuffle, Mix):
            write_shards(passes, self, step, passes.scan("scatter epochs", target, partitions=passes.partitions))
            return True
        results = passes.scan(
            "tokenize", target, reads=self._tokenizer, partitions=passes.partitions, tasks=passes.tasks
        )
        write_shards(passes, self, step, results)
        if passes.job.repeats_all:
            passes.counts = results
        summaries = list(map(summary_of, results))
        has_reasons = any(rule not in (b"", REMAINING) for summary in summaries for _, rule, *_ in summary.totals)
        has_masks = any(isinstance(earlier, Mask) for earlier in passes.job.filters)
        if step.writes_reports and (has_reasons or has_masks or step.by or step.html):
            return True
        for summary in summaries:
            passes.report.add(summary)
        return False

    def _write(self) -> None:
        """Runs the last pass. It writes the output, or only the reports if other tasks have written the documents."""
        passes = self._passes
        output = self._output
        by = [passes.job.end.by]
        is_written = bool(passes.job.shuffle or passes.job.partition_by or isinstance(passes.job.end, Tokenize))
        reads = self._tokenizer if passes.job.html else []
        if not passes.job.repeats_all:  # the log already has the removals, so the token counts are not needed
            passes.counts = ()
        report_fields = list(map(self._report_arguments, range(passes.tasks)))

        def take(result: TaskResult) -> None:
            output.take(result, self._piece_of(result.task))

        def writing_task(task: int) -> tuple[PartWrite, dict[str, Any]]:
            target = self._records_target(is_piece=self._piece_of(task) is not None)
            return target, report_fields[task] | self._write_arguments(task)

        if is_written:
            # The removal lists are uploaded, so that a task on any worker can concatenate them.
            is_staged = self._delivery is not None and bool(self._delivery.upload)
            target = self._files_target(are_results=is_staged)
            passes.scan(
                "report", None, by, reads, take=output.take, per_task=lambda task: (target, report_fields[task])
            )
        else:
            layout = self._common_layout() if output.is_single else b""
            if defers_sync := self._can_sync_in_driver():
                assert isinstance(output, Output)
                output.syncs_files = True
            passes.scan(
                "write",
                None,
                by,
                reads,
                take=take,
                per_task=writing_task,
                groups=self._writing_groups(),
                layout=layout,
                defers_sync=defers_sync,
            )

    def _can_sync_in_driver(self) -> bool:
        """Returns whether the tasks write a few files into a directory that the driver can open."""
        if self._delivery is None or self._delivery.upload or self._steps.options.cluster is not None:
            return False
        return len(self._passes.corpus.splits.inputs) <= DRIVER_SYNCS_PER_TASK * self._passes.tasks

    def _join_pieces(self, output: Output) -> None:
        """Assembles each output file of which several tasks wrote a piece, with one task per file."""
        passes = self._passes
        if not output.pieces:
            return
        from mrcore.runtime.stages.joined_parts import spans_of_pieces

        target = self._files_target(are_results=True)
        # These task numbers determine the order of the removal lists.
        first_tasks = [pieces[0].task for pieces in output.pieces.values()]
        reads = [passes.share_places()]
        specs = []
        for task, (number, pieces) in enumerate(output.pieces.items()):
            fields = {"outputs": (("", True),)} if passes.job.shuffle else self._write_arguments(first_tasks[task])
            source = TextSource(spans_of_pieces(pieces))
            specs.append(
                passes.spec("join", task, source, reads, target, passes.arguments(numbers=(number,), **fields))
            )
        passes.run(specs, lambda result: output.take(msgspec.structs.replace(result, task=first_tasks[result.task])))

    def _join_removals(self, output: Output) -> None:
        """Concatenates the tasks' lists of removed documents into ``_removed.jsonl``. Uploaded lists need a task."""
        passes = self._passes
        steps = self._steps
        if not output.removals:
            return
        if not steps.deliveries[passes.index].upload:
            output.write_removed(Places(passes.places.spans()))
            return
        reads = [passes.share("removals", msgspec.msgpack.encode(sorted(output.removals))), passes.share_places()]
        spec = passes.spec("removed", 0, NO_SOURCE, reads, PartWrite(), passes.arguments())
        spec = msgspec.structs.replace(spec, sync=True, upload=steps.execution.report.upload)
        # The list leaves the job's work files for the report, so a resumed run may no longer find it.
        steps.run(passes.index, Step("removed", [spec]), output.take_removed, is_resumed=False, phase="removed")
