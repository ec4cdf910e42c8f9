"""The methods of datasets that sort, join and reduce Python elements, as opposed to the columns of rows."""

from __future__ import annotations

import functools
import operator
from typing import Any

from mrcore.dataflow.arguments import require_function
from mrcore.engine.aggregates import Max, Mean, Min, Sum, check_aggregate
from mrcore.engine.functions.elements import listed
from mrcore.errors import UsageError
from mrcore.plan import nodes
from mrcore.plan.properties import element_type, has_groups, schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.executors import Executor
    from mrcore.plan.nodes import Node

# The remedy for calling each method of pairs on rows.
_FOR_ROWS = {
    "keys": ".columns lists the column names, and field('column') gives the values of one column",
    "values": "write field('column') for one column, or map(lambda row: tuple(row.values()))",
    "map_values": "write with_columns(v=mr.col('v') + 1), or call key_by() first",
    "flat_map_values": "write explode('column'), or call key_by() first",
    "cogroup": "write join(other, on='column'), or call key_by() first",
    "join": "pass on='column' for two datasets of rows, or call key_by() first",
}


def check_pairs(method: str, plan: Node) -> None:
    """Raises ``UsageError`` if the elements are known not to be ``(key, value)`` pairs."""
    if schema_of(plan) is not None:
        raise UsageError(f"{method}() needs (key, value) pairs, got rows: {_FOR_ROWS[method]}")
    if (kind := element_type(plan)) in ("bytes", "str"):
        raise UsageError(f"{method}() needs (key, value) pairs, got {kind}: call key_by() or map() first")


def check_bounded(method: str, plan: Node, remedy: str) -> None:
    """Raises a ``UsageError`` that names ``method`` and suggests ``remedy`` if the plan is a stream."""
    if not plan.is_bounded:
        raise UsageError(f"{method}() needs all elements, but a stream is unbounded: remove follow=True, or {remedy}")


def with_values_mapped(plan: Node, function: Any, flattens: bool) -> Node:
    """Returns the plan node of ``map_values(function)``, or of ``flat_map_values(function)`` if ``flattens`` is set."""
    from mrcore.engine.functions.pair_functions import FlatMapValues, MapValues, count_values

    step = FlatMapValues if flattens else MapValues
    function = require_function(step.step, function)
    check_pairs(step.step, plan)
    if function is len and has_groups(plan):
        function = count_values
    if flattens:
        from mrcore.dataflow.diagnostics.lost_results import warn_of_lost_result

        warn_of_lost_result("the function of flat_map_values()", function)
    return nodes.Apply(plan, "flat_map" if flattens else "map", step(function))


def sorted_elements(plan: Node, method: str, key: Any, descending: object) -> Node:
    """Returns the plan node that sorts elements by an optional key function. Errors name ``method``."""
    check_bounded(method, plan, "rank the rows of each window() in a batch job")
    if key is not None and not callable(key):
        remedy = "for a column, write sort('column') or top_k(n, by='column')"
        raise UsageError(f"the key of {method}() must be a function, got {key!r}: {remedy}")
    if not isinstance(descending, int):
        raise UsageError(
            f"{method}() with a key function sorts in only one direction: write True or False, got {descending!r}"
        )
    return nodes.SortBy(plan, None if key is None else require_function(method, key), bool(descending))


def cogrouped(plans: Sequence[Node], how: str = "") -> Node:
    """Returns the node of :meth:`mrcore.Dataset.cogroup`, or of a join of pairs."""
    method = "join" if how else "cogroup"
    for plan in plans:
        if how != "cross":
            check_pairs(method, plan)
        check_bounded(method, plan, "convert the elements to rows with named(), and join the rows")
    return nodes.CoGroup(tuple(plans), how)


def joined_elements(left: Node, right: Node, how: str, row_only_options: Mapping[str, object]) -> Node | None:
    """Implements :meth:`mrcore.Dataset.join` without key columns; returns None if it is a join of rows.

    Args:
        row_only_options: the arguments that only a join of rows accepts.
    """
    from mrcore.plan.text_rows import implied_columns

    have_columns = [schema_of(side) is not None or (how == "cross" and implied_columns(side)) for side in (left, right)]
    if all(have_columns):
        return None
    if passed_options := [name for name, value in row_only_options.items() if value]:
        raise UsageError(
            f"join() of pairs takes no {passed_options[0]}=: remove it, or make rows with named() and pass on="
        )
    return cogrouped([left, right], "outer" if how == "full" else how)


