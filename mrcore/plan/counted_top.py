"""Plans ``top(n)`` over elements that must be counted first, and warns users who expected a ranking by value.

In Spark, ``top(n)`` returns the largest elements. In mrcore it returns the most frequent elements. For distinct numbers
or pairs these are simply the smallest, each with a count of 1. A column's type can be checked at planning time. The
output type of a user function is known only at run time, so the result is inspected instead, which adds no per-element
cost.
"""

from __future__ import annotations

from mrcore.base.findings import Finding
from mrcore.base.notes import note
from mrcore.engine.functions.ranking_notes import ranking_note
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.properties import element_type
from mrcore.plan.text_rows import implied_columns


def counted_top(elements: Node, limit: int) -> Node:
    """Returns a plan for the ``limit`` most frequent elements and their counts."""
    counts = nodes.Group(elements, nodes.Counting(1))
    if element_type(elements) in ("bytes", "str"):
        return nodes.Sort(counts, limit)
    columns = implied_columns(elements) or ()
    if len(columns) != 1 or columns[0].type == "json":
        return nodes.Sort(counts, limit, checks_keys=True)
    (column,) = columns
    if column.type.startswith(("int", "uint", "float", "decimal")):
        note(Finding(ranking_note("numbers", f"top_k(n, by={column.name!r}) on the rows"), 0).text())
    return nodes.Sort(counts, limit)
