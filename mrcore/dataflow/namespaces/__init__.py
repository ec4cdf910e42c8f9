"""The methods behind ``.str``, ``.dt`` and ``.list`` of an expression. They have the names and results of Polars."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.arguments import explains_methods, missing_name
from mrcore.dataflow.operands import call

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.expressions import Expr

_SPELLED = {"StringMethods": ".str", "TimeMethods": ".dt", "ListMethods": ".list"}


class Namespace:
    """Methods that apply to the values of one expression."""

    __slots__ = ("_values",)

    def __init__(self, values: Expr) -> None:
        self._values = values

    def __init_subclass__(cls) -> None:
        explains_methods(cls)

    if not TYPE_CHECKING:

        def __getattr__(self, name):
            raise missing_name(self, _SPELLED[type(self).__name__], name)

    def _call(self, operation: str, *arguments: Any) -> Expr:
        return call(operation, self._values, *arguments)
