"""The part of :class:`mrcore.Expr` that the modules with its methods need, split off to avoid an import cycle."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.arguments import Recorded

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.expr.expressions import Expr
    from mrcore.engine.expr.expressions import Expression


class Operand(Recorded):
    """The base class of :class:`mrcore.Expr`. It holds the expression tree (``_calls``) and the output name."""

    __slots__ = ("_calls", "_name")
    _calls: Expression
    _name: str
    _makes_expressions = True

    def _call(self, operation: str, arguments: tuple[Any, ...]) -> Expr:
        """Returns the expression that applies ``operation`` to ``arguments``."""
        raise NotImplementedError


def call(operation: str, *arguments: Any) -> Expr:
    """Returns the expression that applies an operation; see :data:`mrcore.engine.expr.expressions.OPERATIONS`.

    Args:
        arguments: the operands. At least one must be an ``Expr``; the others may be constants, ``Col`` or ``Call``
            nodes.
    """
    return next(argument for argument in arguments if isinstance(argument, Operand))._call(operation, arguments)
