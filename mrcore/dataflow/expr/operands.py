"""What the modules with the methods of :class:`mrcore.Expr` need of it. That class imports them, not they it."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.arguments import Recorded

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.expr.expressions import Expr
    from mrcore.engine.expr.expressions import Expression


class Operand(Recorded):
    """The base of :class:`mrcore.Expr`."""

    __slots__ = ("_calls", "_name")
    _calls: Expression
    _name: str
    _makes_expressions = True

    def _call(self, operation: str, arguments: tuple[Any, ...]) -> Expr:
        raise NotImplementedError


def call(operation: str, *arguments: Any) -> Expr:
    """Returns the expression of an operation; see :data:`mrcore.engine.expr.expressions.OPERATIONS`.

    Args:
        arguments: at least one expression. Others may be plain values, or a ``Col`` or ``Call`` of a plan.
    """
    return next(one for one in arguments if isinstance(one, Operand))._call(operation, arguments)
