"""The stage kind of non-fused stages: chains of operators, with or without a shuffle of key-value pairs.

The reducer of such a stage is a :class:`GroupPairs`, which its tasks receive as part of their plan. So unlike the other
kinds, :class:`OperatorChain` is not a reducer, and has no fields.
"""

from __future__ import annotations

import msgspec

from mrcore.base import config
from mrcore.engine.minimum_memory import MERGE_LEAST, combiner_least, grouped_merge_least
from mrcore.engine.operators.pairs import GroupPairs
from mrcore.engine.operators.task_state import has_task_state, may_read_task
from mrcore.engine.operators.text import ParseLines, Tokenize
from mrcore.engine.operators.user_functions import PythonFunction
from mrcore.plan.physical import fusion, input_splits
from mrcore.plan.physical.describe import operators_of
from mrcore.plan.physical.input_splits import PYTHON_COST, is_read_natively, native_work_bytes, split_inputs
from mrcore.plan.physical.outputs import Elements, Runs
from mrcore.plan.physical.partitions import (
    ROWS_PART_BYTES,
    STREAM_RANGES,
    intermediate_partitions,
    parts_of,
    writes_ordered_rows_natively,
)
from mrcore.plan.physical.scans import Files, Rows, Stored
from mrcore.stages.kind import StageIdentity, StageKind
from mrcore.stages.operators.task_bounds import functions_see_tasks, shows_parts
from mrcore.stages.operators.task_plans import task_plans
from mrcore.stages.operators.translated_maps import Decision, decide_translation

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.task_plan import TaskPlan
    from mrcore.plan.physical.explain import StageText
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.sizing import Sizing
    from mrcore.plan.physical.stages import Source, Stage, StageGraph

PYTHON_LEAST = 8 * config.MIB  # minimum memory of a task with Python functions, excluding their own objects
# Input bytes per partition, for partitions that are reduced in Python and do not become part files.
PART_BYTES = 16 * config.MIB


