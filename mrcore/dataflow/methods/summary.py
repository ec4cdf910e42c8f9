"""Computes the summary statistics of ``describe()``."""

from __future__ import annotations

import datetime
from typing import Any

from mrcore.dataflow.expr.selection import column_names, flattened
from mrcore.dataflow.methods.column_checks import has_truth_values, is_timedelta
from mrcore.dataflow.methods.row_methods import NUMBERS, column, new_name
from mrcore.engine.expr.expressions import TIMES
from mrcore.errors import UsageError
from mrcore.plan.nodes import Items, Node
from mrcore.plan.properties import columns_of
from mrcore.plan.text_numbers import column_value, numbers_in, numbers_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.executors import Executor
    from mrcore.dataflow.expr.expressions import Expr
    from mrcore.formats.row_form import Column


def described(rows: Dataset[Any], percentiles: Any, executor: Executor | None) -> Dataset[Any]:
    """Implements :meth:`mrcore.Dataset.describe`."""
    if not column_names("describe", rows.plan):
        raise UsageError("describe() needs columns, and the input has none: declare them with types=")
    if not rows.plan.is_bounded:
        raise UsageError("describe() needs all rows, but a stream is unbounded: remove follow=True")
    percentiles = list(flattened([percentiles]))
    if not all(isinstance(fraction, int | float) for fraction in percentiles):
        raise UsageError(
            f"describe() needs percentiles from 0 to 1, got {percentiles!r}: to describe only some columns, select() "
            "the columns first"
        )
    if durations := [column(name) for name in rows.columns if is_timedelta(rows.plan, name)]:
        rows = rows.with_columns([duration.dt.total_seconds(fractional=True) for duration in durations])
    columns = described_columns(rows)
    quantiles = {f"{100 * fraction:g}%": fraction for fraction in sorted(percentiles)}
    aggregates = {
        (field.name, name): aggregate for field in columns for name, aggregate in _statistics(field, quantiles).items()
    }
    (row,) = rows.agg(
        **{f"{name} of {column_name}": aggregate for (column_name, name), aggregate in aggregates.items()}
    ).collect(executor)
    types = {field.name: float if is_number(field) or field.type in ("bool", "json") else str for field in columns}

    def cell(column_name: str, name: str) -> Any:
        """Returns the statistic ``name`` of a column, converted to the column's output type."""
        value = row.get(f"{name} of {column_name}")
        if rows.schema[column_name] in TIMES and type(value) is float:
            value = datetime.datetime(1970, 1, 1) + datetime.timedelta(microseconds=int(value))
            value = value.date() if rows.schema[column_name] == "date" and name != "mean" else value
        return None if value is None else types[column_name](value)

    names = ("count", "null_count", "mean", "std", "min", *quantiles, "max")
    lines = [(name, *[cell(column_name, name) for column_name in types]) for name in names]
    return type(rows)(Items(tuple(lines))).named(**{new_name(rows, "statistic"): str}, **types)


def described_columns(rows: Dataset[Any]) -> list[Column]:
    """Returns the columns for ``describe()``, with ``numbers`` set on each text column that holds numbers.

    This includes sparse columns, whose first numbers come after the rows that schema inference sampled.
    """
    columns = columns_of(rows.plan) or ()
    numbers = numbers_in(rows.plan, {field.name: column_value(rows.plan, field.name) for field in columns})
    numbers = {name: text for name, text in numbers.items() if not text.keeps_text}
    return [numbers[field.name].describe(field) if field.name in numbers else field for field in columns]


def is_number(field: Column) -> bool:
    """Whether a column is numeric, or is a text column of numbers."""
    return bool(field.numbers) or field.type.startswith(NUMBERS)


def is_summable(plan: Node, field: Column) -> bool:
    """Whether sum, mean and median apply to a column: it holds numbers, durations or bools."""
    if is_number(field) or is_timedelta(plan, field.name) or has_truth_values(plan, field.name):
        return True
    return numbers_of(plan, column_value(plan, field.name)) is not None


def _statistics(field: Column, quantiles: dict[str, float]) -> dict[str, Expr]:
    """Returns the aggregates of ``describe()`` that apply to a column's type, by statistic name."""
    values = column(field.name)
    if is_number(field):
        values = values * 1.0  # this also parses a text column of numbers
    aggregates = {"count": values.count(), "null_count": values.null_count()}
    if field.type != "json" or field.numbers:
        aggregates |= {"min": values.min(), "max": values.max()}
    if is_number(field) or field.type == "bool":
        aggregates["mean"] = values.mean()
    if field.type in TIMES:
        epoch_us = values.dt.epoch("us")
        aggregates |= {
            "mean": epoch_us.mean(),
            **{name: epoch_us.quantile(fraction) for name, fraction in quantiles.items()},
        }
    if is_number(field):
        aggregates |= {"std": values.std(), **{name: values.quantile(fraction) for name, fraction in quantiles.items()}}
    return aggregates
