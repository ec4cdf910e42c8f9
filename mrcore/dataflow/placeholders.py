"""Leaves of an expression that stand for an aggregate or for several columns. A plan never holds them."""

from __future__ import annotations

from typing import Any

from mrcore.engine.expr.expressions import Call, Col, Lit, compact, fold, show
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.expr.expressions import Expression

EACH = "\0"
"""In the output name of an expression of :class:`Columns`, it stands for the name of each column."""


class Placeholder(Col, frozen=True):
    """Its ``name`` is only what messages show."""


class Columns(Placeholder, frozen=True):
    """Each of several columns, such as ``col("a", "b")``.

    Attributes:
        wanted, unwanted: names, ``*`` for all, and regular expressions between ``^`` and ``$``.
    """

    wanted: tuple[str, ...]
    unwanted: tuple[str, ...] = ()


class Aggregated(Placeholder, frozen=True):
    """An aggregate, such as ``col("v").sum()``.

    Attributes:
        method: the name of a method of :class:`mrcore.Expr`; or ``of`` for an object such as ``mr.sum("v")``.
        arguments: what it aggregates, and then the condition of ``filter()``, if there is one.
        option: the method's other arguments, or the object.
        keys: the columns of ``over()``.
    """

    method: str
    arguments: tuple[Any, ...]
    option: Any = None
    keys: tuple[str, ...] = ()


class Filtered(Placeholder, frozen=True):
    """``col("v").filter(condition)``, which only an aggregate takes."""

    arguments: tuple[Any, ...]


def aggregated(method: str, values: Expression, option: Any = None) -> Aggregated:
    """Returns the placeholder of a method of some values."""
    arguments = values.arguments if isinstance(values, Filtered) else (compact(values),)
    return Aggregated(f"{show(arguments[0])}.{method}()", method, arguments, option)


def misplaced(found: Placeholder) -> UsageError:
    """Returns the error for a placeholder where the value of one row is needed."""
    remedy = "use it in agg(), select(), with_columns() or filter()"
    if isinstance(found, Filtered):
        remedy = "aggregate it, as with sum(); or call filter() or drop_nulls() on the dataset"
    return UsageError(f"{found.name} is not a value of one row: {remedy}")


def placeholders_in(expression: Any) -> list[Placeholder]:
    """Returns the placeholders of an expression from left to right, without those inside others. A UDF has none."""
    found, left = list[Placeholder](), [compact(expression)]
    while left:
        one = left.pop()
        if isinstance(one, Placeholder):
            found.append(one)
        elif type(one) is Call:
            left += reversed(one.arguments)
    return found


def with_leaves(expression: Expression, change: Callable[[Col | Lit], Expression]) -> Expression:
    """Returns an expression with other leaves."""
    return compact(fold(compact(expression), change, lambda call, arguments: Call(call.operation, tuple(arguments))))


def is_pattern(name: str) -> bool:
    """Whether a name stands for several columns, unless one column has it."""
    return name == "*" or (name.startswith("^") and name.endswith("$"))