class OperatorChain(StageKind, frozen=True):
    """The kind of every stage that is not fused. One instance serves them all; see ``kind_of``."""

    folder = "operators"
    may_run_python = True
    steps_run_in_scan = False
    partitions_at_run_time = True

    def split_input(
        self, graph: StageGraph, index: int, source: Source, inputs: Splits, split_bytes: int | None, slots: int | None
    ) -> Splits:
        assert isinstance(source.read, Files)
        if slots is not None and self.has_visible_splits(graph, index):
            slots = None
        stage = graph.stages[index]
        # If the rows are collected, size the splits by the columns that are read. Other jobs can be resumed, so their
        # splits must not change.
        is_collected = len(graph.stages) == 1 and stage.exchange is None and stage.emit == Elements()
        if is_collected and inputs.scan is not None and not stage.calls_user:
            inputs = inputs._replace(work_bytes=input_splits.scan_work_bytes(inputs, stage, source, is_collected=True))
        is_native = is_read_natively(stage, source)
        return split_inputs(inputs, source.read, split_bytes, slots, is_native=is_native, in_order=source.is_in_order)

    def has_visible_splits(self, graph: StageGraph, index: int) -> bool:
        """Returns whether the result can depend on the task boundaries of this stage, directly or through its readers.

        See :mod:`mrcore.stages.operators.task_bounds`.
        """
        for sharing_index in self._stages_with_splits_of(graph, index):
            stage = graph.stages[sharing_index]
            if stage.kind is not self:
                if stage.kind.has_visible_splits(graph, sharing_index):
                    return True
                continue
            has_visible_parts = stage.cell is not None or stage.limit is not None or shows_parts(stage)
            if functions_see_tasks(stage) or (stage.exchange is None and has_visible_parts):
                return True
        return False

    def _stages_with_splits_of(self, graph: StageGraph, index: int) -> Iterator[int]:
        """Yields a stage, and the later stages whose map tasks get their boundaries from its tasks.

        The search is iterative, because a chain of stages may be too long for recursion.
        """
        pending = [index]
        seen = {index}
        while pending:
            index = pending.pop()
            yield index
            stage = graph.stages[index]
            # Without a shuffle, each task writes one part, which becomes one split of the next stage.
            if stage.kind is self and stage.exchange is None:
                pending += [reader for reader in graph.readers[index] if reader not in seen]
                seen.update(graph.readers[index])

    def work_bytes(self, stage: Stage, source: Source, splits: Splits) -> int:
        if is_read_natively(stage, source):
            return native_work_bytes(splits, splits.text_bytes)
        return PYTHON_COST * splits.text_bytes

    def least_memory(self, graph: StageGraph, index: int, splits: Splits, sizing: Sizing) -> int:
        stage = graph.stages[index]
        partitions_max = parts_of(graph.files_of(index)) or sizing.default_parts
        if stage.exchange is not None and stage.exchange.partitions is not None:
            partitions_max = max(partitions_max, stage.exchange.partitions)
        least_bytes = max(PYTHON_LEAST, combiner_least(partitions_max), MERGE_LEAST)
        if stage.lines is not None and stage.lines.grouped is not None:
            (reader,) = graph.readers[index]
            least_bytes = max(least_bytes, grouped_merge_least(sizing.partitions[reader]))
        return least_bytes

    def task_plans(self, graph: StageGraph, index: int) -> tuple[TaskPlan, ...]:
        return task_plans(graph, index)

    def worker_modules(self, stage: Stage) -> tuple[str, ...]:
        modules = super().worker_modules(stage)
        if any(decide_translation(stage, source).is_translated for source in stage.sources):
            modules = (*modules, "stages.operators.translated_feeds")
        groups_its_rows = stage.lines is not None and stage.lines.grouped is not None
        return (*modules, "stages.operators.grouped_merge") if groups_its_rows else modules

    def identity(self, graph: StageGraph, index: int) -> StageIdentity:
        stage = graph.stages[index]
        choices = _join_strategies(graph, index)
        if _has_stateful_functions(stage):
            choices.append("whole groups, globals emitted once")
        if _has_teardown(stage):  # 0.12.0 could emit a count twice
            choices.append("a new worker after teardown")
        # 0.12.0 missed a helper that reads the task's number, and so planned other splits.
        stages = [graph.stages[sharing_index] for sharing_index in self._stages_with_splits_of(graph, index)]
        if any(
            may_read_task(operator) and not has_task_state(operator) for part in stages for operator in part.operators
        ):
            choices.append("fixed splits for the task's number")
        has_rows = stage.has_row_files or _computes_rows(stage)
        if has_rows and not stage.calls_user:
            return StageIdentity(has_rows, choices, [stage.work_repr(stage.reducer)])
        from mrcore.engine.python.fingerprint import fingerprint

        # The steps before a batch function run in the scan, so no program's fingerprint covers them.
        scan_steps = [repr(source.leading_steps) for source in stage.sources if source.row_batches is not None]
        programs = [fingerprint(plan.compile()) for plan in task_plans(graph, index)]
        return StageIdentity(has_rows, choices, scan_steps + programs)

    def name_tasks(self, graph: StageGraph, index: int, phase: str = "") -> str:
        reducer = graph.stages[index].reducer
        return operators_of(graph, index, phase, combines=isinstance(reducer, GroupPairs) and reducer.combines)

    def explain(self, graph: StageGraph, index: int, sources_max: int | None = None) -> StageText:
        from mrcore.plan.physical.explain import IN_PYTHON, StageText, with_python_mark

        stage = graph.stages[index]
        sources = stage.sources[:sources_max]
        decisions = [Decision() if graph.is_stream else decide_translation(stage, source) for source in sources]
        maps = [
            _show_source(stage, source, is_translated=decision.is_translated)
            for source, decision in zip(sources, decisions, strict=True)
        ]
        obstacles = dict.fromkeys([obstacle for decision in decisions for obstacle in decision.obstacles])
        remarks = [("python", f"not translated: {obstacle}") for obstacle in obstacles]
        names = dict.fromkeys([name for decision in decisions for name in decision.set_up_later])
        remarks += [
            ("fallback", f"Python takes all records if setup() gives {name} an unsupported value") for name in names
        ]
        remarks += _remarks(graph, index)
        reduce = None if stage.exchange is None or isinstance(stage.emit, Runs) else _show_reduce(stage)
        tier = _show_tier(stage)
        if all(decision.is_translated for decision in decisions):
            tier = "translated: native code runs the mapper, and Python takes unusual records"
        # If the kernels run all operators, Python only builds the output objects or lines.
        is_output_alone = tier.startswith("python") and not any(IN_PYTHON in text for text in (*maps, reduce or ""))
        return StageText(tier, maps, reduce, with_python_mark(stage.emit.describe(), is_output_alone), tuple(remarks))


