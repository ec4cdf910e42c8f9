"""The driver side of a corpus stage: runs its passes over the input, and the shuffles between them.

A *pass* reads the whole input. All passes have the same tasks, so a document is identified by its *position*: its task
number and its row within that task. A *verdict* is a record that instructs a later pass to remove a document or a line.
Each pass logs the removals so far, and the next pass replays that log.

Every run of a job submits the same steps, so any step can be resumed. ``docs/internals/design/corpus.md`` gives the
reasons for this design.

Records are shuffled in buckets. The bucket sort is stable, so the position breaks ties without being part of the key.
Numbers in keys are big-endian. Each step writes these records::

    step                            key                             value
    hash                            bucket of the hash              many of: hash, position, size or line, rank, id
    compare, for documents          first position of a block       many of: row, position and id of the cause
    minhash                         hash of a band                  position
    minhash, for its own task       position, rank                  16 bits of each hash, id
    link, small-star, large-star    position, linked position
    union-find, label               position, root
    gather                          root, rank                      position, signature, id
    compare, check, search          position, number of the line    position of the cause, the rest of its JSON
                                    or of equal hashes
    scatter                         hash of seed, file and offset   the record, in pieces of 32 KiB

Rows of columnar files are scattered as single-row Arrow messages, which is slow for short rows.
"""

from __future__ import annotations

import collections
import contextlib
import functools
import json
import os
from typing import Any

import msgspec

from mrcore import resources
from mrcore.base import config
from mrcore.base.notes import note
from mrcore.corpus.corpus_files import files_of_stage, warn_about_suspicious_files
from mrcore.corpus.fields import parts_of
from mrcore.corpus.intermediate import IntermediateOutput
from mrcore.corpus.job import TASKS_MAX
from mrcore.corpus.output import Output
from mrcore.corpus.report import Report, check_groups
from mrcore.corpus.sources import note_text_files
from mrcore.corpus.steps import (
    SELECTED_FIELDS_MAX,
    Block,
    Classify,
    Decontaminate,
    Dedup,
    Filter,
    Mask,
    Mix,
    Rewrite,
    Score,
    Stats,
    Tokenize,
    Write,
)
from mrcore.corpus.task import FIRST, LOG, OWN, REMOVED, Arguments, read_of, summary_of
from mrcore.engine.spec import (
    WHOLE,
    CorpusTask,
    ElementSource,
    PartWrite,
    RowSource,
    ShuffleWrite,
    TaskSpec,
    TextSource,
)
from mrcore.errors import BudgetError, DiskFullError, InputError, UsageError, plain_text, shown
from mrcore.executors.base import Step
from mrcore.formats.row_form import Columnar, TextLines
from mrcore.kernels.corpus.documents import POSITION_BITS, Places
from mrcore.plan.physical.describe import describe_inputs
from mrcore.plan.physical.scans import Documents
from mrcore.runtime.skipped import AllSkipped, skipped_of
from mrcore.runtime.stages.delivery import listed_parts
from mrcore.runtime.stages.runner import StageTasks
from mrcore.stages.corpus.plan import CorpusStage, tmp_bytes
from mrcore.storage.filesystem.removal import remove_files
from mrcore.storage.filesystem.sealed import read_sealed, write_sealed
from mrcore.storage.inputs.mapped import open_input
from mrcore.storage.inputs.remote_files import is_remote
from mrcore.storage.intermediate.work_files import KEPT_TEXT
from mrcore.storage.outputs.partfile import read_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.corpus.tables import Layout
    from mrcore.corpus.task import Read, Results
    from mrcore.engine.spec import Code, FileRange, Span, TaskResult
    from mrcore.runtime.stages.runner import StageRunner

NODE_BYTES = 16  # memory per document in the union-find forest
TABLE_SHARE = 4  # the union-find forest or an n-gram index may use a quarter of a task's memory
TABLE_MAX = 16 * config.GIB  # upper limit on the forest or the index, however much memory there is
PARTITION_BYTES = config.GIB  # input bytes for each partition of a shuffle
PARTITIONS_MAX = 4096  # maximum number of partitions in a shuffle
FEW_PARTITIONS = 4  # even a tiny input gets this many partitions, if there are enough slots
PARTITION_LEAST = 256 * config.KIB  # minimum input bytes per partition, beyond FEW_PARTITIONS
RUN_LEAST = 8 * config.MIB  # the lower bound for the size of a sorted run
# Target number of sorted runs. A small job sorts small runs, because touching fresh memory costs more than a merge.
RUNS_AIM = 16
FILES_MAX = 256  # maximum number of input files that a shuffle task keeps open
HASH_BUCKET_BYTES = config.MIB  # text per bucket of hashes, so that the table of short lines fits the L2 cache
HASH_BUCKETS_MAX = 1 << 16  # a task that hashes has a list of pages for each
# Every comparing task reports two sizes for each task of the corpus, unless these would be more than this.
SIZES_MAX = 1 << 21
# The driver syncs the output files if there are at most this many for each task. More are synced faster in parallel.
DRIVER_SYNCS_PER_TASK = 4
_NO_SOURCE = ElementSource(())


def _partitions_of(name: str, results: Results, partitions: range) -> list[list[Read]]:
    """Returns one list of task inputs per partition, for reading that partition from all files of ``results``.

    The lists share one tuple of file names, because it may be long.
    """
    _, files, _ = read_of(name, results, WHOLE)
    return [[(name, files, partition)] for partition in partitions]


def _is_whole(span: Span) -> bool:
    """Returns whether a span covers its whole file."""
    return not span.piece and span.stop - span.start >= span.size


