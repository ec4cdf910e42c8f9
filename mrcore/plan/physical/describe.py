"""Describes what a graph computes in a few plain values, for manifests, the history and the check before a resume."""

from __future__ import annotations

import itertools

from mrcore.base.urls import without_secrets
from mrcore.formats.discovery.paths import options_of
from mrcore.plan.physical.outputs import Number, Top
from mrcore.plan.physical.scans import Rows, Text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.operators import Operator
    from mrcore.plan.physical.stages import Stage, StageGraph

PATHS_MAX = 5


def describe(graph: StageGraph) -> dict[str, object]:
    """Returns the parameters that, together with the input, determine a job's result.

    The description is complete for a single fused stage. A job that ends in corpus steps is described by those steps,
    and any other job by its name and its number of stages.
    """
    manifest = graph.stages[-1].kind.manifest(graph)
    return manifest or {"verb": "run", "name": graph.name, "stages": len(graph.stages)}


def describe_inputs(reads: Iterable[object]) -> list[str]:
    """Returns the first input paths, without URL credentials. A data frame is shown as the call that imported it."""
    paths = [
        options_of(read.paths).origin or path
        for read in reads
        if isinstance(read, Text | Rows)
        for path in read.paths[:PATHS_MAX]
    ]
    texts = [path if isinstance(path, str) else path.decode(errors="backslashreplace") for path in dict.fromkeys(paths)]
    return [without_secrets(text) for text in texts[:PATHS_MAX]]


def describe_folders(stage: Stage) -> dict[str, object]:
    """Returns the manifest entry that lists a stage's Hive partition columns, or ``{}`` if it has none."""
    entries = [
        {"name": column.name, "type": column.type} | ({"arrow": column.arrow} if column.arrow else {})
        for column in (() if stage.lines is None else stage.lines.folders)
    ]
    return {"partition_by": entries} if entries else {}


def describe_pairs(graph: StageGraph, stage: Stage) -> dict[str, object]:
    """Returns the manifest entry that says that a stage writes pairs, or ``{}`` if it does not, or that is evident.

    It is evident from the verb of a job with one stage, and from the types of the parts that Python writes.
    """
    is_native_pairs = stage.lines is not None and stage.lines.format == "tsv" and stage.parser is not None
    return {"content": "pairs"} if is_native_pairs and len(graph.stages) > 1 else {}


# ---- operators

OPERATORS_MAX = 8  # a longer list of operators is abbreviated


def operators_of(graph: StageGraph, index: int, phase: str = "", *, combines: bool = False) -> str:
    """Returns a label for the tasks of a stage, such as ``read_csv, filter, group_by``.

    The label has only method names: no path, column or value. Use ``stage.kind.name_tasks()`` instead of calling this
    directly.

    Args:
        phase: label only the tasks of this phase; empty: all tasks.
        combines: map tasks run the ``combine`` method of a job class, or its ``reduce`` as a combiner.
    """
    stage = graph.stages[index]
    sources = reversed(stage.sources) if stage.join else stage.sources  # the left input of a join is its last source
    unkeyed = [(source.read, *source.operators[: -1 if source.key else None]) for source in sources]
    distinct = dict.fromkeys([tuple(filter(None, _methods(operators))) for operators in unkeyed])
    map_names = [name for names in distinct for name in names]
    shuffle = _shuffle_method(stage)
    emit = _output_methods(stage, is_end=index in graph.ends)
    reduce_names = [shuffle, *_methods(stage.after), *emit]
    if phase == "scan":
        names = map_names[:1]
    elif phase == "build":
        names = ["join"]
    elif phase == "reduce":
        names = reduce_names
    elif phase not in ("", "map"):  # tasks that concatenate, merge, copy or compress other tasks' files
        names = emit[-1:]
    elif not phase or stage.exchange is None:
        names = map_names + reduce_names
    elif shuffle == "reduce":
        names = [*map_names, "combine" if combines else ""]
    else:
        names = [*map_names, shuffle]
    names = [name for name, _ in itertools.groupby(filter(None, names))]
    if len(names) > OPERATORS_MAX:
        names[OPERATORS_MAX - 3 : -2] = ["..."]
    return ", ".join(names) or "copy"


def _methods(operators: Iterable[Operator]) -> list[str]:
    return [name for operator in operators for name in operator.method.split(", ")]


def _shuffle_method(stage: Stage) -> str:
    """Returns the API method name of a stage's shuffle, or "" if it has none.

    A sort or join is named by its key or merge operator, because its reducer only groups records by key.
    """
    operator = stage.sources[0].key or stage.merge or stage.reducer
    return "" if operator is None else operator.method


def _output_methods(stage: Stage, *, is_end: bool) -> list[str]:
    """Returns the API method names that describe a stage's output. Some entries may be empty."""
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