def python_partitions(graph: StageGraph, index: int, read_bytes: int, *, known: bool, density: int = 1) -> int:
    """Returns the number of shuffle partitions of a non-fused stage, once its input size is known.

    If the partitions become part files, their number depends only on the input size. Otherwise it is chosen to keep the
    workers busy.

    Args:
        read_bytes: the bytes that the stage reads; only valid if ``known``.
        density: the approximate bytes of text for each byte read.
    """
    stage = graph.stages[index]
    assert stage.exchange is not None
    if stage.exchange.partitions is not None:
        return stage.exchange.partitions
    if writes_ordered_rows_natively(stage):
        return 1
    if files := graph.files_of(index):
        return parts_of(files) or config.reducers(read_bytes * density)
    if stage.ordered and stage.exchange.partitioner is not None:
        return 1  # the result must be sorted by key as a whole, not partition by partition
    is_native = fusion.native_reduce(stage) is not None
    if stage.ordered and stage.lines is not None and is_native:
        return 1  # native code writes no keys to merge by; the reduce tasks divide the partition into key ranges
    if not known:
        return STREAM_RANGES
    return intermediate_partitions(read_bytes, ROWS_PART_BYTES if is_native else PART_BYTES)


# ---- identity


def _join_strategies(graph: StageGraph, index: int) -> list[str]:
    """Returns the fingerprint text for the join strategies that a stage may use instead of a plain shuffle.

    These strategies determine the stage's steps, and depend on later stages.
    """
    joins = graph.readers[index] if isinstance(graph.stages[index].emit, Runs) else [index]
    if all(graph.stages[join].join is None for join in joins):
        return []
    from mrcore.stages.operators.adaptive_joins import adaptive_join, may_defer

    join = adaptive_join(graph, index)
    return [repr((join and (join.build_sides, join.filters), may_defer(graph, index)))]


def _has_teardown(stage: Stage) -> bool:
    return any(isinstance(operator, PythonFunction | GroupPairs) and operator.teardown for operator in stage.operators)


def _has_stateful_functions(stage: Stage) -> bool:
    """Returns whether a stage has a ``teardown``, or passes groups on to further user functions.

    In 0.11.0, such a stage could miscount, so its fingerprint must differ from that version's.
    """
    if _has_teardown(stage):
        return True
    reducer = stage.reducer
    if not isinstance(reducer, GroupPairs) or reducer.is_ungrouped or (reducer.aggregate and not reducer.reduce):
        return False
    return any(operator.calls_user for operator in stage.after)


def _computes_rows(stage: Stage) -> bool:
    """Returns whether any operator of a stage processes rows, as opposed to text, pairs or other Python objects."""
    from mrcore.engine.functions.builtins import AGGREGATES, ELEMENTS, Builtin

    operators = [*[operator for source in stage.sources for operator in source.operators], *stage.after]
    if isinstance(stage.reducer, GroupPairs) and stage.reducer.aggregate is not None:
        operators.append(stage.reducer.aggregate)
    for operator in operators:
        if isinstance(operator, Builtin):
            if operator.definition.module not in (ELEMENTS, AGGREGATES):
                return True
        elif not isinstance(operator, PythonFunction | Tokenize | ParseLines):
            return True
    return False


