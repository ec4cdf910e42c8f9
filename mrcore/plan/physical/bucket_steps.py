"""Adds a native step that rounds the inputs of approximate quantiles to buckets before rows are aggregated.

After this step, an approximate quantile is an exact quantile of a column with few distinct values, and each group
counts how often each value occurs. :func:`mrcore.engine.aggregates.value_aggregates.bucket_of` is the Python
equivalent.
"""

from __future__ import annotations

from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.operators.row_spec import Select, Sessions, Windows, columns_after, columns_used

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.expr.expressions import Expression
    from mrcore.engine.operators.row_spec import RowStep
    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import GroupBy


def with_buckets(
    columns: tuple[Column, ...], steps: tuple[RowStep, ...], groups: GroupBy
) -> tuple[tuple[RowStep, ...], dict[str, None]]:
    """Returns the row steps, with a bucketing step if needed, and the names of the columns that ``groups`` reads.

    Args:
        columns: the input columns of the first step.
    """
    bucket_columns = {
        aggregate.buckets: _bucket_of(aggregate.column) for aggregate in groups.aggregates if aggregate.buckets
    }
    used_names = columns_used(groups.by, tuple([aggregate for aggregate in groups.aggregates if not aggregate.buckets]))
    if not bucket_columns:
        return steps, used_names
    ends_with_window = bool(steps) and isinstance(steps[-1], Windows | Sessions)  # the window step must stay last
    position = len(steps) - ends_with_window
    input_columns = [(column.name, Col(column.name)) for column in columns_after(columns, steps[:position])]
    return (
        *steps[:position],
        Select((*input_columns, *bucket_columns.items())),
        *steps[position:],
    ), used_names | dict.fromkeys(bucket_columns)


def _bucket_of(name: str) -> Expression:
    """Returns the expression that rounds a column to its bucket by Veltkamp splitting. Huge values are unchanged."""
    from mrcore.engine.aggregates.value_aggregates import BUCKET_FACTOR, BUCKETS_END

    number = Call("to_float", (Col(name),))
    larger = Call("multiply", (number, Lit(BUCKET_FACTOR)))
    bucket = Call("subtract", (larger, Call("subtract", (larger, number))))
    return Call("choose", (Call("less", (Call("absolute", (number,)), Lit(BUCKETS_END))), bucket, number))