# ---- actions that reduce all elements to one value


def reduced(plan: Node, method: str, aggregate: Any) -> Node:
    """Returns a plan whose only element is the aggregate of all elements. For empty input, its output is empty."""
    check_bounded(method, plan, "write key_by(lambda _: 0).reduce_by_key(f).changes() for a running result")
    return nodes.Reduce(plan, aggregate)


def aggregate_of(function: Any) -> Any:
    """Returns the aggregate for the argument of :meth:`mrcore.Dataset.reduce`."""
    from mrcore.engine.functions.folds import Fold

    if not hasattr(function, "fold"):
        return Fold("reduce", require_function("reduce", function))
    check_aggregate(function)
    return function


def only_value(method: str, results: Sequence[Any], default: Any) -> Any:
    """Returns the value that a reduction of all elements has produced, or ``default`` if the dataset was empty.

    A ``default`` of ``...`` means that the user gave none, so an empty dataset raises ``UsageError``.
    """
    if not results and default is ...:
        raise UsageError(f"{method}() of an empty dataset has no result: pass default=None, or another default value")
    return results[0] if results else default


def _run(dataset: Dataset[Any], method: str, aggregate: Any, default: Any, executor: Executor | None) -> Any:
    """Runs a job that aggregates all elements, and returns the value, or ``default`` for an empty dataset."""
    return only_value(method, dataset._transform(reduced, method, aggregate).collect(executor), default)


def _sum(dataset: Dataset[Any], *, executor: Executor | None = None) -> Any:
    return _run(dataset, "sum", Sum(), 0, executor)


def _mean(dataset: Dataset[Any], *, executor: Executor | None = None) -> Any:
    return _run(dataset, "mean", Mean(), None, executor)


def _median(dataset: Dataset[Any], *, executor: Executor | None = None) -> Any:
    from mrcore.engine.aggregates.value_aggregates import Quantile

    return _run(dataset, "median", Quantile(0.5, interpolate=True), None, executor)


def _extreme(
    method: str,
    dataset: Dataset[Any],
    key: Callable[[Any], Any] | None = None,
    *,
    default: Any = ...,
    executor: Executor | None = None,
) -> Any:
    """Runs a job and returns the smallest or the largest element. ``method`` is ``min`` or ``max``."""
    from mrcore.engine.functions.folds import Fold

    if key is None:
        return _run(dataset, method, Min() if method == "min" else Max(), default, executor)
    if has_groups(dataset.plan):
        dataset = dataset.map(listed)
    keyed = dataset.key_by(require_function(method, key))  # a separate step, so that skip_bad covers its failures
    fold = Fold(method, operator.itemgetter(0))
    return only_value(method, keyed._transform(reduced, method, fold).values().collect(executor), default)


def _spread(method: str, dataset: Dataset[Any], ddof: int | None = None, *, executor: Executor | None = None) -> Any:
    """Runs a job and returns the standard deviation (``method`` is ``std``) or the variance (``var``).

    ``ddof`` is required, because data frames default to 1, whereas Spark RDDs and Dask bags default to 0.
    """
    from mrcore.engine.aggregates.moments import Std, Var
    from mrcore.engine.functions.folds import PopulationStd, PopulationVar

    if ddof not in (0, 1):
        choice = f"write {method}(ddof=0) to divide by n, or {method}(ddof=1) to divide by n - 1"
        raise UsageError(f"{method}() of elements needs ddof, got {ddof!r}: {choice}")
    aggregates = (PopulationVar, Var) if method == "var" else (PopulationStd, Std)
    return _run(dataset, method, aggregates[ddof](), None, executor)


STATISTICS: dict[str, Callable[..., Any]] = {
    "sum": _sum,
    "mean": _mean,
    "median": _median,
    **{name: functools.partial(_extreme, name) for name in ("min", "max")},
    **{name: functools.partial(_spread, name) for name in ("std", "var")},
}
"""The implementations of ``sum()`` and the other statistics for elements without columns. Each runs a job."""
