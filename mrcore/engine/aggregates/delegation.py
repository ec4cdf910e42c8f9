"""Gives an aggregate such as ``mr.sum("v")`` the methods and operators of :class:`mrcore.Expr`.

It delegates instead of inheriting, because the same classes aggregate pairs in workers, which load no expressions, and
because their pickles are stored in the state of streams. Type checkers see a subclass.
"""

from __future__ import annotations

from typing import Any

import mrcore

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

_BINARY = ("add", "sub", "mul", "truediv", "floordiv", "mod", "pow", "and", "or")
_OPERATORS = (*_BINARY, *[f"r{name}" for name in _BINARY], "lt", "le", "gt", "ge", "neg", "abs", "invert", "round")
# Optional attributes that the engine probes for; looking them up must not import Expr.
_PROBED = ("folder", "other", "exact")


def _operator(name: str) -> Callable[..., Any]:
    """Returns a method that converts an aggregate to an expression and applies the operator method ``name``."""

    def call(aggregate: object, *operands: Any) -> Any:
        return getattr(mrcore.Expr._of_aggregate(aggregate), name)(*operands)

    return call


def _is_expression(aggregate: Any) -> bool:
    """Whether an aggregate can be used as a column expression.

    A user's subclass cannot, and may use attribute names such as ``last`` for its own purposes.
    """
    is_built_in = type(aggregate).__module__.startswith("mrcore.")
    return is_built_in and (vars(aggregate).get("column") is not None or aggregate.ones)


if TYPE_CHECKING:

    class ColumnAggregate(mrcore.Expr):
        """An aggregate that is an expression if it has a column."""

        __hash__: Callable[[], int]

else:

    class ColumnAggregate:
        """An aggregate that is an expression if it has a column."""

        __hash__ = object.__hash__

        def __getattr__(self, name):
            if name.startswith("_") or name in _PROBED or not _is_expression(self):
                raise AttributeError(f"{type(self).__name__!r} object has no attribute {name!r}")
            return getattr(mrcore.Expr._of_aggregate(self), name)

        def __dir__(self):
            delegated = dir(mrcore.Expr) if _is_expression(self) else ()
            return {*super().__dir__(), *[name for name in delegated if not name.startswith("_")]}

        def __eq__(self, other):
            return mrcore.Expr._equality(self, other, is_equal=True) if _is_expression(self) else super().__eq__(other)

        def __ne__(self, other):
            return mrcore.Expr._equality(self, other, is_equal=False) if _is_expression(self) else super().__ne__(other)

    for _name in _OPERATORS:  # Python looks these up in the class, without __getattr__
        setattr(ColumnAggregate, f"__{_name}__", _operator(f"__{_name}__"))
