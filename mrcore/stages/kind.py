"""``StageKind``: all that general code may ask of a stage. It asks ``stage.kind``, and never which class that is.

A stage is *fused* if its reducer does all of its work, from the scan to the output. That reducer is a subclass of
:class:`StageKind`, and answers for it. Every other stage is a chain of operators around the plain shuffle of pairs, and
:class:`mrcore.stages.operators.plan.OperatorChain` answers for it.

The defaults here suit a fused stage that has a plain exchange, or whose driver runs any shuffles itself.
"""

from __future__ import annotations

import functools

import msgspec

from mrcore import stages
from mrcore.base.tuples import NamedTuple
from mrcore.engine.least_memory import COMBINER_LEAST
from mrcore.engine.operators import Operator
from mrcore.plan.physical.describe import operators_of
from mrcore.plan.physical.input_splits import native_work_bytes, split_inputs
from mrcore.plan.physical.outputs import Runs
from mrcore.plan.physical.partitions import decides_parts
from mrcore.plan.physical.scans import Files

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.text import ParseLines
    from mrcore.engine.task_plan import TaskPlan
    from mrcore.plan.physical.explain import StageText
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.sizing import Sizing
    from mrcore.plan.physical.stages import Source, Stage, StageGraph


class Partitioning(NamedTuple):
    """The partitions of a stage's exchange.

    Attributes:
        is_sampled_online: the input is one stream, so its map task chooses the key ranges from its first keys.
    """

    partitions: int
    is_sampled_online: bool = False


class DiskUse(NamedTuple):
    """The bytes of a stage's intermediate files, if nothing is combined or compressed.

    Attributes:
        run_bytes: the size of the records that go through its exchange; None if there are none.
        part_bytes: the size of the parts that its reduce tasks write from these records.
        other_bytes: the size of all other files that its tasks write.
        is_upper_bound: False if the numbers come from a sample.
    """

    run_bytes: int | None = None
    part_bytes: int = 0
    other_bytes: int = 0
    is_upper_bound: bool = True


class StageIdentity(NamedTuple):
    """The texts that a kind adds to the digest of a stage (:mod:`mrcore.runtime.identity`).

    If one of them changes, the stage runs again when an interrupted job is resumed after an upgrade.

    Attributes:
        has_rows: the stage reads, computes or writes rows, so ``ROWS_REVISION`` applies to it.
        choices: what other stages decide about its steps and files.
        work: what it does between its scans and its output.
    """

    has_rows: bool
    choices: list[str]
    work: list[str]


class DryRun(NamedTuple):
    """The texts of ``--dry-run`` about a stage.

    Attributes:
        map_output: ends the line about its map tasks, as in ``", counted"``.
        lines: the lines about its later steps.
    """

    map_output: str
    lines: list[str]


