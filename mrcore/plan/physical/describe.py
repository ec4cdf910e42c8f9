"""Describes what a graph computes in a few plain values, for manifests, the history and the check before a resume."""

from __future__ import annotations

from mrcore.engine.row_spec import HIDDEN
from mrcore.plan.nodes import Counting, Postings
from mrcore.plan.physical.stages import Different, Text, Top

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import KeyExtraction
    from mrcore.formats.line_order import LineOrder
    from mrcore.plan.physical.stages import Stage, StageGraph


def describe(graph: StageGraph) -> dict[str, object]:
    """Returns what determines the answer besides the input.

    For a single native stage this is complete; other jobs are described by their name and number of stages.
    """
    if len(graph.stages) > 1 or not graph.stages[0].is_native:
        return {"verb": "run", "name": graph.name, "stages": len(graph.stages)}
    return _describe_native(graph.stages[0])


def describe_folders(stage: Stage) -> dict[str, object]:
    """Returns, for the manifest, the columns by which a stage divides its rows among folders; empty if it has none."""
    listed = [
        {"name": column.name, "type": column.type} | ({"arrow": column.arrow} if column.arrow else {})
        for column in (() if stage.lines is None else stage.lines.folders)
    ]
    return {"partition_by": listed} if listed else {}


def _describe_native(stage: Stage) -> dict[str, object]:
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
    return about
