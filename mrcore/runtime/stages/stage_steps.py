"""What the stages of a running job share: its executor, the output of earlier stages, and the delivery of results."""

from __future__ import annotations

import contextlib
import os

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.engine.parts import open_part
from mrcore.engine.spec import CopyText, PartWrite, RowSource
from mrcore.errors import BadRecordError
from mrcore.executors.base import with_last_specs
from mrcore.formats.row_form import ColumnFiles
from mrcore.runtime.counters import Counters
from mrcore.runtime.stages.delivery import Delivery
from mrcore.runtime.stages.left_parts import LeftParts, remove_file
from mrcore.runtime.step_numbers import StepNumbers

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from contextlib import AbstractContextManager

    from mrcore.engine.parts import Part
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
    from mrcore.runtime.stages.unpacker import Unpacker

JOINED_HERE_BYTES_MAX = 8 << 30  # of a job's input; one machine copies that in about ten seconds
SMALL_STEP_BYTES = 1 << 20  # of all files that a small step reads
SMALL_STEP_SHARE_MIN = 512 << 20  # with less memory for each task, the budget has no room for one in the driver


class Grant(NamedTuple):
    """What the tasks of a job may use.

    Attributes:
        memory: bytes that a task may hold.
        survives: whether a run after a crash may need what map tasks write, so that they must sync it.
        skips: how many faulty rows a task may leave out.
    """

    memory: int
    survives: bool
    skips: int = 0