class StageKind(Operator, msgspec.Struct, frozen=True):
    """The questions of the planner and the driver. A stage is given either as itself, or by its graph and index.

    Attributes:
        folder: its key in :data:`mrcore.stages.KINDS`. Every subclass must set it.
        reads_input_twice: a pipe has to be copied to a file before the job starts.
        inspects_small_files: it has to know whether each input is compressed, even one that is too small to be split.
        needs_worker_processes: its tasks must not run in the calling process, however small the input is.
        may_run_python: the operators of its sources may run in Python, whose objects the memory budget does not cover.
            A reducer that itself calls a function of the user's sets ``calls_user`` instead.
        steps_run_in_scan: the reader of a source runs all of the source's operators, and has only the needed columns.
        partitions_at_run_time: its driver chooses the number of partitions, by the bytes that earlier stages have left.
        keeps_empty_parts: each of its parts stands for a part file of the result, even if it has no rows.
    """

    folder = ""
    reads_input_twice = False
    inspects_small_files = False
    needs_worker_processes = False
    may_run_python = False
    steps_run_in_scan = True
    partitions_at_run_time = False
    keeps_empty_parts = False

    @property
    def slowdown(self) -> int:
        """About how many times longer than a word count it takes for the same text."""
        return 1

    # ---- sizing

    def split_input(
        self, graph: StageGraph, index: int, source: Source, inputs: Splits, split_bytes: int | None, slots: int | None
    ) -> Splits:
        """Divides the input files of one of the stage's sources among map tasks.

        Args:
            split_bytes: the size that the user asks for, if any.
            slots: how many tasks run at a time; None: the splits must not depend on that.
        """
        assert isinstance(source.read, Files)
        return split_inputs(inputs, source.read, split_bytes, slots, is_native=True, in_order=source.is_in_order)

    def has_visible_splits(self, graph: StageGraph, index: int) -> bool:
        """Whether a result of the job can depend on how earlier stages divide the input of this one into files."""
        return False

    def work_bytes(self, stage: Stage, source: Source, splits: Splits) -> int:
        """Returns the bytes of text whose word count takes as long as the stage takes for the input of a source."""
        return native_work_bytes(splits, splits.size)

    def partitioning(
        self, graph: StageGraph, index: int, splits: Splits, slots: int, *, in_process: bool
    ) -> Partitioning:
        """Returns the partitions of the stage's exchange. It is not called if ``partitions_at_run_time``.

        Args:
            splits: the splits of the stage's input, or of all inputs if it reads the output of other stages.
            in_process: the job runs in the calling process, because its input is small.
        """
        exchange = graph.stages[index].exchange
        return Partitioning(1 if exchange is None else exchange.partitions or 1)

    def least_memory(self, graph: StageGraph, index: int, splits: Splits, sizing: Sizing) -> int:
        """Returns the bytes with which a task can run, besides those for reading and writing files."""
        return COMBINER_LEAST

    def disk_use(self, stage: Stage, splits: Splits) -> DiskUse | None:
        """Returns the size of the stage's intermediate files; None if user code determines it."""
        return None

    # ---- running

    def phases(self, stage: Stage) -> int:
        """Returns how many sets of tasks run one after the other if the memory is ample, for the progress bar."""
        return 1 if stage.exchange is None or isinstance(stage.emit, Runs) else 2

    def task_plans(self, graph: StageGraph, index: int) -> tuple[TaskPlan, ...]:
        """Returns the plans that its tasks read from files, which carry the functions of the user."""
        return ()

    def worker_modules(self, stage: Stage) -> tuple[str, ...]:
        """Returns the modules that workers load before its first task, relative to ``mrcore``, or ``pyarrow``."""
        return stages.look_up(self.folder).modules

    def parser(self, stage: Stage) -> ParseLines | None:
        """Returns the operator that makes elements of the lines that the stage writes; None if it needs none."""
        return None

    # ---- identity and descriptions

    def identity(self, graph: StageGraph, index: int) -> StageIdentity:
        """Returns what decides the files of the stage, besides its scans, its exchange and its output."""
        stage = graph.stages[index]
        is_measured = stage.left_columns is not None and decides_parts(graph, index)
        return StageIdentity(stage.has_row_files, ["measures its rows"] if is_measured else [], [stage.work_repr(self)])

    def manifest(self, graph: StageGraph) -> dict[str, object] | None:
        """Returns the verb and the options of a job whose last stage has this kind; None if they do not describe it."""
        return None

    def name_tasks(self, graph: StageGraph, index: int, phase: str = "") -> str:
        """Returns what the tasks of one phase do, or all tasks of the stage, for progress reports."""
        return operators_of(graph, index, phase)

    def explain(self, graph: StageGraph, index: int, sources_max: int | None = None) -> StageText:
        """Returns the stage's text in ``explain()``, with at most ``sources_max`` of its sources."""
        from mrcore.plan.physical.explain import fused_text, joined

        stage = graph.stages[index]
        exchange = "" if stage.exchange is None else stage.exchange.describe()
        return fused_text(stage, sources_max, reduce=joined([exchange, self.describe()]) or None)

    def dry_run(self, graph: StageGraph, index: int, sizing: Sizing) -> DryRun:
        """Returns how the stage will run on this machine."""
        return DryRun("", [])


def kind_of(stage: Stage) -> StageKind:
    """Returns the kind of a stage: its reducer if the stage is fused, else the one shared ``OperatorChain``."""
    return stage.reducer if isinstance(stage.reducer, StageKind) else _operator_chain()


@functools.cache
def _operator_chain() -> StageKind:
    kind: StageKind = stages.load("operators", "plan").OperatorChain()
    return kind
