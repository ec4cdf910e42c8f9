"""Expressions that combine several columns of a row. Their names and results match Polars."""

from __future__ import annotations

import functools
import operator
from typing import Any

from mrcore.dataflow.arguments import explains_calls, records_calls
from mrcore.dataflow.expr.expressions import Expr, across, col, expression_of
from mrcore.dataflow.expr.operands import call
from mrcore.dataflow.expr.placeholders import selectors_in
from mrcore.dataflow.expr.selection import BOOLEAN_HORIZONTALS, flattened
from mrcore.engine.expr.expressions import Col
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.arguments import FunctionT


def _horizontal(function: FunctionT) -> FunctionT:
    """Decorates a function to receive a flat list of expressions, with selectors like ``mr.all()`` expanded."""

    @functools.wraps(function)
    def call_with_columns(*arguments: Any, **options: Any) -> Expr:
        operands = [
            col(argument) if isinstance(argument, str) else expression_of(argument) for argument in flattened(arguments)
        ]
        if not operands:
            raise UsageError(f"{function.__name__}() needs at least one column or expression")
        combine = functools.partial(checked, **options)
        # A single condition passes through no operator that would check its type, so defer it until the schema is
        # known.
        is_lone_condition = (
            function.__name__ in BOOLEAN_HORIZONTALS and len(operands) == 1 and type(operands[0].unresolved) is Col
        )
        if (is_lone_condition and operands[0]._rows is None) or any(
            selectors_in(value.unresolved) for value in operands
        ):
            return across(function.__name__, operands, combine)
        return combine(*operands)  # type: ignore[no-any-return]

    checked = explains_calls()(function)
    return records_calls(call_with_columns)  # type: ignore[return-value]


@_horizontal
def concat_str(exprs: Any, *more_exprs: Any, separator: str = "", ignore_nulls: bool = False) -> Expr:
    """Joins several values of a row into one string.

    Args:
        exprs: expressions or names of columns, or a list of them. Other types are converted as by ``cast(str)``.
        ignore_nulls: leave nulls out, with their separators. By default, a null makes the result null.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales.select(key=mr.concat_str("year", "country", separator="-")).take(2)
        [{'key': '2025-DE'}, {'key': '2025-FR'}]
    """
    if not isinstance(separator, str):
        raise UsageError(f"concat_str() needs a str as separator, got {separator!r}")
    operation = "str.join_present" if ignore_nulls else "str.join"
    texts = [call("to_text", expression) for expression in (exprs, *more_exprs)]
    joined = functools.reduce(lambda a, b: call(operation, a, b, separator), texts)
    return joined.fill_null("") if ignore_nulls else joined


@_horizontal
def min_horizontal(*exprs: Any) -> Expr:
    """The least of several values of a row: expressions, or names of columns. Nulls and NaN are left out.

    Ints become floats when they are mixed with floats.

    Example:
        >>> rows = mr.from_dict({"a": [1, 8, None], "b": [4, 5, 6]})
        >>> rows.with_columns(least=mr.min_horizontal("a", "b")).show()
        a    b    least
        int  int  int
        1    4    1
        8    5    5
             6    6
    """
    return functools.reduce(functools.partial(call, "math.least"), exprs)  # type: ignore[no-any-return]


@_horizontal
def max_horizontal(*exprs: Any) -> Expr:
    """The greatest of several values of a row: expressions, or names of columns. Nulls and NaN are left out.

    Ints become floats when they are mixed with floats.

    Example:
        >>> rows = mr.from_dict({"a": [1, 8, None], "b": [4, 5, 6]})
        >>> rows.with_columns(greatest=mr.max_horizontal("a", "b")).show()
        a    b    greatest
        int  int  int
        1    4    4
        8    5    8
             6    6
    """
    return functools.reduce(functools.partial(call, "math.greatest"), exprs)  # type: ignore[no-any-return]


@_horizontal
def sum_horizontal(*exprs: Any, ignore_nulls: bool = True) -> Expr:
    """The sum of several values of a row: expressions, or names of columns. True counts as 1.

    Args:
        ignore_nulls: a null counts as 0; otherwise it makes the result null.

    Example:
        >>> rows = mr.from_dict({"a": [1, 8, None], "b": [4, 5, 6]})
        >>> rows.with_columns(total=mr.sum_horizontal("a", "b")).show()
        a    b    total
        int  int  int
        1    4    5
        8    5    13
             6    6
    """
    numbers = [call("math.addend", expression) for expression in exprs]
    return functools.reduce(operator.add, [number.fill_null(0) for number in numbers] if ignore_nulls else numbers)


@_horizontal
def any_horizontal(*exprs: Any) -> Expr:
    """Whether at least one of several conditions is true.

    Example:
        >>> rows = mr.from_dict({"a": [1, 8, None], "b": [4, 5, 6]})
        >>> rows.filter(mr.any_horizontal(mr.all().is_null())).collect()
        [{'a': None, 'b': 6}]
    """
    return functools.reduce(operator.or_, exprs)  # type: ignore[no-any-return]


@_horizontal
def all_horizontal(*exprs: Any) -> Expr:
    """Whether all of several conditions are true.

    Example:
        >>> rows = mr.from_dict({"a": [1, 8, None], "b": [4, 5, 6]})
        >>> rows.filter(mr.all_horizontal(mr.all() > 4)).collect()
        [{'a': 8, 'b': 5}]
    """
    return functools.reduce(operator.and_, exprs)  # type: ignore[no-any-return]
