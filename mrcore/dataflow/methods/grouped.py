"""The result of ``group_by()``, and the validation of its aggregates."""

from __future__ import annotations

import contextlib
from typing import Any, Generic, NoReturn, Self, TypeVar

from msgspec.structs import replace

from mrcore.base.shell import quote_option
from mrcore.dataflow.arguments import explains_methods, missing_attribute_error, whole_number
from mrcore.dataflow.methods.column_checks import (
    UNSEEN,
    check_column,
    check_keys_of,
    has_truth_values,
    is_timedelta,
    key_types,
    order_of,
    refuse_arrow_value,
)
from mrcore.engine.aggregates import Count, Min
from mrcore.engine.aggregates.registry import AGGREGATES, identify
from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_spec import RowAggregate
from mrcore.errors import UsageError, type_error, wrong_column_type
from mrcore.formats.row_form import NUMBERS, WIDE_DECIMALS
from mrcore.kernels.values.value import DECIMALS
from mrcore.plan.clocks import has_event_time
from mrcore.plan.json_keys import needing_keys
from mrcore.plan.lists import field_paths, with_field_columns
from mrcore.plan.nodes import GroupBy
from mrcore.plan.properties import columns_of, schema_of
from mrcore.plan.sort_keys import fit_order
from mrcore.plan.text_keys import PARSED, fit_aggregates, with_original_texts
from mrcore.plan.text_numbers import column_value, note_float_keys, why_text_in

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.readers.sources import Schema
    from mrcore.engine.keyed.keyed_process import KeyedProcess
    from mrcore.plan.nodes import Node
    from mrcore.windowing.times import Timedelta

DatasetT = TypeVar("DatasetT")

_PASS_THROUGH_AGGREGATES = ("first", "last", "collect")  # aggregates that pass values through without inspecting them
_NUMERIC = (*NUMBERS, *DECIMALS, *WIDE_DECIMALS, "uint64")


