"""Extends column selectors, such as ``mr.all()``, to the JSON keys that are not in the schema.

A selector is expanded to the known columns when the plan is built. The functions here mark the input of its step with
the regular expressions of the other keys that it means; see :mod:`mrcore.plan.json_keys`.
"""

from __future__ import annotations

import re
from typing import Any

from mrcore.dataflow.expr.expressions import Expr, col
from mrcore.dataflow.expr.placeholders import EACH, Columns, is_pattern, placeholders_in, selectors_in
from mrcore.dataflow.expr.selection import flattened
from mrcore.engine.expr.expressions import Col
from mrcore.plan.json_keys import ignoring_keys, may_keep_keys, needing_keys
from mrcore.plan.properties import schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.nodes import Node


def before_drop(rows: Node, arguments: Sequence[Any]) -> Node:
    """Returns the input of ``drop(*arguments)``, which also drops the extra keys that the arguments match."""
    if not may_keep_keys(rows):
        return rows
    names = [expression.name for expression in _expressions(arguments) if type(expression) is Col]
    patterns = [*_patterns(rows, names), *key_patterns(rows, arguments)]
    return ignoring_keys(rows, patterns) if patterns else rows


def before_select(rows: Node, arguments: Sequence[Any], named: Mapping[str, Any]) -> Node:
    """Returns the input of ``select(*arguments, **named)``.

    ``mr.all()`` and ``mr.exclude()`` beside plain expressions pass the extra keys on. Any other selector needs the keys
    that it matches as columns.
    """
    if not may_keep_keys(rows):
        return rows
    expressions = _expressions([*arguments, *[value for value in named.values() if isinstance(value, Expr)]])
    match [expression for expression in expressions if placeholders_in(expression)]:
        case [Columns(wanted=("*",)) as selector] if not any(map(callable, named.values())):
            return ignoring_keys(rows, _patterns(rows, selector.unwanted))
    return needing_keys(rows, key_patterns(rows, arguments))


def key_patterns(rows: Node, arguments: Sequence[Any]) -> list[str]:
    """Returns regular expressions for the extra keys that the selectors among the arguments match by name."""
    selectors = [selector for expression in _expressions(arguments) for selector in selectors_in(expression)]
    return [pattern for selector in selectors for pattern in _patterns(rows, selector.wanted)]


def _expressions(arguments: Sequence[Any]) -> list[Expression]:
    """Returns the trees of the arguments that are column names or expressions."""
    values = [col(argument) if isinstance(argument, str) else argument for argument in flattened(arguments)]
    return [value.unresolved for value in values if isinstance(value, Expr)]


def _patterns(rows: Node, entries: Iterable[str]) -> list[str]:
    """Returns a regular expression for each entry of a selector that is neither a known column nor a type."""
    schema = schema_of(rows) or ()
    return [
        {"*": ""}.get(entry, entry) if is_pattern(entry) else rf"^{re.escape(entry)}\Z"
        for entry in entries
        if entry not in schema and not entry.startswith(EACH)
    ]
