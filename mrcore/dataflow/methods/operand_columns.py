"""Gives the keys and arguments of window functions and as-of joins the columns that an ``Over`` node needs."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.expr.expressions import Expr
from mrcore.dataflow.expr.selection import column_names
from mrcore.dataflow.methods.column_checks import order_of
from mrcore.dataflow.methods.row_methods import column, with_only
from mrcore.engine.expr.expressions import Col
from mrcore.plan.nodes import Select
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import NO_COLUMNS, unused_name
from mrcore.plan.text_numbers import sort_key_of
from mrcore.plan.text_times import begins_with_time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.dataflow.dataset import Dataset
    from mrcore.plan.schemas import Field


class OperandColumns:
    """Rows that get a temporary column for each expression, once.

    Args:
        method: of the API, for messages.
        reserved: names that no temporary column may have.

    Attributes:
        names: of the columns that the rows had at first.
    """

    def __init__(self, method: str, rows: Dataset[Any], reserved: Iterable[str] = ()) -> None:
        self._method = method
        self.rows = rows
        self.names = column_names(method, rows.plan)
        self._taken = {*reserved, *(schema_of(rows.plan) or ())}
        self._columns = set(self.names)
        self._temporary: dict[str, str] = {}

    def new_name(self, name: str) -> str:
        """Reserves a name."""
        name = unused_name(name, self._taken)
        self._taken.add(name)
        return name

    def field(self, name: str) -> Field:
        """Returns what is known of a column."""
        return (schema_of(self.rows.plan) or NO_COLUMNS).field(name)

    def of(self, values: Expr, *, is_planned: bool = False) -> str:
        """Returns the column that has some values.

        Args:
            is_planned: the planner has made the expression, so its text columns must not be converted once more.
        """
        expression = values.unresolved
        if type(expression) is Col and expression.name in self._columns:
            return expression.name
        identity = repr(expression)  # in which 1, 1.0 and True differ
        if identity not in self._temporary:
            name = self.new_name(f"value {len(self._temporary) + 1}")
            if is_planned:
                self.rows = type(self.rows)(Select(self.rows.plan, ((name, expression),), True))
            else:
                self.rows = self.rows.with_columns(values.alias(name))
            self._temporary[identity] = name
            self._columns.add(name)
        return self._temporary[identity]

    def sort_key(self, values: Expr) -> str:
        """Returns the column by which values are sorted, as :meth:`mrcore.Dataset.sort` would.

        Raises:
            UsageError: they have no order.
        """
        name = self.of(values)
        order_of(self._method, self.rows.plan, [name], False)
        return self.of(Expr(sort_key_of(self.rows.plan, name)), is_planned=True)

    def projected(self) -> Dataset[Any]:
        """Returns the rows with exactly these columns. Keys of JSON that no column has are left out, with a note."""
        return with_only(self._method, self.rows, {name: name for name in (*self.names, *self._temporary.values())})


def as_timestamps(operands: OperandColumns, name: str) -> str:
    """Returns the column of a sort key, with timestamps in place of dates."""
    return operands.of(column(name).timestamp()) if operands.field(name).column.type == "date" else name


def parsed_times(operands: OperandColumns, name: str) -> Expr:
    """Returns a column, with timestamps in place of times in text. Texts may sort rightly, but have no distances."""
    stored = operands.field(name).column
    has_times = stored.type == "string" and not stored.numbers and begins_with_time(operands.rows.plan, name)
    return column(name).timestamp() if has_times else column(name)