@explains_methods
class Grouped(Generic[DatasetT]):
    """Rows in groups, as :meth:`mrcore.Dataset.group_by` returns them. Each method turns them into a dataset.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales.group_by("country", "year").agg(total=mr.col("amount").sum()).show()
        country  year  total
        string   int   float
        DE       2025  40.0
        DE       2026  20.5
        FR       2025  7.25
    """

    __slots__ = ("_by", "_lineage", "_make", "_plan", "_replaced", "_unkeyed")

    def __init__(self, plan: Node, by: tuple[str, ...], make: Callable[[Node], Dataset[Any]]) -> None:
        self._plan = plan
        self._by = by
        self._make = make
        # The plan before computed keys were added, and the expressions of those keys.
        self._unkeyed: tuple[Node, dict[str, Any]] = plan, {}
        self._replaced: dict[str, bool] = {}  # the columns that keys shadow; true if the key was a keyword argument

    def _set_keys(self, columns: Sequence[Any], computed: dict[str, Any]) -> Self:
        """Sets the group keys from the arguments of ``group_by()``, adds computed keys as columns, and returns self."""
        self._by = tuple(columns)
        are_names = all(isinstance(column, str) for column in columns) and len(set(columns)) == len(columns)
        if computed or not are_names or field_paths(self._plan, columns):
            from mrcore.dataflow.expr.expressions import Expr
            from mrcore.dataflow.expr.selection import named_columns

            keys = named_columns("group_by", self._plan, columns, computed)
            schema = schema_of(self._plan)
            paths = field_paths(self._plan, keys)
            computed_keys = {
                name: key for name, key in keys.items() if name in computed or name in paths or key != Col(name)
            }
            key_expressions = {name: key if callable(key) else Expr(key) for name, key in computed_keys.items()}
            self._by = tuple(keys)
            self._unkeyed = (self._plan, key_expressions)
            self._replaced = {name: name in computed for name in key_expressions if schema is None or name in schema}
            self._plan = self._make(self._plan).with_columns(**key_expressions).plan if key_expressions else self._plan
        check_keys_of(self._plan, self._by)
        return self

    def __repr__(self) -> str:
        from mrcore.plan.explain import show_chain

        calls = f"{show_chain(self._plan)}.group_by({', '.join(map(repr, self._by))})"
        return f"<{calls}: call len() or agg() to get a dataset>"

    if not TYPE_CHECKING:

        def __getattr__(self, name):
            raise missing_attribute_error(self, "a grouped dataset", name)

    def __getitem__(self, column: Any) -> NoReturn:
        from mrcore.dataflow.diagnostics.guesses import CallError

        name = column if isinstance(column, str) else "column"
        raise CallError(f"a grouped dataset cannot be indexed: write agg(mr.col({name!r}).sum())")

    def agg(self, /, *aggregates: Any, **results: Any) -> Dataset[dict[str, Any]]:
        """Returns one row per group: the key columns, then one column for each aggregate.

        Aggregate objects such as ``mr.sum("v")`` follow SQL instead of Polars: all of them ignore nulls, and the sum of
        no values is null. A sum or mean of floats is the float nearest to the exact result.

        If a computed group key has the same name as an input column, aggregates of that name read the input column, not
        the key.

        Args:
            aggregates: expressions with aggregates, or lists of them.
            results: aggregates as keyword arguments that name their output columns, such as ``total=mr.sum("v")`` or
                ``total=mr.col("v").sum()``.

        Raises:
            UsageError: an argument is not a column aggregate, or a column does not exist or has the wrong type.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> amount = mr.col("amount")
            >>> sales.group_by("country").agg(mr.len(), amount.sum(), spread=amount.max() - amount.min()).show()
            country  len  amount  spread
            string   int  float   float
            DE       3    60.5    32.0
            FR       1    7.25    0.0
        """
        is_plain = not aggregates and are_plain_aggregates(self._plan, results) and not self._replaced
        if not is_plain:
            from mrcore.dataflow.expr.selection import flattened, named_columns
            from mrcore.dataflow.methods.key_selectors import key_patterns

            aggregates = tuple(flattened(aggregates))
            patterns = key_patterns(self._plan, aggregates)
            results = named_columns("agg", self._plan, aggregates, results, self._by)
        for name in results:
            if name in self._by:
                raise UsageError(f"duplicate column name: {name!r} is a key column: rename the aggregate with alias()")
        return self._grouped(self._plan, results) if is_plain else self._aggregate_expressions(results, patterns)

    def _restate(self, error: UsageError, call: Any, frame: Any) -> None:
        """Rewrites the message of a type error so that it quotes the expression as the user wrote it."""
        from mrcore.dataflow.expr.type_errors import restate

        restate(error, call, frame, self._make(self._unkeyed[0]), self._by)

    def _aggregate_expressions(self, results: dict[str, Any], patterns: list[str]) -> Dataset[dict[str, Any]]:
        """Plans ``agg()`` for general expressions, as opposed to plain aggregate objects such as ``mr.sum("v")``."""
        from mrcore.dataflow.methods.aggregation import aggregate, preserve_shadowed_columns, with_lists

        def group(rows: Dataset[Any], objects: dict[str, Any]) -> Dataset[Any]:
            return self._grouped(rows.plan, objects)

        def planned(keyed: Dataset[Any] | None, expressions: dict[str, Any]) -> Dataset[Any]:
            rows = self._make(needing_keys(self._plan if keyed is None else keyed.plan, patterns))
            return aggregate(rows, self._by, expressions, group, is_whole=is_whole)

        is_whole = type(self) in (Grouped, OrderedGroups)
        unkeyed = self._make(self._unkeyed[0])
        keys = self._unkeyed[1]
        keyed, expressions = preserve_shadowed_columns(unkeyed, keys, with_lists(results, implodes=is_whole))
        try:
            groups = planned(keyed, expressions)
        except UsageError as error:  # the error must name the user's column, not its temporary copy
            error.args = error.args if keyed is None else (str(error).replace(" of the row", ""),)
            raise
        if keyed is not None and not self._plan.is_bounded:
            keywords = [name for name, is_keyword in self._replaced.items() if is_keyword]
            with contextlib.suppress(UsageError):  # if the old plan is invalid, no earlier release can have run it
                former = planned(*preserve_shadowed_columns(unkeyed, keys, results, keywords))
                return self._make(_with_former(groups.plan, (groups.plan, former.plan)))
        return groups

    def _grouped(self, plan: Node, results: dict[str, Any]) -> Dataset[dict[str, Any]]:
        """Groups the rows of ``plan``, and computes a column for each aggregate object, such as ``mr.sum("v")``."""
        return self._make(with_original_texts(self._group_node(plan, results)))

    def _group_node(self, plan: Node, results: dict[str, Any]) -> GroupBy:
        """Builds the ``GroupBy`` node. Order-sensitive aggregates get the rows in event-time order, if there is one."""
        note_float_keys(plan, self._by)
        rows, aggregates = aggregates_of(plan, results)
        if any(aggregate.definition.is_order_sensitive for aggregate in aggregates) and has_event_time(rows):
            from mrcore.plan.keyed import in_time_order

            rows = in_time_order(rows, self._by, has_windows=type(self) not in (Grouped, OrderedGroups))
        return GroupBy(rows, self._by, aggregates)

    def process(
        self,
        function: KeyedProcess,
        *,
        schema: Schema | None = None,
        ttl: str | Timedelta | None = None,
        name: str | None = None,
    ) -> Dataset[Any]:
        """Runs a function with state and event-time timers on the rows of each key, in the order of their times.

        A stream holds each row until the watermark has passed the row's time, so results are delayed by the
        ``disorder`` of ``with_time()``. A row that arrives behind its own file's watermark is not processed: it is
        counted as late, and :meth:`late` returns it.

        The results depend only on the input, and are the same in a batch job. State that does not fit in memory spills
        to disk.

        Args:
            function: an instance of a subclass of :class:`mrcore.KeyedProcess`.
            schema: the columns of the dicts that the function yields, as for :func:`mrcore.read_csv`. A missing key is
                null. With None, the function may yield any objects, as :meth:`mrcore.Dataset.flat_map` does.
            ttl: a key's state expires after this much event time without a row for the key.
            name: the name of the operator in a stream's status. When you change the program, mrcore finds the
                operator's saved state by this name.

        Raises:
            UsageError: the rows have no event time (see :meth:`mrcore.Dataset.with_time`), or unknown columns.

        Example:
            >>> class NumberClicks(mr.KeyedProcess):
            ...     def on_row(self, key, row, ctx):
            ...         ctx.state = (ctx.state or 0) + 1
            ...         yield {"user": key, "number": ctx.state}
            ...
            >>> clicks = mr.read_csv("clicks/").with_time("ts")
            >>> clicks.group_by("user").process(NumberClicks(), schema="user string, number int").show()
            user    number
            string  int
            ann     1
            bob     1
            ann     2
            ann     3
            bob     2
        """
        from mrcore.dataflow.methods.keyed_methods import process

        if self._replaced:
            column = next(iter(self._replaced))
            raise UsageError(
                f"the key of group_by() would replace column {column!r} in the rows that process() gets: give it "
                "another name, as in group_by(key=...), or change the column with with_columns() first"
            )
        return self._make(process(self._plan, self._by, function, schema, ttl, name))

    def late(self) -> Dataset[Any]:
        """Returns the rows that arrive too late for :meth:`process`; see :meth:`mrcore.Dataset.late`.

        Example:
            >>> events = mr.from_dict({"second": [10, 60, 20], "user": ["ann", "ann", "bob"]})
            >>> events.with_time("second", unit="s", disorder="5s").group_by("user").late().collect()
            [{'second': 20, 'user': 'bob'}]
        """
        return self._make(self._unkeyed[0]).late()

    def len(self, name: str = "len") -> Dataset[dict[str, Any]]:
        """Returns the number of rows of each group.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.group_by("country").len("orders").collect()
            [{'country': 'DE', 'orders': 3}, {'country': 'FR', 'orders': 1}]
        """
        if not isinstance(name, str):
            raise UsageError(f"len({name!r}): a column name must be a str")
        return self.agg(**{name: Count()})

    def count(self) -> Dataset[dict[str, Any]]:
        """Returns the number of rows of each group, in a column named ``count``.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.group_by("country").count().collect()
            [{'country': 'DE', 'count': 3}, {'country': 'FR', 'count': 1}]
        """
        return self.len("count")

    def sum(self) -> Dataset[dict[str, Any]]:
        """Returns the sum of each non-key column.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.drop("year").group_by("country").sum().show()
            country  amount
            string   float
            DE       60.5
            FR       7.25
        """
        return self._aggregate_each_column("sum")

    def mean(self) -> Dataset[dict[str, Any]]:
        """Returns the mean of each non-key column.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.drop("country").group_by("year").mean().show()
            year  amount
            int   float
            2025  23.625
            2026  10.25
        """
        return self._aggregate_each_column("mean")

    def median(self) -> Dataset[dict[str, Any]]:
        """Returns the median of each non-key column.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.drop("year").group_by("country").median().show()
            country  amount
            string   float
            DE       12.5
            FR       7.25
        """
        return self._aggregate_each_column("median")

    def min(self) -> Dataset[dict[str, Any]]:
        """Returns the minimum of each non-key column.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.group_by("country").min().show()
            country  year  amount
            string   int   float
            DE       2025  8.0
            FR       2025  7.25
        """
        return self._aggregate_each_column("min")

    def max(self) -> Dataset[dict[str, Any]]:
        """Returns the maximum of each non-key column.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.group_by("country").max().show()
            country  year  amount
            string   int   float
            DE       2026  40.0
            FR       2025  7.25
        """
        return self._aggregate_each_column("max")

    def first(self) -> Dataset[dict[str, Any]]:
        """Returns the first row of each group.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.group_by("country").first().show()
            country  year  amount
            string   int   float
            DE       2025  40.0
            FR       2025  7.25
        """
        return self._aggregate_each_column("first")

    def last(self) -> Dataset[dict[str, Any]]:
        """Returns the last row of each group.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.group_by("country").last().show()
            country  year  amount
            string   int   float
            DE       2026  8.0
            FR       2025  7.25
        """
        return self._aggregate_each_column("last")

    def n_unique(self) -> Dataset[dict[str, Any]]:
        """Returns the number of distinct values in each non-key column.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.group_by("country").n_unique().show()
            country  year  amount
            string   int   int
            DE       2     3
            FR       1     1
        """
        return self._aggregate_each_column("n_unique")

    def _aggregate_each_column(self, method: str) -> Dataset[dict[str, Any]]:
        """Applies the aggregate ``method``, such as ``sum``, to each non-key column."""
        from mrcore.dataflow.expr.expressions import Expr, all_columns
        from mrcore.dataflow.methods.summary import is_summable
        from mrcore.dataflow.methods.time_averages import has_times
        from mrcore.engine.expr.expressions import Col

        value_columns = [column for column in columns_of(self._plan) or () if column.name not in self._by]
        needing_numbers = value_columns if method in ("sum", "mean", "median") else []
        if method != "sum":
            needing_numbers = [field for field in needing_numbers if not has_times(self._plan, Expr(Col(field.name)))]
        if non_numeric := [column.name for column in needing_numbers if not is_summable(self._plan, column)]:
            remedy = f"write agg(mr.col(mr.Int64, mr.Float64).{method}())"
            if reason := why_text_in(self._plan, column_value(self._plan, non_numeric[0])):
                remedy = f"{reason}; or {remedy}"
            raise UsageError(f"{method}() needs numbers, and column {non_numeric[0]!r} is not numeric: {remedy}")
        rows = self._make(self._plan)
        is_ordered = type(self) is OrderedGroups
        is_one_row = (type(self) is Grouped and method in ("first", "last")) or (is_ordered and method == "first")
        if is_one_row and self._plan.is_bounded and any(column.type == "json" for column in value_columns):
            # unique() supports lists and objects.
            selected_rows = rows.unique(self._by, keep=method, maintain_order=is_ordered)
            return selected_rows.select(*self._by, all_columns().exclude(*self._by))
        return self.agg(getattr(all_columns(), method)())

    def head(self, n: int = 5) -> Dataset[dict[str, Any]]:
        """Returns the first ``n`` rows of each group, with the keys as the first columns.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.group_by("country").head(2).show()
            country  year  amount
            string   int   float
            DE       2025  40.0
            DE       2026  12.5
            FR       2025  7.25
        """
        from mrcore.dataflow.expr.selection import column_names
        from mrcore.dataflow.methods.row_methods import restore_columns

        non_keys = [name for name in column_names("head", self._plan) if name not in self._by]
        return restore_columns(self.top(n, self._by[0]), [*self._by, *non_keys])

    def top(self, count: int, *columns: str, descending: bool | Sequence[bool] = True) -> Dataset[dict[str, Any]]:
        """Returns the top-N rows of each group, largest first. Groups are sorted by key.

        Ties keep their input order, so if several rows share the latest time, ``top(1, "time")`` returns the first of
        them. Null is less than all values, and NaN is the largest number. The ``count`` rows of one group must fit in
        memory.

        Args:
            count: the number of rows per group.
            columns: the sort key, most significant first.
            descending: pass False to keep the smallest values instead, or a list with one bool for each column.

        Raises:
            UsageError: a column does not exist, or has values of several types.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales.group_by("country").top(2, "amount").show()
            country  year  amount
            string   int   float
            DE       2025  40.0
            DE       2026  12.5
            FR       2025  7.25
        """
        from mrcore.plan.nodes import Best

        order = order_of("top", self._plan, columns, descending)
        count = whole_number(count, 1, "the count of top()")
        return self._make(fit_order(self._plan, order, lambda rows, by: Best(rows, self._by, by, count)))


