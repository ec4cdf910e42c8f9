"""Rewrites ``size()`` as a native aggregation with a single group.

``size()`` must equal the length of ``collect()``, even when bad rows are skipped. A job that skips them therefore reads
all CSV columns, and Python counts the rows if an earlier step may fail. Parquet values are already typed, and a JSON
key that a job does not use never causes an error.
"""

from __future__ import annotations

from mrcore.engine.column_names import HIDDEN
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
from mrcore.plan.properties import below_native_steps, columns_of

_ALL = "all rows"  # the key of the group
_UNNAMED = f"{HIDDEN}unnamed"


def count_rows(plan: Node, *, skips_bad: bool) -> Node:
    """Returns a plan in which ``size()`` counts rows with a native aggregation, where that is safe."""

    def change(node: Node) -> Node:
        if not isinstance(node, Size) or not _are_made_natively(node.input):
            return node
        from mrcore.engine.functions.row_functions import ColumnOf

        tables = [source for source in walk(node.input) if isinstance(source, Table)]
        checks_values = skips_bad and not all(isinstance(table.form, Columnar | JsonLines) for table in tables)
        checked_columns = (columns_of(node.input) or ()) if checks_values else ()
        names = [column.name for column in checked_columns if column.type != "json"]
        # An aggregate cannot read a column whose name is empty.
        inputs = {name or _UNNAMED: Col(name) for name in names}
        keyed_rows = Select(node.input, ((_ALL, Lit(1)), *inputs.items()))
        counts = [RowAggregate(f"values of {name}", "count", name) for name in inputs]
        group = GroupBy(keyed_rows, (_ALL,), (RowAggregate("count", "count"), *counts))
        return Total(Apply(group, "flat_map", ColumnOf("count")), number=node.number)

    return rebuild(plan, change)


def _are_made_natively(rows: Node) -> bool:
    """Whether native code produces the rows, and none of their steps can fail."""
    for node in walk(rows):
        expressions = [node.condition] if isinstance(node, Where) else []
        expressions += [value for _, value in node.columns] if isinstance(node, Select) else []
        if any(map(may_fail, expressions)):
            return False
    stack = [rows]
    seen = set[bytes]()
    while stack:
        producer = below_native_steps(stack.pop())
        if isinstance(producer, Cache | Checkpoint) or (
            isinstance(producer, Union) and columns_of(producer) is not None
        ):
            stack += [source for source in producer.inputs if source.digest not in seen]
            seen.update(source.digest for source in producer.inputs)
        elif not isinstance(producer, Table | Join | GroupBy | Over | RowBatches | RowIndex | Slice):
            return False
    return True
