"""Plans window functions that depend on the order of rows, such as ``shift`` and ``rank``. Python computes them."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.expr.expressions import Expr, row_count
from mrcore.dataflow.expr.selection import is_bool
from mrcore.dataflow.methods.row_methods import as_read, column, new_name
from mrcore.engine.expr.expressions import Col
from mrcore.engine.functions.ordered_windows import ordered_results, partition_pair
from mrcore.engine.functions.row_makers import Named
from mrcore.engine.operators.builtins import Builtin
from mrcore.formats.row_form import Column
from mrcore.plan.logical_types import annotated
from mrcore.plan.nodes import Apply, Operate
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import NO_COLUMNS, PLAIN, TIMEDELTA

TYPE_CHECKING = False
if TYPE_CHECKING:

    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.expr.placeholders import Ordered

# Their names in the pickled plans of mrcore 0.10.0.
_pair = partition_pair
_results = ordered_results


def computed(rows: Dataset[Any], number: str, found: Ordered, name: str) -> Dataset[Any]:
    """Returns the column ``number`` of rows, which is their position, and the result of a function as ``name``."""
    method, (setting, is_reversed) = found.method, found.option
    value, ties = new_name(rows, "value"), new_name(rows, "ties")
    rows = rows.with_columns(**{value: as_read(rows.plan, found.arguments[0])})
    if method.endswith(("sum", "mean")):  # adding 0 refuses what is no number, and reads a text column of numbers
        numbers = (column(value) & True).cast(int) if is_bool(rows.plan, column(value).made) else column(value)
        rows = rows.with_columns(numbers + 0)
    rows = rows.select(*map(column, (number, value, *found.keys)))
    if method == "rank":
        if setting in ("average", "max"):
            rows = rows.with_columns(**{ties: row_count().over(*found.keys, value)})
        rows = rows.sort_by(value, descending=is_reversed)
    elif is_reversed:
        rows = rows.sort_by(number, descending=True)
    is_float = method == "rolling_mean" or setting == "average"
    is_count = method in ("rank", "cum_count")
    logical = PLAIN if is_count else (schema_of(rows.plan) or NO_COLUMNS).logical_type(value)
    kind = "float" if is_float and logical.unit != TIMEDELTA else "int" if is_count else rows.schema[value]
    groups = _then(rows, Builtin("map", "partition_pair", (found.keys, (number, value, ties)))).group_by_key()
    results = _then(groups, Builtin("flat_map", "ordered_results", (method, setting)))
    source = (schema_of(rows.plan) or NO_COLUMNS)[value]
    non_numbers = source.markers if kind == "string" and not source.numbers else ()  # which error messages show
    columns = (Column(number, "int"), Column(name, kind, markers=non_numbers))
    results = type(rows)(Apply(results.plan, "map", Named(columns)))
    return results if logical == PLAIN else results.with_columns(Expr(annotated(Col(name), logical)))


def _then(elements: Dataset[Any], operator: Builtin) -> Dataset[Any]:
    return type(elements)(Operate(elements.plan, operator))
