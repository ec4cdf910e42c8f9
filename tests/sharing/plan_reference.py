"""What a plan means: an interpreter of lists and dicts, against which rewrites, lowering and runs are tested.

It reads texts from memory, runs each node on all elements at once, and knows neither stages nor tiers.
"""

from __future__ import annotations

import functools
import re
from collections import Counter, defaultdict
from typing import Any

import reference

from mrcore.engine.context import Context
from mrcore.engine.functions.elements import with_file
from mrcore.engine.operators import Operator
from mrcore.engine.spec import KeyExtraction
from mrcore.plan import nodes
from mrcore.plan.nodes import Limit

Texts = dict[str, bytes]  # by path


def interpret(plan: nodes.Node, texts: Texts) -> Any:
    """The elements of a plan in the order of ``collect()``; of an end what that gives: elements, lines, a number."""
    made: dict[bytes, Any] = {}
    for node in nodes.walk(plan):
        made[node.digest] = _MEANINGS[type(node)](node, [made[one.digest] for one in node.inputs], texts)
    return made[plan.digest]


def tokens_of(text: bytes, keys: KeyExtraction) -> list[bytes]:
    """The words, n-grams or lines of a text."""
    if keys.tokenizer in ("whitespace", "ascii", "lines") and not keys.ngrams:
        return reference.tokenize(text, keys.tokenizer, keys.lower)
    if keys.tokenizer == "unicode":
        text = reference.unicode(text, keys.lower, mark_lines=True)
    elif keys.tokenizer.startswith("regex:"):
        find = re.compile(keys.tokenizer[6:].encode()).findall
        lines = (text.lower() if keys.lower else text).split(b"\n")
        text = b"\n".join(b"".join(word + b"\n" for word in find(line) if word) for line in lines)
    else:
        breaks = 0 if keys.cross_lines else 1
        return reference.ngrams(text, keys.tokenizer, keys.n_min, keys.n_max, keys.lower, breaks)
    if not keys.ngrams:
        return [line for line in text.split(b"\n") if line]
    return reference.ngrams(text, "lines", keys.n_min, keys.n_max, False, 0 if keys.cross_lines else 2)


def _scan(node: nodes.Scan, _: Any, texts: Texts) -> list[Any]:
    lines = [line for path in node.paths for line in reference.tokenize(texts[str(path)], "lines")]
    return [line.decode(node.encoding) for line in lines] if node.encoding else lines


def _tokens(node: nodes.Tokens, inputs: list[Any], texts: Texts) -> list[Any]:
    scan = node.input
    if not isinstance(scan, nodes.Scan):  # of an element that is text, whatever made it
        return [word for one in inputs[0] for word in words_of(one, node.keys)]
    found = [(word, path.encode()) for path in map(str, scan.paths) for word in tokens_of(texts[path], node.keys)]
    typed = [(word.decode(scan.encoding) if scan.encoding else word, path) for word, path in found]
    return typed if node.document else [word for word, _ in typed]


def words_of(element: Any, keys: KeyExtraction) -> list[Any]:
    """The words, n-grams or lines of an element; its only line may be empty."""
    text = element.encode() if isinstance(element, str) else element
    whole = (text.lower() if keys.lower else text).removesuffix(b"\n").split(b"\n")
    found = whole if keys.tokenizer == "lines" else tokens_of(text, keys)
    return [word.decode() for word in found] if isinstance(element, str) else found


def _apply(node: nodes.Apply, inputs: list[Any], texts: Texts) -> list[Any]:
    if node.code is with_file:  # which asks ctx for it
        tokens = node.input
        assert isinstance(tokens, nodes.Tokens)
        return _tokens(nodes.Tokens(tokens.input, tokens.keys, document=True), inputs, texts)
    ctx = Context(0, "map", lambda kind, text: None)
    if node.hooks.setup:
        node.hooks.setup(ctx)
    made = [one for element in inputs[0] for one in called(node.kind, node.code, element, ctx)]
    return made + list((node.hooks.teardown and node.hooks.teardown(ctx)) or ())


def _operate(node: nodes.Operate, inputs: list[Any], texts: Texts) -> list[Any]:
    return _apply(nodes.Apply(node.input, *node.operator.python_step()), inputs, texts)