class OrderedGroups(Grouped[Any]):
    """Groups in the order of their first rows: ``group_by(..., maintain_order=True)``."""

    __slots__ = ()

    def _grouped(self, plan: Node, results: dict[str, Any]) -> Dataset[dict[str, Any]]:
        """Groups the rows, and sorts the groups by the position of their first row."""
        from mrcore.dataflow.methods.row_methods import by_position, column, numbered

        rows, position_column = numbered(self._make(plan))
        groups = super()._grouped(rows.plan, {**results, position_column: Min(position_column)})
        return by_position(groups, position_column).drop(column(position_column))

    def top(self, count: int, *columns: str, descending: bool | Sequence[bool] = True) -> NoReturn:
        """Raises an error: ``top()`` is not supported with ``maintain_order=True``."""
        raise UsageError("top() and head() sort the groups by key: remove maintain_order=True")


def are_plain_aggregates(plan: Node, results: dict[str, Any]) -> bool:
    """Whether all results are aggregate objects, such as ``mr.sum("v")``, over columns that need no conversion."""
    for result in results.values():
        if (function := identify(result)) is None:
            return False
        takes_numbers = AGGREGATES[function[0]].takes == "numbers"
        for name in (result.column, getattr(result, "other", None)):
            if name is not None and (not isinstance(name, str) or (takes_numbers and has_truth_values(plan, name))):
                return False
            if name == "" and name in (schema_of(plan) or [name]):  # the unnamed column must be copied first
                return False
    return True