# ---- explain()


def _show_source(stage: Stage, source: Source, *, is_translated: bool) -> str:
    """Returns the ``explain()`` text of one source, marking the operators that run in Python."""
    from mrcore.plan.physical.explain import show_source, with_python_mark

    read = source.read
    if isinstance(read, Rows):
        read = msgspec.structs.replace(read, columns=fusion.scanned(source).columns)
    native_count = _count_native(stage, source)
    combiner = ""
    if isinstance(stage.reducer, GroupPairs) and stage.reducer.combines:
        has_pairs = source.key is None
        in_python = not _folds_natively(stage.reducer) if has_pairs else native_count < len(source.operators)
        combining = msgspec.structs.replace(stage.reducer, reduce=None)  # map tasks never call reduce
        combiner = with_python_mark(f"{combining.describe()} in each task", in_python)
    return show_source(stage, source, read.describe(), native_count, combiner, is_translated=is_translated)


def _folds_natively(reducer: GroupPairs) -> bool:
    """Returns whether the values of pairs go to an aggregate that has a native fold, such as ``mr.Sum()``."""
    from mrcore.engine.functions.builtins import Builtin

    operator = reducer.aggregate
    if isinstance(operator, PythonFunction):
        return bool(getattr(operator.function.value, "native", None))
    return isinstance(operator, Builtin) and bool(getattr(operator.python_step()[1], "native", None))


def _count_native(stage: Stage, source: Source) -> int:
    """Returns how many leading operators of a source run natively. A batch function between them also counts."""
    if fusion.native_map(stage, source) is not None:
        return len(source.operators)
    if source.row_batches is not None:
        return len(source.leading_steps)
    feeding = fusion.feeding(source)
    return 0 if feeding is None else len(feeding.steps)


def _show_reduce(stage: Stage) -> str:
    """Returns the ``explain()`` text of a stage's shuffle and reduce operators."""
    from mrcore.plan.physical.explain import join_operator_texts, with_python_mark

    assert stage.exchange is not None and stage.reducer is not None
    in_python = fusion.native_reduce(stage) is None
    # A sort's single partition is divided into key ranges.
    if stage.merge is None and stage.after and stage.after[0].method == "sort":
        texts = ["sort", *[operator.describe() for operator in stage.after]]
        return join_operator_texts(["by key range", *[with_python_mark(text, in_python) for text in texts]])
    texts = [stage.exchange.describe()]
    if stage.merge is None:
        reducer = stage.reducer
        only_folds = isinstance(reducer, GroupPairs) and reducer.reduce is None and _folds_natively(reducer)
        texts.append(with_python_mark(reducer.describe(), in_python and not only_folds))
    return join_operator_texts(
        [*texts, *[with_python_mark(operator.describe(), in_python) for operator in stage.after]]
    )


def _show_tier(stage: Stage) -> str:
    """Returns the ``explain()`` text that states whether a stage runs natively or in Python, and why."""
    if isinstance(stage.sources[0].read, Stored) and stage.sources[0].read.columns:
        return "no tasks: the rows are already available"
    from mrcore.plan.physical.python_causes import planned_cause

    cause = planned_cause(stage)
    return "native" if cause is None else f"python: {cause.reason}"


def _remarks(graph: StageGraph, index: int) -> tuple[tuple[str, str], ...]:
    """Returns the (label, text) lines of ``explain()`` about run-time fallbacks and join strategies."""
    from mrcore.plan.physical.python_causes import reads_unknown_keys

    stage = graph.stages[index]
    remarks = []
    if any(reads_unknown_keys(source) and _count_native(stage, source) > 0 for source in stage.sources):
        remarks.append(("fallback", "Python takes the batches that have a JSON key outside the schema"))
    if stage.join is not None:
        from mrcore.stages.operators.adaptive_joins import show_choices

        remarks += show_choices(graph, index)
    return tuple(remarks)
