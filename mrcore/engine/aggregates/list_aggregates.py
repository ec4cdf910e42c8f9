"""Aggregates whose results are lists of values."""

from __future__ import annotations

import heapq
import sys
from typing import Any, NoReturn, overload

from mrcore.engine.aggregates import Several
from mrcore.engine.aggregates.delegation import ColumnAggregate
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable


class TopK(Several, ColumnAggregate):
    """The ``k`` largest values as a list, largest first; equal values keep their order.

    In the values of ``(key, value)`` pairs, NaN is an error, even inside a tuple or a list. In a column, NaN is the
    largest value.

    Args:
        column: the column to aggregate. Omit it to aggregate the values of ``(key, value)`` pairs.
        k: the number of values, at least 1.
        key: ``key(value)`` is compared instead of the value itself. Not available for columns.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales.group_by("country").agg(best=mr.top_k("amount", 2)).collect()
        [{'country': 'DE', 'best': [40.0, 12.5]}, {'country': 'FR', 'best': [7.25]}]
        >>> mr.from_items([("a", "fig"), ("a", "banana")]).reduce_by_key(mr.TopK(1, key=len)).collect()
        [('a', ['banana'])]
    """

    column: str | None = None

    @overload
    def __init__(self, column: str, k: int) -> None: ...
    @overload
    def __init__(self, k: int, key: Callable[[Any], Any] | None = None) -> None: ...
    def __init__(  # type: ignore[misc]  # a number may be in the place of the column
        self, column: Any = None, k: Any = None, key: Callable[[Any], Any] | None = None
    ) -> None:
        if column is not None and not isinstance(column, str) and not hasattr(column, "alias"):
            key = k if key is None else key
            k = column
            column = None
        if type(k) is not int or k < 1:
            raise UsageError(f"TopK needs an int k of 1 or more, got k={k!r}")
        if column is not None and key is not None:
            raise UsageError(f"TopK of column {column!r} takes no key=: compute a column with with_columns()")
        self.column = column
        self.k = min(k, sys.maxsize)
        self.key = key

    def add(self, state: list[Any], value: Any, /) -> list[Any]:
        """Returns the ``k`` largest values of the state and the new value."""
        return self._largest([*state, value])

    def merge(self, state: list[Any], later: list[Any], /) -> list[Any]:
        """Returns the largest values of both states."""
        return heapq.nlargest(self.k, [*state, *later], self.key)

    def fold(self, values: Iterable[Any], /) -> list[Any]:
        """Returns the largest values."""
        return self._largest(values)

    def _largest(self, values: Iterable[Any]) -> list[Any]:
        """Returns the ``k`` largest values, and raises an error if a sort key contains NaN."""
        from mrcore.kernels.python.fold import holds_nan

        def checked_key(value: Any) -> Any:
            sort_key = value if self.key is None else self.key(value)
            if holds_nan(sort_key):
                refuse_nan("TopK")
            return sort_key

        if self.key is None:
            return heapq.nlargest(self.k, (value for value in values if not holds_nan(value) or checked_key(value)))
        return heapq.nlargest(self.k, values, checked_key)

    def finish(self, state: list[Any], /) -> list[Any]:
        """Returns the state, which is the result."""
        return state

    def result(self, stored: Iterable[Any], /) -> list[Any]:
        """Returns the largest of all stored values."""
        return heapq.nlargest(self.k, stored, self.key)

    def __repr__(self) -> str:
        return f"mr.TopK({'' if self.column is None else f'{self.column!r}, '}{self.k})"


def refuse_nan(aggregate: str) -> NoReturn:
    """Raises the error for a NaN in an aggregate that has to order its values."""
    from mrcore.kernels.python.chain import unordered_error

    raise unordered_error(aggregate, "NaN")


class Collect(Several, ColumnAggregate):
    """All values as a list, in input order. The whole list of a key is in memory, outside the job's budget.

    Args:
        column: the column to aggregate. Omit it to aggregate the values of ``(key, value)`` pairs.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales.group_by("country").agg(years=mr.collect("year")).collect()
        [{'country': 'DE', 'years': [2025, 2026, 2026]}, {'country': 'FR', 'years': [2025]}]
    """

    def __init__(self, column: str | None = None) -> None:
        self.column = column

    fold: Any = staticmethod(list)  # saves a Python call for each of millions of keys
    result: Any = staticmethod(list)

    def add(self, state: list[Any], value: Any, /) -> list[Any]:
        """Appends the value to the list, and returns the same list."""
        state.append(value)
        return state

    def merge(self, state: list[Any], later: list[Any], /) -> list[Any]:
        """Returns both lists, one after the other."""
        return state + later

    def finish(self, state: list[Any], /) -> list[Any]:
        """Returns the state, which is the result."""
        return state

    def __repr__(self) -> str:
        return f"mr.Collect({'' if self.column is None else repr(self.column)})"
