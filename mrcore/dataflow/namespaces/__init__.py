"""The expression namespaces ``.str``, ``.dt``, ``.list`` and ``.struct``. Their names and results match Polars.

This module has their base class, :class:`Namespace`. ``.str`` is in ``strings``, with its regular expression methods in
``patterns``. ``.dt`` is in ``times``, ``.list`` in ``lists``, and ``.struct`` in ``structs``. The methods of ``Expr``
itself are in :mod:`mrcore.dataflow.expr`.
"""

from __future__ import annotations

import functools
from typing import Any

from mrcore.dataflow.arguments import explains_methods, missing_attribute_error, refuse_uncalled
from mrcore.dataflow.expr.operands import call

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.expr.expressions import Expr

NAMESPACE_ACCESSORS = {
    "StringMethods": ".str",
    "TimeMethods": ".dt",
    "ListMethods": ".list",
    "StructMethods": ".struct",
}


class _Method(functools.partial[Any]):
    """Wraps a bound method so that using it as a value, without calling it, raises an error.

    ``dt.year == 2024`` is correct in pandas, and would otherwise be silently false here.
    """

    def _refuse(self, other: object) -> Any:
        """Implements every operator: raises an error about the missing parentheses, unless ``other`` is callable."""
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
    """Base class of namespaces such as ``.str``, whose methods apply to the values of one expression."""

    __slots__ = ("_values",)
    _makes_expressions = True

    def __init__(self, values: Expr) -> None:
        self._values = values

    def __init_subclass__(cls) -> None:
        explains_methods(cls)

    if not TYPE_CHECKING:

        def __getattribute__(self, name):
            attribute = object.__getattribute__(self, name)
            return attribute if name.startswith("_") else functools.update_wrapper(_Method(attribute), attribute)

        def __getattr__(self, name):
            raise missing_attribute_error(self, NAMESPACE_ACCESSORS[type(self).__name__], name)

    def _call(self, operation: str, *arguments: Any) -> Expr:
        return call(operation, self._values, *arguments)
