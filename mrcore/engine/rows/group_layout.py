"""Plans which aggregate states each group stores, and how the result columns are computed from them."""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.engine.column_names import BOUNDS, NUMBER, WITHIN
from mrcore.engine.operators.row_spec import Windows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.row_spec import Grouping, RowAggregate, RowStep


class Result(NamedTuple):
    """Describes how one result column is computed; see ``mr_result`` in ``csrc/groupby/mr_result.h``."""

    kind: str
    source: int = 0
    nulls: int = 0
    more: tuple[int, ...] = ()
    type: str = "int"
    part: int = 0
    whole: int = 1
    cell_type: str = ""  # the column type of a list result that is not stored as JSON


class Layout(NamedTuple):
    """The aggregate states and result columns of a grouping.

    It configures :mod:`mrcore.kernels.groupby.grouping` and :mod:`mrcore.kernels.groupby.gather`.

    Attributes:
        states: for each state, its kind, type, input column, second input column, and the number of values it keeps.
        series: the kind and input column of each series. A series is the ordered values of a group, as a median needs.
        selected: the indices of the numeric series that only exact quantiles use. Their values need not be sorted.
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
    """Returns whether any aggregate needs the ordered values of each group (``csrc/aggregates/mr_series.h``)."""
    return any(aggregate.needs_series for aggregate in aggregates)


def is_distributed(grouping: Grouping, overlap: tuple[int, int]) -> bool:
    """Returns whether a batch job shuffles the groups in buckets, rather than in sorted runs as streams do.

    Sessions are found while sorted runs are merged. Overlapping windows give each key many states, and a sorted run
    stores the key only once for all of them.

    Args:
        overlap: the result of :func:`overlap_of`.
    """
    return not grouping.is_of_pieces and overlap == (0, 0)


def overlap_of(steps: tuple[RowStep, ...], grouping: Grouping) -> tuple[int, int]:
    """Returns the size and slide of overlapping windows that can be assigned after grouping, or else (0, 0).

    Grouping the rows first is cheaper, because each row is then aggregated once instead of once per window. It is
    impossible in two cases. Aggregates such as the median keep each value as a separate record, which needs its window.
    And ``first`` and ``last`` need numbered rows, because partial groups are merged in time order.
    """
    last = steps[-1] if steps else None
    if not isinstance(last, Windows) or last.every == last.size or last.zone or grouping.by[:2] != BOUNDS:
        return 0, 0
    layout = layout_of(grouping)
    is_ordered = any(kind in ("first", "last") and by == column for kind, _, column, by, _ in layout.states)
    return (0, 0) if layout.series or is_ordered else (last.size, last.every)


def layout_of(grouping: Grouping) -> Layout:
    """Returns the aggregate states and ordered value lists ("series") that each group needs.

    Aggregates of the same column share them.
    """
    return _Planner(grouping).plan()


class _Planner:
    """Builds a :class:`Layout`, deduplicating the states and series of the aggregates."""

    def __init__(self, grouping: Grouping) -> None:
        self._grouping = grouping
        self._states = {("rows", "int", 0, 0, 0): 0}  # maps each state to its index
        self._series: dict[tuple[str, int], int] = {}
        self._counted = set[int]()  # the series whose values are needed in order, or have few distinct values
        self._row_number_column = -1  # the index of the row number column, or -1 if rows arrive in order
        if any(column.name == NUMBER for column in grouping.columns):
            self._row_number_column = grouping.index_of(NUMBER)
        if grouping.is_of_pieces:  # partial sessions are merged in time order
            within = grouping.index_of(WITHIN)
            self._states |= {("min", "int", within, within, 0): 1, ("max", "int", within, within, 0): 2}

    def plan(self) -> Layout:
        """Returns the layout, whose results are the key columns followed by one column per aggregate."""
        key_indices = {name: index for index, name in enumerate(self._grouping.by)}
        output_keys = self._grouping.shown
        results = [Result("key", key_indices[name]) for name in output_keys or key_indices]
        for aggregate, column in zip(self._grouping.aggregates, self._grouping.results[len(results) :], strict=True):
            results.append(self._result(aggregate)._replace(cell_type=column.type if aggregate.as_cells else ""))
        selected = tuple([number for number in self._series.values() if number not in self._counted])
        return Layout(tuple(self._states), tuple(results), tuple(self._series), selected)

    def _state(self, kind: str, column: int, other: int = -1, limit: int = 0) -> int:
        """Returns the index of an aggregate state, and adds the state if no earlier aggregate uses it."""
        other = self._row_number_column if kind in ("first", "last") else other
        state = (kind, self._grouping.columns[column].type, column, column if other < 0 else other, limit)
        return self._states.setdefault(state, len(self._states))

    def _from_series(self, kind: str, order: str, column: int, part: int = 0, whole: int = 1) -> Result:
        """Returns a result that is computed from a series (a group's ordered values), and adds the series if new.

        Args:
            part, whole: the numerator and denominator of a quantile. For ``largest``, ``part`` is the number of values.
        """
        series = self._series.setdefault((order, column), len(self._series))
        nulls = self._state("nulls", column)
        value_type = self._grouping.columns[column].type
        is_bucket = any(
            aggregate.buckets == self._grouping.columns[column].name for aggregate in self._grouping.aggregates
        )
        if kind not in ("at", "between") or value_type in ("string", "json", "binary") or is_bucket:
            self._counted.add(series)
        return Result(kind, series, nulls, (), value_type, part, whole)

    def _result(self, aggregate: RowAggregate) -> Result:
        """Adds the states or value lists that an aggregate needs, and returns how to compute its result from them."""
        native = aggregate.definition.native
        argument = aggregate.argument
        if not aggregate.column:
            return Result("rows")
        column = self._grouping.index_of(aggregate.buckets or aggregate.column)
        if aggregate.definition.takes_two_columns:
            return self._two_column_result(native.result, column, self._grouping.index_of(argument))
        if native.result in ("at", "between"):
            from mrcore.engine.aggregates.value_aggregates import fraction_of

            quantile = fraction_of(argument or "0.5")
            result = self._from_series(native.result, native.series, column, quantile.numerator, quantile.denominator)
            return result._replace(more=(1,)) if "nearest" in aggregate.definition.options else result
        if aggregate.is_long_top:
            return self._from_series("largest", "sorted", column, int(argument))
        if native.series:
            return self._from_series(native.result, native.series, column)
        nulls = self._state("nulls", column)
        limit = int(argument) if native.result == "top" else 0
        source, *extra_states = [self._state(kind, column, limit=limit) for kind in native.states] or [0]
        return Result(native.result, source, nulls, tuple(extra_states))

    def _two_column_result(self, kind: str, x: int, y: int) -> Result:
        """Returns a result that is computed from the co-moments of two columns, over the rows where neither is null."""
        moments = (self._state("sum", y, x), self._state("squares", x, y), self._state("squares", y, x))
        products = self._state("products", x, y)
        return Result(kind, self._state("sum", x, y), self._state("nulls", x, y), (*moments, products))
