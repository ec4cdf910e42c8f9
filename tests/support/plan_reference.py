"""What a plan means: an interpreter of lists and dicts, against which rewrites, lowering and runs are tested.

It reads texts and tables from memory, runs each node on all elements at once, and knows neither stages nor tiers.
"""

from __future__ import annotations

import functools
import math
import re
from collections import Counter, defaultdict
from typing import Any

import over_reference
import reference

from mrcore.engine.context import Context
from mrcore.engine.expr.expressions import function_of
from mrcore.engine.functions import python_step
from mrcore.engine.functions.elements import with_file
from mrcore.engine.operators import Operator, row_spec
from mrcore.engine.spec import KeyExtraction
from mrcore.plan import nodes
from mrcore.plan.nodes import Limit
from mrcore.plan.properties import columns_of

Texts = dict[str, Any]  # by path: the bytes of a text, or the rows of a table
Row = dict[str, Any]


def interpret(plan: nodes.Node, texts: Texts) -> Any:
    """The elements of a plan in the order of ``collect()``; of an end what that gives: elements, lines, a number."""
    made: dict[bytes, Any] = {}
    for node in nodes.walk(plan):
        meaning = next(_MEANINGS[kind] for kind in type(node).__mro__ if kind in _MEANINGS)
        made[node.digest] = meaning(node, [made[one.digest] for one in node.inputs], texts)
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
    return _apply(nodes.Apply(node.input, *python_step(node.operator)), inputs, texts)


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
        aggregate = python_step(aggregate)[1]
    plain: dict[str, Any] = {"Sum": sum, "Count": len, "Min": min, "Max": max, "First": _first, "Collect": list}
    if type(aggregate).__name__ in plain:
        return plain[type(aggregate).__name__](values)
    if type(aggregate).__name__ == "Reduce":
        return functools.reduce(aggregate.function, values)
    return aggregate.result(aggregate.fold(values))


def _repartition(node: nodes.Repartition, inputs: list[Any], _: Texts) -> list[Any]:
    many = node.partitions or 1
    place = node.partitioner
    return sorted(inputs[0], key=lambda pair: (place(pair[0], many) % many if place else 0, pair[0]))


def _write(node: nodes.Write, inputs: list[Any], _: Texts) -> bytes:
    """Of elements whose text has nothing to escape."""
    rows = inputs[0] if node.format == "tsv" else [(element,) for element in inputs[0]]
    texts = [[one if isinstance(one, bytes) else str(one).encode() for one in row] for row in rows]
    return b"".join(b"\t".join(row) + b"\n" for row in texts)


# ---- rows


def _evaluator(expression: Any) -> Any:
    return function_of(expression, lambda row, name: row[name])


def _after_step(step: Any, rows: list[Row]) -> list[Row]:
    """The rows after a filter, a projection or an explode, be it a node or a step inside a scan."""
    if isinstance(step, nodes.Where | row_spec.Where):
        test = _evaluator(step.condition)
        return [row for row in rows if test(row) is True]
    if isinstance(step, nodes.Select | row_spec.Select):
        columns = {name: _evaluator(value) for name, value in step.columns}
        return [(row if step.keeps else {}) | {name: value(row) for name, value in columns.items()} for row in rows]
    (name,) = step.names
    of_null, of_empty = [[None] if is_kept else [] for is_kept in (step.keep_nulls, step.empty_as_null)]
    return [row | {name: value} for row in rows for value in (of_null if row[name] is None else row[name] or of_empty)]


def _table(node: nodes.Table, _: Any, texts: Texts) -> list[Row]:
    rows = [row for path in node.paths for row in texts[str(path)]]
    for step in node.steps:
        rows = _after_step(step, rows)
    return rows


def _key(row: Row, names: Any) -> tuple[Any, ...]:
    """Null is the least value."""
    return tuple((row[name] is not None, row[name]) for name in names)


def _sorted(rows: list[Row], by: Any) -> list[Row]:
    for name, descends in reversed(by):
        rows = sorted(rows, key=functools.partial(_key, names=[name]), reverse=descends)
    return rows


def _groups(rows: list[Row], by: Any) -> list[list[Row]]:
    groups = defaultdict(list)
    for row in rows:
        groups[_key(row, by)].append(row)
    return [groups[key] for key in sorted(groups)]


def _row_aggregate(aggregate: row_spec.RowAggregate, rows: list[Row]) -> Any:
    values = [row[aggregate.column] for row in rows if row[aggregate.column] is not None] if aggregate.column else rows
    if aggregate.function == "count":
        return len(values)
    if aggregate.function == "distinct":
        return len(set(values))
    if not values:
        return None
    if aggregate.function == "last":
        return values[-1]
    total = math.fsum if isinstance(values[0], float) else sum
    return {"sum": total, "min": min, "max": max, "first": _first}[aggregate.function](values)


