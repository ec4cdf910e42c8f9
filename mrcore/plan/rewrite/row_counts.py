"""Has native code count rows where only their number is wanted: as a single group.

``size()`` is the length of what ``collect()`` returns, also where faulty rows are left out. So a job that skips them
reads all columns of CSV, and functions count the rows if a step before may fail. Values of Parquet have their types
already, and a key of JSON that a job does not need never stops it.
"""

from __future__ import annotations

from mrcore.engine.expr.expressions import Col, Lit
from mrcore.engine.operators.row_spec import RowAggregate
from mrcore.engine.scan.pruning import may_fail
from mrcore.formats.row_form import Columnar, JsonLines
from mrcore.plan.nodes import (
    Apply,
    Cache,
    Checkpoint,
    GroupBy,
    Join,
    Node,
    Over,
    RowBatches,
    RowIndex,
    Select,
    Size,
    Slice,
    Table,
    Total,
    Union,
    Where,
    rebuild,
    walk,
)
from mrcore.plan.properties import before_steps, columns_of

_ALL = "all rows"  # the key of the group


def count_rows(plan: Node, *, skips_bad: bool) -> Node:
    """Returns the plan with a group of all rows in place of the rows whose number is its end."""

    def change(node: Node) -> Node:
        if not isinstance(node, Size) or not _are_made_natively(node.input):
            return node
        from mrcore.engine.functions.row_functions import ColumnOf

        tables = [one for one in walk(node.input) if isinstance(one, Table)]
        checks_values = skips_bad and not all(isinstance(table.form, Columnar | JsonLines) for table in tables)
        read = (columns_of(node.input) or ()) if checks_values else ()
        names = [column.name for column in read if column.type != "json"]
        alike = Select(node.input, ((_ALL, Lit(1)), *[(name, Col(name)) for name in names]))
        counts = [RowAggregate(f"values of {name}", "count", name) for name in names]
        group = GroupBy(alike, (_ALL,), (RowAggregate("count", "count"), *counts))
        return Total(Apply(group, "flat_map", ColumnOf("count")), number=node.number)

    return rebuild(plan, change)


def _are_made_natively(rows: Node) -> bool:
    """Whether native code makes the rows, and no step on them may fail."""
    for node in walk(rows):
        made = [node.condition] if isinstance(node, Where) else []
        made += [one for _, one in node.columns] if isinstance(node, Select) else []
        if any(map(may_fail, made)):
            return False
    left = [rows]
    seen = set[bytes]()
    while left:
        maker = before_steps(left.pop())
        if isinstance(maker, Cache | Checkpoint) or (isinstance(maker, Union) and columns_of(maker) is not None):
            left += [one for one in maker.inputs if one.digest not in seen]
            seen.update(one.digest for one in maker.inputs)
        elif not isinstance(maker, Table | Join | GroupBy | Over | RowBatches | RowIndex | Slice):
            return False
    return True
