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
from mrcore.errors import UsageError, did_you_mean, missing_column, wrong_column_type
from mrcore.plan.coercion import fit_expression
from mrcore.plan.json_keys import KeyMarker
from mrcore.plan.nodes import Apply, Items, Keyed
from mrcore.plan.properties import columns_of, producer_of, schema_of
from mrcore.plan.schemas import NO_COLUMNS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import Node

BOOLEAN_HORIZONTALS = ("all_horizontal", "any_horizontal")


def flattened(arguments: Iterable[Any]) -> Iterator[Any]:
    """Yields the arguments, replacing each list or other iterable by its items. Text, dicts and datasets stay whole."""
    for argument in arguments:
        if (
            isinstance(argument, Iterable)
            and not isinstance(argument, str | bytes | Mapping)
            and not hasattr(type(argument), "plan")
        ):
            yield from argument
        else:
            yield argument


def column_names(method: str, rows: Node) -> list[str]:
    """Returns the names of a plan's columns, without the hidden ones.

    Raises:
        UsageError: the columns are unknown.
    """
    if (columns := columns_of(rows)) is None:
        raise unknown_schema_error(method, rows)
    return [column.name for column in columns if not column.name.startswith(HIDDEN)]


def unknown_schema_error(method: str, rows: Node) -> UsageError:
    """Returns the error for calling ``method`` on a plan whose columns are unknown, with a remedy for the cause."""
    from mrcore.plan.unions import union_mismatch
    from mrcore.plan.untyped_scores import REMEDY, scored_columns

    if reason := union_mismatch(rows):
        return wrong_column_type(f"{method}() needs rows with one schema: {reason}")
    if scored_columns(rows) is not None:
        return UsageError(f"{method}() needs rows whose columns are known: {REMEDY}")
    source = producer_of(rows)
    if isinstance(source, Apply) and any(isinstance(child, Keyed) for child in source.input.inputs):
        return UsageError(f"{method}() needs rows whose columns are known: pass schema= to process(), or call named()")
    if isinstance(source, Items) and source.items and isinstance(source.items[0], dict):
        return UsageError(f"{method}() needs rows whose columns are known: use mr.from_dicts(), or call named()")
    return UsageError(
        f"{method}() needs rows whose columns are known: call it before map(), or declare the columns with named()"
    )


def named_columns(
    method: str, rows: Node, unnamed: Sequence[Any], named: Mapping[str, Any] = {}, keys: Collection[str] = ()
) -> dict[str, Any]:
    """Returns the expression or UDF of each output column, by name. The expressions may still contain aggregates.

    Args:
        unnamed: names of columns, expressions, and lists of both.
        named: expressions, UDFs and literals.
        keys: the columns that ``mr.all()`` leaves out.

    Raises:
        UsageError: an argument is none of these, or two columns have the same name.
    """
    schema = schema_of(rows) or NO_COLUMNS
    expressions = list[Expr]()
    for argument in flattened(unnamed):
        if not isinstance(argument, str | Expr) and not is_aggregate(argument):
            refuse_uncalled(argument)
            # For a pandas-style dict such as {"v": "sum"}, suggest the equivalent expression.
            name, aggregate_name = (
                next(iter(argument.items())) if isinstance(argument, Mapping) and argument else ("v", "")
            )
            aggregate_name = (
                aggregate_name if isinstance(aggregate_name, str) and hasattr(Expr, aggregate_name) else "mean"
            )
            remedy = f"write agg(mr.col({name!r}).{aggregate_name}())"
            if method != "agg":
                remedy = f"name a column, such as {next(iter(schema), name)!r}"
            if method in ("select", "with_columns", "group_by"):
                remedy += f", or give a value or a function a name, as in {method}(new=1)"
            raise UsageError(f"{method}() needs column names or expressions, got {argument!r}: {remedy}")
        expressions.append(col(argument) if isinstance(argument, str) else expression_of(argument))
    outputs = [pair for expression in expressions for pair in _expand_selectors(method, rows, expression, keys)]
    for name, argument in named.items():
        refuse_uncalled(argument)
        if isinstance(argument, str) and argument in schema:
            warn(
                f"{name}={argument!r} is a text literal, not the column: write mr.col({argument!r}), or "
                f"mr.lit({argument!r}) for the text"
            )
        outputs += (
            [(name, argument)]
            if callable(argument)
            else _expand_selectors(method, rows, expression_of(argument).alias(name), keys)
        )
    if len(outputs_by_name := dict(outputs)) < len(outputs):
        names = [name for name, _ in outputs]
        duplicate = next(name for name in names if names.count(name) > 1)
        raise UsageError(f"{method}() got a duplicate column name, {duplicate!r}: name each column once, with alias()")
    return outputs_by_name


