"""Expression leaves that stand for an aggregate or several columns. They are resolved before a plan is built."""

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
"""In the output name of an expression with a :class:`Columns` selector, it is replaced by each column's name."""


class Placeholder(Col, frozen=True):
    """Base class of leaves that must be resolved before planning. Its ``name`` is used only in messages."""


class Columns(Placeholder, frozen=True):
    """A selector of several columns, such as ``col("a", "b")``.

    Attributes:
        wanted, unwanted: the columns to include and to exclude. An entry is a name, ``*`` for all columns, a regular
            expression between ``^`` and ``$``, or a NUL followed by a type name.
        is_named: whether the user wrote the pattern, in which case it may also be the literal name of a column.
    """

    wanted: tuple[str, ...]
    unwanted: tuple[str, ...] = ()
    is_named: bool = True


class Applied(Placeholder, frozen=True):
    """A method applied to the expressions in ``arguments``. ``option`` holds its non-expression arguments."""

    method: str
    arguments: tuple[Any, ...]
    option: Any = None

    @property
    def parts(self) -> tuple[Any, ...]:
        """All child expressions of this placeholder."""
        return self.arguments

    def with_parts(self, change: Callable[[Expression], Expression]) -> Applied:
        """Returns a copy with ``change`` applied to each child expression."""
        return msgspec.structs.replace(self, arguments=tuple(map(change, self.arguments)))


class OrderKey(NamedTuple):
    """One sort key of ``over(order_by=)``."""

    values: Any
    descends: bool
    nulls_last: bool


class WindowOptions(NamedTuple):
    """The options of a window function.

    Attributes:
        is_reversed: whether the function processes the rows from last to first, or ranks the largest value first.
        size: the number of rows in a shift or a frame.
        period: the length of a time frame: a duration, or a number if the times are ints.
    """

    is_reversed: bool = False
    size: int = 0
    min_count: int = 0
    period: str | int | None = None
    closed: str = "right"


class Aggregated(Applied, frozen=True):
    """An aggregate, such as ``col("v").sum()``. After ``filter()``, the condition is its second argument.

    For an aggregate object such as ``mr.sum("v")``, ``method`` is ``of`` and ``option`` is the object.

    Attributes:
        keys: the partition keys of all enclosing ``over()`` calls.
        order: the ``order_by`` keys of those calls, innermost first.
    """

    keys: tuple[Any, ...] = ()
    order: tuple[OrderKey, ...] = ()

    @property
    def is_window(self) -> bool:
        """Whether it is a window function, with a value per row, as opposed to a single value for all rows."""
        return bool(self.keys or self.order) or isinstance(self, Ordered)

    @property
    def parts(self) -> tuple[Any, ...]:
        return (*self.arguments, *self.keys, *[key.values for key in self.order])

    def with_parts(self, change: Callable[[Expression], Expression]) -> Applied:
        order = tuple([key._replace(values=change(key.values)) for key in self.order])
        arguments = tuple(map(change, self.arguments))
        return msgspec.structs.replace(self, arguments=arguments, keys=tuple(map(change, self.keys)), order=order)


class Ordered(Aggregated, frozen=True):
    """An order-dependent window function, such as ``col("v").shift()``. ``option`` is a :class:`WindowOptions`.

    ``method`` is one of :data:`mrcore.kernels.analytic.over_functions.FUNCTIONS`, or ``row_number``. For a time frame,
    the second argument is the time column.
    """


ROW_IN_GROUP = Ordered("the number of the row", "row_number", (), WindowOptions())
"""The row's number within its group. As a partition key, it puts each row in a partition of its own."""


class Filtered(Applied, frozen=True):
    """``col("v").filter(condition)``, which is an aggregate's argument or the only column of ``select()``."""


class Reshaped(Applied, frozen=True):
    """A method that changes the number or order of rows, such as ``col("v").unique()``.

    It must be the only column of ``select()``, which then calls the dataset method with the keywords in ``option``.
    """


class Across(Applied, frozen=True):
    """A function that combines selected columns, such as ``mr.sum_horizontal(mr.all())``.

    ``option`` is the function.
    """


def aggregated(method: str, values: Expression, option: Any = None) -> Aggregated:
    """Returns the placeholder for the aggregate ``method`` over ``values``, including their filter, if any."""
    arguments = values.arguments if isinstance(values, Filtered) else (compact(values),)
    return Aggregated(f"{show(arguments[0])}.{method}()", method, arguments, option)


def top_k_list(expression: Any) -> Aggregated | None:
    """Converts a ``top_k()`` expression to an aggregate that collects a list. Returns None for other expressions."""
    if not isinstance(expression, Reshaped) or expression.method != "top_k":
        return None
    return aggregated("top_k", expression.arguments[0], dict(expression.option)["k"])


def is_scalar_aggregate(expression: Expression) -> bool:
    """Whether an expression has one value per group: it uses aggregates, or windows over them, but no per-row value."""
    placeholders = placeholders_in(expression)
    are_aggregates = all(
        isinstance(leaf, Aggregated) and (not leaf.is_window or leaf.keys == (ROW_IN_GROUP,)) for leaf in placeholders
    )
    return bool(placeholders) and are_aggregates and not columns_in(expression)


def misplaced_placeholder_error(placeholder: Placeholder) -> UsageError:
    """Returns the error for using a placeholder where a per-row value is required."""
    remedy = "use it in agg(), select(), with_columns() or filter()"
    if isinstance(placeholder, Filtered | Reshaped):
        remedy = f"make it the only column of select(), or call {placeholder.method}() on the dataset"
    if top_k_list(placeholder) is not None:
        remedy = "use it as the last call of an expression in agg(), and then use explode() or the methods of .list"
    return UsageError(f"{placeholder.name} cannot be used where a per-row value is required: {remedy}")


def placeholders_in(expression: Any) -> list[Placeholder]:
    """Returns an expression's outermost placeholders, such as aggregates and column selectors, from left to right.

    For a user function in place of an expression, the list is empty.
    """
    placeholders = list[Placeholder]()
    stack = [compact(expression)]
    while stack:
        node = stack.pop()
        if isinstance(node, Placeholder):
            placeholders.append(node)
        elif type(node) is Call:
            stack += reversed(node.arguments)
    return placeholders


def selectors_in(expression: Expression) -> list[Columns]:
    """Returns the column selectors in an expression, including those nested in other placeholders."""
    selectors = []
    for leaf in placeholders_in(expression):
        inside = leaf.parts if isinstance(leaf, Applied) else ()
        selectors += [leaf] if isinstance(leaf, Columns) else [inner for part in inside for inner in selectors_in(part)]
    return selectors


def with_all_leaves(expression: Expression, change: Callable[[Col | Lit], Expression]) -> Expression:
    """Returns an expression with ``change`` applied to each leaf, including inside placeholders, innermost first."""

    def nested(leaf: Col | Lit) -> Expression:
        if isinstance(leaf, Applied):
            leaf = leaf.with_parts(lambda part: with_all_leaves(part, change))
        return change(leaf)

    return with_leaves(expression, nested)


def with_leaves(expression: Expression, change: Callable[[Col | Lit], Expression]) -> Expression:
    """Returns an expression with ``change`` applied to each leaf. It does not descend into placeholders."""
    return compact(fold(compact(expression), change, lambda call, arguments: Call(call.operation, tuple(arguments))))


def is_pattern(name: str) -> bool:
    """Whether a name is ``*`` or ``^regex$``. Such a name is a pattern unless a column has exactly that name."""
    return name == "*" or (name.startswith("^") and name.endswith("$"))
