"""Computes the mean and the median of dates and timestamps, as those of their microseconds since 1970."""

from __future__ import annotations

from mrcore.dataflow.expr.expressions import Expr
from mrcore.dataflow.expr.operands import call
from mrcore.engine.expr.expressions import TIMES
from mrcore.plan.coercion import fit_expression
from mrcore.plan.logical_types import annotated, evaluate
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import NO_COLUMNS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.plan.nodes import Node


def has_times(rows: Node, values: Expr) -> bool:
    """Whether the values are dates or timestamps, or text that clearly holds them."""
    value = evaluate(schema_of(rows) or NO_COLUMNS, fit_expression(rows, values.made))
    if value.type != "string":
        return value.type in TIMES
    from mrcore.plan.text_times import are_clearly_times

    return are_clearly_times(rows, value)


def average_time(rows: Node, method: str, times: Expr, aggregate: Callable[[str, Expr], Expr]) -> Expr:
    """Returns the ``mean`` or the ``median`` of times, as a timestamp in their zone.

    Args:
        aggregate: adds an aggregate function of some values to the grouping, and returns its result column.
    """
    counts = times.dt.epoch("us")
    average = aggregate(method, counts).round().cast(int)
    # After the year 2255, a float lacks the microseconds, and may even round the last timestamp out of range.
    bounded = average.clip(aggregate("min", counts), aggregate("max", counts))
    logical = evaluate(schema_of(rows) or NO_COLUMNS, fit_expression(rows, times.made)).logical
    return Expr(annotated(call("dt.from_epoch", bounded, "us").made, logical))
