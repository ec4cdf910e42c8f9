"""Describes what a graph computes in a few plain values, for manifests, the history and the check before a resume."""

from __future__ import annotations

import itertools

import msgspec

from mrcore.engine.expr.expressions import Col
from mrcore.engine.row_spec import HIDDEN
from mrcore.formats.row_form import ROW_NUMBER, file_format
from mrcore.plan.key_checks import show_stop_words
from mrcore.plan.nodes import Counting, Postings
from mrcore.plan.physical.stages import Different, Number, Objects, Rows, Stored, Text, Top
from mrcore.urls import without_secrets

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from typing import Any

    from mrcore.engine.spec import KeyExtraction
    from mrcore.formats.line_order import LineOrder
    from mrcore.plan.physical.stages import Call, Source, Stage, StageGraph

PATHS_MAX = 5


def describe(graph: StageGraph) -> dict[str, object]:
    """Returns what determines the answer besides the input.

    For a single native stage this is complete; other jobs are described by their name and number of stages.
    """
    if len(graph.stages) > 1 or not graph.stages[0].is_native:
        return {"verb": "run", "name": graph.name, "stages": len(graph.stages)}
    return _describe_native(graph.stages[0])


def describe_inputs(reads: Iterable[object]) -> list[str]:
    """Returns the first paths that are read, without the secrets of URLs. A frame has the call that copied it."""
    named = [getattr(one.paths, "origin", "") or path
             for one in reads if isinstance(one, Text | Rows) for path in one.paths[:PATHS_MAX]]  # fmt: skip
    texts = [path if isinstance(path, str) else path.decode(errors="backslashreplace") for path in dict.fromkeys(named)]
    return [without_secrets(text) for text in texts[:PATHS_MAX]]


def describe_folders(stage: Stage) -> dict[str, object]:
    """Returns, for the manifest, the columns by which a stage divides its rows among folders; empty if it has none."""
    listed = [
        {"name": column.name, "type": column.type} | ({"arrow": column.arrow} if column.arrow else {})
        for column in (() if stage.lines is None else stage.lines.folders)
    ]
    return {"partition_by": listed} if listed else {}


def _describe_native(stage: Stage) -> dict[str, object]:
    if stage.corpus is not None:
        return dict(stage.corpus.describe())
    (source,) = stage.sources
    if (grouping := stage.grouping) is not None:
        aggregates = [
            f"{one.name}={one.function}:{_named(one.column)}{':' * bool(one.argument)}{_named(one.argument)}"
            for one in grouping.aggregates
        ]
        return {"verb": "aggregate", "by": list(grouping.by), "agg": aggregates}
    if stage.line_order is not None:
        return _describe_sort(stage.line_order)
    assert isinstance(source.read, Text)
    about = _describe_text(source.read.keys, stage)
    return about if source.read.column is None else {**about, "field": source.read.column.name}


def _describe_sort(order: LineOrder) -> dict[str, object]:
    """Names each part of an order by its option, which is what the refusal of a resume shows."""
    separator = None if order.separator is None else chr(order.separator)
    return {
        "verb": "sort", "key": [str(key) for key in order.keys], "field_separator": separator, "reverse": order.reverse,
        "stable": order.stable, "unique": order.unique, "zero_terminated": order.terminator == 0,
        "record_size": order.record_size or None,
    }  # fmt: skip


def _named(column: str) -> str:
    """Returns the column that the user has named, if an aggregate reads a hidden one with its parsed values."""
    return column.rpartition(HIDDEN)[2]


def _describe_text(keys: KeyExtraction, stage: Stage) -> dict[str, object]:
    aggregate = None if stage.fold is None else stage.fold.aggregate
    if isinstance(aggregate, Postings):
        return {"verb": "index", **_describe_keys(keys), "counts": aggregate.counts}
    if isinstance(aggregate, Counting):
        top = stage.emit.limit if isinstance(stage.emit, Top) else None
        return {"verb": verb_of(keys), **_describe_keys(keys), "min_count": aggregate.least, "top": top}
    if isinstance(aggregate, Different):
        return {"verb": "distinct", **_describe_keys(keys), "approx": aggregate.approx}
    return {"verb": "size", **_describe_keys(keys)}


def verb_of(keys: KeyExtraction) -> str:
    """Returns the command's verb that counts these keys."""
    return "ngrams" if keys.ngrams or keys.cross_lines else "wordcount"


def _describe_keys(keys: KeyExtraction) -> dict[str, object]:
    about: dict[str, object] = {"tokenizer": keys.tokenizer, "lower": keys.lower}
    if verb_of(keys) == "ngrams":
        about |= {"n": [keys.n_min, keys.n_max], "cross_lines": keys.cross_lines}
    if keys.stop_words:
        about["stop_words"] = show_stop_words(keys.stop_words)
    if keys.matches_str:
        about["unicode_classes"] = True
    return about


# ---- operators

OPERATORS_MAX = 8  # in one name
_CALLED = {
    "where": "filter", "lookup": "join", "clock": "with_time", "windows": "window", "sessions": "window",
    "pieces": "window", "map_record": "map", "batches": "map_batches", "sorted": "sort", "grouped": "top",
    "left": "join", "right": "join", "RowSort": "sort", "GroupTopN": "top", "HashJoin": "join", "Condition": "filter",
    "AtLeast": "filter", "ByPlace": "sample", "ByContent": "sample", "ColumnOf": "field", "RowsInSessions": "window",
    "Counting": "count", "Count": "count", "Postings": "index", "Files": "index", "Grouping": "group_by",
    "RowOfGroup": "group_by", "LineOrder": "sort", "Different": "distinct", "Estimate": "distinct", "Largest": "top",
}  # fmt: skip
"""The methods behind tags of row steps, kinds of calls, roles of keys, and classes. Names spare the imports."""


