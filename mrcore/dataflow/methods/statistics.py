"""Implements ``sum()``, ``min()`` and the other statistics of a dataset, for each column or for whole elements."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.diagnostics.guesses import argument_of_statistic
from mrcore.dataflow.methods.column_checks import is_timedelta
from mrcore.dataflow.methods.element_methods import STATISTICS
from mrcore.dataflow.methods.row_methods import column, null_of
from mrcore.dataflow.methods.summary import is_summable
from mrcore.dataflow.methods.time_averages import has_times
from mrcore.errors import UsageError
from mrcore.plan.properties import columns_of, has_groups
from mrcore.plan.unions import check_one_schema
from mrcore.plan.untyped_scores import scored_columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.dataflow.dataset import Dataset

    Rows = Dataset[Any]


def statistic_of(dataset: Rows, method: str, arguments: Mapping[str, Any]) -> Any:
    """Computes the statistic ``method``, such as ``sum``, of a dataset.

    With a key function, or for elements without columns, it runs a job and returns the value. Otherwise it returns a
    dataset of one row.
    """
    if callable(arguments.get("key")) or (
        columns_of(dataset._rows().plan) is None and not scored_columns(dataset.plan)
    ):
        if method not in ("min", "max") and has_groups(dataset.plan):
            name = {"std": "stdev", "var": "variance"}.get(method, method)
            remedy = "write map_values(sum)" if method == "sum" else f"write map_values(statistics.{name})"
            raise UsageError(f"{method}() needs numbers, got the groups of group_by_key(): for each key, {remedy}")
        if not callable(arguments.get("key")):
            check_one_schema(method, dataset.plan)
        return STATISTICS[method](dataset, **arguments)
    for name, value in arguments.items():
        if value is not (... if name == "default" else None):
            raise argument_of_statistic(method, value)
    return _statistic_per_column(method, dataset)


def _statistic_per_column(method: str, rows: Rows) -> Rows:
    """Returns one row with the aggregate ``method`` of each column, or null where it does not apply to the type."""
    rows = rows._rows()
    nulls = {}
    for field in columns_of(rows.plan) or ():
        applies = (method in ("min", "max") and field.type != "json") or is_summable(rows.plan, field)
        applies |= method in ("mean", "median") and has_times(rows.plan, column(field.name))
        # There is no type for squared durations.
        if not applies or (method == "var" and is_timedelta(rows.plan, field.name)):
            nulls[field.name] = null_of(field)
    aggregates = [getattr(column(name), "len" if name in nulls else method)() for name in rows.columns]
    summary = rows.select(aggregates)
    return summary.with_columns(**nulls) if nulls else summary
