"""Turns the arguments of ``select()``, ``group_by()``, ``agg()`` and the like into named expressions."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

from mrcore.dataflow.arguments import refuse_uncalled, warn
from mrcore.dataflow.expr.expressions import Expr, col, expression_of, is_aggregate
from mrcore.dataflow.expr.placeholders import (
    EACH,
    Across,
    Applied,
    Columns,
    is_pattern,
    placeholders_in,
    selectors_in,
    with_all_leaves,
    with_leaves,
)
from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.expression_types import type_of
from mrcore.engine.expr.expressions import Call, Col, Lit, fold, show
from mrcore.engine.operators.row_spec import TypesOf
from mrcore.errors import UsageError, did_you_mean
from mrcore.plan.coercion import fit_expression
from mrcore.plan.nodes import Apply, Items, Keyed
from mrcore.plan.properties import columns_of, maker_of, schema_of
from mrcore.plan.schemas import NO_COLUMNS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import Node

OF_CONDITIONS = ("all_horizontal", "any_horizontal")


def flattened(arguments: Iterable[Any]) -> Iterator[Any]:
    """Yields arguments, and in place of a list or another iterable its items."""
    for one in arguments:
        if isinstance(one, Iterable) and not isinstance(one, str | bytes | Mapping) and not hasattr(type(one), "plan"):
            yield from one
        else:
            yield one


def column_names(method: str, rows: Node) -> list[str]:
    """Returns the names of all columns.

    Raises:
        UsageError: they are unknown.
    """
    if (columns := columns_of(rows)) is None:
        raise no_columns(method, rows)
    return [column.name for column in columns if not column.name.startswith(HIDDEN)]


def no_columns(method: str, rows: Node) -> UsageError:
    """Returns the error of a method that needs to know the columns."""
    from mrcore.plan.unions import difference
    from mrcore.plan.untyped_scores import REMEDY, scored_columns

    if reason := difference(rows):
        return UsageError(f"{method}() needs rows with one schema: {reason}")
    if scored_columns(rows) is not None:
        return UsageError(f"{method}() needs rows whose columns are known: {REMEDY}")
    source = maker_of(rows)
    if isinstance(source, Apply) and any(isinstance(below, Keyed) for below in source.input.inputs):
        return UsageError(f"{method}() needs rows whose columns are known: pass schema= to process(), or call named()")
    if isinstance(source, Items) and source.items and isinstance(source.items[0], dict):
        return UsageError(f"{method}() needs rows whose columns are known: use mr.from_dicts(), or call named()")
    return UsageError(
        f"{method}() needs rows whose columns are known: call it before map(), or declare the columns with named()"
    )


def named_columns(
    method: str, rows: Node, unnamed: Sequence[Any], named: Mapping[str, Any] = {}, keys: Collection[str] = ()
) -> dict[str, Any]:
    """Returns the expression of each output column, or its UDF. An expression may still have aggregates.

    Args:
        unnamed: names of columns, expressions, and lists of both.
        named: expressions, UDFs and literals.
        keys: the columns that ``mr.all()`` leaves out.

    Raises:
        UsageError: an argument is none of these, or two columns have the same name.
    """
    schema = schema_of(rows) or NO_COLUMNS
    given = list[Expr]()
    for one in flattened(unnamed):
        if not isinstance(one, str | Expr) and not is_aggregate(one):
            refuse_uncalled(one)
            name, how = next(iter(one.items())) if isinstance(one, Mapping) and one else ("v", "")
            how = how if isinstance(how, str) and hasattr(Expr, how) else "mean"
            remedy = f"write agg(mr.col({name!r}).{how}())"
            if method != "agg":
                remedy = f"name a column, such as {next(iter(schema), name)!r}"
            if method in ("select", "with_columns", "group_by"):
                remedy += f", or give a value or a function a name, as in {method}(new=1)"
            raise UsageError(f"{method}() needs column names or expressions, got {one!r}: {remedy}")
        given.append(col(one) if isinstance(one, str) else expression_of(one))
    made = [pair for one in given for pair in _expanded(method, rows, one, keys)]
    for name, one in named.items():
        refuse_uncalled(one)
        if isinstance(one, str) and one in schema:
            warn(f"{name}={one!r} is that text, not the column: write mr.col({one!r}), or mr.lit({one!r}) for the text")
        made += [(name, one)] if callable(one) else _expanded(method, rows, expression_of(one).alias(name), keys)
    if len(found := dict(made)) < len(made):
        names = [name for name, _ in made]
        twice = next(name for name in names if names.count(name) > 1)
        raise UsageError(f"{method}() got a duplicate column name, {twice!r}: name each column once, with alias()")
    return found


def expressions_of(method: str, rows: Node, arguments: Sequence[Any]) -> list[Expression]:
    """Returns the expressions of arguments whose names do not matter; see :func:`named_columns`."""
    return [made for one in flattened(arguments) for made in named_columns(method, rows, [one]).values()]


def existing_names(method: str, rows: Node, arguments: Sequence[Any], *, strict: bool = True) -> list[str]:
    """Returns the names of columns that are given by name or as ``col()``.

    Raises:
        UsageError: one is another expression; or it does not exist, and ``strict`` is set.
    """
    names = list[str]()
    known = column_names(method, rows)
    listed = f"the columns are {', '.join(known)}"
    for one in expressions_of(method, rows, arguments):
        if type(one) is not Col:
            raise UsageError(f"{method}() needs column names, got {Expr(one)!r}: compute a column with with_columns()")
        if strict and one.name not in known:
            raise UsageError(f"no column {one.name!r}{did_you_mean(one.name, known, listed)}")
        names.append(one.name)
    return list(dict.fromkeys(names))


def is_bool(rows: Node, values: Expression) -> bool:
    """Whether values are known to be bools, or a text column of ``true`` and ``false``, which ``& True`` reads."""
    if (schema := schema_of(rows)) is None:
        return False
    try:
        return type_of(fit_expression(rows, Call("and", (values, Lit(True)))), TypesOf(schema)) == "bool"
    except UsageError:
        return False


def plain_names(method: str, arguments: Sequence[Any]) -> tuple[str, ...]:
    """Returns the names among arguments that are names, ``col(name)``, lists of these, or None."""
    keys = [one.unresolved if isinstance(one, Expr) else one for one in flattened(arguments) if one is not None]
    for key in [key for key in keys if type(key) is not Col and not isinstance(key, str)]:
        shown = Expr(key) if isinstance(key, Call | Col | Lit) else key
        raise UsageError(f"{method}() needs column names, got {shown!r}: compute a column with with_columns() first")
    return tuple([key.name if isinstance(key, Col) else str(key) for key in keys])


def check_origin(rows: Node, given: Expr) -> None:
    """Refuses ``dataset["name"]`` of other rows, and warns of a text that Polars would take for a column."""
    if given._rows is not None and _origin_of(given._rows.plan) != _origin_of(rows):
        name = Expr(given.unresolved).output_name
        raise UsageError(f"{name!r} is a column of another dataset: join it, or write mr.col({name!r})")
    for text in [one for one in sorted(given._texts) if one in (schema_of(rows) or NO_COLUMNS)][:1]:
        warn(f"{text!r} is that text, not the column: write mr.col({text!r}), or mr.lit({text!r}) for the text")


def _origin_of(rows: Node) -> Node:
    """Returns the maker of rows. Text and pairs become rows by a new step at each use, so that one is skipped."""
    from mrcore.engine.functions.implied_rows import PostingRows, TextRow

    maker = maker_of(rows)
    return maker_of(maker.inputs[0]) if isinstance(getattr(maker, "code", None), TextRow | PostingRows) else maker


def _expanded(method: str, rows: Node, given: Expr, keys: Collection[str]) -> list[tuple[str, Expression]]:
    """Returns an expression once for each column that it stands for."""
    check_origin(rows, given)
    expression = given.unresolved
    name = given.output_name
    first = list[str]()
    if not placeholders_in(expression):
        return [(name, expression)]

    def combined(leaf: Col | Lit) -> Expression:
        if not isinstance(leaf, Across):
            return leaf.with_parts(lambda part: with_leaves(part, combined)) if isinstance(leaf, Applied) else leaf
        parts = [pair for one in leaf.arguments for pair in _expanded(method, rows, Expr(one, EACH), keys)]
        if not parts:
            raise UsageError(f"{leaf.name} needs at least one column")
        values = parts[0][1]
        is_column = type(values) is Col and values.name in (schema or ())
        if leaf.method in OF_CONDITIONS and is_column and not is_bool(rows, values):
            raise UsageError(f"{leaf.name} needs conditions: compare the column, as in mr.col({show(values)!r}) != 0")
        first.insert(0 if leaf == naming_leaf else len(first), parts[0][0])
        return leaf.option(*[Expr(one) for _, one in parts]).unresolved  # type: ignore[no-any-return]

    schema = schema_of(rows)

    def literal(leaf: Col | Lit) -> Expression:
        """A pattern is a name if a column has it, or may have it."""
        if not isinstance(leaf, Columns) or len(leaf.wanted) > 1 or leaf.unwanted or not leaf.is_named:
            return leaf
        if not is_pattern(leaf.name) or (schema is not None and leaf.name not in schema):
            return leaf
        first.append(leaf.name)
        return Col(leaf.name)

    expression = with_all_leaves(expression, literal)
    # A result is named after its leftmost operand, and that of when() after the first then().
    naming_leaf = fold(expression, lambda leaf: leaf, lambda call, leaves: leaves[call.operation == "choose"])
    expression = with_leaves(expression, combined)
    selectors = selectors_in(expression)
    if len(set(selectors)) > 1:
        raise UsageError(f"{given!r} has different sets of columns: write one expression for each column")
    if not selectors:
        return [(name.replace(EACH, first[0]) if first else name, expression)]
    return [
        (name.replace(EACH, one), _for_column(expression, one)) for one in _matching(method, rows, selectors[0], keys)
    ]


def _for_column(expression: Expression, name: str) -> Expression:
    return with_all_leaves(expression, lambda leaf: Col(name) if isinstance(leaf, Columns) else leaf)


def _matching(method: str, rows: Node, selector: Columns, keys: Collection[str]) -> list[str]:
    def names_of(pattern: str) -> list[str]:
        if pattern.startswith(EACH):
            typed = {one.name for one in columns_of(rows) or () if (one.numbers or one.type) == pattern[1:]}
            return [name for name in names_of("*") if name in typed]
        if not is_pattern(pattern) or (pattern != "*" and pattern in (schema_of(rows) or {})):
            return [pattern]
        try:
            matches = re.compile("" if pattern == "*" else pattern).search
        except re.error as error:
            raise UsageError(f"col({pattern!r}): not a column, and not a regular expression: {error}") from None
        return [name for name in column_names(method, rows) if matches(name) and name not in keys]

    unwanted = {name for pattern in selector.unwanted for name in names_of(pattern)}
    found = [name for pattern in selector.wanted for name in names_of(pattern) if name not in unwanted]
    found = list(dict.fromkeys(found))  # a column that matches twice counts once
    return [name for name in names_of("*") if name in found] if selector.wanted[0].startswith(EACH) else found
