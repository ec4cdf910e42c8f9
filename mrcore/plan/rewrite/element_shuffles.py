"""Expands sorts, joins and other whole-dataset steps on Python elements into operators and shuffles.

A sort uses one partition, because hash partitions have no order among them, and sampling the input for key ranges would
call user functions twice. The reduce tasks still run in parallel: each takes a key range of that partition.
"""

from __future__ import annotations

from mrcore.engine.functions.builtins import Builtin
from mrcore.engine.functions.elements import INDEX
from mrcore.engine.functions.folds import Fold
from mrcore.engine.functions.sort_keys import SortKey
from mrcore.engine.operators.user_functions import MAP_PARTITIONS, PythonFunction, UserObject, wrap
from mrcore.plan import nodes
from mrcore.plan.nodes import Node, Operate
from mrcore.plan.ordering import in_logical_order
from mrcore.plan.properties import has_groups
from mrcore.plan.rewrite.rules import keeps_all
from mrcore.plan.row_index import through_pickles


def expand_element_shuffle(node: nodes.SortBy | nodes.CoGroup | nodes.Enumerate | nodes.Reduce) -> Node:
    """Returns the operators and shuffles that implement a sort, cogroup, enumeration or reduction."""
    if isinstance(node, nodes.SortBy):
        return _sorted(node)
    if isinstance(node, nodes.Reduce):
        return _reduced(node)
    if isinstance(node, nodes.Enumerate):
        rows = Operate(_storable(node.input), Builtin("map", "row_of_element"))
        return Operate(through_pickles(nodes.RowIndex(rows, INDEX)), Builtin("map", "indexed_element"))
    if node.how != "cross":
        return _cogrouped(node)
    # For a cross join, all elements get the same key, whose values stay in order.
    keyed = [Operate(in_logical_order(_storable(side)), Builtin("key_by", "nothing")) for side in node.branches]
    return Operate(_cogrouped(nodes.CoGroup(tuple(keyed), "inner")), Builtin("map", "value_of"))


def _sorted(node: nodes.SortBy) -> Node:
    """Returns the nodes of a sort. It is stable, because the values of a key keep their order of arrival."""
    key = SortKey(wrap(node.key), node.descending, node.limit)
    records = Operate(in_logical_order(_storable(node.input)), key)
    return Operate(nodes.Repartition(records, 1), Builtin("map", "sorted_element"))


def _reduced(node: nodes.Reduce) -> Node:
    """Returns the nodes of an aggregation in which all elements have the same key."""
    aggregate = node.aggregate
    elements = _storable(node.input)
    if not getattr(aggregate, "commutative", False):
        elements = in_logical_order(elements)
    if isinstance(aggregate, Fold):
        # Fold each task's elements first. A combiner alone would encode every element, and would fold whenever its
        # buffer is full, which depends on the task's memory.
        elements = Operate(elements, PythonFunction(MAP_PARTITIONS, UserObject(aggregate), called_by=aggregate.method))
    keyed = Operate(elements, Builtin("key_by", "nothing"))
    group = nodes.Group(keyed, aggregate, partitions=1, early=not keeps_all(aggregate))
    return Operate(group, Builtin("map", "value_of"))


def _cogrouped(node: nodes.CoGroup) -> Node:
    """Returns the nodes of a cogroup or a join; see :mod:`mrcore.kernels.python.pair_joins`."""
    method = "join" if node.how else "cogroup"
    sides = reversed(node.branches) if node.how else node.branches
    tagged = [Operate(_storable(pairs), Builtin("map", "tagged", (method, side))) for side, pairs in enumerate(sides)]
    groups = nodes.Group(nodes.Union(tuple(tagged)))
    if node.how:
        return Operate(groups, Builtin("flat_map", "JoinedPairs", (node.how,)))
    return Operate(groups, Builtin("map", "cogrouped", (len(tagged),)))


def _storable(elements: Node) -> Node:
    """Returns a plan whose elements can be shuffled: the value iterators of ``group_by_key()`` become lists."""
    return Operate(elements, Builtin("map", "listed")) if has_groups(elements) else elements