def expressions_of(method: str, rows: Node, arguments: Sequence[Any]) -> list[Expression]:
    """Converts column names, expressions and lists of them to a flat list of expression trees.

    A selector such as ``mr.all()`` gives one expression for each column of ``rows`` that it matches.
    """
    return [
        expression
        for argument in flattened(arguments)
        for expression in named_columns(method, rows, [argument]).values()
    ]


def existing_names(method: str, rows: Node, arguments: Sequence[Any], *, strict: bool = True) -> list[str]:
    """Returns the names of columns that are given by name or as ``col()``.

    Raises:
        UsageError: an argument is a computed expression, or ``strict`` is set and a column does not exist.
    """
    names = list[str]()
    all_names = column_names(method, rows)
    hint = f"the columns are {', '.join(all_names)}"
    for expression in expressions_of(method, rows, arguments):
        if type(expression) is not Col:
            raise UsageError(
                f"{method}() needs column names, got {Expr(expression)!r}: compute a column with with_columns()"
            )
        if strict and expression.name not in all_names:
            raise missing_column(f"no column {expression.name!r}{did_you_mean(expression.name, all_names, hint)}")
        names.append(expression.name)
    return list(dict.fromkeys(names))


def is_bool(rows: Node, values: Expression) -> bool:
    """Whether an expression is known to be bool, or is a text column of ``true``/``false`` that ``& True`` converts."""
    if (schema := schema_of(rows)) is None:
        return False
    try:
        return type_of(fit_expression(rows, Call("and", (values, Lit(True)))), TypesOf(schema)) == "bool"
    except UsageError:
        return False


def plain_names(method: str, arguments: Sequence[Any]) -> tuple[str, ...]:
    """Returns the column names in arguments that are names, ``col(name)`` or lists of these. None is skipped."""
    keys = [
        argument.unresolved if isinstance(argument, Expr) else argument
        for argument in flattened(arguments)
        if argument is not None
    ]
    for key in [key for key in keys if type(key) is not Col and not isinstance(key, str)]:
        displayed = Expr(key) if isinstance(key, Call | Col | Lit) else key
        raise UsageError(
            f"{method}() needs column names, got {displayed!r}: compute a column with with_columns() first"
        )
    return tuple([key.name if isinstance(key, Col) else str(key) for key in keys])


def check_origin(rows: Node, expression: Expr) -> None:
    """Raises if an expression uses ``dataset["name"]`` of a different dataset.

    It also warns about a string literal that equals a column name, which Polars would interpret as that column.
    """
    if expression._rows is not None and _origin_of(expression._rows.plan) != _origin_of(rows):
        name = Expr(expression.unresolved).output_name
        raise UsageError(f"{name!r} is a column of another dataset: join the datasets, or write mr.col({name!r})")
    for text in [literal for literal in sorted(expression._texts) if literal in (schema_of(rows) or NO_COLUMNS)][:1]:
        warn(f"{text!r} is a text literal, not the column: write mr.col({text!r}), or mr.lit({text!r}) for the text")


def _origin_of(rows: Node) -> Node:
    """Returns the plan node that produces the rows.

    The conversion of text or pairs to rows is skipped, because a new node is created for it at each use.
    """
    from mrcore.engine.functions.implied_rows import PostingRows, TextRow

    producer = producer_of(rows.input if isinstance(rows, KeyMarker) else rows)
    return (
        producer_of(producer.inputs[0])
        if isinstance(getattr(producer, "code", None), TextRow | PostingRows)
        else producer
    )