def aggregates_of(plan: Node, results: dict[str, Any]) -> tuple[Node, tuple[RowAggregate, ...]]:
    """Type-checks aggregate objects such as ``mr.sum("v")``, given by output name, and converts them for a plan.

    Returns ``plan`` with the input columns that they need, and a ``RowAggregate`` for each. It raises the errors of
    :meth:`Grouped.agg`.
    """
    row_aggregates = [_to_row_aggregate(name, aggregate) for name, aggregate in results.items()]
    plan = with_field_columns(plan, [column for aggregate in row_aggregates for column in aggregate.columns])
    plan, aggregates = fit_aggregates(plan, row_aggregates)
    types = key_types(plan)
    for row_aggregate, user_aggregate in zip(aggregates, results.values(), strict=True):
        for column in [name for name in row_aggregate.columns if not name.startswith(PARSED)]:
            is_key = row_aggregate.definition.takes == "any"
            is_passed_through = row_aggregate.function == "count" or (
                row_aggregate.function in _PASS_THROUGH_AGGREGATES and plan.is_bounded
            )
            if not is_passed_through:
                refuse_arrow_value(plan, column)
            if row_aggregate.function in ("var", "corr") and is_timedelta(plan, column):
                raise type_error(
                    repr(user_aggregate), "does not take timedeltas: apply dt.total_seconds() first", [column]
                )
            check_column(column, types, is_counted=is_passed_through, is_key=is_key)
            if types is not None and types[column] == UNSEEN and not is_key:
                raise wrong_column_type(
                    f"cannot infer a type, because there is no value of {column!r} in the first MiB: declare its "
                    f"type {_as_floats(column)}",
                    column,
                )
            if types is not None and row_aggregate.definition.takes == "numbers" and types[column] not in _NUMERIC:
                remedy = why_text_in(plan, column_value(plan, column)) or "convert it with cast(float)"
                if types[column] in ("date", "timestamp"):
                    remedy = "dt.epoch() converts times to numbers"
                raise type_error(
                    repr(user_aggregate), f"needs a numeric column, got {types[column]}: {remedy}", [column]
                )
    return plan, aggregates


