"""Has native code put the values of approximate quantiles into buckets before it groups rows.

Behind this step, such a quantile is an exact one of a column with few different values, and groups keep how often each
value occurs. See :func:`mrcore.engine.aggregates.value_aggregates.bucket_of`, which computes the same in Python.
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
    """Returns the steps on rows with one more, if groups need buckets, and the names of the columns that groups read.

    Args:
        columns: of the rows before the steps.
    """
    counted = {aggregate.buckets: _bucket_of(aggregate.column) for aggregate in groups.aggregates if aggregate.buckets}
    used = columns_used(groups.by, tuple([aggregate for aggregate in groups.aggregates if not aggregate.buckets]))
    if not counted:
        return steps, used
    is_last = bool(steps) and isinstance(steps[-1], Windows | Sessions)  # groups follow these directly
    at = len(steps) - is_last
    same = [(column.name, Col(column.name)) for column in columns_after(columns, steps[:at])]
    return (*steps[:at], Select((*same, *counted.items())), *steps[at:]), used | dict.fromkeys(counted)


def _bucket_of(name: str) -> Expression:
    from mrcore.engine.aggregates.value_aggregates import BUCKET_FACTOR, BUCKETS_END

    number = Call("to_float", (Col(name),))
    larger = Call("multiply", (number, Lit(BUCKET_FACTOR)))
    bucket = Call("subtract", (larger, Call("subtract", (larger, number))))
    return Call("choose", (Call("less", (Call("absolute", (number,)), Lit(BUCKETS_END))), bucket, number))
