"""Runs a job's steps, and holds the state that its stages share: executor, stage outputs and deliveries."""

from __future__ import annotations

import contextlib
import os

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.engine.parts import open_part
from mrcore.engine.spec import CopyText, EncodeRows, PartWrite, RowSource
from mrcore.errors import BadRecordError, with_code
from mrcore.executors.base import features_of, with_last_specs
from mrcore.formats.row_form import ColumnFiles
from mrcore.runtime.counters import Counters
from mrcore.runtime.stages.delivery import Delivery
from mrcore.runtime.stages.stage_outputs import StageOutputs, remove_file
from mrcore.runtime.step_numbers import StepNumbers

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from contextlib import AbstractContextManager

    from mrcore.engine.parts import Part
    from mrcore.engine.skipped_rows import FailedRecords
    from mrcore.engine.spec import Target, TaskResult, TaskSpec
    from mrcore.executors.base import Executor, Step
    from mrcore.formats.discovery.inputs import Input
    from mrcore.plan.options import Options
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.sizing import Sizing
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.job_scope import JobScope
    from mrcore.runtime.results import Clock
    from mrcore.runtime.sinks.base import Sink
    from mrcore.runtime.sinks.single import DescriptorSink, FileSink
    from mrcore.runtime.stages.csv_splits import SplitAligner
    from mrcore.runtime.stages.stateful_functions import StateNotes
    from mrcore.runtime.stages.unpacker import Unpacker

# The largest job input for which the driver concatenates pieces; one machine copies this in about ten seconds.
JOINED_HERE_BYTES_MAX = 8 << 30
FEW_SLOTS = 3  # up to this many, the driver copies the tasks' outputs about as fast as they arrive
SMALL_STEP_BYTES = 1 << 20  # the maximum total size of the files that a small step reads
SMALL_STEP_SHARE_MIN = 512 << 20  # with less memory per task, the budget cannot fit an extra task in the driver


class TaskAllowance(NamedTuple):
    """The limits and the durability setting for every task of a job.

    Attributes:
        memory: the memory budget of a task, in bytes.
        survives: whether map tasks must sync their output, because a run after a crash may need it.
        skips: the number of malformed rows that a task may skip, and of records on which its functions fail.
    """

    memory: int
    survives: bool
    skips: int = 0