def called(kind: str, code: Any, element: Any, ctx: Context) -> list[Any]:
    """What comes of an element."""
    if kind == "map":
        return [code(element)]
    if kind == "filter":
        return [element] if code(element) else []
    if kind == "key_by":
        return [(code(element), element)]
    return list(code(element) if kind == "flat_map" else code(element, ctx))


def _group(node: nodes.Group, inputs: list[Any], _: Texts) -> list[Any]:
    ctx = Context(0, "reduce", lambda kind, text: None)
    if isinstance(node.aggregate, nodes.Counting):
        return [(key, many) for key, many in sorted(Counter(inputs[0]).items()) if many >= node.aggregate.least]
    groups: dict[Any, list[Any]] = defaultdict(list)
    for key, value in inputs[0]:
        groups[key].append(value)
    if node.hooks.setup:
        node.hooks.setup(ctx)
    made = [one for key in sorted(groups) for one in _reduced(node, key, groups[key], ctx)]
    return made + list((node.hooks.teardown and node.hooks.teardown(ctx)) or ())


def _reduced(node: nodes.Group, key: Any, values: list[Any], ctx: Context) -> list[Any]:
    if isinstance(node.aggregate, nodes.Postings):
        return [(key, sorted(Counter(values).items()) if node.aggregate.counts else sorted(set(values)))]
    if node.combine is not None:
        values = [value for _, value in node.combine(key, iter(values), ctx)]
    elif node.aggregate is not None:
        values = [aggregated(node.aggregate, values)]
    if node.reduce is not None:
        return list(node.reduce(key, iter(values), ctx))
    return [(key, values[0] if node.aggregate is not None else values)]


def _first(values: list[Any]) -> Any:
    return values[0]


def aggregated(aggregate: Any, values: list[Any]) -> Any:
    """The aggregate of some values."""
    if isinstance(aggregate, Operator):
        aggregate = aggregate.python_step()[1]
    plain: dict[str, Any] = {"Sum": sum, "Count": len, "Min": min, "Max": max, "First": _first, "Collect": list}
    if type(aggregate).__name__ in plain:
        return plain[type(aggregate).__name__](values)
    if type(aggregate).__name__ == "Reduce":
        return functools.reduce(aggregate.function, values)
    return aggregate.result(aggregate.fold(values))


def _repartition(node: nodes.Repartition, inputs: list[Any], _: Texts) -> list[Any]:
    many, place = node.partitions or 1, node.partitioner
    return sorted(inputs[0], key=lambda pair: (place(pair[0], many) % many if place else 0, pair[0]))


def _write(node: nodes.Write, inputs: list[Any], _: Texts) -> bytes:
    """Of elements whose text has nothing to escape."""
    rows = inputs[0] if node.format == "tsv" else [(element,) for element in inputs[0]]
    texts = [[one if isinstance(one, bytes) else str(one).encode() for one in row] for row in rows]
    return b"".join(b"\t".join(row) + b"\n" for row in texts)


_MEANINGS: dict[type[nodes.Node], Any] = {
    nodes.Scan: _scan, nodes.Tokens: _tokens, nodes.Apply: _apply, nodes.Group: _group,
    nodes.Operate: _operate, nodes.Repartition: _repartition, nodes.Write: _write,
    nodes.Items: lambda node, inputs, texts: list(node.items),
    nodes.Sort: lambda node, inputs, texts: sorted(inputs[0], key=lambda pair: (-pair[1], pair[0]))[: node.limit],
    nodes.Distinct: lambda node, inputs, texts: sorted(set(inputs[0])),
    nodes.Union: lambda node, inputs, texts: [element for branch in inputs for element in branch],
    Limit: lambda node, inputs, texts: inputs[0][: node.limit],
    nodes.Ends: lambda node, inputs, texts: inputs,
    nodes.Verify: lambda node, inputs, texts: inputs[0],
    nodes.Cache: lambda node, inputs, texts: inputs[0],
    nodes.Checkpoint: lambda node, inputs, texts: inputs[0],
    nodes.Collect: lambda node, inputs, texts: inputs[0][: node.limit],
    nodes.Size: lambda node, inputs, texts: len(inputs[0]),
    nodes.Total: lambda node, inputs, texts: sum(inputs[0]),
}  # fmt: skip
