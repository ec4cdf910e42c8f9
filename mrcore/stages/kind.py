"""``StageKind``: the interface through which the planner and the driver query a stage.

Generic code calls the methods of ``stage.kind``, and never tests which class it is.

A stage is *fused* if its reducer does all of its work, from the scan to the output. That reducer is a subclass of
:class:`StageKind`, and serves as ``stage.kind``. Every other stage is a chain of operators around the plain shuffle of
key-value pairs, and its kind is :class:`mrcore.stages.operators.plan.OperatorChain`.

The defaults here suit a fused stage that has a plain exchange, or whose driver runs any shuffles itself.

When general code needs to know something new about a stage, add a method to ``StageKind`` and name it after what the
caller needs to know. Look for a suitable existing method first, because ``tests/tidy/test_stage_kinds.py`` limits how
many there may be.
"""

from __future__ import annotations

import functools

import msgspec

from mrcore import stages
from mrcore.base.tuples import NamedTuple
from mrcore.engine.minimum_memory import COMBINER_LEAST
from mrcore.engine.operators import Operator
from mrcore.plan.physical.describe import operators_of
from mrcore.plan.physical.input_splits import native_work_bytes, split_inputs
from mrcore.plan.physical.outputs import Runs
from mrcore.plan.physical.partitions import decides_parts
from mrcore.plan.physical.scans import Files

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.operators.text import ParseLines
    from mrcore.engine.task_plan import TaskPlan
    from mrcore.plan.options import Options
    from mrcore.plan.physical.explain import StageText
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.sizing import Sizing
    from mrcore.plan.physical.stages import Source, Stage, StageGraph


class Partitioning(NamedTuple):
    """The number of partitions in a stage's shuffle, and how their key ranges are chosen.

    Attributes:
        is_sampled_online: the input is one stream, so its map task chooses the key ranges from its first keys.
    """

    partitions: int
    is_sampled_online: bool = False


class DiskUse(NamedTuple):
    """The estimated size of a stage's intermediate files, assuming that nothing is combined or compressed.

    Attributes:
        run_bytes: the size of the shuffled records, or None if the stage shuffles none.
        part_bytes: the size of the part files that the reduce tasks write from these records.
        other_bytes: the size of all other files that the stage's tasks write.
        is_upper_bound: False if the numbers come from a sample.
    """

    run_bytes: int | None = None
    part_bytes: int = 0
    other_bytes: int = 0
    is_upper_bound: bool = True


class StageIdentity(NamedTuple):
    """The strings that a stage kind adds to the stage's fingerprint (:mod:`mrcore.runtime.identity`).

    If an upgrade changes any of them, the stage runs again when an interrupted job is resumed.

    Attributes:
        has_rows: whether the stage reads, computes or writes rows, so that ``ROWS_REVISION`` applies to it.
        choices: the properties of the stage's steps and files that depend on other stages.
        work: the operations between the stage's scans and its output.
        passes: for a stage that applies a chain of operations in separate passes, the strings for each operation. They
            take the place of ``work`` in the digest of that operation's passes, together with those of the earlier
            operations.
    """

    has_rows: bool
    choices: list[str]
    work: list[str]
    passes: Sequence[list[str]] = ()


class DryRun(NamedTuple):
    """The text that ``--dry-run`` prints for a stage.

    Attributes:
        map_output: the suffix of the line about the map tasks, such as ``", counted"``.
        lines: the lines about the later steps.
        tmp_bytes: the intermediate files of this stage and of the next, if they can be estimated only from a sample.
    """

    map_output: str
    lines: list[str]
    tmp_bytes: int | None = None


