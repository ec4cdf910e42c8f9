"""``top(n)`` of elements that it has to count first, and the note for those who expected it to rank them.

In Spark, ``top(n)`` returns the largest elements. Here it returns the most frequent ones, which for distinct numbers or
pairs are simply the smallest, each with the count 1. The type of a column is known when the job is planned. What
functions make is known only when it runs, so the result is inspected, which costs nothing for each element.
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
    """Returns the most frequent elements with their counts."""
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