class StageSteps:
    """Runs the steps of all stages.

    Args:
        sinks: one for each end of the graph, in their order; None: the elements or the number are kept for the caller.
            Another one may follow, which is ``report_sink``.

    Attributes:
        sizing: changes if a stream turns out to be long.
        deliveries: by stage, for the stages that make results.
        report_sink: takes the reports of a corpus job, if they do not go to the sink of its records.
        read: the stages whose output this run needs.
        tokens: by stage, how many keys its map tasks found in text that it shuffled for other stages.
        has_keyed_operators: ``process()`` or a join by time has run, for which rows can be late as for a window.
        stage: the index of the one that began last.
        executor: runs the tasks.
        numbers: of its steps.
        joins_here: the last step has brought its pieces to this process, to be joined by :meth:`run_here`.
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
        self.left = LeftParts(graph, is_resumable=execution.is_resumable)
        self.report_sink = sinks[-1] if len(sinks) > len(graph.ends) else None
        sinks = sinks[: len(graph.ends)]
        self.deliveries = {end: Delivery(self, end, sink) for end, sink in zip(graph.ends, sinks, strict=True)}
        survives = execution.is_resumable and sizing.workers > 0
        skips = options.retries.skip_bad
        self.grant = Grant(sizing.share, survives, skips)
        self.read = set(range(len(graph.stages)))
        self.tokens: dict[int, int] = {}
        self.has_keyed_operators = False
        self.stage = 0
        self.executor: Executor
        self.numbers: StepNumbers
        self._aligners: dict[int, SplitAligner] = {}  # of the running stage
        self.joins_here = False
        self._calls_user = graph.calls_user
        self._interim: list[bytes] = []  # outputs that only the next step reads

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
        """Surrounds the steps of a stage, so that a resumed run knows whether the stage still needs its inputs."""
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
        """Runs a step; returns the results of both halves, in task order.

        A stage may have any number of steps, but the same ones in every run. The output of an interim step is removed
        after the next step.

        Args:
            take: called with each result of the last half, in task order and as early as possible.
            is_resumed: False: a resumed run repeats the whole step, which is among the last ones of its stage.
            may_guess: the caller verifies where the rows of CSV begin. Otherwise steps before this one find that.
            checks_skipped: False: the step has only some tasks of a pass, so the caller checks the skipped rows.
            phase: the name under which the time of the first half is reported.
            pieces_of: an interim step writes pieces, which :meth:`join` makes into parts for this target.
        """
        if not may_guess and any(spec.unaligned_rows is not None for spec in step.tasks):
            step = step._replace(tasks=self._aligner(stage).aligned(step.tasks))
        reads = [number for read in (*self.left.inputs_of(stage), stage) for number in self.numbers.of(read)]
        delivery = self.deliveries.get(stage)
        number = self.numbers.take(stage, is_resumed=is_resumed)
        self.joins_here = step.is_interim and self._can_join_here(stage, pieces_of)
        is_for_workers = step.is_interim and not self.joins_here
        stays = step.stays or is_for_workers or delivery is None or delivery.leave(self.executor.fetch)
        self.execution.control.steps[number] = self.graph, stage
        is_read = not self._is_consumed(stage) if step.is_interim else stage in self.read
        step = step._replace(reads=tuple(reads), is_read=is_read, stays=stays, number=number)
        step = step._replace(is_small=self._is_small(stage, step))
        if not stays:
            step = self._with_memory_parts(stage, step)
        if delivery is not None and delivery.upload:
            step = _uploading(step, delivery.upload)
        copies = bool(step.tasks) and isinstance(step.tasks[0].operator, CopyText)
        halves: tuple[list[TaskResult], list[TaskResult]] = ([], [])
        waiting: dict[int, TaskResult] = {}  # results that came before that of an earlier task
        taken = 0
        with self._unpacker(step) as unpacker:
            for half, result in self._execute(step, delivery.upload if delivery is not None and is_resumed else ""):
                halves[half].append(result)
                self.execution.written_bytes += result.bytes_out
                self.execution.uploaded_bytes += result.uploaded or 0
                if half == 0 and unpacker is not None:
                    unpacker.release(result.task)
                if half == 0 and len(halves[0]) == len(step.tasks) and not copies:
                    self.clock.lap(phase)
                    if checks_skipped:
                        self.check_skipped(halves[0])
                    self._check_inputs(step)
                if take is None or half != (step.merge is not None):
                    continue
                waiting[result.task] = result
                while taken in waiting:
                    take(waiting.pop(taken))
                    taken += 1
        for results in halves:
            results.sort(key=lambda result: result.task)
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
        # A shuffle holds its rows, of which a join or a compressed file may give any number.
        if step.merge is not None and (step.merge.tasks > 1 or rows.sides or not reads_columns):
            return False
        is_native = reads_columns or all(span.reader_bytes and not span.copy for span in rows.spans)
        sizes = [span.size for source in (rows, *rows.sides) for span in source.spans]
        return is_native and sum(sizes) <= SMALL_STEP_BYTES

    def _with_memory_parts(self, stage: int, step: Step) -> Step:
        """Returns a step whose tasks need no files for a result that becomes a table of this process."""
        sink = self.deliveries[stage].sink if stage in self.deliveries else None
        return step._replace(memory_parts=getattr(sink, "memory_parts", None))

    def _execute(self, step: Step, upload: str) -> Iterator[tuple[int, TaskResult]]:
        if (journal := self.execution.journal) is None:
            return self.executor.run(step, self.execution.control)
        from mrcore.runtime.stages.uploaded_tasks import JournaledStep

        return JournaledStep(self, step, upload, journal).run()

    def _can_join_here(self, stage: int, target: Target | None) -> bool:
        """Whether the driver of a cluster joins pieces itself, because their parts would come here anyway.

        The text then crosses the network once, instead of first going to the worker that joins it.
        """
        delivery = self.deliveries.get(stage)
        if not isinstance(target, PartWrite) or not getattr(self.executor, "allows_driver_tasks", False):
            return False
        if delivery is None or delivery.upload or self.graph.readers[stage] or delivery.leave(self.executor.fetch):
            return False
        is_compressed = target.text is not None and bool(target.text.compression)
        input_bytes = sum(splits.text_bytes for splits in self.sizing.splits.values())
        return not is_compressed and input_bytes <= JOINED_HERE_BYTES_MAX and not self.numbers.is_next_done(stage)

    def run_here(self, stage: int, step: Step, take: Callable[[TaskResult], None] | None) -> list[TaskResult]:
        """Runs a step on the pieces of the last one in this process. These stay, because a resumed run repeats it."""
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
        """Returns that of a stage. Stages share none, because a resumed run may repeat one stage and reuse another."""
        from mrcore.runtime.stages.csv_splits import SplitAligner

        if stage not in self._aligners:
            self._aligners = {
                stage: SplitAligner(lambda step: self.run(stage, step, may_guess=True)[0], self.grant.memory)
            }
        return self._aligners[stage]

    def keep_interim(self) -> None:
        """Keeps the output of the last step, an interim one that needs no further step after all."""
        self._interim = []

    def _is_consumed(self, stage: int) -> bool:
        """Whether an earlier run has completed the step that reads the stage's last one, or the whole stage."""
        return stage not in self.read or self.numbers.is_next_done(stage)

    def can_copy_into(self, sink: FileSink | DescriptorSink) -> bool:
        """Whether several tasks can copy pieces into a single output, and all pieces may be kept until then."""
        if self.options.cluster is not None or self.sizing.slots < 2 or self.execution.disk.limit is not None:
            return False
        return sink.is_at_end_of_file()

    def can_join(self, target: PartWrite) -> bool:
        """Whether several tasks may write the text of one part, as pieces for :meth:`join`.

        The bytes of Parquet and Arrow depend on their batches.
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
        """Has tasks join pieces into part files, and removes the pieces; returns a result for each part.

        Args:
            parts: the pieces of each part, in order. The stage's last step, an interim one, has written them with the
                target ``target.piece``.
            target: that of a task that writes a whole part.
            take: as for :meth:`run`.

        Raises:
            UserCodeError: the pieces of a part have lines of different types.
        """
        from mrcore.runtime.stages.joined_parts import join_parts

        return join_parts(self, stage, parts, target, take)

    def local_inputs(self, splits: Splits) -> list[Input]:
        """Returns inputs as this process can open them. Of intermediate files on a cluster, that takes a copy."""
        if splits.places is None:
            return splits.inputs
        inputs = [source._replace(path=splits.places[source.path]) for source in splits.inputs]
        self.executor.fetch([source.path for source in inputs])
        return inputs

    def fresh_file(self, name: str) -> bytes:
        """Returns the path of a file that the driver is about to write, and removes what an earlier run left there."""
        path = self.execution.work.file(name)
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)
        return path

    def open_part(self, name: str, target: PartWrite) -> Part:
        """Returns the writer of an intermediate file that this process writes, in place of one from an earlier run."""
        path = self.execution.work.file(name)
        remove_file(path, self.execution.disk)
        return open_part(path, target, sync=False, disk=self.execution.disk)

    def _unpacker(self, step: Step) -> AbstractContextManager[Unpacker | None]:
        """Returns what unpacks large compressed input while the step runs, if there is any."""
        if not any(spec.spans and spec.spans[0].needs_unpacker for spec in step.tasks):
            return contextlib.nullcontext()
        from mrcore.runtime.stages.unpacker import Unpacker

        scope = self.execution
        ahead = 2 * self.executor.workers + 2
        return Unpacker(step.tasks, scope.work.path, scope.disk, ahead)

    def _check_inputs(self, step: Step) -> None:
        """Checks that no input has changed, before the first part of an ordered result goes out."""
        if step.reads_input and any(delivery.is_ordered for delivery in self.deliveries.values()):
            self.execution.check_inputs()

    def check_skipped(self, maps: Sequence[TaskResult]) -> None:
        """Checks that the tasks have not left out more rows than the job may.

        Raises:
            BadRecordError: they have.
        """
        limit = self.options.retries.skip_bad
        skipped = sum(result.skipped for result in maps)
        if skipped > limit:
            raise BadRecordError(f"{skipped:,} malformed rows exceed the limit of {limit:,}: raise --skip-bad")
        rate = self.options.retries.skip_rate
        rows = skipped + sum(result.records_in for result in maps)
        if rate and skipped > rate.allowed_among(rows):
            raise BadRecordError(f"{skipped:,} of {rows:,} rows are malformed, more than {rate}: raise --skip-bad")


def _uploading(step: Step, folder: str) -> Step:
    """Returns a step whose tasks upload the parts of the job's result that they write."""

    def uploading(spec: TaskSpec) -> TaskSpec:
        return replace(spec, upload=folder) if isinstance(spec.target, PartWrite) and spec.target.is_result else spec

    return with_last_specs(step, uploading)
