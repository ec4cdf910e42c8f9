"""Columns that user functions compute from whole rows. Their types are known before any job runs."""

from __future__ import annotations

from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import SHOWN_WHOLE, Expression, function_of, show
from mrcore.engine.functions.row_functions import value_of_column
from mrcore.engine.functions.row_makers import Named, RowMaker
from mrcore.formats.row_form import Column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable


_NESTED = (dict, list)


class Function(NamedTuple):
    """A user function of a row, and the type of the column that it computes."""

    call: Callable[[dict[str, Any]], Any]
    type: str

    @property
    def name(self) -> str:
        """The function's name, or its repr if it has none."""
        return str(getattr(self.call, "__name__", "") or repr(self.call))

    def of_copy(self, row: dict[str, Any]) -> Any:
        """Calls the function with a copy of the row, so that it cannot modify the input of other columns."""
        return self.call(_copied(row))


def _copied(value: Any) -> Any:
    """Returns a deep copy of nested dicts and lists. Other values are shared."""
    if type(value) is dict:
        return {key: _copied(item) if type(item) in _NESTED else item for key, item in value.items()}
    return [_copied(item) for item in value] if type(value) is list else value


class FunctionColumns(RowMaker):
    """Computes columns with user functions and expressions. Each of them sees the original row.

    Args:
        made: the name of each new column, with its function or its already typed expression.
        keeps: whether the existing columns are kept, before the new ones.
        columns: the output schema, or None if it is unknown.
        inner: the known fields nested inside those columns.
    """

    calls_users = True

    def __init__(
        self,
        made: tuple[tuple[str, Function | Expression], ...],
        keeps: bool,
        columns: tuple[Column, ...] | None,
        inner: tuple[Column, ...] = (),
    ) -> None:
        self.made = made
        self.keeps = keeps
        self.columns = columns
        self.inner = inner
        self._calls = [
            (name, source.of_copy if isinstance(source, Function) else function_of(source, value_of_column))
            for name, source in made
        ]
        self._returned = _Returned(
            tuple([Column(name, source.type) for name, source in made if isinstance(source, Function)])
        )

    def __reduce__(self) -> tuple[type[FunctionColumns], tuple[Any, ...]]:
        return FunctionColumns, (self.made, self.keeps, self.columns, self.inner)

    @property
    def step(self) -> str:
        """The method that the user has called."""
        return "with_columns" if self.keeps else "select"

    def __repr__(self) -> str:
        assignments = [
            f"{name}={source.name if isinstance(source, Function) else show(source, SHOWN_WHOLE)}"
            for name, source in self.made
        ]
        return f"{self.step}({', '.join(assignments)})"

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        new_columns = {name: call(row) for name, call in self._calls}
        new_columns |= self._returned(new_columns)
        return {**row, **new_columns} if self.keeps else new_columns


class _Returned(Named):
    """Checks the results of user functions against their declared types."""

    remedy = "return such a value or None, or change the function's return annotation"