def _group_by(node: nodes.GroupBy, inputs: list[Any], _: Texts) -> list[Row]:
    if not node.by:
        return [{one.name: _row_aggregate(one, inputs[0]) for one in node.aggregates}]
    return [
        {name: rows[0][name] for name in node.by} | {one.name: _row_aggregate(one, rows) for one in node.aggregates}
        for rows in _groups(inputs[0], node.by)
    ]


def _best(node: nodes.Best, inputs: list[Any], _: Texts) -> list[Row]:
    return [row for rows in _groups(inputs[0], node.by) for row in _sorted(rows, node.order)[: node.limit]]


def _join(node: nodes.Join, inputs: list[Any], _: Texts) -> list[Row]:
    """In the order of the keys. A key with a null meets nothing; such right rows come first, then such left ones.

    With ``maintain_order``, in that of the inputs instead, in which a missing partner comes last.
    """
    left_names, right_names = [[column.name for column in columns_of(side) or ()] for side in node.inputs]
    taken = {
        name + (node.suffix if name in left_names else ""): name for name in right_names if name not in node.right_on
    }
    inputs = [[dict(row) for row in rows] for rows in inputs]  # a union may have one object twice
    sides: dict[Any, tuple[list[Row], list[Row]]] = defaultdict(lambda: ([], []))
    for side, on in enumerate((node.left_on, node.right_on)):
        for row in inputs[side]:
            key = tuple(row[name] for name in on)
            sides[(0, -side) if None in key else (1, key)][side].append(row)
    joined = []  # pairs of a left and a right row
    for key in sorted(sides):
        lefts, rights = sides[key]
        if node.how in ("semi", "anti"):
            joined += [(left, None) for left in lefts if bool(rights) == (node.how == "semi")]
            continue
        pairs = [(left, right) for left in lefts for right in rights]
        if not rights and node.how in ("left", "outer"):
            pairs = [(left, dict.fromkeys(right_names)) for left in lefts]
        if not lefts and node.how in ("right", "outer"):
            on = dict(zip(node.left_on, node.right_on, strict=True))
            pairs = [({name: right.get(on.get(name)) for name in left_names}, right) for right in rights]
        joined += pairs
    if node.maintain_order:
        positions = [{id(row): position for position, row in enumerate(rows)} for rows in inputs]
        major_first = (0, 1) if node.maintain_order == "left" else (1, 0)
        joined.sort(key=lambda pair: [positions[side].get(id(pair[side]), math.inf) for side in major_first])
    return [left | {new: right[old] for new, old in taken.items() if right is not None} for left, right in joined]


def _row_index(node: nodes.RowIndex, inputs: list[Any], _: Texts) -> list[Row]:
    return [{node.name: number} | row for number, row in enumerate(inputs[0], node.offset)]


_MEANINGS: dict[type[nodes.Node], Any] = {
    nodes.Table: _table,
    nodes.GroupBy: _group_by,
    nodes.Best: _best,
    nodes.Join: _join,
    nodes.RowIndex: _row_index,
    nodes.Where: lambda node, inputs, texts: _after_step(node, inputs[0]),
    nodes.Select: lambda node, inputs, texts: _after_step(node, inputs[0]),
    nodes.Explode: lambda node, inputs, texts: _after_step(node.step, inputs[0]),
    nodes.Order: lambda node, inputs, texts: _sorted(inputs[0], node.by),
    nodes.Scan: _scan,
    nodes.Tokens: _tokens,
    nodes.Apply: _apply,
    nodes.Group: _group,
    nodes.Operate: _operate,
    nodes.Repartition: _repartition,
    nodes.Write: _write,
    nodes.Items: lambda node, inputs, texts: list(node.items),
    nodes.Sort: lambda node, inputs, texts: sorted(inputs[0], key=lambda pair: (-pair[1], pair[0]))[: node.limit],
    nodes.Distinct: lambda node, inputs, texts: sorted(set(inputs[0])),
    nodes.Union: lambda node, inputs, texts: [element for branch in inputs for element in branch],
    Limit: lambda node, inputs, texts: inputs[0][: node.limit],
    nodes.Slice: lambda node, inputs, texts: inputs[0][node.start : node.stop][:: -1 if node.is_reversed else 1],
    nodes.Over: lambda node, inputs, texts: over_reference.apply_step(node.step, *inputs),
    nodes.Ends: lambda node, inputs, texts: inputs,
    nodes.Verify: lambda node, inputs, texts: inputs[0],
    nodes.Cache: lambda node, inputs, texts: inputs[0],
    nodes.Checkpoint: lambda node, inputs, texts: inputs[0],
    nodes.Collect: lambda node, inputs, texts: inputs[0][: node.limit],
    nodes.Size: lambda node, inputs, texts: len(inputs[0]),
    nodes.Total: lambda node, inputs, texts: sum(inputs[0]),
}
