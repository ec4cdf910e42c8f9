"""Renders stages as the text of ``explain()``: their operators, and which of them run in Python.

Every job with workers records this text, so what a fused stage does not need is imported where it is used.
"""

from __future__ import annotations

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import show
from mrcore.engine.operators.row_spec import Lookup
from mrcore.engine.operators.user_functions import MapRowBatches
from mrcore.plan.physical.outputs import Runs
from mrcore.plan.physical.reducers import Analytic, Count, HadoopStreaming, HashAggregate, KeyedByTime, OwnTasks
from mrcore.plan.physical.scan_conditions import conditions_on
from mrcore.plan.physical.scans import Rows, Shuffled, Stored

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.plan.physical.stages import Source, Stage, StageGraph

IN_PYTHON = " [python]"
"""Follows each operator that runs in Python."""


class StageText(NamedTuple):
    """The parts of a stage's text.

    Attributes:
        tier: ``native``, or ``python:`` and the reason.
        maps: the operators of each source.
        reduce: those of its reduce tasks; None if it has none.
        emit: its output.
    """

    tier: str
    maps: list[str]
    reduce: str | None
    emit: str


def show_stages(graph: StageGraph) -> str:
    """Returns the physical plan: the tier of each stage, its map side and, after an exchange, its reduce side."""
    lines = []
    for index, stage in enumerate(graph.stages):
        text = stage_text(stage)
        labelled = [("map", operators) for operators in text.maps]
        if text.reduce is not None:
            labelled.append(("reduce", text.reduce))
        label, last = labelled.pop()
        labelled += [(label, f"{last} ▸ {text.emit}"), *_remarks(graph, index)]
        lines.append(f"stage {index}    {text.tier}")
        lines += [f"  {label:<9}{operators}" for label, operators in labelled]
    return "\n".join(lines)


def stage_text(stage: Stage, sources_max: int | None = None) -> StageText:
    """Returns the text of a stage, with at most so many of its sources."""
    has_reduce_tasks = stage.exchange is not None and not isinstance(stage.emit, Runs)
    has_reduce_tasks |= isinstance(stage.reducer, OwnTasks | Analytic | KeyedByTime)
    maps = [_show_source(stage, source) for source in stage.sources[:sources_max]]
    reduce = _show_reduce(stage) if has_reduce_tasks else None
    tier = _show_tier(stage)
    # If the kernels run all operators, Python only makes the objects or lines of the output.
    is_output_alone = tier.startswith("python") and not any(IN_PYTHON in text for text in (*maps, reduce or ""))
    return StageText(tier, maps, reduce, _marked(stage.emit.describe(), is_output_alone))


# ---- operators


def _show_source(stage: Stage, source: Source) -> str:
    read = source.read
    if isinstance(read, Shuffled):
        return read.describe()
    native_count = len(source.operators)
    if not stage.is_fused:
        from mrcore.plan.physical.fusion import scanned

        native_count = _count_native(stage, source)
        if isinstance(read, Rows):
            read = msgspec.structs.replace(read, columns=scanned(source).columns)
    texts = [read.describe()] if source.files_of is None else [f"stage {source.files_of}", read.describe()]
    if conditions := conditions_on(stage, source):
        texts.append(f"predicate pushdown: {' and '.join(map(show, conditions))}")
    for position, operator in enumerate(source.operators):
        if isinstance(operator, Lookup):
            texts.append(f"{operator.describe()} with stage {source.sides[operator.side].stage}")
        else:
            texts.append(_marked(operator.describe(), position >= native_count or isinstance(operator, MapRowBatches)))
    if stage.reducer is not None and stage.reducer.combines:
        combiner = Count() if isinstance(stage.reducer, Count) else stage.reducer  # a minimum needs the whole count
        in_python = not stage.is_fused and native_count < len(source.operators) + (source.key is None)
        texts.append(_marked(f"{combiner.describe()} in each task", in_python))
    return _joined(texts)


def _count_native(stage: Stage, source: Source) -> int:
    """Returns how many first operators of a source the kernels run, counting a function of batches among them."""
    from mrcore.plan.physical.fusion import feeding, native_map

    if native_map(stage, source) is not None:
        return len(source.operators)
    if source.row_batches is not None:
        return len(source.leading_steps)
    first = feeding(source)
    return 0 if first is None else len(first.steps)


def _show_reduce(stage: Stage) -> str:
    assert stage.reducer is not None
    if isinstance(stage.reducer, Analytic | KeyedByTime | HadoopStreaming):
        return stage.reducer.describe()
    if stage.exchange is None:
        return _joined(["in passes", stage.reducer.describe()])
    if stage.is_fused:
        projections = stage.reducer.projections if isinstance(stage.reducer, HashAggregate) else ()
        first = stage.reducer.describe_first() if isinstance(stage.reducer, HashAggregate) else ""
        return _joined([*[operator.describe() for operator in (stage.exchange, stage.reducer, *projections)], first])
    from mrcore.plan.physical.fusion import native_reduce

    in_python = native_reduce(stage) is None
    if stage.merge is None and stage.after and stage.after[0].method == "sort":  # whose one partition is divided
        texts = ["sort", *[operator.describe() for operator in stage.after]]
        return _joined(["by key range", *[_marked(text, in_python) for text in texts]])
    operators = stage.after if stage.merge is not None else (stage.reducer, *stage.after)
    return _joined([stage.exchange.describe(), *[_marked(operator.describe(), in_python) for operator in operators]])


def _marked(text: str, in_python: bool) -> str:
    return text + IN_PYTHON if text and in_python else text


def _joined(texts: Iterable[str]) -> str:
    return " ▸ ".join(filter(None, texts))


# ---- why a stage runs Python


def _show_tier(stage: Stage) -> str:
    if isinstance(stage.sources[0].read, Stored) and stage.sources[0].read.columns:
        return "no tasks: the rows are already available"
    if stage.is_fused:
        return "native"
    from mrcore.plan.physical.python_causes import planned_cause

    cause = planned_cause(stage)
    return "native" if cause is None else f"python: {cause.reason}"


# ---- what may happen at run time


def _remarks(graph: StageGraph, index: int) -> list[tuple[str, str]]:
    """Returns the further lines about a stage, each with its label."""
    stage = graph.stages[index]
    remarks = []
    if not stage.is_fused and any(_may_fall_back(stage, source) for source in stage.sources):
        remarks.append(("fallback", "Python takes the batches that have a JSON key outside the schema"))
    if stage.join is not None:
        from mrcore.stages.operators.adaptive_joins import show_choices

        remarks += show_choices(graph, index)
    if stage.exchange is not None and stage.exchange.is_optional:
        remarks.append(("or", "no shuffle after a broadcast join, because its input is partitioned by the key"))
    if stage.calls_user:
        from mrcore.engine.python.fingerprint import opaque_type
        from mrcore.stages.operators.task_plans import task_plans

        opaque_types = [opaque_type(plan.compile()) for plan in task_plans(graph, index)]
        if opaque := next(filter(None, opaque_types), ""):
            remarks.append(("resume", f"reruns after any edit of your files: a {opaque} cannot be fingerprinted"))
    return remarks


def _may_fall_back(stage: Stage, source: Source) -> bool:
    from mrcore.plan.physical.python_causes import reads_unknown_keys

    return reads_unknown_keys(source) and _count_native(stage, source) > 0
