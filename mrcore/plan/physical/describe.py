"""Describes what a graph computes in a few plain values, for manifests, the history and the check before a resume."""

from __future__ import annotations

import itertools

from mrcore.base.urls import without_secrets
from mrcore.plan.physical.outputs import Number, Top
from mrcore.plan.physical.scans import Rows, Text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.operators import Operator
    from mrcore.plan.physical.stages import Stage, StageGraph

PATHS_MAX = 5


def describe(graph: StageGraph) -> dict[str, object]:
    """Returns what determines the answer besides the input.

    For a single fused stage this is complete. A job that ends in corpus steps is described by these, and any other by
    its name and its number of stages.
    """
    manifest = graph.stages[-1].kind.manifest(graph)
    return manifest or {"verb": "run", "name": graph.name, "stages": len(graph.stages)}


def describe_inputs(reads: Iterable[object]) -> list[str]:
    """Returns the first paths that are read, without the secrets of URLs. A frame has the call that copied it."""
    named = [
        getattr(read.paths, "origin", "") or path
        for read in reads
        if isinstance(read, Text | Rows)
        for path in read.paths[:PATHS_MAX]
    ]
    texts = [path if isinstance(path, str) else path.decode(errors="backslashreplace") for path in dict.fromkeys(named)]
    return [without_secrets(text) for text in texts[:PATHS_MAX]]


def describe_folders(stage: Stage) -> dict[str, object]:
    """Returns, for the manifest, the columns by which a stage divides its rows among folders; empty if it has none."""
    listed = [
        {"name": column.name, "type": column.type} | ({"arrow": column.arrow} if column.arrow else {})
        for column in (() if stage.lines is None else stage.lines.folders)
    ]
    return {"partition_by": listed} if listed else {}


# ---- operators

OPERATORS_MAX = 8  # in one name


def operators_of(graph: StageGraph, index: int, phase: str = "", *, combines: bool = False) -> str:
    """Returns what the tasks of one phase of a stage do, or all of its tasks: ``read_csv, filter, group_by``.

    The text has names of methods alone: no path, column or value. Callers ask ``stage.kind.name_tasks()``.

    Args:
        combines: map tasks run the ``combine`` of a class, or its ``reduce`` in that role.
    """
    stage = graph.stages[index]
    sources = reversed(stage.sources) if stage.join else stage.sources  # the left input of a join is its last source
    unkeyed = [(source.read, *source.operators[: -1 if source.key else None]) for source in sources]
    distinct = dict.fromkeys([tuple(filter(None, _methods(operators))) for operators in unkeyed])
    before = [name for names in distinct for name in names]
    shuffle = _of_shuffle(stage)
    emit = _of_emit(stage, is_end=index in graph.ends)
    after = [shuffle, *_methods(stage.after), *emit]
    if phase == "scan":
        names = before[:1]
    elif phase == "build":
        names = ["join"]
    elif phase == "reduce":
        names = after
    elif phase not in ("", "map"):  # tasks that join, merge, copy or compress the files of the others
        names = emit[-1:]
    elif not phase or stage.exchange is None:
        names = before + after
    else:
        names = [*before, shuffle if shuffle != "reduce" else "combine" if combines else ""]
    names = [name for name, _ in itertools.groupby(filter(None, names))]
    if len(names) > OPERATORS_MAX:
        names[OPERATORS_MAX - 3 : -2] = ["..."]
    return ", ".join(names) or "copy"


def _methods(operators: Iterable[Operator]) -> list[str]:
    return [name for operator in operators for name in operator.method.split(", ")]


def _of_shuffle(stage: Stage) -> str:
    """Names a shuffle. That of a sort or join has a reducer that only brings the records of a key together."""
    operator = stage.sources[0].key or stage.merge or stage.reducer
    return "" if operator is None else operator.method


def _of_emit(stage: Stage, *, is_end: bool) -> list[str]:
    emit = stage.emit
    lines = stage.lines
    names = ["top" if isinstance(emit, Top) else "", "limit" if stage.limit is not None else ""]
    if lines is not None and lines.grouped is not None:
        return [*names, "group_by"]
    if isinstance(emit, Number):
        return ["sum" if stage.parser is None else "size"]
    if is_end and lines is not None and lines.format != "rows":
        return [*names, "write_" + {"tabs": "tsv", "arrow": "ipc"}.get(lines.format, lines.format)]
    return [*names, "collect" if is_end else ""]
