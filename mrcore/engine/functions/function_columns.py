"""Columns that users' functions make of whole rows. Their types are known before any job runs."""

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
    """A function of a row, and the type of the column that it makes."""

    call: Callable[[dict[str, Any]], Any]
    type: str

    @property
    def name(self) -> str:
        """What the function is called."""
        return str(getattr(self.call, "__name__", "") or repr(self.call))

    def of_copy(self, row: dict[str, Any]) -> Any:
        """Calls the function with a copy of the row, because it may change what other columns are made of."""
        return self.call(_copied(row))


def _copied(value: Any) -> Any:
    if type(value) is dict:
        return {key: _copied(one) if type(one) in _NESTED else one for key, one in value.items()}
    return [_copied(one) for one in value] if type(value) is list else value


class FunctionColumns(RowMaker):
    """Returns a row of new columns; with ``keeps``, behind those that it has. Each is made of the row as it was.

    Args:
        made: a function or an expression by the name of each column; of the latter, the values have the right types.
        columns: of the rows that come out; None: they are not known.
        inner: columns inside the values of these.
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
            (name, one.of_copy if isinstance(one, Function) else function_of(one, value_of_column))
            for name, one in made
        ]
        self._returned = _Returned(tuple([Column(name, one.type) for name, one in made if isinstance(one, Function)]))

    def __reduce__(self) -> tuple[type[FunctionColumns], tuple[Any, ...]]:
        return FunctionColumns, (self.made, self.keeps, self.columns, self.inner)

    @property
    def step(self) -> str:
        """The method that the user has called."""
        return "with_columns" if self.keeps else "select"

    def __repr__(self) -> str:
        shown = [
            f"{name}={one.name if isinstance(one, Function) else show(one, SHOWN_WHOLE)}" for name, one in self.made
        ]
        return f"{self.step}({', '.join(shown)})"

    def __call__(self, row: dict[str, Any]) -> dict[str, Any]:
        made = {name: call(row) for name, call in self._calls}
        made |= self._returned(made)
        return {**row, **made} if self.keeps else made


class _Returned(Named):
    """Checks what functions have returned."""

    remedy = "return such a value or None, or change the function's return annotation"