def _to_row_aggregate(name: str, aggregate: Any) -> RowAggregate:
    """Validates an object such as ``mr.sum("v")``, and converts it to a ``RowAggregate`` with the output ``name``."""
    identity = identify(aggregate)
    if identity is None:
        raise UsageError(f"{name}={aggregate!r} is not a column aggregate, such as mr.len() or mr.col('v').sum()")
    row_aggregate = RowAggregate(name, identity[0], aggregate.column or "", identity[1])
    if not row_aggregate.column and row_aggregate.function != "count":
        remedy = row_aggregate.definition.usage or f"mr.{row_aggregate.function}('column')"
        raise UsageError(f"{name}={aggregate!r} needs a column: use {remedy}")
    for column in row_aggregate.columns:
        check_column(column, None)
    return row_aggregate


def _as_floats(column: str) -> str:
    """Returns the part of an error message that shows how to declare a column as float."""
    return f"with types={{{column!r}: 'float'}}, or {quote_option('--type', f'{column}=float')}"


def _with_former(plan: Node, former: tuple[Node, Node]) -> Node:
    """Returns the plan of an ``agg()`` call with ``former`` set in its ``GroupBy``, which only projections follow."""
    if isinstance(plan, GroupBy):
        return replace(plan, former=former)
    return plan.with_inputs((_with_former(plan.inputs[0], former),))
