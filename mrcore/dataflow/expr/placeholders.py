"""Leaves of an expression that stand for an aggregate or for several columns. A plan never holds them."""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Call, Col, Lit, columns_in, compact, fold, show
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
        wanted, unwanted: names, ``*`` for all, regular expressions between ``^`` and ``$``, and types after a NUL.
        is_named: the user wrote the pattern, so it may be the name of a column.
    """

    wanted: tuple[str, ...]
    unwanted: tuple[str, ...] = ()
    is_named: bool = True


class Applied(Placeholder, frozen=True):
    """A method that is applied to some expressions, and takes other arguments as its ``option``."""

    method: str
    arguments: tuple[Any, ...]
    option: Any = None

    @property
    def parts(self) -> tuple[Any, ...]:
        """All expressions inside it."""
        return self.arguments

    def with_parts(self, change: Callable[[Expression], Expression]) -> Applied:
        """Returns it with other expressions inside."""
        return msgspec.structs.replace(self, arguments=tuple(map(change, self.arguments)))


class OrderKey(NamedTuple):
    """An expression of ``over(order_by=)``."""

    values: Any
    descends: bool
    nulls_last: bool


class WindowOptions(NamedTuple):
    """The options of a window function.

    Attributes:
        is_reversed: it takes the rows from the last to the first, or ranks the largest value first.
        size: the rows of a shift or a frame.
        period: the length of a frame of time: a duration, or a number if the times are ints.
    """

    is_reversed: bool = False
    size: int = 0
    min_count: int = 0
    period: str | int | None = None
    closed: str = "right"


class Aggregated(Applied, frozen=True):
    """An aggregate, such as ``col("v").sum()``. The condition of ``filter()`` is its second argument.

    The method of an object such as ``mr.sum("v")`` is ``of``, and the object is its option.

    Attributes:
        keys: the expressions of ``over()``, and of each ``over()`` around that.
        order: their ``order_by``, the innermost first.
    """

    keys: tuple[Any, ...] = ()
    order: tuple[OrderKey, ...] = ()

    @property
    def is_window(self) -> bool:
        """Whether it has a value for each row, and not one for all."""
        return bool(self.keys or self.order) or isinstance(self, Ordered)

    @property
    def parts(self) -> tuple[Any, ...]:
        return (*self.arguments, *self.keys, *[key.values for key in self.order])

    def with_parts(self, change: Callable[[Expression], Expression]) -> Applied:
        order = tuple([key._replace(values=change(key.values)) for key in self.order])
        arguments = tuple(map(change, self.arguments))
        return msgspec.structs.replace(self, arguments=arguments, keys=tuple(map(change, self.keys)), order=order)


class Ordered(Aggregated, frozen=True):
    """A function such as ``col("v").shift()``. Its option is a :class:`WindowOptions`.

    Its method is one of :data:`mrcore.kernels.analytic.over_functions.FUNCTIONS`, or ``row_number``. The times of a
    frame are its second argument.
    """


ROW_IN_GROUP = Ordered("the number of the row", "row_number", (), WindowOptions())
"""As the key of a window, it makes each row a partition of its own."""


class Filtered(Applied, frozen=True):
    """``col("v").filter(condition)``, which is an aggregate's argument or the only column of ``select()``."""


class Reshaped(Applied, frozen=True):
    """The only column of ``select()``, followed by a method of the dataset with keywords: ``col("v").unique()``."""


class Across(Applied, frozen=True):
    """A function of :class:`Columns` together, such as ``mr.sum_horizontal(mr.all())``, which is the option."""


def aggregated(method: str, values: Expression, option: Any = None) -> Aggregated:
    """Returns the placeholder of a method of some values."""
    arguments = values.arguments if isinstance(values, Filtered) else (compact(values),)
    return Aggregated(f"{show(arguments[0])}.{method}()", method, arguments, option)


def top_k_list(expression: Any) -> Aggregated | None:
    """Returns the aggregate that lists the values of ``top_k()``; None for any other expression."""
    if not isinstance(expression, Reshaped) or expression.method != "top_k":
        return None
    return aggregated("top_k", expression.arguments[0], dict(expression.option)["k"])


def is_one_value(expression: Expression) -> bool:
    """Whether an expression has aggregates or windows of them, and nothing that has a value for each row."""
    placeholders = placeholders_in(expression)
    are_aggregates = all(
        isinstance(one, Aggregated) and (not one.is_window or one.keys == (ROW_IN_GROUP,)) for one in placeholders
    )
    return bool(placeholders) and are_aggregates and not columns_in(expression)


def misplaced(found: Placeholder) -> UsageError:
    """Returns the error for a placeholder where the value of one row is needed."""
    remedy = "use it in agg(), select(), with_columns() or filter()"
    if isinstance(found, Filtered | Reshaped):
        remedy = f"make it the only column of select(), or call {found.method}() on the dataset"
    if top_k_list(found) is not None:
        remedy = "end an expression of agg() with it, and then use explode() or the methods of .list"
    return UsageError(f"{found.name} is not a value of one row: {remedy}")


def placeholders_in(expression: Any) -> list[Placeholder]:
    """Returns the placeholders of an expression from left to right, without those inside others. A UDF has none."""
    found = list[Placeholder]()
    left = [compact(expression)]
    while left:
        one = left.pop()
        if isinstance(one, Placeholder):
            found.append(one)
        elif type(one) is Call:
            left += reversed(one.arguments)
    return found


def selectors_in(expression: Expression) -> list[Columns]:
    """Returns the placeholders of several columns in an expression, also those inside others."""
    selectors = []
    for leaf in placeholders_in(expression):
        inside = leaf.parts if isinstance(leaf, Applied) else ()
        selectors += [leaf] if isinstance(leaf, Columns) else [inner for part in inside for inner in selectors_in(part)]
    return selectors


def with_all_leaves(expression: Expression, change: Callable[[Col | Lit], Expression]) -> Expression:
    """Returns an expression with other leaves, also inside its placeholders, from the innermost outwards."""

    def nested(leaf: Col | Lit) -> Expression:
        if isinstance(leaf, Applied):
            leaf = leaf.with_parts(lambda part: with_all_leaves(part, change))
        return change(leaf)

    return with_leaves(expression, nested)


def with_leaves(expression: Expression, change: Callable[[Col | Lit], Expression]) -> Expression:
    """Returns an expression with other leaves."""
    return compact(fold(compact(expression), change, lambda call, arguments: Call(call.operation, tuple(arguments))))


def is_pattern(name: str) -> bool:
    """Whether a name stands for several columns, unless one column has it."""
    return name == "*" or (name.startswith("^") and name.endswith("$"))