def _expand_selectors(
    method: str, rows: Node, user_expression: Expr, keys: Collection[str]
) -> list[tuple[str, Expression]]:
    """Expands the column selectors in an expression. Returns an ``(output name, expression)`` pair per column."""
    check_origin(rows, user_expression)
    expression = user_expression.unresolved
    name = user_expression.output_name
    name_candidates = list[str]()
    if not placeholders_in(expression):
        return [(name, expression)]

    def combined(leaf: Col | Lit) -> Expression:
        """Replaces an :class:`Across` placeholder with its function applied to the expanded columns."""
        if not isinstance(leaf, Across):
            return leaf.with_parts(lambda part: with_leaves(part, combined)) if isinstance(leaf, Applied) else leaf
        parts = [
            pair for argument in leaf.arguments for pair in _expand_selectors(method, rows, Expr(argument, EACH), keys)
        ]
        if not parts:
            raise UsageError(f"{leaf.name} needs at least one column")
        values = parts[0][1]
        is_column = type(values) is Col and values.name in (schema or ())
        if leaf.method in BOOLEAN_HORIZONTALS and is_column and not is_bool(rows, values):
            raise UsageError(f"{leaf.name} needs conditions: compare the column, as in mr.col({show(values)!r}) != 0")
        name_candidates.insert(0 if leaf == naming_leaf else len(name_candidates), parts[0][0])
        return leaf.option(*[Expr(operand) for _, operand in parts]).unresolved  # type: ignore[no-any-return]

    schema = schema_of(rows)

    def literal(leaf: Col | Lit) -> Expression:
        """Replaces a pattern with a plain column if a column has exactly that name, or if the schema is unknown."""
        if not isinstance(leaf, Columns) or len(leaf.wanted) > 1 or leaf.unwanted or not leaf.is_named:
            return leaf
        if not is_pattern(leaf.name) or (schema is not None and leaf.name not in schema):
            return leaf
        name_candidates.append(leaf.name)
        return Col(leaf.name)

    expression = with_all_leaves(expression, literal)
    # A result is named after its leftmost operand. For when(), that is the value of the first then().
    naming_leaf = fold(expression, lambda leaf: leaf, lambda call, leaves: leaves[call.operation == "choose"])
    expression = with_leaves(expression, combined)
    selectors = selectors_in(expression)
    if len(set(selectors)) > 1:
        raise UsageError(
            f"{user_expression!r} combines selectors for different sets of columns: write one expression for each "
            "column"
        )
    if not selectors:
        return [(name.replace(EACH, name_candidates[0]) if name_candidates else name, expression)]
    return [
        (name.replace(EACH, column_name), _for_column(expression, column_name))
        for column_name in _matching(method, rows, selectors[0], keys)
    ]


def _for_column(expression: Expression, name: str) -> Expression:
    """Returns the expression with each column selector replaced by the column ``name``."""
    return with_all_leaves(expression, lambda leaf: Col(name) if isinstance(leaf, Columns) else leaf)


def _matching(method: str, rows: Node, selector: Columns, keys: Collection[str]) -> list[str]:
    """Returns the names of the columns that a selector matches. Patterns and types never match ``keys``."""

    def names_of(pattern: str) -> list[str]:
        if pattern.startswith(EACH):
            names_of_type = {
                column.name for column in columns_of(rows) or () if (column.numbers or column.type) == pattern[1:]
            }
            return [name for name in names_of("*") if name in names_of_type]
        if not is_pattern(pattern) or (pattern != "*" and pattern in (schema_of(rows) or {})):
            return [pattern]
        try:
            matches = re.compile("" if pattern == "*" else pattern).search
        except re.error as error:
            raise UsageError(f"col({pattern!r}): not a column, and not a regular expression: {error}") from None
        return [name for name in column_names(method, rows) if matches(name) and name not in keys]

    unwanted = {name for pattern in selector.unwanted for name in names_of(pattern)}
    selected = [name for pattern in selector.wanted for name in names_of(pattern) if name not in unwanted]
    selected = list(dict.fromkeys(selected))  # a column that matches twice counts once
    return [name for name in names_of("*") if name in selected] if selector.wanted[0].startswith(EACH) else selected
