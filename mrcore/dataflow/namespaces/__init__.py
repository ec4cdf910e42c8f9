"""The methods behind ``.str``, ``.dt`` and ``.list`` of an expression. They have the names and results of Polars."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.expressions import Expr, call


class Namespace:
    """Methods that apply to the values of one expression."""

    __slots__ = ("_values",)

    def __init__(self, values: Expr) -> None:
        self._values = values

    def _call(self, operation: str, *arguments: Any) -> Expr:
        return call(operation, self._values, *arguments)