class StageSteps:
    """Runs the steps of a job's stages, and holds the state that the stages share.

    Args:
        sinks: a sink for each final stage, in order, or None to keep its result in memory. An extra sink may follow,
            for the job's report.

    Attributes:
        sizing: the workers, memory and splits; replanned if a pipe turns out to be long.
        deliveries: the delivery of each final stage, by stage index.
        read: the stages whose output this run needs.
        tokens: by stage, the number of keys that its map tasks found in text shuffled for other stages.
        has_keyed_operators: whether ``process()`` or a join by time has run. Like windows, these can have late rows.
        main_names: the qualified names of the classes and functions of ``__main__`` that the job's tasks get.
        stage: the index of the most recently started stage.
        executor: runs the tasks.
        numbers: assigns the step numbers.
        joins_here: whether the last step fetched its pieces to the driver, for :meth:`run_here` to concatenate.
        has_unfinished_tasks: whether more results of the current step will follow those that have been passed on.
    """

    def __init__(
        self,
        graph: StageGraph,
        options: Options,
        sizing: Sizing,
        sinks: Sequence[Sink | None],
        execution: JobScope,
        clock: Clock,
    ) -> None:
        self.graph = graph
        self.options = options
        self.sizing = sizing
        self.execution = execution
        self.clock = clock
        self.counters = Counters()
        self.left = StageOutputs(graph, is_resumable=execution.is_resumable)
        sinks = sinks[: len(graph.ends)]
        self.deliveries = {end: Delivery(self, end, sink) for end, sink in zip(graph.ends, sinks, strict=True)}
        self.state_notes: StateNotes | None = None  # set if the job has user functions
        survives = execution.is_resumable and sizing.workers > 0
        skips = options.retries.skip_bad
        self.grant = TaskAllowance(sizing.share, survives, skips)
        self.read = set(range(len(graph.stages)))
        self.tokens: dict[int, int] = {}
        self.has_keyed_operators = False
        self.main_names: tuple[str, ...] = ()
        self.stage = 0
        self.executor: Executor
        self.numbers: StepNumbers
        self._aligners: dict[int, SplitAligner] = {}  # holds only the running stage's aligner
        self.joins_here = False
        self.has_unfinished_tasks = False
        self._calls_user = graph.calls_user
        self._interim: list[bytes] = []  # outputs that only the next step reads
        self._failed_counts: dict[tuple[int, int, int], int] = {}  # records that failed, by step, half and task
        self._failed_total = 0
        self._failed_example: FailedRecords | None = None

    def enter(self, executor: Executor) -> None:
        """Runs all later steps with this executor."""
        self.executor = executor
        self.left.executor = executor
        scope = self.execution
        self.numbers = StepNumbers(
            len(self.graph.stages),
            scope.work if scope.is_resumable else None,
            lambda number: scope.is_resumed and executor.is_done(number),
        )

    @contextlib.contextmanager
    def running(self, stage: int) -> Iterator[None]:
        """Records the start and the end of a stage, so that a resumed run knows whether it still needs its inputs."""
        self.stage = stage
        has_inputs = bool(self.graph.stages[stage].reads)
        if has_inputs:
            self.numbers.begin(stage)
        yield
        if has_inputs and self.left.deferred(stage) is None:
            self.numbers.end(stage)

    def run(
        self,
        stage: int,
        step: Step,
        take: Callable[[TaskResult], None] | None = None,
        *,
        is_resumed: bool = True,
        may_guess: bool = False,
        checks_skipped: bool = True,
        phase: str = "map",
        pieces_of: Target | None = None,
    ) -> tuple[list[TaskResult], list[TaskResult]]:
        """Runs a step, and returns the results of its two halves (map and reduce), each in task order.

        A stage may have any number of steps, but they must be the same in every run. An interim step writes output that
        only the next step reads, and that is removed afterwards.

        Args:
            take: called with each result of the last half, in task order and as early as possible.
            is_resumed: if false, a resumed run repeats the whole step. It must be one of its stage's last steps.
            may_guess: tasks may guess where CSV rows begin, and the caller verifies the guesses. Otherwise scan steps
                find the boundaries first.
            checks_skipped: whether to enforce the limit on skipped rows. Pass false if the step has only some of the
                tasks of a pass, and check in the caller.
            phase: the name under which the time of the first half is reported.
            pieces_of: for an interim step, the target of the part files that :meth:`join` will concatenate from its
                outputs.
        """
        if not may_guess and any(spec.unaligned_rows is not None for spec in step.tasks):
            step = step._replace(tasks=self._aligner(stage).aligned(step.tasks))
        if self.state_notes is not None:
            self.state_notes.check(step)
        # Number the step, and decide which steps it depends on and where its output goes.
        reads = [number for read in (*self.left.inputs_of(stage), stage) for number in self.numbers.of(read)]
        delivery = self.deliveries.get(stage)
        number = self.numbers.take(stage, is_resumed=is_resumed)
        self.joins_here = step.is_interim and self._can_join_here(stage, pieces_of)
        is_for_workers = step.is_interim and not self.joins_here
        stays = step.stays or is_for_workers or delivery is None or delivery.allow_remote_parts(self.executor.fetch)
        self.execution.control.steps[number] = self.graph, stage
        is_read = not self._is_consumed(stage) if step.is_interim else stage in self.read
        step = step._replace(reads=tuple(reads), is_read=is_read, stays=stays, number=number)
        step = step._replace(is_small=self._is_small(stage, step))
        if not stays:
            step = self._with_memory_parts(stage, step)
        if delivery is not None and delivery.upload:
            step = _uploading(step, delivery.upload)
        is_copy_step = bool(step.tasks) and isinstance(step.tasks[0].operator, CopyText | EncodeRows)
        halves: tuple[list[TaskResult], list[TaskResult]] = ([], [])
        early_results: dict[int, TaskResult] = {}  # results that arrived before those of an earlier task
        next_task = 0
        # Run the tasks. Results arrive in any order, and are reordered for the callback.
        with self._unpacker(step) as unpacker:
            for half, result in self._execute(step, delivery.upload if delivery is not None and is_resumed else ""):
                halves[half].append(result)
                if result.failed is not None:
                    self._check_failed((number, half, result.task), result.failed)
                self.execution.written_bytes += result.bytes_out
                self.execution.uploaded_bytes += result.uploaded or 0
                if half == 0 and unpacker is not None:
                    unpacker.release(result.task)
                if half == 0 and len(halves[0]) == len(step.tasks) and not is_copy_step:
                    self.clock.lap(phase)
                    if checks_skipped:
                        self.check_skipped(halves[0])
                    self._check_inputs(step)
                if take is None or half != (step.merge is not None):
                    continue
                early_results[result.task] = result
                self.has_unfinished_tasks = len(halves[half]) < (step.merge.tasks if step.merge else len(step.tasks))
                while next_task in early_results:
                    take(early_results.pop(next_task))
                    next_task += 1
        self.has_unfinished_tasks = False
        for results in halves:
            results.sort(key=lambda result: result.task)
        # This step has consumed the previous step's interim output.
        self.executor.remove(self._interim)
        self._interim = [result.output for result in halves[step.merge is not None]] if step.is_interim else []
        return halves

    def _is_small(self, stage: int, step: Step) -> bool:
        """Whether a step is one built-in task on a few rows, and no option asks for a worker process."""
        options = self.options
        if options.workers is not None or options.task.memory or options.retries.timeout_s or self.grant.skips:
            return False
        if self.grant.memory < SMALL_STEP_SHARE_MIN or self._calls_user or self.graph.stages[stage].table:
            return False
        if len(step.tasks) != 1 or not isinstance(rows := step.tasks[0].source, RowSource):
            return False
        reads_columns = isinstance(rows.form, ColumnFiles)
        # A shuffle buffers its rows, and a join or a compressed file may produce any number of them.
        if step.merge is not None and (step.merge.tasks > 1 or rows.sides or not reads_columns):
            return False
        is_native = reads_columns or all(span.reader_bytes and not span.copy for span in rows.spans)
        sizes = [span.size for source in (rows, *rows.sides) for span in source.spans]
        return is_native and sum(sizes) <= SMALL_STEP_BYTES

    def _with_memory_parts(self, stage: int, step: Step) -> Step:
        """Returns the step, allowing its tasks to pass record batches in memory if the sink is an in-memory table."""
        sink = self.deliveries[stage].sink if stage in self.deliveries else None
        return step._replace(memory_parts=None if sink is None else sink.memory_parts)

    def _execute(self, step: Step, upload: str) -> Iterator[tuple[int, TaskResult]]:
        """Runs a step on the executor, and records its uploads if the job has a journal in an object store.

        Yields ``(half, result)`` for each task. ``half`` is 0 for the step's first tasks, and 1 for the reduce tasks
        that follow them.
        """
        if (journal := self.execution.journal) is None:
            return self.executor.run(step, self.execution.control)
        from mrcore.runtime.stages.uploaded_tasks import JournaledStep

        return JournaledStep(self, step, upload, journal).run()

    def _can_join_here(self, stage: int, target: Target | None) -> bool:
        """Whether the driver of a cluster job concatenates task outputs into part files itself.

        It does so only if it would download the parts anyway. The text then crosses the network once, instead of first
        going to a worker for concatenation.
        """
        delivery = self.deliveries.get(stage)
        if not isinstance(target, PartWrite) or not features_of(self.executor).allows_driver_tasks:
            return False
        if (
            delivery is None
            or delivery.upload
            or self.graph.readers[stage]
            or delivery.allow_remote_parts(self.executor.fetch)
        ):
            return False
        is_compressed = target.text is not None and bool(target.text.compression)
        input_bytes = sum(splits.text_bytes for splits in self.sizing.splits.values())
        return not is_compressed and input_bytes <= JOINED_HERE_BYTES_MAX and not self.numbers.is_next_done(stage)

    def run_here(self, stage: int, step: Step, take: Callable[[TaskResult], None] | None) -> list[TaskResult]:
        """Runs a step's tasks in the driver's process, and returns their results.

        The tasks read the previous step's output. That output is kept, because a resumed run repeats this step.
        """
        from mrcore.executors.inline import Inline

        self.keep_interim()
        step = self._with_memory_parts(stage, step)
        number = self.numbers.spare()
        for spec in step.tasks:
            self.fresh_file(Inline.output_name(number, spec.task))
        results = []
        for _, result in Inline(self.execution.work.path).run(step._replace(number=number), self.execution.control):
            results.append(result)
            if take is not None:
                take(result)
        return results

    def _aligner(self, stage: int) -> SplitAligner:
        """Returns a stage's CSV split aligner.

        Stages do not share an aligner, because a resumed run may repeat one stage and reuse another.
        """
        from mrcore.runtime.stages.csv_splits import SplitAligner

        if stage not in self._aligners:
            self._aligners = {
                stage: SplitAligner(lambda step: self.run(stage, step, may_guess=True)[0], self.grant.memory)
            }
        return self._aligners[stage]

    def keep_interim(self) -> None:
        """Cancels the removal of the last step's temporary output, which has turned out to be final."""
        self._interim = []

    def _is_consumed(self, stage: int) -> bool:
        """Whether the stage's temporary output is no longer needed: an earlier run finished the step that reads it."""
        return stage not in self.read or self.numbers.is_next_done(stage)

    @property
    def has_few_slots(self) -> bool:
        """Whether the driver should append outputs while tasks run, rather than have tasks copy them afterwards."""
        return self.sizing.slots <= FEW_SLOTS

    def can_copy_into(self, sink: FileSink | DescriptorSink) -> bool:
        """Whether tasks can copy their outputs into the sink's file in parallel.

        That requires a local job with several slots, and no disk limit, because all outputs are kept until the copy.
        """
        if self.options.cluster is not None or self.sizing.slots < 2 or self.execution.disk.limit is not None:
            return False
        return sink.is_at_end_of_file()

    def can_join(self, target: PartWrite) -> bool:
        """Whether several tasks may write the text of one part, as pieces for :meth:`join`.

        Parquet and Arrow parts cannot be divided, because their bytes depend on the batch boundaries.
        """
        is_whole = target.top is not None or target.limit is not None or self.execution.has_whole_parts
        return target.kind in ("text", "columns") and not is_whole

    def join(
        self,
        stage: int,
        parts: Sequence[Sequence[TaskResult]],
        target: PartWrite,
        take: Callable[[TaskResult], None] | None = None,
    ) -> list[TaskResult]:
        """Runs tasks that concatenate pieces into part files, removes the pieces, and returns each part's result.

        Args:
            parts: the pieces of each part, in order. The stage's previous step, an interim step, wrote them with the
                target ``target.piece``.
            target: the target of a task that writes a whole part.
            take: called with each part, in order.

        Raises:
            UserCodeError: the pieces of a part have lines of different types.
        """
        from mrcore.runtime.stages.joined_parts import join_parts

        return join_parts(self, stage, parts, target, take)

    def local_inputs(self, splits: Splits) -> list[Input]:
        """Returns the inputs with paths that the driver can open, fetching intermediate files from a cluster."""
        if splits.places is None:
            return splits.inputs
        inputs = [source._replace(path=splits.places[source.path]) for source in splits.inputs]
        self.executor.fetch([source.path for source in inputs])
        return inputs

    def fresh_file(self, name: str) -> bytes:
        """Returns the path for a new file in the work directory, after removing any file left by an earlier run."""
        path = self.execution.work.file(name)
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)
        return path

    def open_part(self, name: str, target: PartWrite) -> Part:
        """Opens an intermediate file for the driver to write, replacing any file left by an earlier run."""
        path = self.execution.work.file(name)
        remove_file(path, self.execution.disk)
        return open_part(path, target, sync=False, disk=self.execution.disk)

    def _unpacker(self, step: Step) -> AbstractContextManager[Unpacker | None]:
        """Returns a context manager that decompresses large inputs in the background, if the step has any."""
        if not any(spec.spans and spec.spans[0].needs_unpacker for spec in step.tasks):
            return contextlib.nullcontext()
        from mrcore.runtime.stages.unpacker import Unpacker

        scope = self.execution
        ahead = 2 * self.executor.workers + 2
        return Unpacker(step.tasks, scope.work.path, scope.disk, ahead)

    def _check_inputs(self, step: Step) -> None:
        """Checks that no input has changed, before the first part of an ordered result is delivered."""
        if step.reads_input and any(delivery.is_ordered for delivery in self.deliveries.values()):
            self.execution.check_inputs()

    def _check_failed(self, task: tuple[int, int, int], failed: FailedRecords) -> None:
        """Adds the records on which a task's functions failed, and raises an error once the job has too many."""
        self._failed_total += failed.count - self._failed_counts.get(task, 0)  # a task may be recomputed
        self._failed_counts[task] = failed.count
        if self._failed_example is None or failed.text:
            self._failed_example = failed
        if self._failed_total > self.grant.skips:
            raise self._failed_example.limit_error(self.grant.skips)

    def check_skipped(self, maps: Sequence[TaskResult]) -> None:
        """Raises BadRecordError if the tasks together have skipped more malformed rows than the job allows."""
        limit = self.options.retries.skip_bad
        skipped = sum(result.skipped for result in maps)
        failed = next((result.failed for result in maps if result.failed and result.failed.text), None)
        example, code = ("", "") if failed is None else (f"{failed.text}; ", failed.code)
        if skipped > limit:
            problem = f"{example}{skipped:,} malformed rows exceed the limit of {limit:,}"
            raise with_code(BadRecordError(f"{problem}: raise --skip-bad"), code)
        rate = self.options.retries.skip_rate
        rows = skipped + sum(result.records_in for result in maps)
        if rate and skipped > rate.allowed_among(rows):
            problem = f"{example}{skipped:,} of {rows:,} rows are malformed, more than {rate}"
            raise with_code(BadRecordError(f"{problem}: raise --skip-bad"), code)


def _uploading(step: Step, prefix: str) -> Step:
    """Returns the step with its result-writing tasks set to upload their parts under the URL ``prefix``."""

    def uploading(spec: TaskSpec) -> TaskSpec:
        return replace(spec, upload=prefix) if isinstance(spec.target, PartWrite) and spec.target.is_result else spec

    return with_last_specs(step, uploading)
