"""Decides what a group of rows keeps for its aggregates, and how their results are made of that."""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.engine.column_names import BOUNDS, NUMBER, WITHIN
from mrcore.engine.operators.row_spec import Windows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.row_spec import Grouping, RowAggregate, RowStep


class Result(NamedTuple):
    """How a column of the result is made; see ``mr_result`` in ``csrc/groupby/mr_result.h``."""

    kind: str
    source: int = 0
    nulls: int = 0
    more: tuple[int, ...] = ()
    type: str = "int"
    part: int = 0
    whole: int = 1
    cell_type: str = ""  # of lists that are no JSON


class Layout(NamedTuple):
    """What a group keeps, and what is made of it, in the terms of :mod:`mrcore.kernels.groupby.grouping` and
    :mod:`mrcore.kernels.groupby.gather`.

    Attributes:
        states: kind, type, column, the other column of a pair, and how many values.
        series: kind and column.
        selected: indices of the series of numbers that only exact quantiles need. Their values need no order.
    """

    states: tuple[tuple[str, str, int, int, int], ...]
    results: tuple[Result, ...]
    series: tuple[tuple[str, int], ...]
    selected: tuple[int, ...] = ()

    @property
    def has_lists(self) -> bool:
        """Whether a result is a list, which may take much memory."""
        return any(result.kind in ("top", "largest", "all") for result in self.results)


def has_series(aggregates: tuple[RowAggregate, ...]) -> bool:
    """Whether one of the aggregates needs the values of each group in an order (``csrc/aggregates/mr_series.h``)."""
    return any(aggregate.needs_series for aggregate in aggregates)


def is_distributed(grouping: Grouping, overlap: tuple[int, int]) -> bool:
    """Whether a batch job shuffles the groups in buckets. Otherwise they take sorted runs, as in streams.

    Sessions are found while sorted runs are merged. Overlapping windows give each key many states, and a sorted run
    stores the key only once for all of them.

    Args:
        overlap: the result of :func:`overlap_of`.
    """
    return not grouping.is_of_pieces and overlap == (0, 0)


def overlap_of(steps: tuple[RowStep, ...], grouping: Grouping) -> tuple[int, int]:
    """Returns size and distance of windows that overlap, if rows can be grouped before these get their groups.

    That takes as long as for one window. Values of a series are records of their own, so they need their windows first.
    So do the first and the last value if rows have no numbers, because groups are put together in the order of time.
    """
    last = steps[-1] if steps else None
    if not isinstance(last, Windows) or last.every == last.size or last.zone or grouping.by[:2] != BOUNDS:
        return 0, 0
    layout = layout_of(grouping)
    is_ordered = any(kind in ("first", "last") and by == column for kind, _, column, by, _ in layout.states)
    return (0, 0) if layout.series or is_ordered else (last.size, last.every)


def layout_of(grouping: Grouping) -> Layout:
    """Returns the states and series that the aggregates of a grouping need. Those of one column share them."""
    return _Planner(grouping).plan()


class _Planner:
    """Collects states and series."""

    def __init__(self, grouping: Grouping) -> None:
        self._grouping = grouping
        self._states = {("rows", "int", 0, 0, 0): 0}  # with their indices
        self._series: dict[tuple[str, int], int] = {}
        self._counted = set[int]()  # series whose values are needed in order, or are few
        self._number = -1  # of the column by which rows have an order; else they come in it
        if any(column.name == NUMBER for column in grouping.columns):
            self._number = grouping.index_of(NUMBER)
        if grouping.is_of_pieces:  # which are merged in the order of their times
            within = grouping.index_of(WITHIN)
            self._states |= {("min", "int", within, within, 0): 1, ("max", "int", within, within, 0): 2}

    def plan(self) -> Layout:
        """Returns the layout."""
        by = {name: index for index, name in enumerate(self._grouping.by)}
        shown = self._grouping.shown
        results = [Result("key", by[name]) for name in shown or by]
        for aggregate, column in zip(self._grouping.aggregates, self._grouping.results[len(results) :], strict=True):
            results.append(self._result(aggregate)._replace(cell_type=column.type if aggregate.as_cells else ""))
        selected = tuple([number for number in self._series.values() if number not in self._counted])
        return Layout(tuple(self._states), tuple(results), tuple(self._series), selected)

    def _state(self, kind: str, column: int, other: int = -1, limit: int = 0) -> int:
        """Returns the index of a state, which is new if no aggregate had it so far."""
        other = self._number if kind in ("first", "last") else other
        found = (kind, self._grouping.columns[column].type, column, column if other < 0 else other, limit)
        return self._states.setdefault(found, len(self._states))

    def _from_series(self, kind: str, order: str, column: int, part: int = 0, whole: int = 1) -> Result:
        series = self._series.setdefault((order, column), len(self._series))
        nulls = self._state("nulls", column)
        values = self._grouping.columns[column].type
        is_bucket = any(one.buckets == self._grouping.columns[column].name for one in self._grouping.aggregates)
        if kind not in ("at", "between") or values in ("string", "json", "binary") or is_bucket:
            self._counted.add(series)
        return Result(kind, series, nulls, (), values, part, whole)

    def _result(self, aggregate: RowAggregate) -> Result:
        native = aggregate.definition.native
        argument = aggregate.argument
        if not aggregate.column:
            return Result("rows")
        column = self._grouping.index_of(aggregate.buckets or aggregate.column)
        if aggregate.definition.takes_two_columns:
            return self._of_pairs(native.result, column, self._grouping.index_of(argument))
        if native.result in ("at", "between"):
            from mrcore.engine.aggregates.value_aggregates import fraction_of

            at = fraction_of(argument or "0.5")
            found = self._from_series(native.result, native.series, column, at.numerator, at.denominator)
            return found._replace(more=(1,)) if "nearest" in aggregate.definition.options else found
        if aggregate.is_long_top:
            return self._from_series("largest", "sorted", column, int(argument))
        if native.series:
            return self._from_series(native.result, native.series, column)
        nulls = self._state("nulls", column)
        limit = int(argument) if native.result == "top" else 0
        source, *more = [self._state(kind, column, limit=limit) for kind in native.states] or [0]
        return Result(native.result, source, nulls, tuple(more))

    def _of_pairs(self, kind: str, x: int, y: int) -> Result:
        """Returns a result of the co-moments of the rows in which neither column is null."""
        more = (self._state("sum", y, x), self._state("squares", x, y), self._state("squares", y, x))
        products = self._state("products", x, y)
        return Result(kind, self._state("sum", x, y), self._state("nulls", x, y), (*more, products))
