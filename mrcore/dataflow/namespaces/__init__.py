"""The methods behind ``.str``, ``.dt``, ``.list`` and ``.struct``. They have the names and results of Polars."""

from __future__ import annotations

import functools
from typing import Any

from mrcore.dataflow.arguments import explains_methods, missing_name, refuse_uncalled
from mrcore.dataflow.expr.operands import call

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.expr.expressions import Expr

SPELLED = {"StringMethods": ".str", "TimeMethods": ".dt", "ListMethods": ".list", "StructMethods": ".struct"}


class _Method(functools.partial[Any]):
    """A bound method that is no operand. ``dt.year == 2024`` is right in pandas, and would be silently false here."""

    def _refuse(self, other: object) -> Any:
        if not callable(other):
            refuse_uncalled(self.func)
        return NotImplemented

    __eq__ = _refuse
    __ne__ = _refuse
    __lt__ = _refuse
    __le__ = _refuse
    __gt__ = _refuse
    __ge__ = _refuse
    __add__ = _refuse
    __sub__ = _refuse
    __rsub__ = _refuse
    __mul__ = _refuse
    __truediv__ = _refuse
    __floordiv__ = _refuse
    __mod__ = _refuse
    __hash__ = object.__hash__

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            return getattr(self.func, name)
        from mrcore.dataflow.diagnostics.guesses import UnknownNameError

        raise UnknownNameError(f"{self.func.__name__} is a method: write {self.func.__name__}()")


class Namespace:
    """Methods that apply to the values of one expression."""

    __slots__ = ("_values",)
    _makes_expressions = True

    def __init__(self, values: Expr) -> None:
        self._values = values

    def __init_subclass__(cls) -> None:
        explains_methods(cls)

    if not TYPE_CHECKING:

        def __getattribute__(self, name):
            found = object.__getattribute__(self, name)
            return found if name.startswith("_") else functools.update_wrapper(_Method(found), found)

        def __getattr__(self, name):
            raise missing_name(self, SPELLED[type(self).__name__], name)

    def _call(self, operation: str, *arguments: Any) -> Expr:
        return call(operation, self._values, *arguments)
