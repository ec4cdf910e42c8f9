"""Expressions that combine several columns of a row. They have the names and results of Polars."""

from __future__ import annotations

import functools
import operator
from collections.abc import Iterable
from typing import Any

from mrcore.dataflow.arguments import explains_calls
from mrcore.dataflow.expressions import Expr, col, expression_of
from mrcore.dataflow.operands import call
from mrcore.dataflow.placeholders import Columns, placeholders_in
from mrcore.errors import UsageError


@explains_calls()
def concat_str(exprs: Any, *more_exprs: Any, separator: str = "", ignore_nulls: bool = False) -> Expr:
    """Joins values into one string: ``mr.concat_str("year", "country", separator="-")``.

    Args:
        exprs: expressions or names of columns, or a list of them. Other types are converted as by ``cast(str)``.
        ignore_nulls: leave nulls out, with their separators. By default, a null makes the result null.
    """
    if not isinstance(separator, str):
        raise UsageError(f"concat_str() needs a str as separator, got {separator!r}")
    operation = "str.join_present" if ignore_nulls else "str.join"
    texts = [call("to_text", one) for one in _operands("concat_str", (exprs, *more_exprs))]
    made = functools.reduce(lambda a, b: call(operation, a, b, separator), texts)
    return made.fill_null("") if ignore_nulls else made


@explains_calls()
def min_horizontal(*exprs: Any) -> Expr:
    """The least of several values of a row: expressions, or names of columns. Nulls and NaN are left out."""
    return functools.reduce(functools.partial(call, "math.least"), _operands("min_horizontal", exprs))


@explains_calls()
def max_horizontal(*exprs: Any) -> Expr:
    """The greatest of several values of a row: expressions, or names of columns. Nulls and NaN are left out."""
    return functools.reduce(functools.partial(call, "math.greatest"), _operands("max_horizontal", exprs))


@explains_calls()
def sum_horizontal(*exprs: Any, ignore_nulls: bool = True) -> Expr:
    """The sum of several values of a row: expressions, or names of columns. True counts as 1.

    Args:
        ignore_nulls: a null counts as 0; otherwise it makes the result null.
    """
    numbers = [call("math.addend", one) for one in _operands("sum_horizontal", exprs)]
    return functools.reduce(operator.add, [one.fill_null(0) for one in numbers] if ignore_nulls else numbers)


def _operands(name: str, given: tuple[Any, ...]) -> list[Expr]:
    lists = [one if isinstance(one, Iterable) and not isinstance(one, str | bytes | Expr) else [one] for one in given]
    found = [col(one) if isinstance(one, str) else expression_of(one) for some in lists for one in some]
    if not found:
        raise UsageError(f"{name}() needs at least one column or expression")
    if any(isinstance(leaf, Columns) for one in found for leaf in placeholders_in(one.unresolved)):
        raise UsageError(f"{name}() takes no mr.all() or col() of several columns: list them, as in rows.columns")
    return found