class StageKind(Operator, msgspec.Struct, frozen=True):
    """Base class that defines how one kind of stage is sized, fingerprinted and described.

    The planner and the driver call its methods with either the stage itself, or the stage graph and the stage's index.

    Attributes:
        folder: the name of the kind's subpackage, which is its key in :data:`mrcore.stages.KINDS`. Every subclass must
            set it.
        reads_input_twice: the stage reads its input twice, so a pipe must be copied to a file before the job starts.
        inspects_small_files: the stage must know whether each input file is compressed, even if the file is too small
            to be split.
        needs_worker_processes: the tasks must not run in the calling process, however small the input is.
        may_run_python: the operators of the stage's sources may run in Python, whose objects the memory budget does not
            cover. A reducer that itself calls a user function sets ``calls_user`` instead.
        steps_run_in_scan: the reader of a source runs all of the source's operators, and reads only the needed columns.
        partitions_at_run_time: the driver chooses the number of partitions from the output size of earlier stages.
        keeps_empty_parts: each output part corresponds to a part file of the result, even if it has no rows.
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
        """The approximate run time of the stage, as a multiple of a word count's on the same text."""
        return 1

    # ---- sizing

    def split_input(
        self, graph: StageGraph, index: int, source: Source, inputs: Splits, split_bytes: int | None, slots: int | None
    ) -> Splits:
        """Divides the input files of one of the stage's sources among map tasks.

        Args:
            split_bytes: the split size that the user requested, if any.
            slots: the number of concurrent tasks, or None if the splits must not depend on it.
        """
        assert isinstance(source.read, Files)
        return split_inputs(inputs, source.read, split_bytes, slots, is_native=True, in_order=source.is_in_order)

    def has_visible_splits(self, graph: StageGraph, index: int) -> bool:
        """Returns whether the job's result can depend on how earlier stages divide this stage's input into files."""
        return False

    def work_bytes(self, stage: Stage, source: Source, splits: Splits) -> int:
        """Estimates the cost of processing a source, as the bytes that a word count would process in the same time."""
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
        """Returns the minimum memory of a task in bytes, excluding the buffers for reading and writing files."""
        return COMBINER_LEAST

    def disk_use(self, stage: Stage, splits: Splits) -> DiskUse | None:
        """Returns the size of the stage's intermediate files; None if user code determines it."""
        return None

    # ---- running

    def obstacle_to_threads(self, graph: StageGraph, options: Options, sizing: Sizing) -> str | None:
        """Returns why threads of the calling process cannot run a job that begins with this stage, or "" if they can.

        Returns None if threads never run this kind of stage.
        """
        return None

    def phases(self, stage: Stage) -> int:
        """Returns the number of consecutive task phases for the progress bar, assuming ample memory."""
        return 1 if stage.exchange is None or isinstance(stage.emit, Runs) else 2

    def task_plans(self, graph: StageGraph, index: int) -> tuple[TaskPlan, ...]:
        """Returns the plans that carry the stage's user functions. Tasks load these plans from files."""
        return ()

    def worker_modules(self, stage: Stage) -> tuple[str, ...]:
        """Returns the modules that workers import before the stage's first task.

        Each name is relative to ``mrcore``, except for ``pyarrow``.
        """
        return stages.look_up(self.folder).modules

    def parser(self, stage: Stage) -> ParseLines | None:
        """Returns the operator that parses the stage's output lines into elements, or None if none is needed."""
        return None

    # ---- identity and descriptions

    def identity(self, graph: StageGraph, index: int) -> StageIdentity:
        """Returns the kind's contribution to the stage's fingerprint.

        It covers everything that determines the stage's files, other than its scans, its exchange and its output.
        """
        stage = graph.stages[index]
        is_measured = stage.materialized_columns is not None and decides_parts(graph, index)
        return StageIdentity(stage.has_row_files, ["measures its rows"] if is_measured else [], [stage.work_repr(self)])

    def manifest(self, graph: StageGraph) -> dict[str, object] | None:
        """Returns the verb and options to record in the manifest of a job whose last stage has this kind.

        Returns None if a verb and options cannot describe the job.
        """
        return None

    def name_tasks(self, graph: StageGraph, index: int, phase: str = "") -> str:
        """Returns a label for progress reports, naming the operators of ``phase``, or by default of the whole stage."""
        return operators_of(graph, index, phase)

    def explain(self, graph: StageGraph, index: int, sources_max: int | None = None) -> StageText:
        """Returns the stage's text in ``explain()``, with at most ``sources_max`` of its sources."""
        from mrcore.plan.physical.explain import fused_text, join_operator_texts

        stage = graph.stages[index]
        exchange = "" if stage.exchange is None else stage.exchange.describe()
        return fused_text(stage, sources_max, reduce=join_operator_texts([exchange, self.describe()]) or None)

    def dry_run(self, graph: StageGraph, index: int, sizing: Sizing) -> DryRun:
        """Returns the ``--dry-run`` text that describes how the stage would run on this machine."""
        return DryRun("", [])


def kind_of(stage: Stage) -> StageKind:
    """Returns the kind of a stage: its reducer if the stage is fused, else the one shared ``OperatorChain``."""
    return stage.reducer if isinstance(stage.reducer, StageKind) else _operator_chain()


@functools.cache
def _operator_chain() -> StageKind:
    """Returns the ``OperatorChain`` that all non-fused stages share, importing its module on first use."""
    kind: StageKind = stages.load("operators", "plan").OperatorChain()
    return kind
