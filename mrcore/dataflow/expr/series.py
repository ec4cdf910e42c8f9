"""``dataset["name"]``: an expression that is bound to its dataset, so that its aggregates return values."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.arguments import explains_methods
from mrcore.dataflow.diagnostics.guesses import CallError
from mrcore.dataflow.expr.expressions import Expr, row_count
from mrcore.dataflow.expr.placeholders import Reshaped
from mrcore.dataflow.methods.row_methods import column
from mrcore.errors import ErrorCode, UsageError, with_code

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.dataflow.dataset import Dataset
    from mrcore.engine.expr.expressions import Expression


@explains_methods
class Series(Expr):
    """A column of a dataset, as ``dataset["name"]`` returns it.

    It has the methods of :class:`mrcore.Expr`, except that an aggregate runs a job and returns the value.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales["amount"].sum()
        67.75
        >>> sales[sales["amount"] > 20].collect()
        [{'country': 'DE', 'year': 2025, 'amount': 40.0}]
    """

    __slots__ = ("_rows",)
    _rows: Dataset[Any]

    def _derive(self, expression: Expression, name: str, parts: Sequence[Expr] = ()) -> Expr:
        """Wraps an expression tree as a Series of the same dataset. Raises if a part belongs to another dataset."""
        if any(part._rows is not None and part._rows != self._rows for part in parts):
            raise UsageError(f"{name}: columns of two datasets cannot be combined: join the datasets first")
        series = Series(expression, name)
        series._rows = self._rows
        return series._record_string_literals(self, *parts)

    def _restate(self, error: UsageError, call: Any, frame: Any) -> None:
        """Rewrites the message of a type error so that it quotes the expression as the user wrote it."""
        self._rows._restate(error, call, frame)

    def _of_rows(self, rows: Dataset[Any]) -> Series:
        """Returns this Series bound to ``rows``, a rebuilt version of its dataset."""
        series = Series(self._calls, self._name)
        series._rows = rows
        return series

    def _aggregate(self, method: str, option: Any = None) -> Any:
        """Runs a job that computes the aggregate ``method`` of this column, and returns the value."""
        rows = self._rows
        values = Expr(self._calls, self._name)._record_string_literals(self)
        if isinstance(self._calls, Reshaped):
            rows = rows.select(values)
            values = column(self._name)
        return rows.select(values._aggregate(method, option)).collect()[0][self._name]

    def __repr__(self) -> str:
        return repr(self.to_frame())

    def _repr_html_(self) -> str | None:
        return self.to_frame()._repr_html_()

    def to_frame(self) -> Dataset[dict[str, Any]]:
        """Returns a dataset of this one column.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales["country"].to_frame().take(2)
            [{'country': 'DE'}, {'country': 'FR'}]
        """
        return self._rows.select(self)

    def to_list(self) -> list[Any]:
        """Runs a job and returns the values.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> (sales["amount"] * 2).to_list()
            [80.0, 14.5, 25.0, 16.0]
        """
        return [row[self._name] for row in self.to_frame().collect()]

    def value_counts(self, *, sort: bool = False, name: str = "count") -> Dataset[dict[str, Any]]:
        """Returns each distinct value with its count; with ``sort``, the most frequent first.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> sales["country"].value_counts(sort=True).show()
            country  count
            string   int
            DE       3
            FR       1
        """
        counts = self.to_frame().group_by(column(self._name)).agg(row_count().alias(name))
        return counts.sort(name, descending=True) if sort else counts


def _refuse_lookup(pairs: Dataset[Any], key: str | bytes) -> None:
    """Raises if pairs are indexed by a key, as in ``counts["the"]``, instead of by a column name.

    Pairs have no schema, so no other check would notice that the column does not exist.
    """
    names = pairs.columns
    if isinstance(key, bytes) or not any(key == name or key.startswith(f"{name}.") for name in names):
        remedy = f"for the value of a key, write dict(dataset.collect())[{key!r}]"
        error = CallError(f"no column {key!r}: the columns are {', '.join(names)}; {remedy}")
        raise with_code(error, ErrorCode.MISSING_COLUMN)


def item_of(dataset: Dataset[Any], key: Any) -> Any:
    """Implements ``dataset[key]``."""
    rows = dataset._rows()
    if isinstance(key, str | bytes) and dataset._kind_of_elements() == "pairs":
        _refuse_lookup(dataset, key)
    if isinstance(key, str):
        rows.select(column(key))  # raises if the column does not exist
        series = Series(column(key).made)
        series._rows = rows
        return series
    if isinstance(key, Expr):
        return rows.filter(key)
    if isinstance(key, list | tuple) and key and all(isinstance(name, str) for name in key):
        return rows.select(key)
    if isinstance(key, slice) and key.step is None and key.stop is None:
        return rows.slice(key.start or 0)
    if isinstance(key, slice) and key.step is None and 0 <= (key.start or 0) <= key.stop:
        return rows.slice(key.start or 0, key.stop - (key.start or 0))
    remedy = "collect() returns a list, take(n) returns its first elements, and slice() keeps a part"
    raise CallError(f"a dataset has no item {key!r}: {remedy}")
