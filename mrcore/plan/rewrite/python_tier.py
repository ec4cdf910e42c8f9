"""Replaces the shuffles that no fused stage can run with equivalent operators on pairs of Python objects."""

from __future__ import annotations

import sys

import msgspec

from mrcore.engine.functions.builtins import Builtin
from mrcore.engine.operators import row_spec
from mrcore.engine.operators.text import Tokenize
from mrcore.formats.row_form import WIDE_TYPES
from mrcore.plan import nodes
from mrcore.plan.key_checks import needs_recoding
from mrcore.plan.nodes import Group, Node, Operate

_COUNT = Builtin("aggregate", "Count")


def in_python(node: Node) -> Node:
    """Returns the Python implementation of a node that normally runs in native code. Other nodes are unchanged."""
    match node:
        case nodes.Tokens():
            return _tokens(node)
        case Group(aggregate=nodes.Counting(least=least)):
            counts = Group(_keyed(node.input), _COUNT, early=node.early)
            return _call(counts, "filter", "AtLeast", least) if least > 1 else counts
        case Group(aggregate=nodes.Postings(counts=with_counts)):
            return msgspec.structs.replace(node, aggregate=Builtin("aggregate", "Files", (with_counts,)))
        case nodes.GroupBy():
            return _groups(node)
        case nodes.Distinct(approx=False):
            return _call(Group(_keyed(node.input), _COUNT, early=True), "map", "key_of")
        case nodes.Sort():
            limit = min(node.limit, sys.maxsize)  # must fit in a MessagePack integer
            largest = Builtin("aggregate", "MostFrequent" if node.checks_keys else "Largest", (limit,))
            return _call(_aggregate_all(node.input, largest), "flat_map", "value_of")
        case nodes.SortLines():
            return _sorted_lines(node)
        case nodes.Size(input=nodes.Distinct() as distinct):  # only an approximate distinct() remains at this point
            return _total(node, _aggregate_all(distinct.input, Builtin("aggregate", "Estimate")))
        case nodes.Size():
            return _total(node, Group(_call(node.input, "map", "nothing_of"), _COUNT, partitions=1, early=True))
        case nodes.InSessions() | nodes.LateForSessions():
            return _sessions(node)
    return node


def _call(elements: Node, kind: str, name: str, *arguments: object) -> Node:
    """Returns a step that applies the built-in function ``name`` as a ``kind`` step, such as map or filter."""
    return Operate(elements, Builtin(kind, name, arguments))


def _tokens(node: nodes.Tokens) -> Node:
    """Returns a Python tokenizing step, or the node itself if its text scan can tokenize."""
    if not isinstance(node.input, nodes.Scan):
        return Operate(node.input, Tokenize(node.keys))
    if node.document:
        return _call(_tokens(nodes.Tokens(node.input, node.keys)), "map_record", "with_file")
    return Operate(node.input, Tokenize(node.keys)) if needs_recoding(node.keys, node.input.encoding) else node


def _groups(node: nodes.GroupBy) -> Node:
    """Returns a row aggregation as a Python shuffle of ``(key, row)`` pairs."""
    from mrcore.engine.rows.group_layout import has_series

    rows = _without_fused_steps(node.input) if isinstance(node.input, nodes.Table) else node.input
    keyed = _call(rows, "key_by", "KeyOfRow", node.by, has_series(node.aggregates))
    wide = tuple([column.name for column in node.columns if column.type in WIDE_TYPES])
    aggregate = Builtin("aggregate", "RowOfGroup", (node.by, node.aggregates, node.shown, wide))
    if node.by:
        return _call(Group(keyed, aggregate, early=True), "map", "value_of")
    # An empty input produces no group. Append the result for that case, and take whichever row comes first.
    group = _call(Group(keyed, aggregate, partitions=1, early=True), "map", "value_of")
    empty_result = nodes.Items(({result.name: result.definition.empty_result() for result in node.aggregates},))
    return nodes.Limit(nodes.Union((group, empty_result)), 1)


def _without_fused_steps(table: nodes.Table) -> Node:
    """Returns the table with its fused steps turned back into separate nodes."""
    rows: Node = msgspec.structs.replace(table, steps=())
    for step in table.steps:
        if isinstance(step, row_spec.Sessions):
            rows = _sessions(nodes.InSessions(rows, step.by, step.gap, step.grace, close_delay=step.close_delay))
        else:
            rows = Operate(rows, step)
    return rows


def _sessions(node: nodes.InSessions | nodes.LateForSessions) -> Node:
    """Returns nodes that bring the rows of each key together, and find its sessions there."""
    names = ()  # the column names of packed rows; empty because these rows are dicts
    groups = Group(_call(node.input, "map", "SessionPair", node.by, names))
    if isinstance(node, nodes.LateForSessions):
        return _call(groups, "flat_map", "RowsTooLate", node.gap, node.grace, node.close_delay, names)
    return _call(groups, "map_record", "RowsInSessions", node.gap, node.grace, node.close_delay, names)


def _sorted_lines(node: nodes.SortLines) -> Node:
    """Returns a Python sort of lines. It uses one partition, because hash partitions have no order among them."""
    keyed = _call(node.input, "key_by", "KeyOfLine", node.order)
    if node.order.unique:
        return _call(Group(keyed, Builtin("aggregate", "First"), partitions=1, early=True), "map", "sorted_element")
    return _call(nodes.Repartition(keyed, 1), "map", "sorted_element")


def _keyed(elements: Node) -> Node:
    """Returns pairs whose keys are the elements."""
    if isinstance(elements, Group) and elements.aggregate is elements.reduce is None:
        elements = _call(elements, "map", "listed")
    return _call(elements, "key_by", "same")


def _total(end: nodes.Size, count_pair: Node) -> Node:
    """Returns the action that replaces ``size()``, given a plan with one pair whose value is the count."""
    return nodes.Total(_call(count_pair, "map", "value_of"), number=end.number)


def _aggregate_all(elements: Node, aggregate: Builtin) -> Node:
    """Returns a dataset of one pair, whose value is the aggregate of all elements."""
    return Group(_call(elements, "key_by", "nothing"), aggregate, partitions=1, early=True)