class Passes(StageTasks):
    """Runs the passes over the input, and the shuffles, of a stage whose reducer is a :class:`CorpusStage`.

    The code for source mixing and token shards also runs its tasks through this class.
    """

    last_phase = "commit"

    def __init__(self, runner: StageRunner, index: int) -> None:
        super().__init__(runner, index)
        steps = self.steps
        assert isinstance(self.stage.reducer, CorpusStage)
        self.job = self.stage.reducer.job
        self._work = steps.execution.work
        reads: list[Any] = [source.read for source in self.stage.sources]
        splits = [steps.sizing.splits[index, number] for number in range(len(reads))]
        self._sources = files_of_stage(self.job, reads, splits)
        self.corpus = self._sources[0]
        self._input_bytes = sum(source.splits.size for source in self._sources)
        self._tasks = len(self.corpus.splits.tasks)
        slots = steps.sizing.slots
        slots = min(slots, max(FEW_PARTITIONS, self._input_bytes // PARTITION_LEAST))  # a task has a fixed cost
        self._partitions = min(PARTITIONS_MAX, slots * (1 + self._input_bytes // PARTITION_BYTES // slots))
        self._compress = steps.sizing.compresses_buckets(steps.options)
        # Entries for Places: (first position, preceding rows in the file, file name as JSON).
        self._spans: list[tuple[int, int, bytes]] = []
        self._rows: dict[tuple[int, int], int] = {}  # rows counted so far, by source and input file
        self._task_places: dict[int, list[tuple[int, bytes]]] = {}  # Arguments.places, by task of the corpus
        self._places: Read = "places", (), WHOLE  # the file with _spans, which maps positions to files and rows
        self._step = 0  # the index of the current filter; the number of filters once all have run
        self._logged = -1  # how many filters the last pass has applied; -1 before the first pass
        self._reference = 0  # the last source of reference documents that was scanned; source 0 is the corpus
        self._log: Results = ()  # the results of the last pass, whose outputs list the removals so far
        # For each filter index, a function that returns the inputs with that filter's results for a given task.
        self._verdicts: dict[int, Callable[[int], list[Read]]] = {}
        self._tokenizer: list[Read] = []  # the file with the tokenizer's definition, if the job has one
        self._counts: Results = ()  # the tokenizer's results, while later passes need the lengths of the documents
        self._epochs: tuple[int, ...] = ()  # the epochs of a mix, in the format of Arguments.epochs
        self._scanned: list[TaskResult] = []  # the results of all passes
        self._unread: list[bytes] = []  # outputs that only this stage reads
        self._ranges: dict[int, dict[str, FileRange]] = {}  # Arguments.ranges, by task
        self.report = Report(self.job)
        self._output: Output | IntermediateOutput

    def max_concurrent_tasks(self) -> int:
        return TASKS_MAX

    def try_run_alternative(self) -> int:
        """Runs all passes and shuffles, and returns the number of output files."""
        job = self.job
        self._check_before_start()
        if job.takes_any_bytes and not self.steps.grant.skips:  # it keeps the lines that skip_bad would remove
            self.steps.execution.record_plan_without_skips(self.index)
        for number, source in enumerate(self.stage.sources):
            if isinstance(source.read, Documents) and isinstance(source.read.form, TextLines):
                note_text_files(source.read.paths, self.steps.sizing.splits[self.index, number].inputs)
        if job.extracts and not job.is_verbatim:
            warn_about_suspicious_files(job.extracts, self.corpus)
        with contextlib.ExitStack() as stack:
            stack.callback(self._remove_kept_text)
            if self.delivery is None:
                self._output = IntermediateOutput(job, self.report, self.steps, self.index, self.corpus)
            else:
                self._output = Output(job, self.report, self.steps, self.index, self.corpus, self._layout_of, stack)
            for self._step, step in enumerate(job.filters):
                self._prepare(step)
            self._step = len(job.filters)
            if isinstance(job.end, Stats):
                self._measure(job.end)
                return 0
            self._write_output_and_reports()
            files = self._output.finish() if isinstance(self._output, Output) else self._register_output(self._output)
        self.report.warn()
        self.steps.counters.add_own(self.report.counters())
        return files

    def _prepare(self, step: Filter) -> None:
        """Runs the passes and shuffles that must precede a filter, and registers their results for later passes."""
        match step:
            case Dedup():
                self._deduplicate(step)
            case Decontaminate():
                self._decontaminate(step)
            case Classify():
                self._classify(step)
            case Score():
                self._score(step)
            case Rewrite():
                self._rewrite(step)
            case Block():
                from mrcore.corpus.blocklist import sorted_hashes

                _, files, _ = self.share("hashes", sorted_hashes(step))
                hashes: Read = f"hashes {self._step}", files, WHOLE
                self._verdicts[self._step] = lambda task: [hashes]

    def _write_output_and_reports(self) -> None:
        """Runs the passes that write the output and the reports."""
        job = self.job
        if job.tokenizer:
            from mrcore.stages.corpus.token_shards import shared_tokenizer

            self._tokenizer = [shared_tokenizer(self)]
        if isinstance(job.shuffle, Mix):
            from mrcore.stages.corpus.mix_shares import plan_epochs

            self._counts, self._epochs = plan_epochs(self, job.shuffle, self._tokenizer[0])
        needs_pass = job.has_reports
        if isinstance(job.end, Tokenize):
            needs_pass = self._tokenize(job.end)
        elif job.shuffle is not None:
            self._shuffle()
        elif job.partition_by:
            self._partition()
        self._step = len(job.steps) - 1
        if needs_pass:
            self._write()
        if isinstance(self._output, Output):
            self._output.publish_shared_files()
            self._join_pieces(self._output)
            self._join_removals(self._output)

    def _check_before_start(self) -> None:
        """Fails early if there is no input, an option is unsupported, or the disk space will not suffice."""
        job = self.job
        splits = self.corpus.splits
        options = self.steps.options
        if not splits.inputs and splits.places is None:
            raise InputError(f"no input files: {self._show_paths(0)}: name the files of the corpus")
        if getattr(options.cluster, "verify_tasks", 0):
            raise UsageError("the tasks of corpus jobs cannot be verified: remove --verify-tasks")
        if self.steps.execution.is_resumed or options.cluster is not None or splits.places is not None:
            return
        # The size is an estimate, so only a fraction of it counts: a job that might fit must not be refused.
        tmp_bytes_min = tmp_bytes(job, splits, job.steps[:1]) // (4 if self._compress else 2)
        # A shuffle alone needs little space if it can send references to lines instead of the lines.
        if not job.filters and self._can_read_again():
            tmp_bytes_min = 0
        if options.tmp_limit is not None and tmp_bytes_min > options.tmp_limit:
            sizes = map(config.show_size, (tmp_bytes(job, splits, job.steps), options.tmp_limit))
            raise BudgetError(
                "intermediate files would take about {}, but the limit is {}: raise --tmp-limit".format(*sizes)
            )
        # The output size is predictable only if every document is written once, in the input's compression.
        keeps_all = type(job.end) is Write and (job.mark or not job.filters) and job.end.compression is None
        keeps_all = keeps_all and not isinstance(job.shuffle, Mix)
        output_bytes = sum(file.size or 0 for file in splits.inputs) if keeps_all and not options.uploads else 0
        disk = os.statvfs(self._work.path)
        if disk.f_blocks and tmp_bytes_min + output_bytes > (free_bytes := disk.f_bavail * disk.f_frsize):
            needed_bytes = tmp_bytes(job, splits, job.steps) + output_bytes
            problem = f"the job needs about {config.show_size(needed_bytes)}, and {config.show_size(free_bytes)}"
            raise DiskFullError(
                f"not enough space: {shown(self._work.path)}: {problem} are free: write to another disk"
            )

    def _show_paths(self, source: int) -> str:
        """Returns the input paths of a source, formatted for an error message."""
        files = self._sources[source]
        if not source and self.job.extracted and not self.job.extracts:  # the stage reads intermediate files
            return shown(files.names[0]) + (", ..." if len(files.names) > 1 else "")
        return shown(", ".join(describe_inputs(files.reads)))

    def _file_name(self, name: str) -> str:
        """Returns the name of a file that the driver writes for this stage."""
        return f"data-{name}-of-{self.index}" if self.index else f"data-{name}"

    def _persist_decision(self, name: str, number: int) -> int:
        """Stores a number that determines which steps run, and returns it.

        A resumed run gets the number that the first run stored, so that it runs the same steps.
        """
        path = self._work.file(self._file_name(name))
        if (data := read_sealed(path)) is None:
            write_sealed(path, data := b"%d" % number)
        return int(data)

    def _table_bytes(self) -> int:
        """Returns the memory limit of a union-find forest or an n-gram index. It stays fixed if the job resumes."""
        return self._persist_decision("table", min(TABLE_MAX, self.steps.grant.memory // TABLE_SHARE))

    @functools.cached_property
    def _kept_text(self) -> tuple[bytes, int]:
        """``Arguments.kept_text``. Texts are kept only if they stay in the page cache, and leave most of the disk."""
        steps = self.steps
        packed = [file for file in self.corpus.splits.inputs if file.packing]
        is_unlimited = steps.options.cluster is None and steps.execution.disk.limit is None
        if not (packed and is_unlimited) or self.job.extracts or isinstance(self.job.form, Columnar):
            return b"", 0
        disk = os.statvfs(self._work.path)
        bytes_max = min(resources.available_memory() // 2, disk.f_bavail * disk.f_frsize // 4)
        if sum(file.bytes for file in packed) > bytes_max:
            return b"", 0
        return b"%b%d-" % (KEPT_TEXT, self.index), bytes_max // max(1, sum(file.size or 0 for file in packed))

    def _remove_kept_text(self) -> None:
        """Removes the texts that the last pass has not removed itself."""
        if prefix := self._kept_text[0]:
            folder = self._work.path
            remove_files([os.path.join(folder, name) for name in os.listdir(folder) if name.startswith(prefix)])

    def _can_read_again(self) -> bool:
        """Returns whether tasks can cheaply reread any input line, so that a shuffle needs only references to lines.

        This requires a few uncompressed local text files that stay in the page cache.
        """
        inputs = self.corpus.splits.inputs
        if self.corpus.splits.places is not None:  # a task gets only the intermediate files that it scans
            return False
        is_plain = not (
            isinstance(self.job.form, Columnar) or any(file.packing or is_remote(file.path) for file in inputs)
        )
        return is_plain and not self._compress and len(inputs) <= min(FILES_MAX, resources.descriptors() // 4)

    def share(self, name: str, data: bytes | memoryview) -> Read:
        """Writes ``data`` to a file in the job's work directory, and returns the task input that reads it."""
        write_sealed(path := self._work.file(self._file_name(f"{name}-{self._step}")), bytes(data))
        return name, (os.path.basename(path),), WHOLE

    # ---- steps

    def runs(self, partitions: int) -> ShuffleWrite:
        """Returns the target of a task that writes a run file."""
        return ShuffleWrite(max(1, partitions), compress=self._compress)

    def arguments(self, **more: Any) -> bytes:
        """Returns the encoded :class:`Arguments` for the current filter, with the given additional fields."""
        run_bytes = max(RUN_LEAST, self._input_bytes // RUNS_AIM)
        # The user's models and lists reach the tasks in files, so here they become empty strings.
        arguments = Arguments(self.job, self._step, run_bytes=run_bytes, **more)
        return msgspec.msgpack.encode(arguments, enc_hook=lambda _: "")

    def _per_task_arguments(self, name: str, task: int) -> dict[str, Any]:
        """Returns the fields of :class:`Arguments` that differ between the tasks of a pass over the corpus."""
        corpus = self.corpus
        fields: dict[str, Any] = {}
        if corpus.ids:
            fields["names"] = tuple(map(os.fsencode, corpus.ids[task]))
        if isinstance(self.job.shuffle, Mix):
            fields |= {"source": corpus.source_of[task], "epochs": self._epochs}
        if name in ("write", "report"):
            fields |= {"places": self._places_of(task), "ranges": self._ranges.get(task, {})}
        if self.job.html and name in ("write", "report"):
            file_numbers = [span.document for span in corpus.splits.tasks[task]]
            fields["origins"] = {number: plain_text(corpus.names[number].partition("/")[0]) for number in file_numbers}
        return fields

    def _places_of(self, task: int) -> tuple[tuple[int, bytes], ...]:
        """Returns ``Arguments.places`` for a task of the last pass."""
        if self._logged >= 0:
            return tuple(self._task_places[task])
        spans = self._outputs_of(task)
        if not all(map(_is_whole, spans)):
            return ()
        return tuple([(0, json.dumps(self.corpus.names[span.document]).encode()) for span in spans])

    def _outputs_of(self, task: int, source: int = 0) -> Sequence[Span]:
        """Returns one span for each file that a task reads.

        If each file is a single document, the task's files count as one, and only the first span is returned.
        """
        files = self._sources[source]
        return files.splits.tasks[task][:1] if files.ids else files.splits.tasks[task]

    def _spec(
        self,
        name: str,
        task: int,
        source: Any,
        reads: list[Read],
        target: Any,
        arguments: bytes,
        code: Code | None = None,
    ) -> TaskSpec:
        """Builds the spec of a task that runs the corpus function ``name``."""
        operator = CorpusTask(name, arguments, tuple(reads), code)
        # Only final output is synced. A resumed run verifies intermediate files, and rewrites any that are corrupt.
        is_synced = getattr(target, "is_result", False)
        return TaskSpec(task, source, (operator,), target, self.steps.grant.memory, is_synced)

    def _run(
        self,
        specs: Sequence[TaskSpec],
        take: Callable[[TaskResult], None] | None = None,
        *,
        is_partial: bool = False,
        **step_options: Any,
    ) -> Results:
        """Runs ``specs`` as one step, and returns their results.

        Args:
            take: called with the result of each task.
            is_partial: the step is only part of a pass, so the limit on skipped rows is not checked yet.
        """
        if not specs:
            return []
        operator = specs[0].operator
        # The driver reads outputs that list files. All other outputs are read by tasks, and can stay on the workers.
        stays = not any(getattr(spec.target, "is_list", False) for spec in specs)
        assert isinstance(operator, CorpusTask)
        skips_per_record = 2 if operator.function == "score" else 1
        step = Step(operator.function, specs, stays=stays, skips_per_record=skips_per_record, **step_options)
        self.steps.execution.record_pass(self.index, self._step, len(self.steps.numbers.of(self.index)))
        is_resumed = not (self._has_old_hashes and self._is_finding_exact_duplicates())
        results, _ = self.steps.run(
            self.index, step, take, is_resumed=is_resumed, phase=operator.function, checks_skipped=not is_partial
        )
        if not step.is_interim:
            self._unread += [result.output for result in results]
        return results

    @property
    def _has_old_hashes(self) -> bool:
        """Whether mrcore 0.12.0 or older began the job. The records of its exact deduplication cannot be read."""
        return not self.steps.execution.has_fine_tasks and self.index in self.steps.read

    def _is_finding_exact_duplicates(self) -> bool:
        filters = self.job.filters
        step = filters[self._step] if self._step < len(filters) else None
        return isinstance(step, Dedup) and not step.near

    def reduce(
        self,
        name: str,
        reads: Sequence[list[Read]],
        target: Any,
        *,
        is_interim: bool = False,
        take: Callable[[TaskResult], None] | None = None,
        **fields: Any,
    ) -> Results:
        """Runs the corpus function ``name`` in one task per entry of ``reads``, and returns the results.

        Args:
            is_interim: only the next step reads the output.
            take: called with the result of each task.
            fields: fields of :class:`Arguments`.
        """
        # Encoded once for all tasks, because the arguments may list every input file.
        arguments = self.arguments(**fields)
        specs = [
            self._spec(name, task, _NO_SOURCE, task_reads, target, arguments) for task, task_reads in enumerate(reads)
        ]
        results = self._run(specs, take, is_interim=is_interim)
        self.steps.counters.add_reduces(results, native=True)
        return results

    def write_named(self, name: str, reads: Sequence[list[Read]], arguments_of: Callable[[int], bytes]) -> None:
        """Runs the corpus function ``name`` in one task per entry of ``reads``. Each task names its output files."""
        output = self._output
        target = self._files_target(are_results=not output.is_single)
        specs = [
            self._spec(name, task, _NO_SOURCE, task_reads, target, arguments_of(task))
            for task, task_reads in enumerate(reads)
        ]
        results = self._run(specs, output.take)
        self.steps.counters.add_reduces(results, native=True)

    def each_partition(self, results: Results, first: int = 0) -> list[list[Read]]:
        """Returns the inputs of one reduce task for each partition of a shuffle, starting at partition ``first``."""
        return _partitions_of("runs", results, range(first, first + self._partitions))

    def scan(
        self,
        name: str,
        target: Any,
        columns: Sequence[str] = (),
        reads: Sequence[Read] = (),
        *,
        source: int = 0,
        take: Callable[[TaskResult], None] | None = None,
        code: Code | None = None,
        **fields: Any,
    ) -> Results:
        """Runs a pass over a source, with one task per split, and returns the results in task order.

        Args:
            name: the name of the function that the tasks run.
            target: the output of each task, or None to write the job's output files.
            columns: columns that must each occur in at least one document.
            reads: additional inputs of every task.
            source: 0 for the corpus; later sources are reference documents, which are scanned only once.
            take: called with the result of each task.
            code: the user's model that the tasks call.
            fields: fields of :class:`Arguments`.
        """
        steps = self.steps
        files = self._sources[source]
        is_first = bool(source) or self._logged < 0
        fields |= {"first_task": self._first_task(source), "logged": -1 if source else self._logged}
        if not source:
            fields["kept_text"] = self._kept_text
        shared_arguments = self.arguments(**fields)

        def spec_of(number: int, task: int) -> TaskSpec:
            """Builds the spec that reads split ``task``. ``number`` is the task's index within its step."""
            rows = RowSource(files.splits.tasks[task], files.form_of(task), (), skips=steps.options.retries.skip_bad)
            task_fields = {} if source else self._per_task_arguments(name, task)
            if target is None:
                task_fields |= self._write_arguments(task) | {"first_task": task - number}
            arguments = self.arguments(**fields | task_fields) if task_fields else shared_arguments
            task_target = target or self._records_target(is_piece=self._piece_of(task) is not None)
            replay_inputs = [] if source else self._replay_inputs(task)
            return self._spec(name, number, rows, [*reads, *replay_inputs], task_target, arguments, code)

        def take_result(tasks: Sequence[int], result: TaskResult) -> None:
            """Records a task's result, renumbered from its index within the step to the index of its split."""
            result = msgspec.structs.replace(result, task=tasks[result.task])
            results.append(result)
            if is_first:
                self._spans += self._spans_of(source, result)
            if take is not None:
                take(result)

        results: list[TaskResult] = []
        reads_input = is_first and files.splits.places is None
        groups = self._writing_groups() if target is None else [range(len(files.splits.tasks))]
        for tasks in groups:
            specs = [spec_of(number, task) for number, task in enumerate(tasks)]
            self._run(specs, functools.partial(take_result, tasks), is_partial=len(groups) > 1, reads_input=reads_input)
        results.sort(key=lambda result: result.task)
        # Only the first pass over the corpus counts as reading the job's input.
        if source or not is_first:
            steps.counters.add_reduces(results, native=False)
        else:
            steps.counters.add_row_maps(results)
        if not source:
            columns = [*columns, *self._columns_first_read(results)]
        self._check_scanned(source, results, columns, is_first=is_first)
        if not source:
            self._log = results
            self._logged = self._step
        return results

    def _columns_first_read(self, results: Results) -> list[str]:
        """Returns the optional columns that this pass was the first to read, so that their names can be checked.

        Any document may lack such a column, so a misspelled name can be detected only after a whole pass.
        """
        columns = []
        for number, step in enumerate(self.job.steps[max(0, self._logged) : self._step + 1], max(0, self._logged)):
            parts = parts_of(getattr(step, "field", ""))
            if any(part in result.types for part in parts for result in results):
                columns += parts
            if isinstance(step, Block) and number < self._step:
                columns.append(step.url_field)
        return columns

    def _check_scanned(self, source: int, results: Results, columns: Sequence[str], *, is_first: bool) -> None:
        """Raises an error if a pass skipped too many rows, found no text, or never saw one of ``columns``."""
        # check_skipped() computes the rows read as records_in + skipped. For a repeated pass, make that sum 0, so that
        # no row counts twice.
        self._scanned += [
            result if is_first else msgspec.structs.replace(result, records_in=-result.skipped) for result in results
        ]
        self.steps.check_skipped(self._scanned)
        if not any(result.records_in for result in results):
            option = "--against-field (against_field=)" if source else "--field (field=)"
            if any(result.skipped for result in results):
                self._refuse_all_skipped(source, results, option)
            if self.job.extracts == "warc" and any(result.bytes_in for result in results):
                remedy = "name WET files, or WARC files with responses; WAT files have only metadata"
                raise InputError(f"no record has a text or a web page: {self._show_paths(source)}: {remedy}")
            if source:
                raise InputError(f"no document has a text: {self._show_paths(source)}: check the path and {option}")
            return
        for name in columns:
            if name and not any(name in result.types for result in results):
                is_text = source and name in self.job.filters[self._step].against_field  # type: ignore[union-attr]
                subject = "--against-field (against_field=)" if is_text else "the name"
                remedy = f"correct {subject}; mrcore schema lists the columns"
                if self.job.extracted and not source:
                    added_columns = [column for step in self.job.filters for column, _ in step.new_columns]
                    remedy = f"correct {subject}; the columns are {', '.join(added_columns)}"
                if any(isinstance(step, Classify | Score) and not step.column for step in self.job.filters):
                    remedy += "; to add a model's result as a column, pass --column (column=)"
                raise InputError(f"no document has the column {name!r}: {self._show_paths(source)}: {remedy}")

    def _refuse_all_skipped(self, source: int, results: Results, option: str) -> None:
        """Raises an InputError for input whose records were all skipped as malformed, with the most common reason."""
        options = self.steps.options
        skipped = skipped_of(self.steps.counters.left_out, sum(result.skipped for result in results))
        problem = f"no document has a text, because all records were skipped ({skipped.total:,})"
        for reason, _ in collections.Counter([row["reason"] for row in skipped.rows]).most_common(1):
            problem += f", most often as {reason}"
        remedy = "--skipped FILE (skipped=) lists them" if options.skipped is None else f"see {shown(options.skipped)}"
        if not self.job.extracts:
            remedy = f"check the path and {option}; {remedy}"
        raise InputError(f"{problem}: {self._show_paths(source)}: {remedy}") from AllSkipped(skipped)

    def _replay_inputs(self, task: int) -> list[Read]:
        """Returns the inputs with which a task reapplies the earlier filters.

        These are the last pass's log of removals, and the results of the filters since then. Some filters run again in
        every pass, so their results are always included.
        """
        reads: list[Read] = []
        for number, reads_of in self._verdicts.items():
            filter_reads = reads_of(task)
            if number >= self._logged or self.job.repeats(number):
                reads += filter_reads
        if reads:  # a removal identifies its cause by position, which the places file maps to a file and a row
            reads.append(self._places)
        may_have_removed = self._logged or self.job.tokenizer or self.steps.options.retries.skip_bad
        if self._log and may_have_removed:
            reads.insert(0, read_of("log", [self._log[task]], LOG))
        if self._counts:
            reads.append(read_of("counts", [self._counts[task]], OWN))
        return reads

    def _first_task(self, source: int) -> int:
        """Returns the global number of a source's first task. Document positions number tasks across all sources."""
        return sum(len(files.splits.tasks) for files in self._sources[:source])

    def _spans_of(self, source: int, result: TaskResult) -> list[tuple[int, int, bytes]]:
        """Returns the :class:`Places` entries that map a first-pass task's document positions to files and rows.

        The results of the tasks that share a file must arrive in order.
        """
        position = (self._first_task(source) + result.task) << POSITION_BITS
        spans = []
        task_places = []
        for span, row_count in zip(self._outputs_of(result.task, source), result.sizes, strict=True):
            rows_before = self._rows.get((source, span.document), 0)
            name = self._sources[source].names[span.document]
            name_json = json.dumps(name).encode()
            if source > 0 and isinstance(self.job.steps[self._step], Dedup):
                name_json += b',"against":true'
            task_places.append((rows_before, name_json))
            if row_count > 0:
                spans.append((position, rows_before, name_json))
            self._rows[source, span.document] = rows_before + row_count
            position += row_count
        if not source:
            self._task_places[result.task] = task_places
        return spans

    def _scan_references(
        self, step: Dedup | Decontaminate, target: ShuffleWrite, columns: Sequence[str] = (), **arguments: Any
    ) -> Results:
        """Runs the pass over the reference documents of a filter, which are the next source of the stage."""
        self._reference += 1
        fields = step.against_field
        if len(fields) > 1 and not isinstance(self._sources[self._reference].reads[0].form, TextLines):
            # A document may lack some of the fields, so only a whole pass can reveal a misspelled name.
            columns = [*fields, *columns]
        if len(fields) > SELECTED_FIELDS_MAX:
            note(
                f"the reference documents have {len(fields)} selected fields, so only adjacent fields are joined for "
                f"comparison: name at most {SELECTED_FIELDS_MAX} fields to compare every combination"
            )
        return self.scan("against", target, columns, source=self._reference, **arguments)

    def share_places(self) -> Read:
        """Writes the table that maps document positions to files and rows, and returns it as a task input."""
        self._spans.sort()
        self._places = self.share("places", msgspec.msgpack.encode(self._spans))
        return self._places

    # ---- filters

    def _classify(self, step: Classify) -> None:
        """Runs the model's pass, and registers its predictions for later passes."""
        from mrcore.corpus.classifier import check_unchanged

        check_unchanged(step)
        results = self.scan("predict", self.runs(FIRST), reads=[("model", (os.fsencode(step.path),), WHOLE)])
        check_unchanged(step)
        name = f"predictions {self._step}"
        self._verdicts[self._step] = lambda task: [read_of(name, [results[task]], OWN)]

    def _score(self, step: Score) -> None:
        """Runs the pass of a user's model, registers its scores for later passes, and records their types."""
        from mrcore.corpus.scoring import with_members

        assert self.runner.plan_files is not None
        results = self.scan("score", self.runs(FIRST), code=self.runner.plan_files.code_of(step.model.task_plan))
        name = f"scores {self._step}"
        self._verdicts[self._step] = lambda task: [read_of(name, [results[task]], OWN)]
        filters = list(self.job.filters)
        filters[self._step] = with_members(step, [summary_of(result).members for result in results])
        self.job = msgspec.structs.replace(self.job, filters=tuple(filters))
        if isinstance(self._output, Output):
            self._output.job = self.job

    def _rewrite(self, step: Rewrite) -> None:
        """Runs the pass of a user's function, and registers the new texts for later passes."""
        assert self.runner.plan_files is not None
        code = self.runner.plan_files.code_of(step.model.task_plan)
        results = self.scan("rewrite", self.runs(FIRST), step.columns, code=code)
        name = f"texts {self._step}"
        self._verdicts[self._step] = lambda task: [read_of(name, [results[task]], OWN)]

    def _deduplicate(self, step: Dedup) -> None:
        """Finds exact or near duplicates, and registers the removals for later passes.

        A pass shuffles the documents' hashes, or their MinHash bands. For exact duplicates, reduce tasks keep the first
        of each set of equal hashes. For near duplicates, documents that share a band are grouped into connected
        components, and compared within each component. The removals are shuffled back to the tasks that read the
        documents.
        """
        target = self.runs(FIRST + self._partitions)
        text_bytes = sum(source.splits.text_bytes for source in self._sources)
        buckets = max(1, min(HASH_BUCKETS_MAX, text_bytes // HASH_BUCKET_BYTES) // self._partitions)
        layout: dict[str, Any] = {} if step.near else {"partitions": self._partitions, "numbers": (buckets,)}
        reference_runs = self._scan_references(step, target, [step.within], **layout) if step.against_field else []
        corpus_runs = self.scan("minhash" if step.near else "hash", target, step.columns, **layout)
        name = f"verdicts {self._step}"
        to_tasks = self.runs(self._tasks)
        self.share_places()
        if step.near:
            bands = self.each_partition([*corpus_runs, *reference_runs], FIRST)
            labels = self._components(bands, sum(result.records_in for result in (*corpus_runs, *reference_runs)))
            # Join each document's root with its signature, shuffle by root, and compare within each component.
            signature_runs = [*enumerate(corpus_runs), *enumerate(reference_runs, self._first_task(self._reference))]
            roots = _partitions_of("runs", labels, range(self._first_task(self._reference + 1)))
            reads = [[*roots[task], read_of("signatures", [result], OWN)] for task, result in signature_runs]
            members = self.reduce("gather", reads, self.runs(self._partitions), is_interim=True)
            verdicts = self.reduce("check", self.each_partition(members), to_tasks)
            counts, largest_sizes = zip(*[result.sizes for result in verdicts], strict=True)
            self.report.add_components(sum(counts), max(largest_sizes), is_checked=bool(step.min_equal_hashes))
        else:
            # The references come first, so that without ranks the first record of a hash is the one to keep.
            reads = [[*runs, self._places] for runs in self.each_partition([*reference_runs, *corpus_runs], FIRST)]
            rows = tuple([sum(result.sizes) for result in corpus_runs])
            reports_sizes = self.steps.options.cluster is None and 2 * self._tasks * self._partitions <= SIZES_MAX
            verdicts = self.reduce("compare", reads, to_tasks, numbers=rows, reports_sizes=reports_sizes)
            if self.steps.execution.has_fine_tasks and all(result.sizes for result in verdicts):
                self._assign_ranges(corpus_runs, verdicts)
        repeats = [[read_of(f"repeats {self._step}", [result], OWN)] if step.rewrites else [] for result in corpus_runs]
        removals = _partitions_of(name, verdicts, range(self._tasks))
        self._verdicts[self._step] = lambda task: [*removals[task], *repeats[task]]

    def _assign_ranges(self, hashed: Results, compared: Results) -> None:
        """Lets the last pass write at final offsets, if exact deduplication alone determines the sizes of its output.

        That applies to ``_removed.jsonl``, and to each uncompressed file of lines that several tasks share.
        """
        job = self.job
        output = self._output
        if len(job.steps) > 2 or type(job.end) is not Write or job.mark or not isinstance(output, Output):
            return
        if self.steps.deliveries[self.index].upload:
            return
        sizes = [sum(column) for column in zip(*[result.sizes for result in compared], strict=True)]
        removed_bytes = sizes[0::2]
        self._ranges = {task: {} for task in range(self._tasks)}
        tasks_of_files: dict[int, list[int]] = {}
        if not (output.is_single or job.partition_by or isinstance(job.form, Columnar)):
            for task in range(self._tasks):
                if (number := self._piece_of(task)) is not None and not output.compressions[number]:
                    tasks_of_files.setdefault(number, []).append(task)
        for number, tasks in tasks_of_files.items():
            kept_bytes = [hashed[task].payload - removed_bytes[task] for task in tasks]
            for task, into in zip(tasks, output.share_file(str(number), kept_bytes), strict=True):
                self._ranges[task][str(number)] = into
        # A task that writes a piece has a single output, which must include its removals.
        has_pieces = not (output.is_single or job.partition_by) and any(
            self._piece_of(task) is not None for task in range(self._tasks)
        )
        if job.end.writes_reports and not has_pieces:
            for task, into in enumerate(output.share_file(REMOVED, sizes[1::2])):
                self._ranges[task][REMOVED] = into

    def _components(self, bands: list[list[Read]], documents: int) -> Results:
        """Finds the connected components of the documents that share a MinHash band.

        Returns the root of each such document, partitioned by the task that has read the document.
        """
        to_nodes = self.runs(self._partitions)
        to_tasks = self.runs(self._first_task(self._reference + 1))
        edges = self.reduce("link", bands, to_nodes, is_interim=True)
        nodes_max = self._table_bytes() // NODE_BYTES
        # Union-find runs in one task. While the graph is too large for that, parallel rounds of small-star and
        # large-star (Kiveris et al., SoCC 2014) reshape each component toward a star.
        while (nodes := min(documents, sum(result.sizes[0] for result in edges))) > nodes_max:
            small_stars = self.reduce("small-star", self.each_partition(edges), to_nodes, is_interim=True)
            edges = self.reduce("large-star", self.each_partition(small_stars), to_nodes, is_interim=True)
            has_moved_edges = any(result.sizes[1] for result in (*small_stars, *edges))
            if not has_moved_edges:  # each component is a star
                return self.reduce("label", self.each_partition(edges), to_tasks, is_interim=True)
        reads = [[read_of("runs", edges, WHOLE)]]
        return self.reduce("union-find", reads, to_tasks, is_interim=True, numbers=(nodes, self._partitions))

    def _decontaminate(self, step: Decontaminate) -> None:
        """Finds the documents that share an n-gram with a reference example, and registers them for removal."""
        examples = self._scan_references(step, self.runs(FIRST + 1))
        index_bytes_max = self._table_bytes()
        name = f"verdicts {self._step}"
        if not (example_bytes := sum(result.payload for result in examples)):
            problem = f"no reference example has {min(8, step.n)} words or more: {self._show_paths(self._reference)}"
            raise InputError(f"{problem}: name more fields with --against-field (against_field=), or lower -n")
        # The examples are divided among indexes that fit in memory, and the corpus is searched once for each.
        passes = []
        for index in self.reduce(
            "index",
            [[read_of("runs", examples, OWN)]] * -(-example_bytes // index_bytes_max),
            PartWrite(),
            numbers=(index_bytes_max,),
        ):
            reads: list[Read] = [("index", (os.path.basename(index.output),), WHOLE)]
            if step.ignore_common:
                # An extra pass counts the matches, so that the search can ignore common n-grams.
                counts = self.scan("count", self.runs(FIRST + 1), reads=reads)
                reads.append(
                    read_of("common", self.reduce("common", [[read_of("runs", counts, FIRST)]], self.runs(1)), 0)
                )
            passes.append(self.scan("search", self.runs(FIRST + 1), reads=reads))
        self.share_places()
        self._verdicts[self._step] = lambda task: [read_of(name, [results[task] for results in passes], OWN)]
        # List the examples that were found in the corpus, and the examples that could not be checked.
        searches = [result for results in passes for result in results]
        lists = [[read_of("runs", results, FIRST), self._places] for results in (searches, examples)]
        contaminated, unchecked = self.reduce("list", lists, PartWrite())
        self.report.add_examples(
            sum(result.records_in for result in examples), contaminated.records_out, unchecked.records_out
        )
        if isinstance(self._output, Output):  # intermediate files have no reports
            self.steps.executor.fetch([contaminated.output, unchecked.output])
            self._output.list_examples(contaminated, unchecked)

    # ---- final steps, which write the output

    def _files_target(self, *, are_results: bool) -> PartWrite:
        """Returns the target of a task that writes documents: a list of output files, or one intermediate file."""
        return PartWrite() if self.delivery is None else PartWrite("files", are_results)

    def _records_target(self, *, is_piece: bool) -> PartWrite:
        """Returns the target of a task that writes whole output files or, if ``is_piece``, part of one file."""
        if is_piece and not self._output.is_single:
            return PartWrite()
        return self._files_target(are_results=not is_piece)

    def _piece_of(self, task: int) -> int | None:
        """Returns the index of the input file of whose output a task writes a piece, or None if it writes none."""
        span = self.corpus.splits.tasks[task][0]
        has_range = str(span.document) in self._ranges.get(task, ())
        return span.document if self._form_of(span)[1] and not has_range else None

    def _writing_groups(self) -> Sequence[Sequence[int]]:
        """Divides the tasks of the output pass into groups, each of which runs as one step.

        On a cluster, either all outputs of a step stay on the workers or none do. So tasks that write pieces of files
        run separately from tasks that write whole files.
        """
        tasks = range(self._tasks)
        if self.steps.options.cluster is None or self.delivery is None:
            return [tasks]
        pieces = [task for task in tasks if self._piece_of(task) is not None]
        whole_files = [task for task in tasks if self._piece_of(task) is None]
        return [group for group in (pieces, whole_files) if group]

    def _write_arguments(self, task: int) -> dict[str, Any]:
        """Returns the :class:`Arguments` fields for a task that writes documents, or concatenates partial files."""
        spans = self._outputs_of(task)
        outputs = tuple(map(self._form_of, spans))
        span = spans[0]
        form = self.corpus.form_of(task)
        # Unchanged lines of a plain local file are copied only once, at concatenation. Until then, the partial files
        # hold only the ranges to copy.
        is_local = self.steps.options.cluster is None and not (span.copy or span.left or is_remote(span.path))
        is_plain = not (isinstance(form, Columnar) or form.encoding or span.packing or self.job.mark)
        if is_local and is_plain and outputs == (("", True),):
            return {"outputs": outputs, "inputs": ((span.path, span.state),)}
        return {"outputs": outputs}

    def _form_of(self, span: Span) -> tuple[str, bool]:
        """Returns the compression of a span's output, and whether it will be concatenated with other tasks' output."""
        return self._output.compressions[span.document], self._output.is_single or not _is_whole(span)

    def _common_layout(self) -> bytes:
        """Returns the encoded schema and codec that columnar inputs must share if their rows are mixed.

        Returns empty bytes if the input is not columnar.
        """
        return msgspec.msgpack.encode(self._layout_of(0)) if isinstance(self.job.form, Columnar) else b""

    def _layout_of(self, number: int) -> Layout:
        """Returns the schema and codec of the columnar input file with index ``number``."""
        from mrcore.corpus.tables import open_table

        corpus = self.corpus.splits
        (source,) = self.steps.local_inputs(corpus._replace(inputs=[corpus.inputs[number]]))
        with open_input(source.path) as fd:
            return open_table(fd, source.path, self.job.form)[1]

    def _register_output(self, output: IntermediateOutput) -> int:
        """Registers the output for later stages, deletes the tasks' other files, and returns the number of files."""
        files = output.finish(self._join_tables)
        self.steps.left.put(self.index, files)
        output_paths = {file.path for file in files}
        self.steps.left.drop(self.index, [path for path in self._unread if path not in output_paths])
        return len(files)

    def _join_tables(self, tables: dict[int, list[bytes]]) -> Results:
        """Runs a task for each columnar input file, which concatenates the partial outputs written for that file."""
        specs: list[TaskSpec] = []
        for number, pieces in tables.items():
            arguments = self.arguments(layout=msgspec.msgpack.encode(self._layout_of(number)))
            reads: list[Read] = [("pieces", tuple(pieces), WHOLE)]
            specs.append(self._spec("join table", len(specs), _NO_SOURCE, reads, PartWrite(), arguments))
        return self._run(specs)

    def _measure(self, step: Stats) -> None:
        """Runs the pass that computes statistics, and merges the tasks' statistics into the stage's result."""
        from mrcore.corpus.stats import Statistics
        from mrcore.formats.text.token_counts import definition_of

        statistics = Statistics(step, self.steps.grant.memory)
        reads = [self.share("tokenizer", definition_of(step.tokens))] if step.tokens else []
        for result in self.scan("measure", PartWrite("files"), [step.by], reads):
            ((path, part),) = listed_parts(result)
            statistics.merge(read_part(path, part.size, part.check))
            check_groups(len(statistics.groups), step.by)
        delivery = self.steps.deliveries[self.index]
        delivery.elements = statistics.rows()
        delivery.records = len(delivery.elements)

    def _shuffle(self) -> None:
        """Writes the documents in a seeded random order: a pass scatters them, and reduce tasks write the parts."""
        output = self._output
        parts = output.parts
        layout = self._common_layout()
        # Parts of uncompressed lines are written in several pieces, so that every slot has a task.
        pieces = 1 if output.compressions[0] or layout else -(-self.steps.sizing.slots // parts)
        is_local = self.steps.options.cluster is None
        sends_references = is_local and self._persist_decision("references", self._can_read_again())
        inputs = tuple([(file.path, file.state) for file in self.corpus.splits.inputs]) if sends_references else ()
        name = "scatter epochs" if isinstance(self.job.shuffle, Mix) else "scatter"
        runs = self.scan(name, self.runs(FIRST + parts * pieces), layout=layout, inputs=inputs)
        is_piece = pieces > 1 or output.is_single
        self.reduce(
            "write",
            _partitions_of("runs", runs, range(FIRST, FIRST + parts * pieces)),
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
        output = self._output
        assert isinstance(output, Output)
        layout = self._common_layout()
        target = self.runs(FIRST + self._partitions)
        runs = self.scan("divide", target, [self.job.partition_by], layout=layout, partitions=self._partitions)
        outputs = tuple([(compression, False) for compression in output.compressions])
        arguments = self.arguments(layout=layout, outputs=outputs, names=tuple(map(os.fsencode, output.names)))
        self.write_named("partitions", self.each_partition(runs, FIRST), lambda task: arguments)

    def _tokenize(self, step: Tokenize) -> bool:
        """Writes token shards. Returns whether the reports need a pass of their own."""
        from mrcore.stages.corpus.token_shards import write_shards

        target = self.runs(FIRST + self._partitions)
        if isinstance(self.job.shuffle, Mix):
            write_shards(self, step, self.scan("scatter epochs", target, partitions=self._partitions))
            return True
        results = self.scan("tokenize", target, reads=self._tokenizer, partitions=self._partitions, tasks=self._tasks)
        write_shards(self, step, results)
        if step.html:
            self._counts = results
        summaries = list(map(summary_of, results))
        has_reasons = any(rule for summary in summaries for _, rule, *_ in summary.totals)
        has_masks = any(isinstance(earlier, Mask) for earlier in self.job.filters)
        if step.writes_reports and (has_reasons or has_masks or step.by or step.html):
            return True
        for summary in summaries:
            self.report.add(summary)
        return False

    def _write(self) -> None:
        """Runs the last pass. It writes the output, or only the reports if other tasks have written the documents."""
        output = self._output
        by = [self.job.end.by]
        is_written = bool(self.job.shuffle or self.job.partition_by or isinstance(self.job.end, Tokenize))
        reads = self._tokenizer if self.job.html else []
        if not self.job.html:  # only the HTML report still needs the token counts; the log already has the removals
            self._counts = ()

        def take(result: TaskResult) -> None:
            output.take(result, self._piece_of(result.task))

        if is_written:
            # The removal lists are uploaded, so that a task on any worker can concatenate them.
            is_staged = self.delivery is not None and bool(self.delivery.upload)
            self.scan("report", self._files_target(are_results=is_staged), by, reads, take=output.take)
        else:
            layout = self._common_layout() if output.is_single else b""
            if defers_sync := self._can_sync_in_driver():
                assert isinstance(output, Output)
                output.syncs_files = True
            self.scan("write", None, by, reads, take=take, layout=layout, defers_sync=defers_sync)

    def _can_sync_in_driver(self) -> bool:
        """Returns whether the tasks write a few files into a directory that the driver can open."""
        if self.delivery is None or self.delivery.upload or self.steps.options.cluster is not None:
            return False
        return len(self.corpus.splits.inputs) <= DRIVER_SYNCS_PER_TASK * self._tasks

    def _join_pieces(self, output: Output) -> None:
        """Assembles each output file of which several tasks wrote a piece, with one task per file."""
        if not output.pieces:
            return
        from mrcore.runtime.stages.joined_parts import spans_of_pieces

        target = self._files_target(are_results=True)
        # These task numbers determine the order of the removal lists.
        first_tasks = [pieces[0].task for pieces in output.pieces.values()]
        reads = [self.share_places()]
        specs = []
        for task, (number, pieces) in enumerate(output.pieces.items()):
            fields = {"outputs": (("", True),)} if self.job.shuffle else self._write_arguments(first_tasks[task])
            source = TextSource(spans_of_pieces(pieces))
            specs.append(self._spec("join", task, source, reads, target, self.arguments(numbers=(number,), **fields)))
        self._run(specs, lambda result: output.take(msgspec.structs.replace(result, task=first_tasks[result.task])))

    def _join_removals(self, output: Output) -> None:
        """Concatenates the tasks' lists of removed documents into ``_removed.jsonl``. Uploaded lists need a task."""
        steps = self.steps
        if not output.removals:
            return
        if not steps.deliveries[self.index].upload:
            output.write_removed(Places(sorted(self._spans)))
            return
        reads = [self.share("removals", msgspec.msgpack.encode(sorted(output.removals))), self.share_places()]
        # A separate report destination has its own work files, which a resumed run may no longer find.
        is_next_to_output = steps.report_sink is None
        spec = self._spec("removed", 0, _NO_SOURCE, reads, PartWrite(is_result=is_next_to_output), self.arguments())
        spec = msgspec.structs.replace(spec, sync=True, upload=output.report_sink.upload)
        steps.run(
            self.index, Step("removed", [spec]), output.take_removed, is_resumed=is_next_to_output, phase="removed"
        )