def operators_of(graph: StageGraph, index: int, phase: str = "") -> str:
    """Returns what the tasks of one phase of a stage do, or all of its tasks: ``read_csv, filter, group_by``.

    The text has names of methods alone: no path, column or value.
    """
    stage = graph.stages[index]
    if stage.corpus is not None:
        return ", ".join(stage.corpus.operators)
    sources = dict.fromkeys([tuple(_of_source(source)) for source in stage.sources[:: -1 if stage.join else 1]])
    before = [name for names in sources for name in names]
    shuffle, emit = _of_shuffle(stage), _of_emit(stage, is_end=index in graph.ends)
    after = [shuffle, *map(_of_call, stage.after.calls), *emit]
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
        names = [*before, shuffle if shuffle != "reduce" else "combine" * bool(stage.fold and stage.fold.early)]
    names = [name for name, _ in itertools.groupby(filter(None, names))]
    if len(names) > OPERATORS_MAX:
        names[OPERATORS_MAX - 3 : -2] = ["..."]
    return ", ".join(names) or "copy"


def _of_source(source: Source) -> Iterator[str]:
    read = source.read
    if isinstance(read, Text | Rows):
        reader = "read_text" if read.form is None else f"read_{file_format(read.form).method or 'files'}"
        yield getattr(read.paths, "origin", "").partition("(")[0] or reader
        yield "extract" if getattr(read.form, "pattern", "") else ""
    if isinstance(read, Text):
        yield _of_keys(read.keys)
    elif isinstance(read, Rows) and read.sample is not None:
        yield "sample"
    elif isinstance(read, Objects | Stored):
        yield "from_items" if isinstance(read, Objects) else "cache"
    yield "with_row_index" if ROW_NUMBER in getattr(read, "columns", ()) else ""
    yield from map(_of_step, getattr(read, "steps", ()))
    yield _CALLED.get(type(source.chain.operator).__name__, "")
    yield from map(_of_call, source.chain.calls)


def _of_keys(keys: KeyExtraction) -> str:
    return "ngrams" if verb_of(keys) == "ngrams" else "" if keys.tokenizer == "lines" else "words"


def _of_step(step: Any) -> str:
    """Names a row step by its tag. The planner's own filters and projections have none."""
    condition = getattr(step, "condition", None) or getattr(step, "expression", None)
    if isinstance(condition, Col) and condition.name.startswith(HIDDEN):
        return ""
    if hasattr(step, "keeps") and hasattr(step, "columns"):
        computes = any(not isinstance(one, Col) and not name.startswith(HIDDEN) for name, one in step.columns)
        keeps = step.keeps or any(isinstance(one, Col) for _, one in step.columns)  # the last step names all columns
        return "" if not computes else "with_columns" if keeps else "select"
    tag = str(step.__struct_config__.tag or "") if isinstance(step, msgspec.Struct) else type(step).__name__
    return _CALLED.get(tag, tag)


def _of_call(call: Call) -> str:
    """Names a user's function by the method that took it, and one of ours by its row step, its class or its repr."""
    from mrcore.plan.functions import TokensOf, is_ours

    code: Any = call.code
    kind = type(code)
    if call.join is not None:
        return "join"
    if isinstance(code, TokensOf):
        return _of_keys(code.keys)
    if not kind.__module__.startswith("mrcore.plan."):
        return "" if is_ours(code) else _CALLED.get(call.kind, call.kind)
    if kind.__name__ in ("Computed", "Condition"):
        return _of_step(code)
    if isinstance(getattr(code, "step", None), msgspec.Struct):
        return _of_step(code.step)
    name = repr(code).partition("(")[0]
    return _CALLED.get(kind.__name__, name if name.isidentifier() and name.islower() else "")


def _of_shuffle(stage: Stage) -> str:
    fold, key = stage.fold, stage.sources[0].chain.key
    if stage.after.operator is not None or key is not None:
        return _CALLED.get(type(stage.after.operator).__name__ if key is None else key.role, "")
    if fold is None:
        return ""
    if fold.reduce is not None or fold.combine is not None:
        return "reduce"
    if fold.aggregate is None:
        return "partition_by" if fold.each else "group_by_key"
    kind = type(fold.aggregate)
    return _CALLED.get(kind.__name__ if kind.__module__.startswith("mrcore.") else "", "reduce_by_key")


def _of_emit(stage: Stage, *, is_end: bool) -> list[str]:
    emit, lines = stage.emit, stage.lines
    names = ["top" * isinstance(emit, Top), "limit" * (stage.limit is not None)]
    if lines is not None and lines.grouped is not None:
        return [*names, "group_by"]
    if isinstance(emit, Number):
        return ["size" if stage.is_native else "sum"]
    if is_end and lines is not None and lines.format != "rows":
        return [*names, "write_" + {"tabs": "tsv", "arrow": "ipc"}.get(lines.format, lines.format)]
    return [*names, "collect" * is_end]
