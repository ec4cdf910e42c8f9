"""The statistics of ``describe()``."""

from __future__ import annotations

import datetime
from typing import Any

from mrcore.dataflow.expr.selection import column_names, flattened
from mrcore.dataflow.methods.column_checks import has_truth_values, is_timedelta
from mrcore.dataflow.methods.row_methods import NUMBERS, column, new_name
from mrcore.engine.expr.expressions import TIMES
from mrcore.errors import UsageError
from mrcore.plan.nodes import Items, Node
from mrcore.plan.properties import columns_of, schema_of
from mrcore.plan.schemas import NO_COLUMNS
from mrcore.plan.sparse_columns import with_later_numbers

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
        raise UsageError("describe() needs all rows, and a stream has no end: remove follow=True")
    percentiles = list(flattened([percentiles]))
    if not all(isinstance(one, int | float) for one in percentiles):
        raise UsageError(f"describe() needs percentiles from 0 to 1, got {percentiles!r}: select() the columns first")
    if durations := [column(name) for name in rows.columns if is_timedelta(rows.plan, name)]:
        rows = rows.with_columns([duration.dt.total_seconds(fractional=True) for duration in durations])
    columns = described_columns(rows)
    parts = {f"{100 * one:g}%": one for one in sorted(percentiles)}
    wanted = {(one.name, name): made for one in columns for name, made in _statistics(one, parts).items()}
    (row,) = rows.agg(**{f"{name} of {of}": made for (of, name), made in wanted.items()}).collect(executor)
    types = {one.name: float if is_number(one) or one.type in ("bool", "json") else str for one in columns}

    def cell(of: str, name: str) -> Any:
        value = row.get(f"{name} of {of}")
        if rows.schema[of] in TIMES and type(value) is float:
            value = datetime.datetime(1970, 1, 1) + datetime.timedelta(microseconds=int(value))
            value = value.date() if rows.schema[of] == "date" and name != "mean" else value
        return None if value is None else types[of](value)

    names = ("count", "null_count", "mean", "std", "min", *parts, "max")
    lines = [(name, *[cell(of, name) for of in types]) for name in names]
    return type(rows)(Items(tuple(lines))).named(**{new_name(rows, "statistic"): str}, **types)


def described_columns(rows: Dataset[Any]) -> list[Column]:
    """Returns the columns with their ``numbers``, even if these begin only after the sample."""
    columns = columns_of(rows.plan) or ()
    sparse = with_later_numbers(schema_of(rows.plan) or NO_COLUMNS, [field.name for field in columns])
    return [sparse.get(field.name, field) for field in columns]


def is_number(of: Column) -> bool:
    """Whether a column has numbers, also as text."""
    return bool(of.numbers) or of.type.startswith(NUMBERS)


def is_summable(plan: Node, of: Column) -> bool:
    """Whether a column has a sum, a mean and a median."""
    return is_number(of) or is_timedelta(plan, of.name) or has_truth_values(plan, of.name)


def _statistics(of: Column, parts: dict[str, float]) -> dict[str, Expr]:
    values = column(of.name)
    if is_number(of):
        values = values * 1.0  # which also reads a text column of numbers
    made = {"count": values.count(), "null_count": values.null_count()}
    if of.type != "json" or of.numbers:
        made |= {"min": values.min(), "max": values.max()}
    if is_number(of) or of.type == "bool":
        made["mean"] = values.mean()
    if of.type in TIMES:
        counts = values.dt.epoch("us")
        made |= {"mean": counts.mean(), **{name: counts.quantile(part) for name, part in parts.items()}}
    if is_number(of):
        made |= {"std": values.std(), **{name: values.quantile(part) for name, part in parts.items()}}
    return made
