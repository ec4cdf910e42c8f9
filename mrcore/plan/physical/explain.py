"""Renders stages as the text of ``explain()``: their operators, and which of them run in Python.

Each kind of stage builds its own :class:`StageText` with the helpers in this module.
"""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import show
from mrcore.engine.operators.row_spec import Lookup
from mrcore.engine.operators.user_functions import MapRowBatches
from mrcore.plan.physical.scan_conditions import conditions_on
from mrcore.plan.physical.scans import Shuffled

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.plan.physical.stages import Source, Stage, StageGraph

IN_PYTHON = " [python]"
"""The suffix that marks an operator as running in Python."""


class StageText(NamedTuple):
    """The parts of a stage's text.

    Attributes:
        tier: ``native``, or ``python:`` and the reason.
        maps: the operators of each source.
        reduce: the operators of the reduce tasks; None if there are none.
        emit: the stage's output.
        remarks: lines about what may happen at run time, each with its label.
    """

    tier: str
    maps: list[str]
    reduce: str | None
    emit: str
    remarks: tuple[tuple[str, str], ...] = ()


def show_stages(graph: StageGraph) -> str:
    """Returns the physical plan: the tier of each stage, its map side and, after an exchange, its reduce side."""
    lines = []
    for index, stage in enumerate(graph.stages):
        text = stage.kind.explain(graph, index)
        labelled = [("map", operators) for operators in text.maps]
        if text.reduce is not None:
            labelled.append(("reduce", text.reduce))
        label, last = labelled.pop()
        labelled += [(label, f"{last} ▸ {text.emit}"), *text.remarks]
        if stage.calls_user and (opaque := _opaque_type(graph, index)):
            labelled.append(("resume", f"reruns after any edit of your files: a {opaque} cannot be fingerprinted"))
        lines.append(f"stage {index}    {text.tier}")
        lines += [f"  {label:<9}{operators}" for label, operators in labelled]
    return "\n".join(lines)


def fused_text(stage: Stage, sources_max: int | None, *, combiner: str = "", reduce: str | None) -> StageText:
    """Returns the text of a stage whose operators all run in the kernels.

    Args:
        combiner: what its map tasks do with equal keys, if they combine them.
        reduce: what its reduce tasks do; None if it has none.
    """
    combining = f"{combiner} in each task" if combiner else ""
    maps = [
        show_source(stage, source, source.read.describe(), len(source.operators), combining)
        for source in stage.sources[:sources_max]
    ]
    return StageText("native", maps, reduce, stage.emit.describe())


def show_source(
    stage: Stage, source: Source, scan: str, native_count: int, combiner: str, *, is_translated: bool = False
) -> str:
    """Returns the text of a source's map tasks.

    Args:
        scan, combiner: the text to show before and after the source's operators.
        native_count: the number of leading operators that the kernels run.
        is_translated: all other operators were translated to run on the native mapper machine.
    """
    if isinstance(source.read, Shuffled):
        return scan
    texts = [scan] if source.files_of is None else [f"stage {source.files_of}", scan]
    if conditions := conditions_on(stage, source):
        texts.append(f"predicate pushdown: {' and '.join(map(show, conditions))}")
    for position, operator in enumerate(source.operators):
        if isinstance(operator, Lookup):
            texts.append(f"{operator.describe()} with stage {source.sides[operator.side].stage}")
        elif is_translated and position >= native_count and operator.describe():
            texts.append(f"{operator.describe()} [translated]")
        else:
            texts.append(
                with_python_mark(operator.describe(), position >= native_count or isinstance(operator, MapRowBatches))
            )
    return join_operator_texts([*texts, combiner])


def with_python_mark(text: str, in_python: bool) -> str:
    """Returns the text of an operator, with a mark if it runs in Python."""
    return text + IN_PYTHON if text and in_python else text


def join_operator_texts(texts: Iterable[str]) -> str:
    """Joins the non-empty descriptions of consecutive operators into one line."""
    return " ▸ ".join(filter(None, texts))


def _opaque_type(graph: StageGraph, index: int) -> str:
    """Returns the type name of an object that a stage's functions use but that cannot be fingerprinted, or ""."""
    from mrcore.engine.python.fingerprint import opaque_type

    plans = graph.stages[index].kind.task_plans(graph, index)
    return next(filter(None, [opaque_type(plan.compile()) for plan in plans]), "")
