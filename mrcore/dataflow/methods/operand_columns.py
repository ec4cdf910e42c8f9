"""Computes the keys and arguments of window functions and as-of joins as columns, which an ``Over`` node needs."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.expr.expressions import Expr
from mrcore.dataflow.expr.selection import column_names
from mrcore.dataflow.methods.column_checks import order_of
from mrcore.dataflow.methods.row_methods import column, project_columns
from mrcore.engine.expr.expressions import Col
from mrcore.plan.nodes import Select
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import NO_COLUMNS, unused_name
from mrcore.plan.text_keys import sort_key_of
from mrcore.plan.text_times import begins_with_time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.dataflow.dataset import Dataset
    from mrcore.plan.schemas import Field


class OperandColumns:
    """Adds a temporary column to a dataset for each distinct expression that is requested.

    Args:
        method: the name of the API method, for error messages.
        reserved: names that no temporary column may have.

    Attributes:
        names: the names of the original columns.
    """

    def __init__(self, method: str, rows: Dataset[Any], reserved: Iterable[str] = ()) -> None:
        self._method = method
        self.rows = rows
        self.names = column_names(method, rows.plan)
        self._reserved_names = {*reserved, *(schema_of(rows.plan) or ())}
        self._columns = set(self.names)
        self._temporary: dict[str, str] = {}

    def new_name(self, name: str) -> str:
        """Reserves and returns an unused column name that is based on ``name``."""
        name = unused_name(name, self._reserved_names)
        self._reserved_names.add(name)
        return name

    def field(self, name: str) -> Field:
        """Returns the schema entry of a column."""
        return (schema_of(self.rows.plan) or NO_COLUMNS).field(name)

    def column_for(self, values: Expr, *, is_planned: bool = False) -> str:
        """Returns the name of a column that holds ``values``, adding a temporary column if there is none yet.

        Args:
            is_planned: the planner built the expression, so its text columns must not be coerced again.
        """
        expression = values.unresolved
        # To a window function, the empty name means no column.
        if type(expression) is Col and expression.name and expression.name in self._columns:
            return expression.name
        identity = repr(expression)  # unlike ==, repr() distinguishes 1, 1.0 and True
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
        """Returns the name of a column that orders ``values`` as :meth:`mrcore.Dataset.sort` would.

        Raises:
            UsageError: the values cannot be sorted.
        """
        name = self.column_for(values)
        order_of(self._method, self.rows.plan, [name], False)
        return self.column_for(Expr(sort_key_of(self.rows.plan, name)), is_planned=True)

    def projected(self) -> Dataset[Any]:
        """Returns the rows with the original and temporary columns as their only columns."""
        return project_columns(
            self._method, self.rows, {name: name for name in (*self.names, *self._temporary.values())}
        )


def as_timestamps(operands: OperandColumns, name: str) -> str:
    """Converts a date column to timestamps and returns the new column's name. Other columns keep their name."""
    return operands.column_for(column(name).timestamp()) if operands.field(name).column.type == "date" else name


def parsed_times(operands: OperandColumns, name: str) -> Expr:
    """Returns a column, parsed as timestamps if it holds times as text, because text cannot be subtracted."""
    stored = operands.field(name).column
    has_times = stored.type == "string" and not stored.numbers and begins_with_time(operands.rows.plan, name)
    return column(name).timestamp() if has_times else column(name)
