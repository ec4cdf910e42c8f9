"""Expressions that combine several columns of a row. They have the names and results of Polars."""

from __future__ import annotations

import functools
import operator
from collections.abc import Iterable
from typing import Any

from mrcore.dataflow.expressions import Expr, call, coalesce, expression_of
from mrcore.dataflow.numbers import value_or_column
from mrcore.errors import UsageError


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
    return coalesce(made, "") if ignore_nulls else made


def min_horizontal(*exprs: Any) -> Expr:
    """The least of several values of a row: expressions, or names of columns. Nulls and NaN are left out."""
    return functools.reduce(functools.partial(call, "math.least"), _operands("min_horizontal", exprs))


def max_horizontal(*exprs: Any) -> Expr:
    """The greatest of several values of a row: expressions, or names of columns. Nulls and NaN are left out."""
    return functools.reduce(functools.partial(call, "math.greatest"), _operands("max_horizontal", exprs))


def sum_horizontal(*exprs: Any, ignore_nulls: bool = True) -> Expr:
    """The sum of several values of a row: expressions, or names of columns. True counts as 1.

    Args:
        ignore_nulls: a null counts as 0; otherwise it makes the result null.
    """
    numbers = [call("math.addend", one) for one in _operands("sum_horizontal", exprs)]
    return functools.reduce(operator.add, [coalesce(one, 0) for one in numbers] if ignore_nulls else numbers)


def _operands(name: str, given: tuple[Any, ...]) -> list[Expr]:
    lists = [one if isinstance(one, Iterable) and not isinstance(one, str | bytes | Expr) else [one] for one in given]
    if not (found := [expression_of(value_or_column(one)) for some in lists for one in some]):
        raise UsageError(f"{name}() needs at least one column or expression")
    return found
