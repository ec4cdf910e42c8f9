"""What a stage graph means: the loop of a driver over lists, with as many map tasks as a test likes.

Map tasks fold what is theirs before it is shuffled, as the engine does it.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import Any

import plan_reference
from plan_reference import Texts, aggregated, called

from mrcore.engine.context import Context
from mrcore.plan import nodes
from mrcore.plan.functions import with_file
from mrcore.plan.physical.stages import (
    Chain,
    Different,
    Elements,
    Lines,
    Number,
    Objects,
    Output,
    Runs,
    Shuffled,
    Source,
    Stage,
    StageGraph,
    Text,
    Top,
)  # fmt: skip


def run(graph: StageGraph, texts: Texts, tasks: int = 1) -> Any:
    """What an end gives: elements, a number, or lines; of several ends a list. Map tasks are so many a source."""
    outputs: list[Any] = []
    for stage in graph.stages:
        outputs.append(_run(stage, outputs, texts, tasks))
    found = [outputs[end] for end in graph.ends]
    return found if len(found) > 1 else found[0]


def _run(stage: Stage, outputs: list[Any], texts: Texts, tasks: int) -> Any:
    made: list[list[Any]] = []  # by map task
    for source in stage.sources:
        if isinstance(source.read, Shuffled):
            made += outputs[source.read.stage]
            continue
        with_files = [call.code is with_file for call in source.chain.calls[:1]] == [True]
        documents = with_files or isinstance(stage.fold and stage.fold.aggregate, nodes.Postings)
        elements = _read(source, outputs, texts, documents)
        size = max(1, -(-len(elements) // tasks))
        chain = Chain(source.chain.calls[with_files:])
        made += [_chained(chain, elements[at : at + size]) for at in range(0, len(elements), size) or [0]]
    if isinstance(stage.emit, Runs):
        return made
    found = [element for task in made for element in task] if stage.exchange is None else _shuffled(stage, made)
    return _emitted(stage, _chained(stage.after, found))


def _read(source: Source, outputs: list[Any], texts: Texts, documents: bool) -> list[Any]:
    read = source.read
    if isinstance(read, Output):
        return list(outputs[read.stage])
    if isinstance(read, Objects):
        return list(read.items)
    assert isinstance(read, Text)
    tokens = nodes.Tokens(nodes.Scan(read.paths, read.encoding), read.keys, documents)
    found: list[Any] = plan_reference.interpret(tokens, texts)
    return found


def _chained(chain: Chain, elements: list[Any]) -> list[Any]:
    ctx = Context(0, "map", lambda kind, text: None)
    for call in chain.calls:
        elements = [one for element in elements for one in called(call.kind, call.code, element, ctx)]
    return elements


def _shuffled(stage: Stage, made: list[list[Any]]) -> list[Any]:
    fold = stage.fold
    assert fold is not None and stage.exchange is not None
    if fold.each:
        place, many = stage.exchange.partitioner, stage.exchange.partitions or 1
        pairs = [pair for task in made for pair in task]
        return sorted(pairs, key=lambda pair: (place(pair[0], many) % many if place else 0, pair[0]))
    if isinstance(fold.aggregate, Different):
        return sorted({element for task in made for element in task})
    if isinstance(fold.aggregate, nodes.Counting):
        counts = sum((Counter(task) for task in made), Counter[Any]())
        return [(key, many) for key, many in sorted(counts.items()) if many >= fold.aggregate.least]
    groups: dict[Any, list[Any]] = defaultdict(list)
    for task in made:
        for key, states in _grouped(task).items():
            groups[key] += fold.aggregate.fold(states) if _folds(fold) else states
    return [one for key in sorted(groups) for one in _finished(fold, key, groups[key])]


def _grouped(pairs: list[Any]) -> dict[Any, list[Any]]:
    groups: dict[Any, list[Any]] = defaultdict(list)
    for key, value in pairs:
        groups[key].append(value)
    return groups


def _folds(fold: Any) -> bool:
    """Is it an aggregate whose states Python makes? The native ones add up what they are given, in any grouping."""
    native = isinstance(fold.aggregate, nodes.Postings) or getattr(fold.aggregate, "native", None)
    return fold.early and fold.aggregate is not None and not native


def _finished(fold: Any, key: Any, values: list[Any]) -> list[Any]:
    if isinstance(fold.aggregate, nodes.Postings):
        return [(key, sorted(Counter(values).items()) if fold.aggregate.counts else sorted(set(values)))]
    if _folds(fold):
        return [(key, fold.aggregate.finish(values))]
    return [(key, values if fold.aggregate is None else aggregated(fold.aggregate, values))]


def _emitted(stage: Stage, found: list[Any]) -> Any:
    emit = stage.emit
    if isinstance(emit, Number):
        return len(found) if stage.is_native else sum(found)
    if isinstance(emit, Top):
        found, emit = sorted(found, key=lambda pair: (-pair[1], pair[0]))[: emit.limit], emit.then
    if isinstance(emit, Lines):
        return plan_reference.interpret(nodes.Write(nodes.Items(tuple(found)), emit.format), {})
    assert isinstance(emit, Elements)
    return found[: emit.limit]
