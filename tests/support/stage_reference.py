"""What a stage graph means: the loop of a driver over lists, with as many map tasks as a test likes.

Map tasks fold what is theirs before it is shuffled, as the engine does it.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import Any

import plan_reference
from plan_reference import Texts, aggregated, called

from mrcore.engine.context import Context
from mrcore.engine.functions import python_step
from mrcore.engine.functions.builtins import Builtin
from mrcore.engine.operators.text import ParseLines
from mrcore.plan import nodes
from mrcore.plan.physical.outputs import Elements, Lines, Number, Runs, Top
from mrcore.plan.physical.scans import Objects, Output, Shuffled, Text
from mrcore.plan.physical.stages import Source, Stage, StageGraph
from mrcore.stages.text import plan as text_plan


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
        with_files = source.operators[:1] == (Builtin("map_record", "with_file"),)
        documents = with_files or isinstance(stage.reducer, text_plan.Index)
        elements = _read(source, outputs, texts, documents)
        size = max(1, -(-len(elements) // tasks))
        chain = source.operators[with_files:]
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


def _chained(operators: tuple[Any, ...], elements: list[Any]) -> list[Any]:
    ctx = Context(0, "map", lambda kind, text: None)
    for operator in operators:
        if not isinstance(operator, ParseLines):  # here a fused stage leaves elements, and no lines
            kind, function = python_step(operator)
            elements = [one for element in elements for one in called(kind, function, element, ctx)]
    return elements


def _shuffled(stage: Stage, made: list[list[Any]]) -> list[Any]:
    reducer = stage.reducer
    elements = [element for task in made for element in task]
    if isinstance(reducer, text_plan.Distinct):
        return sorted(set(elements))
    if isinstance(reducer, text_plan.Count):
        return [(key, many) for key, many in sorted(Counter(elements).items()) if many >= reducer.least]
    if isinstance(reducer, text_plan.Index):
        listed = (lambda files: sorted(Counter(files).items())) if reducer.counts else (lambda files: sorted({*files}))
        return [(key, listed(files)) for key, files in sorted(_grouped(elements).items())]
    if reducer.is_ungrouped:
        place = stage.exchange.partitioner
        many = stage.exchange.partitions or 1
        return sorted(elements, key=lambda pair: (place.value(pair[0], many) % many if place else 0, pair[0]))
    if reducer.aggregate is None:
        return sorted(_grouped(elements).items())
    aggregate = python_step(reducer.aggregate)[1]
    if not reducer.combines or getattr(aggregate, "native", None):  # native ones add up values in any grouping
        return [(key, aggregated(aggregate, values)) for key, values in sorted(_grouped(elements).items())]
    states: dict[Any, list[Any]] = defaultdict(list)
    for task in made:
        for key, values in _grouped(task).items():
            states[key] += aggregate.fold(values)
    return [(key, aggregate.finish(states[key])) for key in sorted(states)]


def _grouped(pairs: list[Any]) -> dict[Any, list[Any]]:
    groups: dict[Any, list[Any]] = defaultdict(list)
    for key, value in pairs:
        groups[key].append(value)
    return groups


def _emitted(stage: Stage, found: list[Any]) -> Any:
    emit = stage.emit
    if isinstance(emit, Number):
        return sum(found) if stage.kind.folder == "operators" else len(found)
    if isinstance(emit, Top):
        found = sorted(found, key=lambda pair: (-pair[1], pair[0]))[: emit.limit]
        emit = emit.then
    if isinstance(emit, Lines):
        return plan_reference.interpret(nodes.Write(nodes.Items(tuple(found)), emit.format), {})
    assert isinstance(emit, Elements)
    return found[: emit.limit]
